//! Runs the nodes of each release in one cluster with current ones. The programs of a release are built once, and
//! kept in `target/releases`.

use std::fs;
use std::path::PathBuf;

use crate::conformance::{PACKAGE, REFERENCE_APP, node_test, together};
use crate::release::{self, RELEASES};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The manifest of the first adapter crate. A release without this file had no support for several nodes.
const FIRST_ADAPTER: &str = "crates/nats/Cargo.toml";

/// A release with this file has the standalone server, whose stored data is tested, too.
const STANDALONE: &str = "crates/standalone/Cargo.toml";

/// Runs the tests for each release that had nodes.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let folders = build_all(workspace)?;
    let app = workspace.build(REFERENCE_APP)?;
    let mut outcomes = Vec::new();
    for folder in folders {
        let mut node = node_test(workspace, "nodes");
        node.args(["releases.test.js", "upgrades.test.js"]).env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
        node.env("WINGBEAT_REFERENCE_APP", &app).env("WINGBEAT_EARLIER_RELEASE", folder);
        outcomes.push(workspace.try_run(&mut node)?);
    }
    together(outcomes)
}

/// The releases that had nodes.
fn releases(workspace: &Workspace) -> Result<Vec<&'static str>, Failure> {
    let mut releases = Vec::new();
    for release in RELEASES {
        if release::files(workspace, release)?.lines().any(|file| file == FIRST_ADAPTER) {
            releases.push(*release);
        }
    }
    Ok(releases)
}

/// Builds the programs that are missing, and returns the folder of each release.
fn build_all(workspace: &Workspace) -> Result<Vec<PathBuf>, Failure> {
    // The releases share most of their dependencies, so they share the build folder.
    let (kept, target) = (workspace.target.join("releases"), workspace.target.join("releases/target"));
    let mut folders = Vec::new();
    for release in releases(workspace)? {
        let folder = kept.join(release);
        if !folder.join(REFERENCE_APP).exists() {
            let source = folder.join("source");
            release::unpack(workspace, release, &source)?;
            let mut build = workspace.cargo(["build", "--locked", "-p", PACKAGE, "--bin", REFERENCE_APP]);
            let has_server = source.join(STANDALONE).exists();
            if has_server {
                build.args(["-p", "wingbeat-cli", "--bin", "wingbeat"]);
            }
            workspace.run(build.arg("--target-dir").arg(&target).current_dir(&source))?;
            for program in has_server.then_some("wingbeat").into_iter().chain([REFERENCE_APP]) {
                fs::copy(target.join("debug").join(program), folder.join(program))?;
            }
            fs::remove_dir_all(source)?;
        }
        folders.push(folder);
    }
    if target.exists() {
        fs::remove_dir_all(target)?;
    }
    Ok(folders)
}
