//! Finds out which files of a crate import which others, from their source text.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::sources::{code, is_test, read};

/// The files of a crate by their path in its `src`, each with those that it imports. Tests do not count.
pub(crate) struct Imports(BTreeMap<String, BTreeSet<String>>);

impl Imports {
    /// Reads the crate in `folder`.
    pub(crate) fn read(folder: &Path, files: &[impl AsRef<Path>]) -> Self {
        let source = folder.join("src");
        let inside = |file: &Path| file.strip_prefix(&source).ok()?.to_str().map(str::to_owned);
        let files = files.iter().map(AsRef::as_ref).filter(|file| !is_test(file));
        let texts: BTreeMap<_, _> =
            files.filter_map(|file| Some((inside(file)?, code(&read(file)).join("\n")))).collect();
        // Files may import from `lib.rs` what it re-exports.
        let exports: BTreeMap<_, _> = paths("lib.rs", &texts["lib.rs"])
            .into_iter()
            .filter_map(|path| Some((path.last()?.clone(), path)))
            .collect();
        let file_of = |path: &[String]| {
            let path = exports.get(path.first()?).unwrap_or(&path.to_vec()).clone();
            (1..=path.len()).rev().find_map(|length| {
                let module = path[..length].join("/");
                [format!("{module}.rs"), format!("{module}/mod.rs")].into_iter().find(|file| texts.contains_key(file))
            })
        };
        let imported = |(file, text): (&String, &String)| {
            let files = paths(file, text).into_iter().filter_map(|path| file_of(&path)).filter(|other| other != file);
            (file.clone(), files.collect())
        };
        Self(texts.iter().filter(|(file, _)| *file != "lib.rs").map(imported).collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &BTreeSet<String>)> {
        self.0.iter().map(|(file, imports)| (file.as_str(), imports))
    }
}

/// Returns all paths in `text` that lead into the same crate, relative to the crate's root.
fn paths(file: &str, text: &str) -> Vec<Vec<String>> {
    let own: Vec<_> =
        file.trim_end_matches(".rs").split('/').filter(|part| *part != "mod").map(str::to_owned).collect();
    let parent = own[..own.len() - 1].to_vec();
    let mut found = Vec::new();
    for (start, base) in [("crate::", Vec::new()), ("super::", parent), ("self::", own)] {
        for (at, _) in text.match_indices(start) {
            // `$crate::` is no import: it is the path by which a user's crate calls back from an exported macro.
            let is_whole = !text[..at].ends_with(|before: char| before.is_alphanumeric() || "_:$".contains(before));
            if is_whole {
                take_tree(&text[at + start.len()..], &base, &mut found);
            }
        }
    }
    found
}

/// Parses `a::b` or `a::{b, c::d}` at the start of `text`, and returns the rest.
fn take_tree<'t>(text: &'t str, base: &[String], found: &mut Vec<Vec<String>>) -> &'t str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = take_tree(rest, base, found).trim_start();
            match rest.strip_prefix(',') {
                Some(more) if !more.trim_start().starts_with('}') => rest = more,
                _ => return rest.split_once('}').map_or("", |(_, behind)| behind),
            }
        }
    }
    let end = text.find(|end: char| !end.is_alphanumeric() && end != '_').unwrap_or(text.len());
    let (name, rest) = text.split_at(end);
    let path = [base, &[name.to_owned()]].concat();
    match rest.strip_prefix("::") {
        Some(rest) if !rest.starts_with('<') => take_tree(rest, &path, found),
        _ => {
            found.push(path);
            // `as other`
            rest.find([',', '}', ';']).map_or("", |end| &rest[end..])
        }
    }
}

#[test]
fn paths_are_found_in_lists_and_in_the_middle_of_code() {
    let text = "use crate::a::{B, c::{D as E, F}};\nfn f(x: crate::g::H<u8>) { super::i::j() }";
    let found: Vec<_> = paths("k/l.rs", text).into_iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["a::B", "a::c::D", "a::c::F", "g::H", "k::i::j"]);
}
