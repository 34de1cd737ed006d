//! Builds the Rust client for channels as WebAssembly, with the example of its guide, and tests both in Chromium.

use super::toolchain::Toolchain;
use crate::conformance::REFERENCE_APP;
use crate::install;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

pub(super) const TARGET: &str = "wasm32-unknown-unknown";

pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let Some(toolchain) = Toolchain::with_target(workspace, TARGET)? else { return Ok(Tally::default()) };
    let folder = workspace.root.join("conformance/wasm");
    let commands: [&[&str]; 5] = [
        &["fmt", "--all", "--check"],
        &["clippy", "--locked", "--target", TARGET, "--", "-D", "warnings"],
        &["clippy", "--locked", "-p", "bindgen", "--", "-D", "warnings"],
        &["build", "--locked", "--target", TARGET, "--release"],
        &["run", "--locked", "-p", "bindgen"],
    ];
    for arguments in commands {
        let mut cargo = toolchain.cargo(&workspace.with_low_priority(), arguments);
        workspace.run(cargo.current_dir(&folder).env("CARGO_TARGET_DIR", workspace.target.join("wasm")))?;
    }
    install::npm_packages(workspace, &workspace.root.join("conformance/phoenix"))?;
    let mut npm = workspace.command("npm");
    npm.args(["test", "--silent"]).current_dir(folder).env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    Ok(Tally::of(&workspace.run(&mut npm)?))
}
