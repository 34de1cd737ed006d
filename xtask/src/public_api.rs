//! `cargo xtask public-api`: lists every public item in a committed file, so that each addition shows up in review.

use std::collections::BTreeSet;
use std::fs;

use crate::api_docs::{self, Page};
use crate::workspace::{Failure, Workspace};

const LISTING: &str = "docs/internals/public-api.txt";

/// Writes the listing.
pub(crate) fn renew(workspace: &Workspace) -> Result<(), Failure> {
    let text: String = lines(&api_docs::read(workspace)?).iter().flat_map(|line| [line, "\n"]).collect();
    Ok(fs::write(workspace.root.join(LISTING), text)?)
}

/// Fails if the listing differs from the API docs.
pub(crate) fn check(workspace: &Workspace) -> Result<(), Failure> {
    let listed = fs::read_to_string(workspace.root.join(LISTING))?.lines().map(str::to_owned).collect();
    compare(&listed, &lines(&api_docs::read(workspace)?))
}

fn compare(listed: &BTreeSet<String>, found: &BTreeSet<String>) -> Result<(), Failure> {
    if listed == found {
        return Ok(());
    }
    let removed = listed.difference(found).map(|line| format!("- {line}\n"));
    let added = found.difference(listed).map(|line| format!("+ {line}\n"));
    let changes: String = removed.chain(added).collect();
    Err(Failure(format!("{changes}The public API has changed. Run `cargo xtask public-api`, and commit {LISTING}")))
}

/// One line for each module, item, member and re-export: its path, and then its kind. If an item has several paths, only
/// one of them lists its members.
fn lines(pages: &[Page]) -> BTreeSet<String> {
    let mut pages = Vec::from_iter(pages);
    // The crate `wingbeat` comes last, because it only re-exports.
    pages.sort_by_key(|page| (page.path.starts_with("wingbeat::"), page.path.len(), &page.path));
    let mut lines = BTreeSet::new();
    let mut listed = BTreeSet::new();
    for page in pages {
        let Page { kind, path, .. } = page;
        lines.insert(format!("{path} {kind}"));
        let members = BTreeSet::from_iter(api_docs::members(page.own_html()));
        if listed.insert((path.rsplit("::").next(), members.clone())) {
            lines.extend(members.iter().map(|(kind, name)| format!("{path}::{name} {kind}")));
        }
        lines.extend(page.reexports().map(|(name, _)| format!("{path}::{name} use")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(html: &str) -> BTreeSet<String> {
        lines(&[Page { kind: "struct".to_owned(), path: "a::B".to_owned(), html: html.to_owned() }])
    }

    #[test]
    fn members_are_listed_once_and_those_of_traits_are_not() {
        let html = r#"<p id="structfield.c"><p id="errors"><p id="method.d"><p id="method.d-1">
            <h2 id="trait-implementations"><p id="method.clone">"#;
        assert_eq!(Vec::from_iter(listing(html)), ["a::B struct", "a::B::c field", "a::B::d fn"]);
    }

    #[test]
    fn an_item_with_two_paths_lists_its_members_once() {
        let page = |path: &str| Page { kind: "struct".into(), path: path.into(), html: r#"<p id="method.c">"#.into() };
        let listed = lines(&[page("wingbeat::B"), page("wingbeat_a::B")]);
        assert_eq!(Vec::from_iter(listed), ["wingbeat::B struct", "wingbeat_a::B struct", "wingbeat_a::B::c fn"]);
    }

    #[test]
    fn additions_and_removals_are_named() {
        let listed = listing(r#"<p id="method.c">"#);
        assert!(compare(&listed, &listed).is_ok());
        let Failure(text) = compare(&listed, &listing(r#"<p id="method.d">"#)).unwrap_err();
        assert!(text.starts_with("- a::B::c fn\n+ a::B::d fn\n"), "{text}");
    }
}
