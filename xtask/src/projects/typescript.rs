//! Tests the project of `wingbeat new --typescript`.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use super::ProjectsFolder;
use crate::tally::Tally;
use crate::workspace::Failure;

/// Creates the project with the program `binary`, and tests a clone of it.
pub(super) fn check(projects: &ProjectsFolder<'_>, binary: &Path, url: &str) -> Result<Tally, Failure> {
    let workspace = projects.workspace;
    projects.run(&projects.folder, workspace.command(binary).args(["new", "webapp", "--typescript", "--git", url]))?;
    let project = clone(projects, &projects.folder.join("webapp"))?;
    projects.share_build_settings(&project)?;
    // Uses the lock file of `conformance`. npm keeps the locked versions of the packages that the project needs, and
    // drops the others.
    fs::copy(workspace.root.join("conformance/package-lock.json"), project.join("package-lock.json"))?;
    if !workspace.is_thorough {
        // Removes `--release` from the project's scripts, because a release build would compile all dependencies again.
        let manifest = project.join("package.json");
        fs::write(&manifest, fs::read_to_string(&manifest)?.replace(" --release", ""))?;
    }

    let mut tally = projects.test(&project)?;
    let variables: [(&str, &OsStr); 1] = [("NEW_PROJECT", project.as_os_str())];
    // The order matters: `typescript.test.js` builds the page that the others need.
    for file in ["typescript.test.js", "new.test.js", "new-sending.test.js"] {
        tally += projects.test_in_browser(file, &variables)?;
    }
    Ok(tally)
}

/// Imitates a clone of the project: copies the files that git would commit, and `.cargo/config.toml` with the secret.
/// Returns the folder of the copy.
fn clone(projects: &ProjectsFolder<'_>, project: &Path) -> Result<PathBuf, Failure> {
    for arguments in
        [&["init", "--quiet"][..], &["add", "--all"], &["checkout-index", "--all", "--prefix=../webapp-clone/"]]
    {
        projects.run(project, projects.workspace.command("git").args(arguments))?;
    }
    let clone = project.with_file_name("webapp-clone");
    super::configure(&clone, &fs::read_to_string(project.join(".cargo/config.toml"))?)?;
    Ok(clone)
}
