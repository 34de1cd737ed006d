//! Builds and starts some of the workspace's test programs, with nextest if it is installed, otherwise with cargo.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::{fs, thread};

use cargo_metadata::{Package, Target};

use crate::workspace::{Failure, SAME_FEATURES, Workspace};

/// The arguments for nextest. It prints a line for each test, which shows the progress, and the output of failed tests
/// at the end.
const NEXTEST: [&str; 6] = ["nextest", "run", "--status-level", "pass", "--failure-output", "final"];

/// The number of tests that run at once on each core. It is more than one, because most tests wait for sockets, brokers
/// or timers.
const TESTS_PER_CORE: usize = 3;

/// A selection of test programs.
pub(crate) struct TestPrograms {
    /// The options for cargo. They name targets, because `--package` would select other features, and compile the
    /// dependencies again. So they also select other packages' targets of the same name, and `--lib` each crate.
    options: BTreeSet<String>,
    /// The exact selection, for nextest.
    filterset: String,
}

impl TestPrograms {
    /// Selects among the test programs of all `packages` of the workspace.
    pub(crate) fn select(packages: &[Package], is_wanted: impl Fn(&Package, &Target) -> bool) -> Self {
        let mut options = BTreeSet::new();
        let mut filterset = "none()".to_owned();
        for package in packages {
            let wanted: Vec<_> = package.targets.iter().filter(|it| it.test && is_wanted(package, it)).collect();
            // The libraries of the tools add no features to other crates, so cargo can leave them out.
            if wanted.is_empty() && package.publish.is_some() && package.targets.iter().any(Target::is_lib) {
                options.insert(format!("--exclude={}", package.name));
            }
            for target in wanted {
                options.insert(option(target));
                filterset += &format!(" | (package(={}) & binary(={}))", package.name, target.name);
            }
        }
        Self { options, filterset }
    }

    pub(crate) fn build(&self, workspace: &Workspace) -> Result<(), Failure> {
        workspace.run(workspace.cargo(["test", "--no-run"]).args(SAME_FEATURES).args(&self.options)).map(drop)
    }

    /// The command that runs the programs, and builds them if necessary. Further arguments select tests by name.
    pub(crate) fn runner(&self, workspace: &Workspace) -> Result<Command, Failure> {
        let threads = TESTS_PER_CORE * thread::available_parallelism().map_or(1, usize::from);
        let threads = format!("--test-threads={threads}");
        if !has_nextest(workspace)? {
            let mut cargo = workspace.cargo(["test", "--no-fail-fast"]);
            cargo.args(SAME_FEATURES).args(&self.options).args(["--", &threads]);
            return Ok(cargo);
        }
        let mut nextest = workspace.cargo(NEXTEST);
        if workspace.is_built() {
            nextest.arg("--binaries-metadata").arg(list_of_programs(workspace));
        } else {
            nextest.args(SAME_FEATURES).args(&self.options);
        }
        nextest.args(["--filterset", &self.filterset, "--no-fail-fast", &threads, "--"]);
        Ok(nextest)
    }

    /// Writes the list of all test programs. Without it, nextest asks cargo, which waits while other builds run.
    pub(crate) fn list_all(workspace: &Workspace) -> Result<(), Failure> {
        if has_nextest(workspace)? {
            let mut list = workspace.cargo(["nextest", "list", "--tests", "--list-type", "binaries-only"]);
            list.args(["--message-format", "json"]).args(SAME_FEATURES);
            fs::write(list_of_programs(workspace), workspace.output(&mut list)?)?;
        }
        Ok(())
    }
}

fn option(target: &Target) -> String {
    match target {
        _ if target.is_test() => format!("--test={}", target.name),
        _ if target.is_bin() => format!("--bin={}", target.name),
        _ if target.is_example() => format!("--example={}", target.name),
        _ => "--lib".to_owned(),
    }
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

    /// Otherwise that dependency, and all crates above it, would be compiled twice.
    #[test]
    fn leaving_out_the_tools_changes_the_features_of_no_dependency() {
        let workspace = Workspace::find().unwrap();
        let crates_without = |excluded: &[&String]| {
            let mut tree = workspace.cargo(["tree", "--prefix=none", "--format={p} [{f}]"]);
            let lines = String::from_utf8(workspace.output(tree.args(SAME_FEATURES).args(excluded)).unwrap()).unwrap();
            BTreeSet::from_iter(lines.lines().map(|line| line.trim_end_matches(" (*)").to_owned()))
        };
        let programs = TestPrograms::select(&workspace.packages().unwrap(), |_, _| false);
        let without_tools = crates_without(&Vec::from_iter(&programs.options));
        let with_tools = crates_without(&[]);
        assert!(without_tools.len() < with_tools.len());
        let changed = Vec::from_iter(without_tools.difference(&with_tools));
        assert!(changed.is_empty(), "add the tools' features to a dev-dependency of a crate: {changed:?}");
    }

    #[test]
    fn the_tests_of_a_crate_build_no_benchmark() {
        let packages = Workspace::find().unwrap().packages().unwrap();
        let programs = TestPrograms::select(&packages, |package, _| *package.name == "wingbeat-jwt");
        for (option, is_there) in [("--lib", true), ("--exclude=wingbeat-bench", true), ("--test=network", false)] {
            assert_eq!(programs.options.contains(option), is_there, "{option}");
        }
        assert!(programs.filterset.contains("(package(=wingbeat-jwt) & binary(=all))"), "{}", programs.filterset);
    }
}
