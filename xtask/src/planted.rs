//! `cargo xtask planted`: proves that the simulations notice bugs. Each patch in `xtask/planted` plants one bug in a
//! copy of the project. The tests that the patch names must then fail, and must pass without it.
//!
//! A patch begins with a [`Header`] in TOML. A unified diff follows, with as little context as possible (`diff -U0`).

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cargo_metadata::Message;
use serde::Deserialize;

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

const FOLDER: &str = "xtask/planted";

struct Patch {
    name: String,
    path: PathBuf,
    header: Header,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    /// What the patched code does wrong.
    bug: String,
    /// The rule that this breaks.
    rule: String,
    /// The package whose unit tests have the simulation.
    package: String,
    tests: Vec<NoticingTest>,
}

/// A test that must notice the bug.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoticingTest {
    /// The full name, with its modules.
    name: String,
    /// `None` if the test has no random schedules.
    seed: Option<SeedSearch>,
    /// A text that the test prints only if the rule is broken. Other failures do not count.
    failure: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SeedSearch {
    /// The environment variable that makes the test run one schedule.
    variable: String,
    /// Where the search begins. A seed that has shown the bug before saves time.
    first: u64,
    /// How many schedules the test runs in `.ci/run`. A later seed would prove nothing, so the search wraps around here.
    schedules: u64,
}

/// Tries the patches whose names begin with one of `only`, or all. Each patch counts as one test.
pub(crate) fn run(workspace: &Workspace, only: &[String]) -> Result<Tally, Failure> {
    let patches = select(patches(workspace)?, only)?;
    let copy = ProjectCopy::new(workspace);
    copy.reset()?;
    for package in BTreeSet::from_iter(patches.iter().map(|patch| &patch.header.package)) {
        fs::copy(copy.build_tests(package)?, copy.unpatched_tests(package))?;
    }
    let mut failures = Vec::new();
    for patch in &patches {
        if let Err(failure) = try_patch(&copy, patch) {
            let Header { bug, rule, .. } = &patch.header;
            failures.push(format!("{}: {failure}\n  the bug: {bug}\n  the rule: {rule}", patch.name));
        }
    }
    let passed = patches.len() - failures.len();
    if failures.is_empty() {
        return Ok(Tally::passed(passed as u64));
    }
    Err(Failure(format!("{}\n{passed} passed, {} failed", failures.join("\n"), failures.len())))
}

fn try_patch(copy: &ProjectCopy, patch: &Patch) -> Result<(), Failure> {
    copy.reset()?;
    copy.apply(patch)?;
    let patched = copy.build_tests(&patch.header.package)?;
    let unpatched = copy.unpatched_tests(&patch.header.package);
    for test in &patch.header.tests {
        let run = |program, seed| test.run(&copy.workspace, program, seed);
        let seed = test.search(|seed| run(&patched, seed), |seed| run(&unpatched, seed))?;
        if copy.original.is_verbose {
            let seed = test.seed.as_ref().map(|search| format!(", {}={seed}", search.variable));
            println!("{:<34} fails {}{}", patch.name, test.name, seed.unwrap_or_default());
        }
    }
    Ok(())
}

/// All patches, sorted by name.
fn patches(workspace: &Workspace) -> Result<Vec<Patch>, Failure> {
    let mut paths = workspace.quiet().files(&[&format!("{FOLDER}/*.patch")])?;
    paths.sort();
    paths.into_iter().map(Patch::read).collect()
}

fn select(mut patches: Vec<Patch>, only: &[String]) -> Result<Vec<Patch>, Failure> {
    if let Some(unknown) = only.iter().find(|prefix| !patches.iter().any(|patch| patch.name.starts_with(*prefix))) {
        return Err(Failure(format!("no patch in {FOLDER} begins with {unknown}")));
    }
    patches.retain(|patch| only.is_empty() || only.iter().any(|prefix| patch.name.starts_with(prefix)));
    Ok(patches)
}

