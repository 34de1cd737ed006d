//! Finds the names of the Rust API in the pages of rustdoc. The search lists them, and the guide links to them.

use std::collections::{BTreeMap, BTreeSet};

use super::api::RUST;
use crate::api_docs::{self, Page};
use crate::html;

/// A module, an item, or a member of an item.
pub(super) struct Name {
    /// Without modules: `Drain` or `Drain::with_batches`.
    pub(super) title: String,
    /// The address in the book.
    pub(super) address: String,
    /// The first paragraph of the docs.
    pub(super) summary: String,
    /// Each public path, with `::` before it. All crates are named as modules of `wingbeat`, as in the guide.
    paths: BTreeSet<String>,
}

/// Lists each name once. An item with several paths has a page for each; its address is that of the shortest path.
pub(super) fn of(pages: &[Page]) -> Vec<Name> {
    let mut pages = Vec::from_iter(pages);
    pages.sort_by_key(|page| (page.path.len(), &page.path));
    let mut names = BTreeMap::new();
    for page in pages {
        let item = page.path.rsplit("::").next().unwrap_or_default();
        let docs = summary(page.html.split_once(" top-doc\"").map_or("", |(_, rest)| rest));
        let members = page.own_html().split(" id=\"").filter_map(|html| {
            // The fields of a variant have anchors with more parts.
            let anchor = html.split('"').next().filter(|anchor| anchor.matches('.').count() == 1)?;
            Some((format!("::{}", api_docs::member(anchor)?.1), format!("#{anchor}"), summary(html)))
        });
        for (member, anchor, summary) in members.chain([(String::new(), String::new(), docs.clone())]) {
            let title = format!("{item}{member}");
            // Different items with the same name have different docs.
            let name = names.entry((title.clone(), docs.clone())).or_insert_with(|| Name {
                title,
                address: format!("{RUST}/{}{anchor}", page.file()),
                summary,
                paths: BTreeSet::new(),
            });
            name.paths.insert(comparable(&format!("{}{member}", page.path)));
        }
    }
    names.into_values().collect()
}

/// Turns each Rust path in code font into a link, if it is the end of only one name's path. A single word stays as it
/// is, because it may just as well be a name in JavaScript or Python.
pub(super) fn link(page: &str, names: &[Name]) -> String {
    let (mut linked, mut rest) = (String::new(), page);
    while let Some((before, (code, after))) =
        rest.split_once("<code>").and_then(|(before, rest)| Some((before, rest.split_once("</code>")?)))
    {
        linked += before;
        let is_plain = linked.rfind("<a ") <= linked.rfind("</a>") && !linked.ends_with("<pre>");
        let path = code.split('(').next().filter(|path| is_plain && path.contains("::"));
        linked += &match path.and_then(|path| find(names, path)) {
            Some(name) => format!("<a href=\"{}\"><code>{code}</code></a>", name.address),
            None => format!("<code>{code}</code>"),
        };
        rest = after;
    }
    linked + rest
}

fn find<'n>(names: &'n [Name], path: &str) -> Option<&'n Name> {
    let end = comparable(path);
    let mut found = names.iter().filter(|name| name.paths.iter().any(|path| path.ends_with(&end)));
    found.next().filter(|_| found.next().is_none())
}

fn comparable(path: &str) -> String {
    format!("::{path}").replace("::wingbeat_", "::wingbeat::")
}

/// The text of the first paragraph of the first docs in `html`.
fn summary(html: &str) -> String {
    let docs = html.split_once("<div class=\"docblock\">").map_or("", |(_, docs)| docs);
    html::text(html::inside(docs, "p"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> Vec<Name> {
        let docs = |text| format!("<div class=\"docblock\"><p>{text}</p><p>More.</p></div>");
        let page = |(path, text): (&str, _)| {
            let html = format!(
                r#"<details class="toggle top-doc">{}<section id="method.new">{}<section id="variant.Bare">
                   <h2 id="trait-implementations"><section id="method.clone">{}"#,
                docs(text),
                docs("Creates a <code>Vec&lt;u8&gt;</code>."),
                docs("Foreign.")
            );
            Page { kind: "struct".to_owned(), path: path.to_owned(), html }
        };
        let pages =
            [("wingbeat_a::Hub", "A."), ("wingbeat::Hub", "A."), ("wingbeat_a::Tap", "B."), ("wingbeat_b::Tap", "C.")];
        of(&pages.map(page))
    }

    #[test]
    fn an_item_is_listed_once_with_its_own_members() {
        let hub = names().into_iter().filter(|name| name.title.starts_with("Hub"));
        let expected = [
            ["Hub", "api/rust/wingbeat/struct.Hub.html", "A."],
            ["Hub::Bare", "api/rust/wingbeat/struct.Hub.html#variant.Bare", ""],
            ["Hub::new", "api/rust/wingbeat/struct.Hub.html#method.new", "Creates a Vec<u8>."],
        ];
        assert_eq!(Vec::from_iter(hub.map(|name| [name.title, name.address, name.summary])), expected);
    }

    #[test]
    fn a_path_becomes_a_link_if_it_has_one_meaning() {
        for (code, address) in [
            ("Hub::new(1)", "wingbeat/struct.Hub.html#method.new"),
            ("wingbeat_a::Hub", "wingbeat/struct.Hub.html"),
            ("b::Tap::new", "wingbeat_b/struct.Tap.html#method.new"),
        ] {
            let expected = format!("<a href=\"x\">x</a> <a href=\"api/rust/{address}\"><code>{code}</code></a>.");
            assert_eq!(link(&format!("<a href=\"x\">x</a> <code>{code}</code>."), &names()), expected);
        }
        for html in [
            "<code>Tap::new</code> <code>Hub</code> <code>ub::new</code> <code>Hub::clone</code>",
            "<a href=\"x\"><code>x</code> and <code>Hub::new</code></a>",
            "<pre><code>Hub::new()</code></pre>",
        ] {
            assert_eq!(link(html, &names()), html);
        }
    }
}
