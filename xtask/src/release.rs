//! Checks that the crates can be released: their documentation, their packages, and their API against earlier releases.

use std::fs;
use std::path::Path;

use cargo_metadata::{Package, Target};

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The commits or tags of all releases. Programs that were written for one of them must still compile.
pub(crate) const RELEASES: &[&str] = &[
    "1d4bedf97319c4f3f154553f9f4c10630f770498",
    "8addc16330a0c62e9a4551fbaed70e12e27224bc",
    "c077ef258ba6d720bbc70723fb51a302e16c52e0",
    "2dd2c2ecc06ea965534d232e1f2a760a9553f7bb",
];

const DOC: [&str; 6] = ["doc", "--workspace", "--lib", "--no-deps", "--all-features", "--locked"];

/// Builds the documentation in `target/doc`, and fails at a warning.
pub(crate) fn build_documentation(workspace: &Workspace) -> Result<(), Failure> {
    // With an example, cargo selects the features of the tests, and reuses the crates that clippy has checked.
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
        // In the usual folder, this build would replace the program that other steps are testing.
        package.arg("--all-features").env("CARGO_TARGET_DIR", workspace.target.join("packaged"));
    } else {
        package.arg("--no-verify");
    }
    workspace.run(&mut package).map(|_| Tally::PASSED)
}

/// Compares the API of each library with each release that had it. A comparison counts as one test.
pub(crate) fn api(workspace: &Workspace) -> Result<Tally, Failure> {
    let libraries: Vec<_> = RELEASES.iter().map(|release| libraries(workspace, release)).collect::<Result<_, _>>()?;
    if !workspace.try_run(&mut workspace.cargo(["semver-checks", "--version"]))?.0 {
        workspace.run(&mut workspace.cargo(["install", "--locked", "cargo-semver-checks"]))?;
    }
    let (mut passed, mut failures) = (0, Vec::new());
    for (release, names) in RELEASES.iter().zip(libraries) {
        for name in names {
            let mut check = workspace.cargo(["semver-checks", "--all-features", "--release-type", "minor"]);
            match workspace.run(check.args(["--baseline-rev", release, "--package", &name])) {
                Ok(_) => passed += 1,
                Err(Failure(output)) => failures.push(output),
            }
        }
    }
    if failures.is_empty() {
        return Ok(Tally::passed(passed));
    }
    Err(Failure(format!("{}\n{passed} passed, {} failed", failures.join("\n"), failures.len())))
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

/// The names of the published libraries that `release` already had.
fn libraries(workspace: &Workspace, release: &str) -> Result<Vec<String>, Failure> {
    let files = files(workspace, release)?;
    let is_library = |package: &Package| package.targets.iter().any(Target::is_lib);
    let existed = |package: &Package| files.lines().any(|file| package.manifest_path == workspace.root.join(file));
    let packages = workspace.published_packages()?.into_iter();
    Ok(packages.filter(is_library).filter(existed).map(|package| package.name.to_string()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_published_libraries_are_compared() {
        let names = libraries(&Workspace::find().unwrap(), "HEAD").unwrap();
        for (name, is_compared) in [("wingbeat-phoenix", true), ("wingbeat-cli", false), ("wingbeat-bench", false)] {
            assert_eq!(names.iter().any(|known| known == name), is_compared, "{name}");
        }
    }

    #[test]
    fn a_missing_release_is_named() {
        let Failure(text) = libraries(&Workspace::find().unwrap(), "v0.0.0-none").unwrap_err();
        assert!(text.contains("expected the release v0.0.0-none") && text.contains("--unshallow"), "{text}");
    }
}