impl Patch {
    fn read(path: PathBuf) -> Result<Self, Failure> {
        let name = path.file_stem().unwrap_or_default().display().to_string();
        let text = fs::read_to_string(&path)?;
        let (header, _) = text.split_once("\n--- ").ok_or_else(|| Failure(format!("{name}: expected a diff")))?;
        let header: Header = toml::from_str(header).map_err(|error| Failure(format!("{name}: {error}")))?;
        if header.tests.is_empty() {
            return Err(Failure(format!("{name}: expected a test that must fail")));
        }
        Ok(Self { name, path, header })
    }
}

impl NoticingTest {
    /// Returns the seed of a schedule that breaks the rule with the patch, and passes without it. Both functions run
    /// the test with a seed, and return its output.
    fn search(
        &self,
        patched: impl Fn(u64) -> Result<String, Failure>,
        unpatched: impl Fn(u64) -> Result<String, Failure>,
    ) -> Result<u64, Failure> {
        let (first, schedules) = self.seed.as_ref().map_or((0, 1), |search| (search.first, search.schedules));
        let mut other_failure = String::new();
        for seed in (first..first + schedules).map(|seed| seed % schedules) {
            let output = patched(seed)?;
            if self.has_passed(&output)? {
                continue;
            }
            if !output.contains(&self.failure) {
                other_failure = format!(". The last other failure:\n{output}");
                continue;
            }
            let output = unpatched(seed)?;
            if !self.has_passed(&output)? {
                return Err(Failure(format!("{} also fails without the patch:\n{output}", self.name)));
            }
            return Ok(seed);
        }
        Err(Failure(format!("expected {} to fail with {:?}{other_failure}", self.name, self.failure)))
    }

    /// Runs the test once, and returns its output.
    fn run(&self, workspace: &Workspace, program: &Path, seed: u64) -> Result<String, Failure> {
        let mut command = workspace.command(program);
        command.args(["--exact", &self.name]).env("RUST_BACKTRACE", "0");
        if let Some(search) = &self.seed {
            command.env(&search.variable, seed.to_string());
        }
        workspace.try_run(&mut command).map(|(_, output)| output)
    }

    /// Fails if the test has not run to its end, for example because no test has this name.
    fn has_passed(&self, output: &str) -> Result<bool, Failure> {
        let summary = output.lines().rfind(|line| line.starts_with("test result: "));
        match Tally::of(summary.unwrap_or_default()) {
            Tally { passed: 1, failed: 0, .. } => Ok(true),
            Tally { passed: 0, failed: 1, .. } => Ok(false),
            _ => Err(Failure(format!("expected the result of the test {}, got:\n{output}", self.name))),
        }
    }
}

/// A copy of the project's files in `target/planted`. It has its own build folder, because cargo would give its crates
/// the same output files as those of the project.
struct ProjectCopy {
    original: Workspace,
    workspace: Workspace,
    folder: PathBuf,
}

impl ProjectCopy {
    fn new(original: &Workspace) -> Self {
        let folder = original.target.join("planted");
        let mut workspace = original.quiet();
        workspace.root = folder.join("source");
        workspace.target = folder.join("build");
        Self { original: original.clone(), workspace, folder }
    }

    /// Makes the copy equal to the project. It writes only the files that differ, so that cargo compiles little.
    fn reset(&self) -> Result<(), Failure> {
        let mut copies = BTreeSet::new();
        for file in self.original.quiet().files(&[])?.iter().filter(|file| file.is_file()) {
            let copy = self.workspace.root.join(file.strip_prefix(&self.original.root).expect("it is in the project"));
            let bytes = fs::read(file)?;
            if !fs::read(&copy).is_ok_and(|copied| copied == bytes) {
                fs::create_dir_all(copy.parent().expect("a folder"))?;
                fs::write(&copy, bytes)?;
            }
            copies.insert(copy);
        }
        remove_others(&self.workspace.root, &copies)
    }

    fn apply(&self, patch: &Patch) -> Result<(), Failure> {
        let mut git = self.workspace.command("git");
        // If git found the project's repository above the copy, it would take the paths as relative to that.
        git.env("GIT_CEILING_DIRECTORIES", &self.folder).env_remove("GIT_DIR").env_remove("GIT_WORK_TREE");
        self.workspace.run(git.args(["apply", "--unidiff-zero"]).arg(&patch.path)).map(drop)
    }

