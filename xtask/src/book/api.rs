//! Adds the API docs of Rust, JavaScript and Python to the book.

use std::fs;
use std::io;
use std::path::Path;

use crate::api_docs::{self, Page};
use crate::install::Tool;
use crate::workspace::{Failure, Workspace};

/// The page of the guide that leads to the API docs.
pub(super) const PAGE: &str = "api-docs.html";

pub(super) const RUST: &str = "api/rust";
const JAVASCRIPT: &str = "api/js";
const PYTHON: &str = "api/python";

/// The folder with the settings of TypeDoc and pdoc.
const SETTINGS: &str = "docs/api";

/// TypeDoc and pdoc.
pub(crate) const GENERATORS: &[Tool] = &[Tool::Npm(SETTINGS), Tool::Python(SETTINGS)];

/// Writes the docs of all three languages to `book`. Returns the pages of the Rust libraries that are meant for users.
pub(super) fn write(workspace: &Workspace, book: &Path) -> Result<Vec<Page>, Failure> {
    let settings = workspace.root.join(SETTINGS);
    let mut typedoc = workspace.command(settings.join("node_modules/.bin/typedoc"));
    workspace.run(typedoc.current_dir(&settings).arg("--out").arg(book.join(JAVASCRIPT)))?;
    let mut pdoc = workspace.command(settings.join(".venv/bin/python"));
    workspace.run(pdoc.arg(settings.join("python.py")).arg(book.join(PYTHON)))?;
    write_rust(workspace, &book.join(RUST))
}

/// The address of the docs of a module, from the path of its source in the repository.
pub(super) fn address(source: &str) -> Option<String> {
    let between = |start, end| source.strip_prefix(start)?.strip_suffix(end);
    if let Some(folder) = between("crates/", "/src/lib.rs") {
        let prefix = if folder == "wingbeat" { "" } else { "wingbeat_" };
        Some(format!("{RUST}/{prefix}{}/index.html", folder.replace('-', "_")))
    } else if let Some(module) = between("js/", ".js") {
        Some(format!("{JAVASCRIPT}/modules/{}.html", module.replace('/', "_")))
    } else {
        between("python/src/", ".py").map(|module| format!("{PYTHON}/{}.html", module.trim_end_matches("/__init__")))
    }
}

/// Copies the output of rustdoc for the published libraries. The pages of the internal ones stay, because some public
/// signatures link to them, but nothing lists them.
fn write_rust(workspace: &Workspace, folder: &Path) -> Result<Vec<Page>, Failure> {
    let mut pages = api_docs::read(workspace)?;
    let docs = workspace.target.join("doc");
    let (mut published, mut listed) = (Vec::new(), Vec::new());
    for package in workspace.published_packages()? {
        let libraries = package.targets.iter().filter(|target| target.is_lib()).map(|target| target.name.clone());
        published.extend(libraries.clone());
        if !package.description.is_some_and(|text| text.starts_with("Internal")) {
            listed.extend(libraries);
        }
    }
    for entry in fs::read_dir(&docs)? {
        let name = entry?.file_name().display().to_string();
        let is_shared = name != "src" && !docs.join(&name).join("index.html").exists();
        if is_shared {
            copy(&docs.join(&name), &folder.join(&name))?;
        }
    }
    for part in published.iter().flat_map(|name| [name.clone(), format!("src/{name}")]) {
        copy(&docs.join(&part), &folder.join(&part))?;
    }
    for entry in fs::read_dir(folder.join("static.files"))? {
        let file = entry?.path();
        if file.extension().is_some_and(|extension| extension == "css") {
            fs::write(&file, fs::read_to_string(&file)? + &style_that_lists_only(&listed))?;
        }
    }
    pages.retain(|page| listed.iter().any(|name| page.path.split("::").next() == Some(name)));
    Ok(pages)
}

/// rustdoc's search and its lists of crates cover the whole workspace, and only a nightly rustdoc can write them again
/// for some of the crates. So a style hides the other entries.
fn style_that_lists_only(crates: &[String]) -> String {
    let any = |selector: fn(&String) -> String| Vec::from_iter(crates.iter().map(selector)).join(",");
    let (links, options) = (any(|name| format!("[href*='/{name}/']")), any(|name| format!("[value='{name}']")));
    format!(
        "\n:is(.search-results, ul.crate) a:not({links}), #crate-search option:not(:first-child, {options}) \
         {{ display: none !important; }}\n"
    )
}

/// Copies a file, or a folder with all that is in it.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        return fs::read_dir(from)?.try_for_each(|entry| {
            let name = entry?.file_name();
            copy(&from.join(&name), &to.join(&name))
        });
    }
    fs::create_dir_all(to.parent().expect("the copy is in a folder"))?;
    fs::copy(from, to).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_of_a_module_leads_to_its_docs() {
        for (source, expected) in [
            ("crates/wingbeat/src/lib.rs", Some("api/rust/wingbeat/index.html")),
            ("crates/channels-client/src/lib.rs", Some("api/rust/wingbeat_channels_client/index.html")),
            ("js/backend/testing.js", Some("api/js/modules/backend_testing.html")),
            ("python/src/wingbeat/__init__.py", Some("api/python/wingbeat.html")),
            ("python/src/wingbeat/testing.py", Some("api/python/wingbeat/testing.html")),
            ("docs/openapi.yaml", None),
        ] {
            assert_eq!(address(source).as_deref(), expected);
        }
    }
}
