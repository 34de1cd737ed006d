//! Checks that the crates can be released: their documentation and their packages. Also unpacks the last release.

use std::fs;
use std::path::Path;

use crate::public_api;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The commit or tag of the last release. Programs that follow its docs must keep working, and its nodes must work
/// alongside current ones.
pub(crate) const LAST_RELEASE: &str = "7aafdab7973620d61501198ce6b6011a506a8d81";

const DOC: [&str; 6] = ["doc", "--workspace", "--lib", "--no-deps", "--all-features", "--locked"];

/// Builds the documentation in `target/doc`, and fails at a warning.
pub(crate) fn build_documentation(workspace: &Workspace) -> Result<(), Failure> {
    // The example is added so that cargo selects the features of the tests, and reuses the crates that clippy has
    // checked.
    workspace.run_linted(workspace.cargo(DOC).args(["--example", "echo"]).env("RUSTDOCFLAGS", "-D warnings")).map(drop)
}

/// Builds the documentation, and compares it with the listing of the public API. `--all` repeats the build with the
/// compiler and the settings of docs.rs.
pub(crate) fn documentation(workspace: &Workspace) -> Result<Tally, Failure> {
    public_api::check(workspace)?;
    if !workspace.is_thorough {
        return Ok(Tally::PASSED);
    }
    if !workspace.has_nightly() {
        return Ok(Tally {
            passed: 1,
            ..Tally::skip("the settings of docs.rs", "they need a nightly toolchain of rustup")
        });
    }
    let mut doc = workspace.nightly_cargo(&DOC);
    doc.env("RUSTDOCFLAGS", "--cfg docsrs -D warnings").env("CARGO_TARGET_DIR", workspace.target.join("docsrs"));
    workspace.run(&mut doc).map(|_| Tally::passed(2))
}

/// Packages all crates. Only `--all` builds each package: that takes minutes, and finds only files that were left out.
pub(crate) fn packages(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut package = workspace.cargo(["package", "--locked", "--allow-dirty"]);
    for published in workspace.published_packages()? {
        package.args(["--package", published.name.as_str()]);
    }
    if workspace.is_thorough {
        // This build gets its own target folder. In the usual one, it would replace the program that other steps are
        // testing.
        package.arg("--all-features").env("CARGO_TARGET_DIR", workspace.target.join("packaged"));
    } else {
        package.arg("--no-verify");
    }
    workspace.run(&mut package).map(|_| Tally::PASSED)
}

/// The paths of all files of `release`, one per line.
fn files(workspace: &Workspace, release: &str) -> Result<String, Failure> {
    let files = workspace.run(workspace.command("git").args(["ls-tree", "-r", "--name-only", release]));
    files.map_err(|Failure(output)| {
        let advice = "In a shallow clone, run `git fetch --unshallow --tags`.";
        Failure(format!("{output}expected the release {release} in the history of this checkout. {advice}"))
    })
}

/// Writes the files of the last release to `folder`, and returns their paths, one per line.
pub(crate) fn unpack(workspace: &Workspace, folder: &Path) -> Result<String, Failure> {
    let files = files(workspace, LAST_RELEASE)?;
    fs::create_dir_all(folder)?;
    let archive = folder.join("files.tar");
    workspace.run(workspace.command("git").args(["archive", "--output"]).arg(&archive).arg(LAST_RELEASE))?;
    workspace
        .run(workspace.command("tar").args(["--extract", "--touch", "--file"]).arg(&archive).current_dir(folder))?;
    fs::remove_file(archive)?;
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_release_is_named() {
        let Failure(text) = files(&Workspace::find().unwrap(), "v0.0.0-none").unwrap_err();
        assert!(text.contains("expected the release v0.0.0-none") && text.contains("--unshallow"), "{text}");
    }
}
