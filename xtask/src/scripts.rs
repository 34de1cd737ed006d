//! Lints new JavaScript and Python, with the recommended rules of Biome and Ruff, and checks the types of new
//! JavaScript, of the pages, of the browser client and of the Python package.
//!
//! `biome.json` and `ruff.toml` list the files that are older than these checks and do not follow them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::conformance::npm_tool;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use crate::{client_types, sdk};

const JAVASCRIPT: &[&str] = &["*.js", "*.mjs", "*.cjs", "*.ts", "*.tsx"];
const PYTHON: &[&str] = &["*.py"];

/// The folders with a `tsconfig.json` of their own.
const TYPED_PROJECTS: &[&str] =
    &["js", "conformance/pages/browser", "conformance/pages/inspector", "conformance/manual/projects"];

/// The Python whose types need no other dependencies than those of the package.
const TYPED_PYTHON: &[&str] = &["python/src", "bench/answers", sdk::BENCH, "conformance/packages/sdk/bursts"];

/// The step `chat-types` checks the types in this folder, because they need the example's own packages.
const AI_CHAT: &str = "examples/ai-chat/";

/// The compiler's error for a package that has no types. Many packages have none, so it is ignored.
const NO_TYPES: &str = "error TS7016:";

/// Runs all checks, each of which counts as one test.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let lints = workspace.root.join("xtask/lints");
    let (scripts, python) = (files(workspace, JAVASCRIPT)?, files(workspace, PYTHON)?);

    let mut biome = npm_tool(workspace, "biome");
    biome.args(["lint", "--colors=off", "--error-on-warnings", "--no-errors-on-unmatched"]).args(&scripts);
    let mut ruff = workspace.command(lints.join(".venv/bin/ruff"));
    ruff.args(["check", "--force-exclude"]).args(&python);

    let mut results = vec![faults(workspace, &mut biome)?, faults(workspace, &mut ruff)?, types(workspace, &scripts)?];
    for folder in TYPED_PROJECTS {
        results.push(faults(workspace, npm_tool(workspace, "tsc").args(["--project", folder]))?);
    }
    let mut mypy = sdk::python(workspace);
    mypy.args(["-m", "mypy", "--strict", "--python-version", "3.11", "--cache-dir"]).arg(workspace.target.join("mypy"));
    results.push(faults(workspace, mypy.args(TYPED_PYTHON))?);
    results.push(client_types::check(workspace).err().map(|Failure(output)| output));
    let checks = results.len() as u64;
    let faults: Vec<String> = results.into_iter().flatten().collect();
    if faults.is_empty() { Ok(Tally::passed(checks)) } else { Err(Failure(faults.join("\n"))) }
}

/// The project's files that match, relative to its folder. Git still lists a file that was deleted and not committed.
fn files(workspace: &Workspace, patterns: &[&str]) -> Result<Vec<PathBuf>, Failure> {
    let files = workspace.files(patterns)?.into_iter().filter(|path| path.exists());
    Ok(files.filter_map(|path| Some(path.strip_prefix(&workspace.root).ok()?.to_owned())).collect())
}

/// Runs a linter, and returns its output if it fails.
fn faults(workspace: &Workspace, tool: &mut Command) -> Result<Option<String>, Failure> {
    let (succeeded, output) = workspace.try_run(tool)?;
    Ok((!succeeded).then_some(output))
}

/// Checks the types of the scripts that Biome checks, except in tests. JSDoc comments declare them.
fn types(workspace: &Workspace, scripts: &[PathBuf]) -> Result<Option<String>, Failure> {
    let config = fs::read_to_string(workspace.root.join("biome.json"))?;
    let names = scripts.iter().map(|path| path.display().to_string());
    let is_checked = |name: &String| {
        !name.ends_with(".test.js") && !name.starts_with(AI_CHAT) && !config.contains(&format!("\"!{name}\""))
    };
    let names: Vec<String> = names.filter(is_checked).collect();
    if names.is_empty() {
        return Ok(None);
    }
    // `tsc` takes either a list of files or a configuration, but not both. So the files are written into a generated
    // configuration.
    let paths: Vec<PathBuf> = names.iter().map(|name| workspace.root.join(name)).collect();
    let base = workspace.root.join("xtask/lints/tsconfig.json");
    let project = workspace.target.join("lints/tsconfig.json");
    fs::create_dir_all(workspace.target.join("lints"))?;
    fs::write(&project, format!("{{ \"extends\": {base:?}, \"files\": {paths:?} }}"))?;
    let mut tsc = npm_tool(workspace, "tsc");
    let (_, output) = workspace.try_run(tsc.args(["--pretty", "false", "--project"]).arg(project))?;
    Ok(type_errors(&output, &names))
}

/// Returns the errors in the files with these `names`, and the errors that concern no file. The compiler also reports
/// errors in the older files that the named files import; these are left out.
fn type_errors(output: &str, names: &[String]) -> Option<String> {
    let mut is_fault = false;
    let faults: Vec<&str> = output
        .lines()
        .filter(|line| {
            // An indented line explains the error before it.
            if !line.starts_with(' ') {
                let is_in = |name: &String| line.strip_prefix(name).is_some_and(|rest| rest.starts_with('('));
                is_fault = line.starts_with("error ") || (names.iter().any(is_in) && !line.contains(NO_TYPES));
            }
            is_fault
        })
        .collect();
    (!faults.is_empty()).then(|| faults.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_in_new_files_count() {
        let names = ["new.js".to_owned()];
        let old = "old.js(1,2): error TS2304: Cannot find name 'a'.\n  Because of b.\n";
        let untyped = "new.js(3,4): error TS7016: Could not find a declaration file for module 'ws'.\n  Try npm.\n";
        assert_eq!(type_errors(&format!("{old}{untyped}"), &names), None);
        for fault in ["new.js(5,6): error TS2304: Cannot find name 'c'.\n  Because of d.", "error TS5083: No file."] {
            assert_eq!(type_errors(&format!("{old}{fault}\n{old}"), &names).as_deref(), Some(fault));
        }
    }
}
