//! Checks that the ordinary commands of cargo do what the README says.

use std::collections::BTreeSet;
use std::path::Path;

use crate::fuzzing::FUZZING;
use crate::sources::{METADATA, built_crates, read, rust_files};

/// Cargo combines the features of all default members, even if it builds only one of them.
#[test]
fn cargo_run_builds_only_what_the_chat_needs() {
    // The feature `default` only turns on others, which are listed as well.
    let needed = built_crates(&["--package", "wingbeat-chat"]).replace("default,", "");
    let built = built_crates(&[]).replace("default,", "");
    let is_needless = |line: &&str| !line.is_empty() && needed.lines().all(|needed| needed != *line);
    let needless: BTreeSet<_> = built.lines().filter(is_needless).collect();
    assert!(needless.is_empty(), "`default-members` adds these crates or their features: {needless:#?}");
}

/// Otherwise `cargo test -p CRATE` would leave out the tests of a feature, without a word. The crate `wingbeat` is an
/// exception, because its further features only re-export other crates. The code behind [`FUZZING`] has its tests in
/// the package `wingbeat-fuzz`. A TLS provider only selects a library, and has no tests of its own.
#[test]
fn the_tests_of_a_crate_turn_on_all_its_features() {
    for package in METADATA.packages.iter().filter(|package| *package.name != "wingbeat") {
        let itself = package.dependencies.iter().filter(|dependency| dependency.name == *package.name);
        let lists = itself.map(|dependency| &dependency.features).chain(package.features.get("default"));
        let enabled: Vec<_> = lists.flatten().collect();
        let exempt = ["default", FUZZING, "aws-lc-rs", "ring"];
        for feature in package.features.keys().filter(|feature| !exempt.contains(&feature.as_str())) {
            assert!(enabled.contains(&feature), "{} needs a dev-dependency on itself with {feature}", package.name);
        }
    }
}

/// Checks that every test runs. A file in `tests` must be a module of another test program, such as `tests/all.rs`, or
/// a program itself. A target with `test = false` must have no tests.
#[test]
fn no_test_is_left_out() {
    for package in &METADATA.packages {
        let (tests, programs): (Vec<_>, Vec<_>) = package.targets.iter().partition(|target| target.is_test());
        let folder = package.manifest_path.with_file_name("tests");
        let files = if folder.exists() { rust_files(folder.as_ref()) } else { Vec::new() };
        let sources: String = files.iter().map(read).collect();
        for file in files.iter().filter(|file| tests.iter().all(|test| test.src_path != **file)) {
            let module = if file.ends_with("mod.rs") { file.parent().unwrap() } else { file };
            let is_declared = sources.contains(&format!("mod {};", module.file_stem().unwrap().display()));
            assert!(is_declared || !has_tests(file), "{} is neither a module nor a test program", file.display());
        }
        for program in programs.iter().filter(|target| (target.is_bin() || target.is_lib()) && !target.test) {
            let folder = program.src_path.parent().unwrap();
            let shares_folder = folder.ends_with("bin") || (program.is_bin() && folder.join("lib.rs").exists());
            for file in rust_files(if shares_folder { program.src_path.as_ref() } else { folder.as_ref() }) {
                assert!(!has_tests(&file), "{} has tests, but its target has `test = false`", file.display());
            }
        }
    }
}

fn has_tests(file: &Path) -> bool {
    ["#[test]", "#[tokio::test"].iter().any(|attribute| read(file).contains(attribute))
}