    /// Builds the unit tests of `package`, and returns the path of their program.
    fn build_tests(&self, package: &str) -> Result<PathBuf, Failure> {
        let mut cargo = self.workspace.cargo(["test", "--no-run", "--lib", "--all-features", "--locked"]);
        cargo.args(["--message-format=json-render-diagnostics", "--package", package]);
        cargo.env("CARGO_TARGET_DIR", &self.workspace.target).env("CARGO_INCREMENTAL", "1");
        let output = self.workspace.output(&mut cargo)?;
        let program = Message::parse_stream(&output[..]).find_map(|message| match message {
            Ok(Message::CompilerArtifact(artifact)) => artifact.executable,
            _ => None,
        });
        program.map(PathBuf::from).ok_or_else(|| Failure(format!("expected unit tests in {package}")))
    }

    fn unpatched_tests(&self, package: &str) -> PathBuf {
        self.folder.join(format!("unpatched-{package}"))
    }
}

/// Removes the files below `folder` that are not `kept`, and the folders that are then empty.
fn remove_others(folder: &Path, kept: &BTreeSet<PathBuf>) -> Result<(), Failure> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(&path, kept)?;
        } else if !kept.contains(&path) {
            fs::remove_file(path)?;
        }
    }
    if fs::read_dir(folder)?.next().is_none() {
        fs::remove_dir(folder)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_are_selected_by_the_beginning_of_their_names() {
        let workspace = Workspace::find().unwrap();
        let names = |prefix: &str| {
            let selected = select(patches(&workspace).unwrap(), &[prefix.to_owned()]).ok()?;
            Some(Vec::from_iter(selected.into_iter().map(|patch| patch.name)))
        };
        assert!(names("rooms").unwrap().iter().all(|name| name.starts_with("rooms-")));
        assert_eq!(names("rooms-keeps").unwrap(), ["rooms-keeps-ghosts"]);
        assert_eq!(names("ghosts"), None);
    }

    #[test]
    fn only_the_named_failure_of_a_test_that_otherwise_passes_counts() {
        const PASSES: &str = "test result: ok. 1 passed; 0 failed;";
        const IS_MISSING: &str = "test result: ok. 0 passed; 0 failed;";
        const BREAKS_RULE: &str = "no order\ntest result: FAILED. 0 passed; 1 failed;";
        const BREAKS_OTHER: &str = "no owner\ntest result: FAILED. 0 passed; 1 failed;";
        let seed = Some(SeedSearch { variable: "SEED".into(), first: 1, schedules: 4 });
        let test = NoticingTest { name: "a".into(), seed, failure: "no order".into() };
        for (patched, unpatched, expected) in [
            (&[BREAKS_RULE, PASSES, BREAKS_OTHER, BREAKS_RULE][..], PASSES, Ok(3)),
            (&[BREAKS_RULE, PASSES, PASSES, PASSES], PASSES, Ok(0)),
            (&[PASSES, PASSES, PASSES, PASSES, BREAKS_RULE], PASSES, Err("expected a to fail")),
            (&[BREAKS_OTHER], PASSES, Err("expected a to fail")),
            (&[BREAKS_RULE], BREAKS_OTHER, Err("a also fails without the patch")),
            (&[IS_MISSING], IS_MISSING, Err("expected the result of the test a")),
            (&["Aborted"], PASSES, Err("expected the result of the test a")),
        ] {
            let patched = |seed| Ok(patched[seed as usize % patched.len()].to_owned());
            match (test.search(patched, |_| Ok(unpatched.to_owned())), expected) {
                (Ok(seed), Ok(expected)) => assert_eq!(seed, expected),
                (Err(Failure(text)), Err(expected)) => assert!(text.starts_with(expected), "{text}"),
                (result, _) => panic!("expected {expected:?}, got {result:?}"),
            }
        }
    }
}
