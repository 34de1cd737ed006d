//! Runs the Rust tests of the workspace in groups, with nextest if it is installed, otherwise with cargo.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, thread};

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

const SELECTION: [&str; 3] = ["--workspace", "--all-features", "--locked"];

/// The arguments for nextest. It prints a line for each test, which shows the progress, and the output of failed tests
/// at the end.
const NEXTEST: [&str; 6] = ["nextest", "run", "--status-level", "pass", "--failure-output", "final"];

/// The number of random schedules that each simulation runs without `--all`. The simulations' own default is 10,000,
/// which takes minutes.
const SCHEDULES: u32 = 2_000;

/// The number of tests that run at once on each core. It is more than one, because most tests wait for sockets, brokers
/// or timers.
const TESTS_PER_CORE: usize = 3;

/// Tests that run together, in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    /// All tests of no other group.
    Ordinary,
    /// Tests that need the real clock, and can fail if other work delays them.
    RealTime,
    /// Tests that compute thousands of seeded schedules.
    Simulations,
    /// Tests that compare with a real Erlang.
    Erlang,
}

/// Parts of the names of the tests in each group.
const NAMES: &[(Group, &str)] = &[
    (Group::RealTime, "_in_real_time"),
    (Group::Simulations, "simulation::"),
    (Group::Simulations, "however_the_network_cuts_it"),
    (Group::Erlang, "erlang::"),
];

impl Group {
    /// The arguments that select the group's tests, for nextest and for the test programs.
    pub(crate) fn filter(self) -> Vec<&'static str> {
        match self {
            Self::Ordinary => NAMES.iter().flat_map(|(_, name)| ["--skip", name]).collect(),
            _ => NAMES.iter().filter(|(group, _)| *group == self).map(|(_, name)| *name).collect(),
        }
    }

    /// Runs the tests of the group.
    pub(crate) fn run(self, workspace: &Workspace) -> Result<Tally, Failure> {
        if !workspace.is_built() {
            build(workspace)?;
        }
        let mut runner = runner(workspace, "all()", |test| test.arg("--tests").args(SELECTION))?;
        if !workspace.is_thorough {
            runner.envs(schedules(SCHEDULES));
        }
        run(workspace, runner.args(self.filter()))
    }
}

/// Builds everything that tests run. With nextest it also writes the list of test programs: otherwise nextest would ask
/// cargo, which waits while other builds run.
pub(crate) fn build(workspace: &Workspace) -> Result<Tally, Failure> {
    workspace.build_all()?;
    if has_nextest(workspace)? {
        list_programs(workspace, &[])?;
    }
    Ok(Tally::PASSED)
}

/// The command that runs tests. With nextest, `filterset` selects among the programs of [`list_programs`]; without it,
/// `select` adds options to `cargo test`. Further arguments select tests by name.
pub(crate) fn runner(
    workspace: &Workspace,
    filterset: &str,
    select: impl FnOnce(&mut Command) -> &mut Command,
) -> Result<Command, Failure> {
    let threads = TESTS_PER_CORE * thread::available_parallelism().map_or(1, usize::from);
    let threads = format!("--test-threads={threads}");
    let mut runner;
    if has_nextest(workspace)? {
        runner = workspace.cargo(NEXTEST);
        runner.arg("--binaries-metadata").arg(list_of_programs(workspace));
        runner.args(["--filterset", filterset, "--no-fail-fast", &threads, "--"]);
    } else {
        runner = workspace.cargo(["test"]);
        select(&mut runner).args(["--no-fail-fast", "--", &threads]);
    }
    Ok(runner)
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
pub(crate) fn schedules(count: u32) -> impl Iterator<Item = (&'static str, String)> {
    let names = ["HISTORY_SCHEDULES", "PRESENCE_SCHEDULES", "ROOMS_SCHEDULES"].into_iter();
    names.filter(|name| env::var_os(name).is_none()).map(move |name| (name, count.to_string()))
}

/// Builds the test programs that the options in `targets` select, or all, and writes their list.
pub(crate) fn list_programs(workspace: &Workspace, targets: &[String]) -> Result<(), Failure> {
    let list = ["nextest", "list", "--cargo-quiet", "--list-type", "binaries-only", "--message-format", "json"];
    let list = workspace.output(workspace.cargo(list).args(SELECTION).args(targets))?;
    Ok(fs::write(list_of_programs(workspace), list)?)
}

/// Whether nextest is installed.
pub(crate) fn has_nextest(workspace: &Workspace) -> Result<bool, Failure> {
    Ok(workspace.try_run(&mut workspace.cargo(["nextest", "--version"]))?.0)
}

fn list_of_programs(workspace: &Workspace) -> PathBuf {
    workspace.target.join("test-programs.json")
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
