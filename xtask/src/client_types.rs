//! `cargo xtask client-types`: renews the files that are generated from our JavaScript. Servers send the browser client
//! as one module. The npm package also has bundles of its other entries, the types, which `tsc` makes from the
//! JSDoc, and copies of the licences.
//!
//! Each file is committed in the crate that includes it, because the crates must build without Node.js.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::conformance::npm_tool;
use crate::workspace::{Failure, Workspace};

const SERVED_FOLDER: &str = "crates/channels/src/endpoint/generated";
const PACKAGE_FOLDER: &str = "crates/cli/src/client/generated";

/// The text of files, by their path in a folder.
type Files = BTreeMap<String, String>;

/// Replaces the committed files.
pub(crate) fn renew(workspace: &Workspace) -> Result<(), Failure> {
    for (folder, files) in generate(workspace)? {
        let folder = workspace.root.join(folder);
        for path in differences(&files, &read(&folder)?) {
            let file = folder.join(&path);
            fs::create_dir_all(file.parent().unwrap_or(&folder))?;
            files.get(&path).map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text))?;
        }
    }
    Ok(())
}

/// Fails if the committed files are stale.
pub(crate) fn check(workspace: &Workspace) -> Result<(), Failure> {
    for (folder, files) in generate(workspace)? {
        let stale = differences(&files, &read(&workspace.root.join(folder))?);
        if !stale.is_empty() {
            return Err(Failure(format!("{folder} is stale ({}): run `cargo xtask client-types`", stale.join(", "))));
        }
    }
    Ok(())
}

fn generate(workspace: &Workspace) -> Result<[(&'static str, Files); 2], Failure> {
    let served = Files::from([("wingbeat.js".to_owned(), client_bundle(workspace)?)]);
    Ok([(SERVED_FOLDER, served), (PACKAGE_FOLDER, package_files(workspace)?)])
}

/// Returns the browser client as one ES module.
fn client_bundle(workspace: &Workspace) -> Result<String, Failure> {
    // A bundle has no JSDoc.
    let banner = "// @ts-nocheck: generated from wingbeat.js; the types are in wingbeat.d.ts";
    let file = workspace.target.join("npm/esm.js");
    let mut rolldown = npm_tool(workspace, "rolldown");
    rolldown.arg("js/wingbeat.js");
    rolldown.args(["--format", "esm", "--strict", "--no-comments", "--file"]);
    workspace.run(rolldown.arg(&file).args(["--banner", banner]))?;
    Ok(fs::read_to_string(file)?)
}

/// Returns the ES modules that a configuration of Rolldown describes. `wingbeat client` derives CommonJS from them.
fn bundles(workspace: &Workspace, config: &str) -> Result<Files, Failure> {
    let output = empty_folder(workspace, "npm/bundles")?;
    let mut rolldown = npm_tool(workspace, "rolldown");
    rolldown.args(["--config", config]);
    workspace.run(rolldown.arg("--dir").arg(&output))?;
    Ok(read(&output)?)
}

/// Removes what an earlier run left in a folder below `target`, and returns its path.
fn empty_folder(workspace: &Workspace, name: &str) -> io::Result<PathBuf> {
    let folder = workspace.target.join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    Ok(folder)
}

fn package_files(workspace: &Workspace) -> Result<Files, Failure> {
    let output = empty_folder(workspace, "npm/types")?;
    let mut tsc = npm_tool(workspace, "tsc");
    workspace.run(tsc.args(["--project", "js/tsconfig.package.json", "--outDir"]).arg(&output))?;
    let mut files = read(&output)?;
    files.extend(bundles(workspace, "js/entries.rolldown.js")?);
    files.extend(bundles(workspace, "js/backend.rolldown.js")?);
    for licence in ["LICENSE-APACHE", "LICENSE-MIT"] {
        files.insert(licence.to_owned(), fs::read_to_string(workspace.root.join(licence))?);
    }
    let list: String = files.keys().map(|path| format!("    ({path:?}, include_str!({path:?})),\n")).collect();
    files.insert("files.rs".to_owned(), format!("// `cargo xtask client-types` writes this folder.\n&[\n{list}]\n"));
    Ok(files)
}

/// Reads all files in a folder and below it. A missing folder has none.
fn read(folder: &Path) -> io::Result<Files> {
    let mut files = Files::new();
    if !folder.exists() {
        return Ok(files);
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            files.extend(read(&entry.path())?.into_iter().map(|(path, text)| (format!("{name}/{path}"), text)));
        } else {
            files.insert(name, fs::read_to_string(entry.path())?);
        }
    }
    Ok(files)
}

/// The paths of the files that are changed, missing or left over.
fn differences(wanted: &Files, present: &Files) -> Vec<String> {
    let changed = wanted.keys().filter(|path| wanted.get(*path) != present.get(*path));
    changed.chain(present.keys().filter(|path| !wanted.contains_key(*path))).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_missing_and_left_over_files_are_stale() {
        let files = |files: [(&str, &str); 3]| files.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
        let wanted = files([("same", "1"), ("changed", "1"), ("missing", "1")]);
        let present = files([("same", "1"), ("changed", "2"), ("left over", "1")]);
        assert_eq!(differences(&wanted, &present), ["changed", "missing", "left over"]);
    }
}
