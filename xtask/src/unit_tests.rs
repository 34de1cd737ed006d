//! Runs the Rust tests of the workspace in groups.

use std::process::Command;
use std::{env, fs, thread};

use cargo_metadata::{Package, Target};

use crate::tally::Tally;
use crate::test_programs::TestPrograms;
use crate::workspace::{Failure, PROTOCOL_TESTS, Workspace};

/// The number of random schedules that each simulation runs, without and with `--all`. Under `cargo test` they run 200.
const SCHEDULES: u32 = 2_000;
const ALL_SCHEDULES: u32 = 10_000;

/// The programs that the suites of plain `cargo xtask test` start.
const PRODUCT_PROGRAMS: [&str; 5] = ["autobahn-client", "reference-app", "transcripts", "wingbeat", "wingbeat-chat"];

/// The test programs in which a step looks for its tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The integration tests of the two protocol crates, which compile long before the others.
    Protocols,
    /// Those of the published crates, except [`Self::Protocols`].
    AboveProtocols,
    /// Those of the published crates.
    Crates,
    /// Those of the other packages: tools, benchmarks and examples.
    Tools,
    All,
}

impl Scope {
    fn has(self, package: &Package, target: &Target) -> bool {
        let is_published = package.publish.is_none();
        match self {
            Self::Protocols => target.name == PROTOCOL_TESTS,
            Self::AboveProtocols => is_published && target.name != PROTOCOL_TESTS,
            Self::Crates => is_published,
            Self::Tools => !is_published,
            Self::All => true,
        }
    }

    fn programs(self, workspace: &Workspace) -> Result<TestPrograms, Failure> {
        Ok(TestPrograms::select(&workspace.packages()?, |package, target| self.has(package, target)))
    }
}

/// Tests that run together, in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    /// All tests of no other group.
    Ordinary,
    /// Tests that need the real clock, but have no upper bound on time.
    RealTime,
    /// Tests with an upper bound on real time, which can fail if other work delays them.
    InTime,
    /// Tests that take many seconds: crowds, floods, and repetitions of other tests.
    Load,
    /// Tests that compute thousands of seeded schedules.
    Simulations,
    /// Tests that compare with a real Erlang.
    Erlang,
}

/// Parts of the names of the tests in each group. The first part that fits decides.
const NAMES: &[(Group, &str)] = &[
    (Group::InTime, "_in_time"),
    (Group::RealTime, "_in_real_time"),
    (Group::Simulations, "simulation::"),
    (Group::Simulations, "however_the_network_cuts_it"),
    (Group::Erlang, "erlang::"),
    (Group::Load, "_under_load"),
];

impl Group {
    /// The arguments that select the group's tests, for nextest and for the test programs.
    pub(crate) fn filter(self) -> Vec<&'static str> {
        let earlier = NAMES.iter().take_while(|(group, _)| *group != self).flat_map(|(_, name)| ["--skip", name]);
        NAMES.iter().filter(|(group, _)| *group == self).map(|(_, name)| *name).chain(earlier).collect()
    }

    /// Runs the tests of the group in the programs of `scope`.
    pub(crate) fn run(self, workspace: &Workspace, scope: Scope) -> Result<Tally, Failure> {
        let mut runner = scope.programs(workspace)?.runner(workspace)?;
        runner.envs(schedules(if workspace.is_thorough { ALL_SCHEDULES } else { SCHEDULES }));
        run(workspace, runner.args(self.filter()))
    }
}

/// Builds what plain `cargo xtask test` runs.
pub(crate) fn build_product(workspace: &Workspace) -> Result<Tally, Failure> {
    Scope::Crates.programs(workspace)?.build(workspace)?;
    workspace.build_targets(PRODUCT_PROGRAMS.map(|name| format!("--bin={name}")))?;
    Ok(Tally::PASSED)
}

/// Builds what the other steps run.
pub(crate) fn build_rest(workspace: &Workspace) -> Result<Tally, Failure> {
    workspace.build_all()?;
    TestPrograms::list_all(workspace)?;
    Ok(Tally::PASSED)
}

/// Runs a command that runs Rust tests, and counts them.
///
/// Rust has no result for a test that finds out that it cannot run. Such a test passes, and adds a line with its name
/// and the reason to the file that `SKIPPED_TESTS` names. It is counted as skipped here.
pub(crate) fn run(workspace: &Workspace, runner: &mut Command) -> Result<Tally, Failure> {
    let file = workspace.target.join(format!("skipped-{}-{:?}", std::process::id(), thread::current().id()));
    fs::write(&file, "")?;
    // Without backtraces, the end of the output shows every failed test.
    let output = workspace.run(runner.env("SKIPPED_TESTS", &file).env("RUST_BACKTRACE", "0"));
    let skipped = fs::read_to_string(&file)?;
    fs::remove_file(file)?;
    let mut tally = Tally::of(&output?);
    for line in skipped.lines() {
        let (test, reason) = line.split_once(": ").unwrap_or((line, ""));
        tally.passed = tally.passed.saturating_sub(1);
        tally += Tally::skip(test, reason);
    }
    Ok(tally)
}

/// The variables that make each simulation run `count` schedules, except those that the user has set.
fn schedules(count: u32) -> impl Iterator<Item = (&'static str, String)> {
    let names = [
        "HISTORY_SCHEDULES",
        "NETWORK_SCHEDULES",
        "ONLINE_SCHEDULES",
        "PRESENCE_SCHEDULES",
        "ROOMS_SCHEDULES",
        "USERS_SCHEDULES",
    ];
    names.into_iter().filter(|name| env::var_os(name).is_none()).map(move |name| (name, count.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_could_not_run_does_not_count_as_passed() {
        let workspace = Workspace::find().unwrap();
        let script = "echo 'a::b: no broker' >> \"$SKIPPED_TESTS\"; echo 'test result: ok. 3 passed; 0 failed;'";
        let tally = run(&workspace, workspace.command("sh").args(["-c", script])).unwrap();
        assert_eq!(tally, Tally { passed: 2, failed: 0, skipped: 1 });
    }
}
