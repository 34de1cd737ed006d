//! Checks that the ordinary commands of cargo do what the README says.

use std::collections::BTreeSet;

use crate::sources::{METADATA, built_crates, read, rust_files};

/// Cargo combines the features of all default members, even if it builds only one of them.
#[test]
fn cargo_run_builds_only_what_the_chat_needs() {
    let needed = built_crates(&["--package", "wingbeat-chat"]);
    let built = built_crates(&[]);
    let is_needless = |line: &&str| !line.is_empty() && needed.lines().all(|needed| needed != *line);
    let needless: BTreeSet<_> = built.lines().filter(is_needless).collect();
    assert!(needless.is_empty(), "`default-members` adds these crates or their features: {needless:#?}");
}

/// Otherwise `cargo test -p CRATE` would leave out the tests of a feature, without a word. The crate `wingbeat` is an
/// exception, because its further features only re-export other crates.
#[test]
fn the_tests_of_a_crate_turn_on_all_its_features() {
    for package in METADATA.packages.iter().filter(|package| *package.name != "wingbeat") {
        let itself = package.dependencies.iter().filter(|dependency| dependency.name == *package.name);
        let lists = itself.map(|dependency| &dependency.features).chain(package.features.get("default"));
        let enabled: Vec<_> = lists.flatten().collect();
        for feature in package.features.keys().filter(|feature| *feature != "default") {
            assert!(enabled.contains(&feature), "{} needs a dev-dependency on itself with {feature}", package.name);
        }
    }
}

/// Checks that every test runs. A file in `tests` must be a module of another test program, such as `tests/all.rs`, or
/// a program itself. A binary with `test = false` must have no tests.
#[test]
fn no_test_is_left_out() {
    for package in &METADATA.packages {
        let (tests, programs): (Vec<_>, Vec<_>) = package.targets.iter().partition(|target| target.is_test());
        let named = |name: &str| {
            let is_module = |source: String| source.lines().any(|line| line == format!("mod {name};"));
            tests.iter().any(|test| {
                test.name == name || test.src_path.file_stem() == Some(name) || is_module(read(&test.src_path))
            })
        };
        let folder = package.manifest_path.parent().unwrap().join("tests");
        for entry in folder.read_dir_utf8().into_iter().flatten() {
            let path = entry.unwrap().into_path();
            if path.extension() == Some("rs") || path.join("main.rs").exists() {
                assert!(named(path.file_stem().unwrap()), "{path} is no module of all.rs, and no test of its own");
            }
        }
        for program in programs.iter().filter(|target| target.is_bin() && !target.test) {
            let folder = program.src_path.parent().unwrap();
            let shares_folder = folder.ends_with("bin") || folder.join("lib.rs").exists();
            for file in rust_files(if shares_folder { program.src_path.as_ref() } else { folder.as_ref() }) {
                let has_tests = ["#[test]", "#[tokio::test"].iter().any(|mark| read(&file).contains(mark));
                assert!(!has_tests, "{} has tests, but its program has `test = false`", file.display());
            }
        }
    }
}
