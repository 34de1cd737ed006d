//! Builds the pages of `docs/guide` and the API docs into a book in `target/book`, checks it, and serves it.

mod api;
mod links;
mod names;
mod search;
mod sources;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use crate::{conformance, install};
pub(crate) use api::GENERATORS;

/// The theme, the search and the fixes of links depend on the HTML that this version writes.
const MDBOOK_VERSION: &str = "0.5.2";

/// The folder of the built book.
pub(crate) fn folder(workspace: &Workspace) -> PathBuf {
    workspace.target.join("book")
}

/// Builds the book, and tests it in a browser.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut tally = build(workspace, None)?;
    let mut node = conformance::node_test(workspace, "manual/book");
    node.env("WINGBEAT_BOOK", folder(workspace)).envs(install::browser_for_pages());
    tally += Tally::of(&workspace.run(&mut node)?);
    Ok(tally)
}

/// Builds the book and checks its links; each page counts as one test. Links to other files of the repository lead to
/// `source_url`, or else to copies in the book.
pub(crate) fn build(workspace: &Workspace, source_url: Option<&str>) -> Result<Tally, Failure> {
    install::tools(workspace, GENERATORS)?;
    let folder = folder(workspace);
    let mut mdbook = workspace.command(mdbook(workspace)?);
    mdbook.args(["build", "docs", "--dest-dir"]).arg(&folder).env("MDBOOK_LOG", "warn");
    // mdBook only warns of text that it takes for an HTML tag, such as `Vec<u8>` without backticks.
    let warnings = workspace.quiet().run(&mut mdbook)?;
    if !warnings.is_empty() {
        return Err(Failure(warnings));
    }

    // Only mdBook's own theme uses this page.
    fs::remove_file(folder.join("toc.html"))?;
    let names = names::of(&api::write(workspace, &folder)?);
    let mut pages = BTreeMap::new();
    let mut redirects = BTreeMap::new();
    for entry in fs::read_dir(&folder)? {
        let name = entry?.file_name().display().to_string();
        if name.ends_with(".html") {
            let mut html = fs::read_to_string(folder.join(&name))?;
            if name == api::PAGE {
                html = sources::link_to_api_docs(&html);
            }
            let html = names::link(&sources::fix_links(workspace, &html, source_url, &folder)?, &names);
            if html.contains("<article>") {
                pages.insert(name, html);
            } else {
                redirects.insert(name, html);
            }
        }
    }
    search::write(workspace, &pages, &names, &folder)?;
    for (name, html) in &pages {
        fs::write(folder.join(name), html)?;
    }

    // A redirect has a link to its target, so the same check covers it.
    pages.extend(redirects);
    let faults = links::faults(&pages, |file| {
        fs::read(folder.join(file)).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    });
    if faults.is_empty() { Ok(Tally::passed(pages.len() as u64)) } else { Err(Failure(faults.join("\n"))) }
}

/// Serves the built book to this machine, until the user interrupts it. `mdbook serve` would not fix the links.
pub(crate) fn serve(workspace: &Workspace, port: u16) -> Result<(), Failure> {
    let mut python = workspace.command("python3");
    python.args(["-u", "-m", "http.server", "--bind", "127.0.0.1", &port.to_string(), "--directory"]);
    workspace.verbose().run(python.arg(folder(workspace))).map(drop)
}

/// Finds the right version of mdBook, or installs it in `target/mdbook`.
fn mdbook(workspace: &Workspace) -> Result<PathBuf, Failure> {
    let root = workspace.target.join("mdbook");
    let installed = root.join("bin/mdbook");
    for program in [PathBuf::from("mdbook"), installed.clone()] {
        let version = workspace.quiet().run(workspace.command(&program).arg("--version"));
        if version.is_ok_and(|version| version.trim() == format!("mdbook v{MDBOOK_VERSION}")) {
            return Ok(program);
        }
    }
    // conda-forge has it built, which saves minutes.
    let mut download = workspace.command("micromamba");
    download.args(["create", "--quiet", "--yes", "--channel", "conda-forge", &format!("mdbook={MDBOOK_VERSION}")]);
    if workspace.quiet().run(download.arg("--prefix").arg(&root)).is_ok() {
        return Ok(installed);
    }
    // Optimisation and mdBook's own server would only make the installation longer.
    let mut install = workspace.cargo(["install", "mdbook", "--locked", "--debug", "--version", MDBOOK_VERSION]);
    workspace.run(install.args(["--no-default-features", "--features", "search", "--root"]).arg(root))?;
    Ok(installed)
}
