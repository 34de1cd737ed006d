//! Checks that the crates can be released: their documentation and their packages. Also unpacks earlier releases.

use std::fs;
use std::path::Path;

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The commits or tags of all releases. Programs that were written for one of them must still compile.
pub(crate) const RELEASES: &[&str] = &[
    "1d4bedf97319c4f3f154553f9f4c10630f770498",
    "8addc16330a0c62e9a4551fbaed70e12e27224bc",
    "c077ef258ba6d720bbc70723fb51a302e16c52e0",
    "2dd2c2ecc06ea965534d232e1f2a760a9553f7bb",
    "01ed9062ade7049ec9977a3db44df50f65745000",
    "931218f059e52de1af99f1f2c2960e17679e9988",
    "48670b01d428c07ba6c8045b1a2de99b03b0889c",
    "e2e513683697e0caa7a8d18cf65bfd6db218f0bb",
    "8623cbc86b48ab51084d59676653befc214efda5",
];

const DOC: [&str; 6] = ["doc", "--workspace", "--lib", "--no-deps", "--all-features", "--locked"];

/// Builds the documentation in `target/doc`, and fails at a warning.
pub(crate) fn build_documentation(workspace: &Workspace) -> Result<(), Failure> {
    // The example is added so that cargo selects the features of the tests, and reuses the crates that clippy has
    // checked.
    workspace.run_linted(workspace.cargo(DOC).args(["--example", "echo"]).env("RUSTDOCFLAGS", "-D warnings")).map(drop)
}

/// Builds the documentation. `--all` repeats this with the compiler and the settings of docs.rs.
pub(crate) fn documentation(workspace: &Workspace) -> Result<Tally, Failure> {
    build_documentation(workspace)?;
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
pub(crate) fn files(workspace: &Workspace, release: &str) -> Result<String, Failure> {
    let files = workspace.run(workspace.command("git").args(["ls-tree", "-r", "--name-only", release]));
    files.map_err(|Failure(output)| {
        let advice = "In a shallow clone, run `git fetch --unshallow --tags`.";
        Failure(format!("{output}expected the release {release} in the history of this checkout. {advice}"))
    })
}

/// Writes the files of `release` to `folder`.
pub(crate) fn unpack(workspace: &Workspace, release: &str, folder: &Path) -> Result<(), Failure> {
    fs::create_dir_all(folder)?;
    let archive = folder.join("files.tar");
    workspace.run(workspace.command("git").args(["archive", "--output"]).arg(&archive).arg(release))?;
    workspace
        .run(workspace.command("tar").args(["--extract", "--touch", "--file"]).arg(&archive).current_dir(folder))?;
    Ok(fs::remove_file(archive)?)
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
