//! `cargo xtask test`: the order of the steps, and which of them run at the same time.

use std::thread;

use crate::install::Missing;
use crate::report::{Report, Verdict};
use crate::steps::{Kind, STEPS, Step};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// A stage of a test run: several lanes that run in parallel. A lane is a list of steps that run one after the other.
/// The next stage waits for all lanes.
type Stage = &'static [&'static [&'static str]];

/// Every run begins with this stage: it builds and installs what its other steps need. The tests of the protocols
/// come first, so that there is an early result.
const PREPARATION: Stage = &[&["protocols", "build", "build-rest"], &["install"]];

/// The further steps of `cargo xtask test` without options. They show a newcomer that the product works.
const PRODUCT: &[Stage] =
    &[&[&["test"], &["npm-phoenix", "sdk"]], &[&["real-time", "transcripts", "autobahn"], &["chat"]]];

/// The steps that `.ci/run` adds to those of the product. All of them together must fit into 50 minutes on two cores.
/// To take a step out of `.ci/run`, move its name to [`OTHERS`].
const CI: &[Stage] = &[
    &[&["fmt", "deny", "spec", "scripts"], &["tools"], &["client", "chat-types", "stored"]],
    // Steps that build in the same folder share a lane, because cargo would make them wait for each other.
    &[&["clippy", "doc", "documents", "doctest"], &["simulations"], &["lint-windows"]],
    &[&["promises"]],
];

/// The steps outside `.ci/run`. `--rest` runs [`CI`], and then those of these steps that are not long.
const OTHERS: &[Stage] = &[
    // The tests of load keep all cores busy by themselves.
    &[&["package", "load", "erlang"]],
    &[
        &["features", "mistakes", "projects", "book"],
        &["guard", "targets", "wasm-build", "fuzz", "planted", "old-programs"],
        &["api", "backends", "deploy", "peers", "proxies", "inspector", "watched", "deflate"],
    ],
    &[&["installs", "workers"]],
    &[
        &["nodes", "feed", "tools-timed", "phones"],
        &["phoenix", "supabase", "browser", "wasm", "sse", "recipes"],
        &["links"],
        &["hidden"],
    ],
    // These steps have upper bounds on real time, so nothing runs beside them.
    &[&["in-time", "timeouts", "distance", "bursts", "answers"]],
    // These steps run alone, one after the other: they keep the cores busy, and their clients have the default
    // timeouts, which could expire under additional load.
    &[&["defaults", "standalone", "churn", "team-chat", "engines"]],
    // These steps compile and then measure time, or are slow in an emulator, so each has the machine to itself.
    &[&["old-nodes", "brokers", "wine", "windows", "qemu", "miri"]],
];

/// The steps to run.
pub(crate) enum StepSelection<'n> {
    Product,
    Ci,
    Rest,
    All,
    Named(&'n [String]),
}

/// Runs the selected steps. Returns whether none has failed.
pub(crate) fn run(workspace: &Workspace, selection: &StepSelection<'_>) -> Result<bool, Failure> {
    let wanted = selection.steps(workspace.is_thorough)?;
    let is_only_install = matches!(wanted[..], [Step { name: "install", .. }]);
    let served = if is_only_install { StepSelection::All.steps(workspace.is_thorough)? } else { wanted.clone() };
    let missing = Missing::among(workspace, served.into_iter().flat_map(Step::tools));
    let mut names: Vec<&str> = wanted.iter().map(|step| step.name).filter(|name| *name != "install").collect();
    if !missing.is_empty() || is_only_install {
        names.insert(0, "install");
    }
    println!("steps: {}", names.join(", "));
    missing.announce();

    let report = Report::default();
    let run_lane = |lane: &[&str]| {
        for step in lane.iter().filter(|name| names.contains(name)).filter_map(|name| Step::named(name).ok()) {
            match step.name {
                "install" => install(&report, workspace, &missing),
                _ => run_step(&report, workspace, step),
            }
        }
    };
    for stage in stages() {
        thread::scope(|scope| stage.iter().for_each(|lane| drop(scope.spawn(|| run_lane(lane)))));
    }
    let has_passed = report.finish();
    if has_passed && matches!(selection, StepSelection::Product) {
        println!("Before a change lands, run `cargo xtask test --changed`.");
    }
    Ok(has_passed)
}

/// Runs the step `install`.
pub(crate) fn install(report: &Report, workspace: &Workspace, missing: &Missing) {
    let step = Step::named("install").expect("it is among the steps");
    report.step(step.name, step.about, workspace, |workspace| missing.install(workspace).map(|()| Tally::PASSED));
}

/// Runs a step, or prints why it is skipped. A step that lacks a tool is only skipped, because the step `install` has
/// already reported the failure.
pub(crate) fn run_step(report: &Report, workspace: &Workspace, step: &'static Step) {
    let missing = Missing::among(workspace, step.tools());
    if ["build", "build-rest"].iter().any(|build| report.verdict(build) == Some(Verdict::Failed)) {
        report.skip(step.name, "the build has failed");
    } else if !missing.is_empty() && !step.skips_tests && report.verdict("install") == Some(Verdict::Failed) {
        report.skip(step.name, &format!("it needs {missing}"));
    } else {
        // Only outside `.ci/run` do compilers run beside browsers and servers, so only there they get a low priority.
        // With it, a step hardly progresses while other programs keep the machine busy.
        let gives_way = step.kind == Kind::Computes && OTHERS.iter().copied().flat_map(names).any(|it| it == step.name);
        report.step(step.name, step.about, &workspace.with_low_priority(gives_way), step.run);
    }
}

impl StepSelection<'_> {
    pub(crate) fn steps(&self, is_thorough: bool) -> Result<Vec<&'static Step>, Failure> {
        let names: Vec<&str> = match self {
            Self::Named(names) => return names.iter().map(|name| Step::named(name)).collect(),
            Self::Product => PRODUCT.iter().copied().flat_map(names).chain(["install", "protocols", "build"]).collect(),
            Self::Ci => CI.iter().copied().flat_map(names).chain(["install", "build-rest"]).collect(),
            Self::Rest => CI.iter().chain(OTHERS).copied().flat_map(names).chain(["install", "build-rest"]).collect(),
            Self::All => stages().flat_map(names).collect(),
        };
        Ok(STEPS.iter().filter(|step| names.contains(&step.name) && (is_thorough || !step.is_long)).collect())
    }
}

