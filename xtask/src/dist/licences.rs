//! Collects the licences of the crates in a program. Most of them require that their text comes with each binary.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use cargo_metadata::MetadataCommand;

use crate::workspace::{Failure, Workspace};

/// How the names of files with licences begin.
const PREFIXES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

/// Returns the licence texts of the dependencies of `package`. Each text appears once, below the names of the crates
/// that have it.
pub(super) fn of_dependencies(workspace: &Workspace, package: &str, target: &str) -> Result<String, Failure> {
    // `cargo tree` selects the linked crates. `cargo metadata` alone would add the features that other packages of the
    // workspace enable.
    let mut tree = workspace.cargo(["tree", "--locked", "--edges", "normal,no-proc-macro", "--prefix", "none"]);
    let tree = workspace.output(tree.args(["--package", package, "--target", target]))?;
    let tree = String::from_utf8_lossy(&tree);
    let linked: BTreeSet<&str> = tree.lines().collect();
    let options = ["--locked", "--filter-platform", target].map(String::from);
    let metadata = MetadataCommand::new().current_dir(&workspace.root).other_options(options).exec()?;

    let mut crates_by_text: BTreeMap<String, String> = BTreeMap::new();
    for package in &metadata.packages {
        let (name, version) = (&package.name, &package.version);
        if !linked.contains(format!("{name} v{version}").as_str()) {
            continue;
        }
        let mut texts = texts_in(package.manifest_path.with_file_name("").as_std_path())?;
        if texts.is_empty() {
            texts.insert("These crates name their licence, but do not include its text.".into());
        }
        let line = format!("{name} {version} ({})\n", package.license.as_deref().unwrap_or_default());
        for text in texts {
            crates_by_text.entry(text).or_default().push_str(&line);
        }
    }
    let rule = "=".repeat(80);
    Ok(crates_by_text.iter().map(|(text, crates)| format!("{rule}\n{crates}{rule}\n\n{text}\n\n")).collect())
}

/// Subfolders count too, because a crate may bundle a C library with a licence of its own.
fn texts_in(folder: &Path) -> Result<BTreeSet<String>, Failure> {
    let mut texts = BTreeSet::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            texts.extend(texts_in(&entry.path())?);
        } else if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".RS") {
            texts.insert(String::from_utf8_lossy(&fs::read(entry.path())?).trim().to_owned());
        }
    }
    Ok(texts)
}
