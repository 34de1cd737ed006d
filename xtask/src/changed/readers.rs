//! Finds the tests that import or read a file, from the string literals in their sources.

use std::collections::BTreeSet;
use std::fs;

use super::git_paths;
use crate::documents::resolve;
use crate::workspace::{Failure, Workspace};

/// The sources to search, as patterns of git. The two excluded suites need other browsers or wine, so only a change in
/// their own folders selects them.
const TESTS: [&str; 5] = [
    "conformance/*.js",
    "conformance/*.py",
    "crates/*/tests/*.rs",
    ":!conformance/pages/engines",
    ":!conformance/windows",
];

/// Adds the tests that name one of `files`, and then the tests that name those.
pub(super) fn add(workspace: &Workspace, files: &mut BTreeSet<String>) -> Result<(), Failure> {
    let mut readers = Vec::new();
    for test in git_paths(workspace, "ls-files", &TESTS)? {
        // Git still lists a file that was deleted and not committed.
        if let Ok(source) = fs::read_to_string(workspace.root.join(&test)) {
            readers.push((named_files(&test, &source), test));
        }
    }
    loop {
        let found: Vec<_> = readers.extract_if(.., |(named, _)| !named.is_disjoint(files)).collect();
        if found.is_empty() {
            return Ok(());
        }
        files.extend(found.into_iter().map(|(_, test)| test));
    }
}

/// The files that the source of `test` names: relative paths, and pages of the manual. Tests often pass only the name
/// of a page to a function that knows its folder.
fn named_files(test: &str, source: &str) -> BTreeSet<String> {
    let mut files = BTreeSet::new();
    for text in source.split('"') {
        if text.starts_with("./") || text.starts_with("../") {
            files.extend(resolve(test, text));
        }
        if let Some(name) = text.rsplit('/').next()
            && name.ends_with(".md")
        {
            files.extend([format!("docs/{name}"), format!("docs/guide/{name}")]);
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_names_relative_paths_and_pages() {
        for (source, expected) in [
            (r#"import { a } from "../kit/a.js"; import "./b.js";"#, "suites/kit/a.js suites/one/b.js"),
            (r#"readPage("rooms.md");"#, "docs/guide/rooms.md docs/rooms.md"),
            (r#"read("docs/protocol.md");"#, "docs/guide/protocol.md docs/protocol.md"),
            (r#"import "ws"; // See ../README.md."#, ""),
        ] {
            assert_eq!(Vec::from_iter(named_files("suites/one/one.test.js", source)).join(" "), expected);
        }
    }
}
