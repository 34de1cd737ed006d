//! Runs nodes of the last release in one cluster with current ones. The release's programs are built once, and kept in
//! `target/releases`.

use std::fs;
use std::path::PathBuf;

use crate::conformance::{PACKAGE, REFERENCE_APP, node_test};
use crate::release::{self, LAST_RELEASE};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// Runs the tests that start nodes of both releases.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "cluster/nodes");
    node.args(["releases.test.js", "upgrades.test.js", "../../server/standalone/random-revocations.test.js"]);
    node.env("WINGBEAT_EARLIER_RELEASE", build(workspace)?);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    node.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Builds the release's programs unless they exist, and returns their folder.
fn build(workspace: &Workspace) -> Result<PathBuf, Failure> {
    let folder = workspace.target.join("releases").join(LAST_RELEASE);
    if folder.join(REFERENCE_APP).exists() {
        return Ok(folder);
    }
    let source = folder.join("source");
    let target = source.join("target");
    release::unpack(workspace, &source)?;
    let mut build = workspace.cargo(["build", "--locked", "-p", PACKAGE, "--bin", REFERENCE_APP]);
    build.args(["-p", "wingbeat-cli", "--bin", "wingbeat", "--target-dir"]).arg(&target);
    workspace.run(build.current_dir(&source))?;
    for program in ["wingbeat", REFERENCE_APP] {
        fs::copy(target.join("debug").join(program), folder.join(program))?;
    }
    fs::remove_dir_all(source)?;
    Ok(folder)
}
