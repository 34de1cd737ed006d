//! Keeps old addresses working. A page that has left `SUMMARY.md` is a stub, which becomes a redirect.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::documents::GUIDE;
use crate::html;
use crate::release::{self, RELEASES};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

const STUB: &str = "# Old title\n\nThis page has moved to [New title](new.md#anchor).";

/// Writes the redirects to `book`, and returns the faults. `pages` has the HTML of each page by its file name.
pub(super) fn write(
    workspace: &Workspace,
    pages: &BTreeMap<String, String>,
    book: &Path,
) -> Result<Vec<String>, Failure> {
    let mut faults = Vec::new();
    for entry in fs::read_dir(workspace.root.join(GUIDE))? {
        let entry = entry?;
        let name = entry.file_name().display().to_string();
        if name.ends_with(".md") && name != "SUMMARY.md" {
            match redirect(&name, &fs::read_to_string(entry.path())?, pages) {
                Ok(Some(html)) => fs::write(book.join(address(&name)), html)?,
                Ok(None) => {}
                Err(fault) => faults.push(format!("{GUIDE}{name}: {fault}")),
            }
        }
    }
    Ok(faults)
}

/// Checks that each page of each release still exists, as a page or as a stub.
pub(super) fn check_releases(workspace: &Workspace) -> Result<Tally, Failure> {
    // The book must also build in a shallow clone.
    if workspace.output(workspace.command("git").args(["rev-parse", "--is-shallow-repository"]))? == b"true\n" {
        return Ok(Tally::skip("the addresses of releases", "they need `git fetch --unshallow --tags`"));
    }
    let mut faults = BTreeMap::new();
    for release in RELEASES {
        let files = release::files(&workspace.quiet(), release)?;
        let pages = files.lines().filter(|path| path.starts_with(GUIDE) && path.ends_with(".md"));
        for path in pages.filter(|path| !workspace.root.join(path).exists()) {
            let fault = format!("{path}: expected this page of {release}, found none. Leave a stub: {STUB:?}");
            faults.insert(path.to_owned(), fault);
        }
    }
    if faults.is_empty() { Ok(Tally::PASSED) } else { Err(Failure(Vec::from_iter(faults.into_values()).join("\n"))) }
}

/// The redirect for the Markdown file `name`; `None` if the file is a page of the book.
fn redirect(name: &str, text: &str, pages: &BTreeMap<String, String>) -> Result<Option<String>, String> {
    let target = match (moved_to(text), pages.contains_key(&address(name))) {
        (Some(target), false) => target,
        (None, true) => return Ok(None),
        (Some(_), true) => return Err("expected no link to this stub in SUMMARY.md, found one".to_owned()),
        (None, false) => return Err(format!("expected a link in SUMMARY.md or a stub ({STUB:?}), found neither")),
    };
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    let file = address(file);
    let page = pages.get(&file).ok_or_else(|| format!("expected a link to a page of SUMMARY.md, found {target}"))?;
    if !anchor.is_empty() && !html::attributes(page, "id").any(|id| id == &anchor[1..]) {
        return Err(format!("expected a heading of {file}, found {anchor}"));
    }
    let title = html::inside(page, "title");
    // Only a script can keep the anchor of the old address.
    Ok(Some(format!(
        r#"<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="color-scheme" content="light dark">
<title>{title}</title>
<link rel="canonical" href="{file}">
<script>location.replace("{file}" + location.search + (location.hash || "{anchor}"))</script>
<noscript><meta http-equiv="refresh" content="0; url={file}{anchor}"></noscript>
<p>This page has moved to <a href="{file}{anchor}">{title}</a>.</p>
"#
    )))
}

/// The target of a stub's link. `None` if the text does not have the form of [`STUB`].
fn moved_to(text: &str) -> Option<&str> {
    let [title, "", sentence] = text.lines().collect::<Vec<_>>()[..] else { return None };
    let (_, target) = sentence.strip_prefix("This page has moved to [")?.strip_suffix(").")?.split_once("](")?;
    title.starts_with("# ").then_some(target)
}

/// The name that mdBook gives the page of a Markdown file.
fn address(name: &str) -> String {
    if name == "README.md" { "index.html".to_owned() } else { format!("{}.html", name.trim_end_matches(".md")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_a_page_or_a_stub_that_leads_to_one() {
        let pages = [("index.html", ""), ("new.html", "<h2 id=\"anchor\">")];
        let pages = pages.map(|(name, html)| (name.to_owned(), html.to_owned())).into();
        let stub = |target| STUB.replace("new.md#anchor", target);
        for (name, text, expected) in [
            ("new.md", "# New".to_owned(), "no redirect"),
            ("old.md", stub("new.md#anchor"), r##"("new.html" + location.search + (location.hash || "#anchor"))"##),
            ("old.md", stub("README.md"), r#"content="0; url=index.html""#),
            ("old.md", stub("new.md#none"), "expected a heading of new.html, found #none"),
            ("old.md", stub("older.md"), "expected a link to a page of SUMMARY.md, found older.md"),
            ("old.md", format!("{STUB}\nMore."), "expected a link in SUMMARY.md or a stub"),
            ("new.md", stub("README.md"), "expected no link to this stub"),
        ] {
            let found = redirect(name, &text, &pages).unwrap_or_else(Some).unwrap_or_else(|| "no redirect".to_owned());
            assert!(found.contains(expected), "{text}: {found}");
        }
    }
}
