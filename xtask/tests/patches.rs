//! Checks that the patches of `cargo xtask planted` still fit the code. That command takes too long for each change.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::sources::{METADATA, read, root};

fn patches() -> Vec<PathBuf> {
    let entries = fs::read_dir(root().join("xtask/planted")).unwrap();
    let patches = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
    assert!(!patches.is_empty());
    for patch in &patches {
        assert_eq!(patch.extension().unwrap_or_default(), "patch", "the step would skip {}", patch.display());
    }
    patches
}

#[test]
fn each_patch_applies() {
    for patch in patches() {
        let mut git = Command::new("git");
        let output = git.args(["apply", "--check", "--unidiff-zero"]).arg(&patch).current_dir(root()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{} is stale; plant its bug in the new code:\n{error}", patch.display());

        // A hunk that only adds lines would apply anywhere.
        for hunk in read(&patch).split("\n@@ ").skip(1) {
            let has_old_line = hunk.lines().skip(1).any(|line| line.starts_with([' ', '-']));
            assert!(has_old_line, "{} needs a line of context", patch.display());
        }
    }
}

#[test]
fn the_tests_that_a_patch_names_exist() {
    for patch in patches() {
        let header: toml::Table = read(&patch).split("\n--- ").next().unwrap().parse().unwrap();
        let package = METADATA.packages.iter().find(|package| header["package"].as_str() == Some(&package.name));
        let package = package.unwrap_or_else(|| panic!("{} names an unknown package", patch.display()));
        for test in header["tests"].as_array().unwrap() {
            let (module, function) = test["name"].as_str().unwrap().rsplit_once("::").unwrap();
            let module = package.manifest_path.with_file_name("src").join(module.replace("::", "/"));
            let files = [module.with_extension("rs"), module.join("mod.rs")];
            let definition = format!("fn {function}(");
            let exists = files.iter().any(|file| file.exists() && read(file).contains(&definition));
            assert!(exists, "{} names the test {function}, which is not in {module}", patch.display());
        }
    }
}
