//! Fixes the links that work on a code host but not in mdBook: those to the other files of the repository, and to the
//! book's own `README.md`.

use std::fs;
use std::path::Path;

use super::api;
use crate::documents::{GUIDE, anchors, resolve};
use crate::html;
use crate::workspace::{Failure, Workspace};

/// The folder of the book that has the copies.
pub(super) const COPIES: &str = "repository/";

/// Returns the page with fixed links. Without a `source_url`, it writes a copy of each linked file to `book`.
pub(super) fn fix_links(
    workspace: &Workspace,
    page: &str,
    source_url: Option<&str>,
    book: &Path,
) -> Result<String, Failure> {
    let mut fixed = page.replace("<a href=\"README.html", "<a href=\"index.html");
    for link in html::attributes(page, "href").filter(|link| link.starts_with("../")) {
        let (file, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
        // The check of the links reports those that stay.
        let Some(path) = source(&workspace.root, file) else { continue };
        let target = match source_url {
            Some(url) => format!("{}/{path}{anchor}", url.trim_end_matches('/')),
            None => write_copy(workspace, &path, book)? + anchor,
        };
        fixed = fixed.replace(&format!("<a href=\"{link}\""), &format!("<a href=\"{target}\""));
    }
    Ok(fixed)
}

/// Returns the page with links to the API docs of modules, in place of links to their sources. A code host has only
/// the sources.
pub(super) fn link_to_api_docs(page: &str) -> String {
    let docs = html::attributes(page, "href").filter_map(|link| Some((link, api::address(&resolve(GUIDE, link)?)?)));
    docs.fold(page.to_owned(), |page, (link, docs)| page.replace(&format!("\"{link}\""), &format!("\"{docs}\"")))
}

/// The path in the repository that a link means. mdBook has changed each `.md` to `.html`.
fn source(root: &Path, link: &str) -> Option<String> {
    let path = resolve(GUIDE, link)?;
    let markdown = path.strip_suffix(".html").map(|stem| format!("{stem}.md"));
    markdown.into_iter().chain([path]).find(|path| root.join(path).exists())
}

/// Writes a page with the text of a file, or with the names of a folder's files. Returns its path in the book.
fn write_copy(workspace: &Workspace, path: &str, book: &Path) -> Result<String, Failure> {
    let source = workspace.root.join(path);
    let text = if source.is_dir() {
        workspace.output(workspace.command("git").arg("ls-files").current_dir(source))?
    } else {
        fs::read(source)?
    };
    let text = String::from_utf8_lossy(&text);
    let text = if path.ends_with(".md") { escape_with_anchors(&text) } else { html::escape(&text) };
    let head = "<!DOCTYPE html><meta charset=\"utf-8\"><meta name=\"color-scheme\" content=\"light dark\">";
    let copy = format!("{COPIES}{path}.html");
    fs::create_dir_all(book.join(&copy).parent().expect("the copy is in a folder"))?;
    fs::write(book.join(&copy), format!("{head}<title>{path}</title><h1>{path}</h1><pre>{text}</pre>"))?;
    Ok(copy)
}

/// Escapes a Markdown text, and gives its headings the anchors that they have on a code host.
fn escape_with_anchors(markdown: &str) -> String {
    let mut lines = Vec::from_iter(markdown.lines().map(html::escape));
    for (anchor, line) in anchors(markdown) {
        lines[line - 1].insert_str(0, &format!("<a id=\"{anchor}\"></a>"));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_of_a_heading_has_its_anchor() {
        assert_eq!(escape_with_anchors("a < b\n\n## Two words"), "a &lt; b\n\n<a id=\"two-words\"></a>## Two words");
    }

    #[test]
    fn only_links_to_modules_lead_to_api_docs() {
        let page = link_to_api_docs(r#"<a href="../../js/react.js"><a href="../openapi.yaml">"#);
        assert_eq!(page, r#"<a href="api/js/modules/react.html"><a href="../openapi.yaml">"#);
    }

    #[test]
    fn links_lead_to_the_code_host_or_to_a_copy() {
        let workspace = Workspace::find().unwrap();
        let book = workspace.target.join(format!("tmp/book-{}", std::process::id()));
        let page = |link| format!("<a href=\"{link}\">text</a>");
        for (link, published, local) in [
            ("README.html#a", "index.html#a", "index.html#a"),
            ("../../README.html#a", "https://host/README.md#a", "repository/README.md.html#a"),
            ("../openapi.yaml", "https://host/docs/openapi.yaml", "repository/docs/openapi.yaml.html"),
            ("../../xtask/", "https://host/xtask", "repository/xtask.html"),
            ("../none.html", "../none.html", "../none.html"),
            ("rooms.html", "rooms.html", "rooms.html"),
        ] {
            assert_eq!(fix_links(&workspace, &page(link), Some("https://host/"), &book).unwrap(), page(published));
            assert_eq!(fix_links(&workspace, &page(link), None, &book).unwrap(), page(local));
        }
        assert!(fs::read_to_string(book.join("repository/xtask.html")).unwrap().contains("src/main.rs"));
        fs::remove_dir_all(book).unwrap();
    }
}
