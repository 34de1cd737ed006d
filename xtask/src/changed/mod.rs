//! `cargo xtask test --changed`: finds the files that have changed since a commit, and the steps that test them.

mod readers;
mod table;

use std::collections::BTreeSet;

use table::{Runs, TABLE};

use crate::steps::STEPS;
use crate::suite::StepSelection;
use crate::workspace::{Failure, Workspace};

/// The names of the steps that the change since `commit` touches. Fails if nothing has changed, so that a wrong commit
/// doesn't look like a passed run.
pub(crate) fn steps_since(workspace: &Workspace, commit: &str) -> Result<Vec<String>, Failure> {
    let advice = "name the commit to compare with, such as origin/main or HEAD~1";
    let files = files_since(workspace, commit).map_err(|Failure(error)| Failure(format!("{error}\n{advice}")))?;
    if files.is_empty() {
        return Err(Failure(format!("nothing has changed since {commit}; {advice}")));
    }
    eprintln!("files changed since {commit}: {}", files.len());
    steps_for(workspace, files.into_iter().collect())
}

/// The files that differ from the last common ancestor of `commit` and `HEAD`, committed or not. A moved file is listed
/// with both of its paths.
pub(crate) fn files_since(workspace: &Workspace, commit: &str) -> Result<Vec<String>, Failure> {
    let changed = git_paths(workspace, "diff", &["--name-only", "--no-renames", "--merge-base", commit, "--"])?;
    let new = git_paths(workspace, "ls-files", &["--others", "--exclude-standard"])?;
    Ok([changed, new].concat())
}

/// Runs a command of git that lists paths, and returns them.
pub(crate) fn git_paths(workspace: &Workspace, command: &str, arguments: &[&str]) -> Result<Vec<String>, Failure> {
    let output = workspace.output(workspace.command("git").args([command, "-z"]).args(arguments))?;
    Ok(String::from_utf8_lossy(&output).split_terminator('\0').map(str::to_owned).collect())
}

/// The names of the steps that test `files`, in the order of `--list`.
fn steps_for(workspace: &Workspace, mut files: BTreeSet<String>) -> Result<Vec<String>, Failure> {
    readers::add(workspace, &mut files)?;
    let mut names = BTreeSet::new();
    for (patterns, runs) in TABLE {
        if patterns.split(' ').any(|pattern| files.iter().any(|file| matches(pattern, file))) {
            names.extend(runs.names()?);
        }
    }
    Ok(STEPS.iter().map(|step| step.name).filter(|name| names.contains(name)).map(str::to_owned).collect())
}

/// Whether `file` matches a pattern of the table.
fn matches(pattern: &str, file: &str) -> bool {
    if let Some(ending) = pattern.strip_prefix('*') {
        return file.ends_with(ending);
    }
    let mut names = file.split('/');
    pattern.split('/').all(|wanted| names.next().is_some_and(|name| wanted == "*" || wanted == name))
}

impl Runs {
    fn names(self) -> Result<Vec<&'static str>, Failure> {
        let further = match self {
            Self::Steps(names) => return Ok(names.split(' ').collect()),
            Self::CiRun => StepSelection::Ci,
            Self::AllButLong => StepSelection::Rest,
        };
        let steps = [StepSelection::Product.steps(false)?, further.steps(false)?].concat();
        Ok(steps.iter().map(|step| step.name).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The steps that no change selects. Each takes very long or needs special tools, so they run before a release.
    const ONLY_WITH_ALL: &str = "fuzz planted old-programs old-nodes brokers wine qemu miri";

    fn patterns() -> impl Iterator<Item = &'static str> {
        TABLE.iter().flat_map(|(patterns, _)| patterns.split(' '))
    }

    fn tracked_files() -> Vec<String> {
        git_paths(&Workspace::find().unwrap(), "ls-files", &[]).unwrap()
    }

