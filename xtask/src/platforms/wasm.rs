//! Builds the Rust channels client as WebAssembly, with the example of its guide, and tests both in Chromium.

use super::toolchain::{Toolchain, skip};
use crate::conformance::{REFERENCE_APP, node_test};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

pub(super) const TARGET: &str = "wasm32-unknown-unknown";

/// Lints and builds the packages `example` and `probe` of `conformance/packages/wasm`, and writes the JavaScript that
/// loads them. `probe` lets tests call the client.
pub(crate) fn build(workspace: &Workspace) -> Result<Tally, Failure> {
    let Some(toolchain) = Toolchain::with_target(workspace, TARGET)? else { return Ok(skip(TARGET)) };
    let folder = workspace.root.join("conformance/packages/wasm");
    let cargo = |arguments: &[&str]| {
        let mut cargo = toolchain.cargo(workspace, arguments);
        cargo.current_dir(&folder).env("CARGO_TARGET_DIR", workspace.target.join("wasm"));
        cargo
    };
    workspace.run(&mut cargo(&["fmt", "--all", "--check"]))?;
    workspace.run_linted(&mut cargo(&["build", "--locked", "--target", TARGET, "--profile=small"]))?;
    workspace.run_linted(&mut cargo(&["run", "--locked", "-p", "bindgen"]))?;
    Ok(Tally::PASSED)
}

/// Builds the packages, and runs the tests. If an earlier step has called [`build`], nothing is left to compile.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let built = build(workspace)?;
    if built != Tally::PASSED {
        return Ok(built);
    }
    let mut node = node_test(workspace, "packages/wasm");
    node.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    Ok(Tally::of(&workspace.run(&mut node)?))
}
