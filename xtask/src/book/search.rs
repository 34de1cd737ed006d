//! Writes the text that the search reads. `docs/theme/ranking.js` builds its index from this text in the browser.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::names::Name;
use crate::html;
use crate::workspace::{Failure, Workspace};

/// An address, a heading, and the text up to the next heading.
type Section = [String; 3];

/// Writes a script, because a page that was opened from the disk may not fetch JSON.
pub(super) fn write(
    workspace: &Workspace,
    pages: &BTreeMap<String, String>,
    names: &[Name],
    book: &Path,
) -> Result<(), Failure> {
    let links: Vec<[String; 2]> = pages.values().flat_map(|page| links(page)).collect();
    let pages: Vec<Vec<Section>> = pages.iter().map(|(name, page)| sections(name, page)).collect();
    let section = |name: &Name| [&name.address, &name.title, &name.summary].map(String::clone);
    let items: Vec<Section> = names.iter().map(section).collect();
    let synonyms = fs::read_to_string(workspace.root.join("docs/theme/synonyms.txt"))?;
    // The debug format of strings and lists is valid JavaScript.
    let fields = format!("pages: {pages:?}, items: {items:?}, links: {links:?}, synonyms: {synonyms:?}");
    Ok(fs::write(book.join("search-text.js"), format!("var searchText = {{ {fields} }};\n"))?)
}

/// Splits a page at its headings. The first section has the title. A subsection has both headings: `Memory › Budgets`.
fn sections(name: &str, page: &str) -> Vec<Section> {
    let parts = html::inside(page, "article").split("<a class=\"header\" href=\"").skip(1);
    let mut parent = String::new();
    let section = |part: &str| {
        let (anchor, rest) = part.split_once("\">")?;
        let (heading, rest) = rest.split_once("</h")?;
        let (level, body) = rest.split_once('>')?;
        let mut heading = html::text(heading);
        match level {
            "1" | "2" => parent.clone_from(&heading),
            _ => heading = format!("{parent} › {heading}"),
        }
        Some([format!("{name}{anchor}"), heading, html::text(body)])
    };
    parts.filter_map(section).collect()
}

/// The address and the text of each link to another page. The text often has other words than the target's heading.
fn links(page: &str) -> impl Iterator<Item = [String; 2]> {
    html::inside(page, "article").split("<a href=\"").skip(1).filter_map(|part| {
        let (address, text) = part.split_once("</a>")?.0.split_once("\">")?;
        (address.contains(".html") && !address.contains('/')).then(|| [address.to_owned(), html::text(text)])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_heading_starts_a_section() {
        let page = r##"<nav>Contents</nav><article><h1 id="a"><a class="header" href="#a">A</a></h1><p>One.</p>
            <h2 id="b"><a class="header" href="#b">Use <code>b</code></a></h2><p>Two.</p>
            <h3 id="c"><a class="header" href="#c">C</a></h3></article>"##;
        let expected = [["p.html#a", "A", "One."], ["p.html#b", "Use b", "Two."], ["p.html#c", "Use b › C", ""]];
        assert_eq!(sections("p.html", page), expected);
    }
}
