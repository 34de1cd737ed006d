//! Reads the files and the packages of the project.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use cargo_metadata::{Metadata, MetadataCommand};

pub(crate) static METADATA: LazyLock<Metadata> = LazyLock::new(|| MetadataCommand::new().no_deps().exec().unwrap());

pub(crate) fn root() -> &'static Path {
    METADATA.workspace_root.as_std_path()
}

/// Reads a file. A relative path begins at the project's folder.
pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the file itself, or all Rust files in the folder.
pub(crate) fn rust_files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut files: Vec<PathBuf> = entries
        .flat_map(|entry| {
            let path = entry.unwrap().path();
            if path.is_dir() && !path.ends_with("node_modules") { rust_files(&path) } else { vec![path] }
        })
        .collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "rs"));
    files
}

/// Whether the file is `tests.rs` or lies in a folder `tests`.
pub(crate) fn is_test(file: &Path) -> bool {
    let inside = file.strip_prefix(root()).unwrap();
    inside.components().any(|part| part.as_os_str() == "tests" || part.as_os_str() == "tests.rs")
}

/// Returns the lines of a formatted Rust file, without empty lines, comments, and top-level items for tests.
pub(crate) fn code(source: &str) -> Vec<&str> {
    let mut lines = source.lines().filter(|line| !line.is_empty() && !line.trim_start().starts_with("//"));
    let mut code = Vec::new();
    while let Some(line) = lines.next() {
        if line == "#[cfg(test)]" || line.starts_with("#[cfg(all(test,") {
            // Skips the item, up to its last line.
            lines.find(|line| !line.starts_with(' ') && line.ends_with([';', '}']));
        } else {
            code.push(line);
        }
    }
    code
}

/// Each crate in the build that `options` select, as a line with its name, version and features.
pub(crate) fn built_crates(options: &[&str]) -> String {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--edges", "no-dev", "--prefix", "none", "--format", "{p} {f}", "--color", "never"]);
    let output = tree.args(options).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    // Cargo marks the crates that it has listed before.
    String::from_utf8(output.stdout).unwrap().replace(" (*)", "")
}

#[test]
fn the_code_goes_on_after_an_item_for_tests() {
    let source = "#[cfg(test)]\nmod tests;\n\n// Why.\nuse a;\n#[cfg(test)]\nfn b() {\n    c();\n}\nuse d;";
    assert_eq!(code(source), ["use a;", "use d;"]);
}
