//! `cargo xtask test --quick`: checks the latest change within five minutes. Its builds are incremental, so only
//! the first one in a checkout takes longer.
//!
//! A change in `channels` affects most test programs, and to link and run them all takes too long. So clippy checks all
//! code, but only the changed packages run their integration tests.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::thread;

use cargo_metadata::{Package, Target};

use crate::changed::{files_since, git_paths};
use crate::install::Missing;
use crate::report::{Report, Verdict};
use crate::steps::{STEPS, Step};
use crate::suite;
use crate::tally::Tally;
use crate::test_programs::{TestPrograms, has_nextest};
use crate::unit_tests::{self, Group};
use crate::workspace::{Failure, Workspace};

/// The maximum number of packages whose integration tests run.
const MAX_PACKAGES: usize = 2;

/// The folder that the step `client` tests.
const BROWSER_CLIENT: &str = "js/";

/// Runs the quick steps, or those of them in `only`. Returns whether all passed.
pub(crate) fn run(workspace: &Workspace, only: &[String]) -> Result<bool, Failure> {
    let (files, packages) = (changed_files(workspace)?, workspace.packages()?);
    let changed = changed_packages(&workspace.root, &packages, &files);
    let tests = Tests { packages: changed.into_iter().take(MAX_PACKAGES).collect() };
    let (first, mut beside) = (["fmt", "deny", "spec"], vec!["clippy", "scripts", "documents"]);
    let quick = [&first[..], &["build", "test", "client"], &beside].concat();
    if let Some(unknown) = only.iter().find(|name| !quick.contains(&name.as_str())) {
        return Err(Failure(format!("expected a step of --quick ({}), found {unknown}", quick.join(", "))));
    }
    let is_wanted = |name: &str| only.is_empty() || only.iter().any(|wanted| wanted == name);
    beside.retain(|name| is_wanted(name));
    let has_tests = !tests.packages.is_empty() && is_wanted("test");
    let has_client = is_wanted("client") && files.iter().any(|file| file.starts_with(BROWSER_CLIENT));

    let steps: Vec<&str> =
        beside.iter().copied().chain(has_tests.then_some("test")).chain(has_client.then_some("client")).collect();
    let tools = STEPS.iter().filter(|step| steps.contains(&step.name)).flat_map(Step::tools);
    let missing = Missing::among(workspace, tools);
    missing.announce();

    let report = Report::default();
    if !missing.is_empty() {
        suite::install(&report, workspace, &missing);
    }
    let run = |name: &str| {
        STEPS.iter().filter(|step| step.name == name).for_each(|step| suite::run_step(&report, workspace, step));
    };
    first.into_iter().filter(|name| is_wanted(name)).for_each(run);
    if has_tests || (!tests.packages.is_empty() && is_wanted("build")) {
        report.step("build", "the tests of the change compile", workspace, |workspace| tests.build(workspace));
    }
    thread::scope(|scope| {
        scope.spawn(|| beside.iter().copied().for_each(run));
        if has_tests && report.verdict("build") == Some(Verdict::Passed) {
            report.step("test", "the fast tests of the change", workspace, |workspace| tests.run(workspace));
        }
        if has_client {
            run("client");
        }
    });
    let left_out: Vec<_> = STEPS.iter().map(|step| step.name).filter(|name| report.verdict(name).is_none()).collect();
    if report.verdict("test").is_some() {
        let names: Vec<_> = tests.packages.iter().map(|package| package.name.as_str()).collect();
        println!("left out: slow tests, and the integration tests of all packages except {}", names.join(" and "));
    }
    if report.verdict("documents").is_some() {
        println!("left out: the Rust paths in documents");
    }
    println!("left out: the steps {}\nrun `cargo xtask test --changed` before the change lands", left_out.join(", "));
    Ok(report.finish())
}

/// The files with changes that are not committed, or else the files of the last commit.
fn changed_files(workspace: &Workspace) -> Result<Vec<String>, Failure> {
    let files = files_since(workspace, "HEAD")?;
    if !files.is_empty() {
        return Ok(files);
    }
    git_paths(workspace, "show", &["--first-parent", "--name-only", "--no-renames", "--format="])
}

/// The packages that contain the files, those with the most files first. Markdown files do not count.
fn changed_packages<'p>(root: &Path, packages: &'p [Package], files: &[String]) -> Vec<&'p Package> {
    let mut counts = BTreeMap::<usize, usize>::new();
    for file in files.iter().filter(|file| !file.ends_with(".md")) {
        // One package can be inside the folder of another, so the search begins at the file.
        let position = |folder: &Path| {
            packages.iter().position(|package| package.manifest_path == root.join(folder).join("Cargo.toml"))
        };
        if let Some(index) = Path::new(file).ancestors().find_map(position) {
            *counts.entry(index).or_default() += 1;
        }
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|&(_, count)| Reverse(count));
    let changed = counts.into_iter().map(|(index, _)| &packages[index]);
    changed.filter(|package| package.targets.iter().any(|target| target.test)).collect()
}

/// The tests of the changed packages. If one of them is a library, also the unit tests of all libraries.
struct Tests<'p> {
    packages: Vec<&'p Package>,
}

impl Tests<'_> {
    fn build(&self, workspace: &Workspace) -> Result<Tally, Failure> {
        if has_nextest(workspace)? {
            self.programs(workspace)?.build(workspace)?;
        } else {
            workspace.run(self.cargo_test(workspace).arg("--no-run"))?;
        }
        Ok(Tally::PASSED)
    }

    fn run(&self, workspace: &Workspace) -> Result<Tally, Failure> {
        let mut runner;
        if has_nextest(workspace)? {
            runner = self.programs(workspace)?.runner(workspace)?;
        } else {
            runner = self.cargo_test(workspace);
            runner.arg("--");
        }
        unit_tests::run(workspace, runner.args(Group::Ordinary.filter()))
    }

    fn programs(&self, workspace: &Workspace) -> Result<TestPrograms, Failure> {
        let has_library = self.packages.iter().flat_map(|package| &package.targets).any(Target::is_lib);
        Ok(TestPrograms::select(&workspace.packages()?, |package, target| {
            self.packages.contains(&package) || (has_library && package.publish.is_none() && target.is_lib())
        }))
    }

    /// Without nextest, only `--package` can select the changed packages' tests.
    fn cargo_test(&self, workspace: &Workspace) -> Command {
        let mut test = workspace.cargo(["test", "--tests", "--locked", "--no-fail-fast"]);
        test.args(self.packages.iter().flat_map(|package| ["--package", package.name.as_str()]));
        test
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_selects_its_packages() {
        let workspace = Workspace::find().unwrap();
        let packages = workspace.packages().unwrap();
        for (files, names) in [
            ("README.md crates/jwt/README.md deny.toml bench/guard/src/main.rs", ""),
            ("xtask/src/deleted.rs", "xtask"),
            ("crates/channels-client/src/lib.rs", "wingbeat-channels-client"),
            ("crates/channels/src/a.js crates/jwt/a.rs crates/jwt/b.rs", "wingbeat-jwt wingbeat-channels"),
        ] {
            let files: Vec<_> = files.split(' ').map(str::to_owned).collect();
            let changed = changed_packages(&workspace.root, &packages, &files);
            let found: Vec<_> = changed.iter().map(|package| package.name.as_str()).collect();
            assert_eq!(found.join(" "), names);
        }
    }
}
