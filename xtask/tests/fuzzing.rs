//! Checks that the fuzzer has one way into each crate, and that users compile none of it.

use crate::sources::{METADATA, read, root, rust_files};

/// The feature that adds the module `fuzzing` to a crate.
pub(crate) const FUZZING: &str = "__fuzzing";

/// The harnesses that lie beside the private state that they drive: the file that declares each, the name of its
/// module, and the condition for compiling it.
const HARNESSES: [(&str, &str, &str); 2] = [
    ("crates/channels/src/history/shared_log/mod.rs", "fuzzed_node", "feature = \"__fuzzing\""),
    ("crates/transport/src/http/intake/mod.rs", "simulation", "any(test, feature = \"__fuzzing\")"),
];

#[test]
fn only_the_fuzz_package_enables_the_feature() {
    for package in METADATA.packages.iter().filter(|package| *package.name != "wingbeat-fuzz") {
        let by_dependencies = package.dependencies.iter().flat_map(|dependency| &dependency.features);
        for entry in package.features.values().flatten().chain(by_dependencies) {
            assert!(!entry.ends_with(FUZZING), "{} enables {entry}", package.name);
        }
    }
}

#[test]
fn each_harness_needs_the_feature() {
    let expected = ["#[doc(hidden)]", &format!("#[cfg(feature = \"{FUZZING}\")]")];
    for file in rust_files(&root().join("crates")) {
        if let Some(attributes) = attributes_of_module(&read(&file), "fuzzing") {
            assert!(file.ends_with("src/lib.rs"), "{} has a second module `fuzzing`", file.display());
            assert_eq!(attributes, expected, "{}", file.display());
        }
    }
    for (file, name, condition) in HARNESSES {
        assert_eq!(attributes_of_module(&read(file), name).unwrap(), [format!("#[cfg({condition})]")], "{file}");
    }
}

/// The attributes of the module's declaration, the last one first. `None` if `source` does not declare the module.
fn attributes_of_module<'a>(source: &'a str, name: &str) -> Option<Vec<&'a str>> {
    let (before, _) = source.split_once(&format!("mod {name};"))?;
    let (lines_before, _visibility) = before.rsplit_once('\n')?;
    Some(lines_before.lines().rev().take_while(|line| line.starts_with("#[")).collect())
}

#[test]
fn the_fuzz_package_has_no_other_way_into_a_crate() {
    for file in rust_files(&root().join("fuzz/src")) {
        for way in ["#[path", "hooks"] {
            assert!(!read(&file).contains(way), "{} has `{way}`; use the crate's module `fuzzing`", file.display());
        }
    }
}