    #[test]
    fn each_folder_has_a_row() {
        let paths: Vec<_> = patterns().filter(|pattern| !pattern.starts_with('*')).collect();
        for file in tracked_files().iter().filter(|file| file.contains('/') && !file.ends_with("README.md")) {
            assert!(paths.iter().any(|path| matches(path, file)), "add a row for {file} to changed/table.rs");
            // The rows for all crates don't say which suites test a new crate.
            if let ["crates", name, "src", ..] = file.split('/').collect::<Vec<_>>()[..] {
                let sources = format!("crates/{name}/src");
                assert!(paths.contains(&sources.as_str()), "add a row for {sources} to changed/table.rs");
            }
        }
    }

    #[test]
    fn each_path_of_the_table_exists() {
        let files = tracked_files();
        for path in patterns().filter(|pattern| !pattern.starts_with('*')) {
            assert!(files.iter().any(|file| matches(path, file)), "no file matches {path} of changed/table.rs");
        }
    }

    /// The rows for dependencies select nearly all steps, so they would hide a step that its own folder doesn't select.
    #[test]
    fn each_step_has_a_row_or_is_left_to_all() {
        let specific = TABLE.iter().map(|(_, runs)| *runs).filter(|runs| !matches!(runs, Runs::AllButLong));
        let selected: BTreeSet<_> = specific.flat_map(|runs| runs.names().unwrap()).collect();
        let left_out: BTreeSet<_> = ONLY_WITH_ALL.split(' ').collect();
        let known: BTreeSet<_> = STEPS.iter().map(|step| step.name).collect();
        assert_eq!(&selected - &known, BTreeSet::new(), "these names in changed/table.rs are not steps");
        assert_eq!(&known - &selected, left_out, "add a row for each new step to changed/table.rs");
    }

    #[test]
    fn a_file_selects_the_steps_that_test_it() {
        let workspace = Workspace::find().unwrap();
        for (file, selected, left_out) in [
            ("SECURITY.md", "documents", "build clippy book"),
            ("crates/websocket/src/deleted.rs", "test clippy load deflate guard", "nodes"),
            ("crates/websocket/tests/security.rs", "protocols clippy", "deflate"),
            ("crates/channels-client/src/lib.rs", "wasm feed", "phoenix"),
            ("crates/wingbeat/examples/board/cards.rs", "test browser", "nodes"),
            ("python/pyproject.toml", "sdk scripts", "browser"),
            ("crates/jwt/Cargo.toml", "package features test", "standalone"),
            ("conformance/server/sse/reader.py", "sse scripts", "build standalone"),
            // The suite `deploy` imports this file only through `standalone/server.js`.
            ("conformance/kit/program.js", "deploy standalone", "autobahn engines windows"),
            ("docs/guide/guarantees.md", "book promises", "autobahn"),
            ("js/tests/refusal_kinds.json", "client test", "load"),
            ("js/tests/tokens.tsv", "client test", "nodes"),
            ("xtask/src/projects/tutorial.rs", "tools projects", "guard"),
        ] {
            let names = steps_for(&workspace, BTreeSet::from([file.to_owned()])).unwrap();
            let has = |name: &str| names.iter().any(|found| found == name);
            for name in selected.split(' ') {
                assert!(has(name), "{file} must select {name}");
            }
            for name in left_out.split(' ') {
                assert!(!has(name), "{file} must not select {name}");
            }
        }
    }

    #[test]
    fn a_change_has_the_commits_of_its_branch_and_uncommitted_files() {
        let mut workspace = Workspace::find().unwrap();
        workspace.root = workspace.target.join(format!("changed-{}", std::process::id()));
        fs::create_dir_all(&workspace.root).unwrap();
        let script = "
            commit() { git add --all; git -c user.name=a -c user.email=a@example.com commit --no-gpg-sign -m a; }
            git init --initial-branch main; echo a >kept; echo b >edited; echo c >old; commit
            git branch topic; touch later-on-main; commit
            git switch topic; mv old moved; commit
            echo d >edited; touch new";
        workspace.run(workspace.command("sh").args(["-ec", script])).unwrap();
        let files = files_since(&workspace, "main");
        fs::remove_dir_all(&workspace.root).unwrap();
        assert_eq!(files.unwrap(), ["edited", "moved", "old", "new"]);
    }
}
