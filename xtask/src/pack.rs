//! `cargo xtask pack`: makes a tarball for npm of the package that `wingbeat client` writes.

use std::fs;
use std::path::PathBuf;

use crate::workspace::{Failure, Workspace};

/// Packs the client and returns the path of the tarball. The packed folder stays next to it.
pub(crate) fn run(workspace: &Workspace) -> Result<PathBuf, Failure> {
    let package = workspace.target.join("npm/wingbeat");
    if package.exists() {
        fs::remove_dir_all(&package)?;
    }
    workspace.run(workspace.command(workspace.build("wingbeat")?).args(["client", "--out"]).arg(&package))?;
    let pack = ["pack", "--silent", "--pack-destination", ".."];
    workspace.run(workspace.command("npm").args(pack).current_dir(&package))?;
    // All packages of the project have the same version, so xtask can use its own.
    Ok(package.with_file_name(format!("wingbeat-{}.tgz", env!("CARGO_PKG_VERSION"))))
}