/// Prints each step with the narrowest option that selects it.
pub(crate) fn list() -> Result<(), Failure> {
    let product = StepSelection::Product.steps(false)?;
    let ci = StepSelection::Ci.steps(false)?;
    for step in STEPS {
        let is_among = |steps: &[&Step]| steps.iter().any(|other| other.name == step.name);
        let option = match step {
            _ if is_among(&product) => "",
            _ if is_among(&ci) => "--ci",
            Step { is_long: false, .. } => "--rest",
            Step { is_long: true, .. } => "--all",
        };
        println!("{:<12} {option:<7} {}", step.name, step.about);
    }
    Ok(())
}

/// Divides the steps of the product and of `--rest` among machines. Each line has the steps of one machine.
pub(crate) fn list_jobs() -> Result<(), Failure> {
    let product = StepSelection::Product.steps(false)?;
    println!("{}", product.iter().map(|step| step.name).collect::<Vec<_>>().join(" "));
    let rest = StepSelection::Rest.steps(false)?;
    for lane in CI.iter().chain(OTHERS).copied().flatten() {
        let names: Vec<_> = lane.iter().copied().filter(|name| rest.iter().any(|step| step.name == *name)).collect();
        if !names.is_empty() {
            println!("{}", names.join(" "));
        }
    }
    Ok(())
}

fn stages() -> impl Iterator<Item = Stage> {
    [&[PREPARATION], PRODUCT, CI, OTHERS].concat().into_iter()
}

fn names(stage: Stage) -> impl Iterator<Item = &'static str> {
    stage.iter().copied().flatten().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_runs_once() {
        let mut scheduled: Vec<&str> = stages().flat_map(names).collect();
        let mut known: Vec<&str> = STEPS.iter().map(|step| step.name).collect();
        scheduled.sort_unstable();
        known.sort_unstable();
        assert_eq!(scheduled, known);
    }

    #[test]
    fn beside_a_step_that_measures_time_no_step_computes() {
        let has = |lane: &[&str], kind| lane.iter().any(|name| Step::named(name).unwrap().kind == kind);
        for stage in stages() {
            for lane in stage.iter().filter(|lane| has(lane, Kind::MeasuresTime)) {
                let beside = stage.iter().find(|other| *other != lane && has(other, Kind::Computes));
                assert_eq!(beside, None, "beside {lane:?}");
            }
        }
    }
}
