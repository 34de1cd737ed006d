//! Checks what comments in the sources cite: rows of `conformance/rows`, and sections of the page about the protocol.
//!
//! A comment cites rows as `row F7` or `rows F7, F8 and P1 to P4`, and a section by its heading:
//! `protocol.md, "Joining"`. Doc comments of published crates cite no rows, because their readers have no repository.

use std::collections::BTreeSet;
use std::fs;

use crate::workspace::{Failure, Workspace};

const PAGE: &str = "docs/guide/protocol.md";
/// The text before the heading of a cited section.
const SECTION: &str = "protocol.md, \"";

/// The files with comments, and what begins a comment in them.
const LANGUAGES: &[(&str, &[&str])] = &[
    ("*.rs", &["//"]),
    ("*.js", &["//", "/*", "*"]),
    ("*.ts", &["//", "/*", "*"]),
    ("*.css", &["/*", "*"]),
    ("*.py", &["#"]),
    ("*.sh", &["#"]),
    ("*.toml", &["#"]),
];

/// Describes each citation of something that does not exist, with the file and the line of its comment.
pub(crate) fn faults(workspace: &Workspace) -> Result<Vec<String>, Failure> {
    let mut tables = String::new();
    for path in workspace.files(&["conformance/rows/*.tsv"])? {
        tables.push_str(&fs::read_to_string(path)?);
    }
    let page = fs::read_to_string(workspace.root.join(PAGE))?;
    let known = Known::new(&tables, &page);
    let published = workspace.published_packages()?;
    let published: Vec<_> = published.iter().map(|package| package.manifest_path.with_file_name("src")).collect();
    let mut faults = Vec::new();
    for (pattern, markers) in LANGUAGES {
        for path in workspace.files(&[pattern])? {
            // Git still lists a file that was deleted and not committed.
            let Ok(source) = fs::read_to_string(&path) else { continue };
            let name = path.strip_prefix(&workspace.root).unwrap_or(&path).display();
            let mut found: Vec<_> = known.faults(&source, markers).collect();
            if *pattern == "*.rs" && published.iter().any(|folder| path.starts_with(folder)) {
                found.extend(rows_in_api_docs(&source));
            }
            faults.extend(found.iter().map(|(line, fault)| format!("{name}:{line}: {fault}")));
        }
    }
    Ok(faults)
}

/// Describes each row that a doc comment cites, with the line of the comment.
fn rows_in_api_docs(source: &str) -> impl Iterator<Item = (usize, String)> {
    comments(source, &["///", "//!"]).into_iter().flat_map(|(line, comment)| {
        let fault = |row| (line, format!("expected no row in a doc comment, found {row}: cite it in a plain comment"));
        cited_rows(&comment).map(fault).collect::<Vec<_>>()
    })
}

/// What comments may cite.
struct Known<'t> {
    rows: BTreeSet<&'t str>,
    sections: BTreeSet<&'t str>,
}

impl<'t> Known<'t> {
    /// Reads the ids of all rows, and the headings of the page without their numbers.
    fn new(tables: &'t str, page: &'t str) -> Self {
        let headings = page.lines().filter(|line| line.starts_with('#'));
        Self {
            rows: tables.lines().filter_map(|line| line.split('\t').next()).collect(),
            sections: headings
                .map(|line| line.trim_start_matches(|char: char| "#. ".contains(char) || char.is_ascii_digit()))
                .collect(),
        }
    }

    /// The faults of one file, each with its line.
    fn faults(&self, source: &str, markers: &[&str]) -> impl Iterator<Item = (usize, String)> {
        comments(source, markers).into_iter().flat_map(|(line, comment)| {
            let rows = cited_rows(&comment).filter(|row| !self.rows.contains(row));
            let rows = rows.map(|row| format!("expected a row of conformance/rows, found {row}"));
            let sections = cited_sections(&comment).filter(|section| !self.sections.contains(section));
            let sections = sections.map(|section| format!("expected a heading of {PAGE}, found \"{section}\""));
            rows.chain(sections).map(|fault| (line, fault)).collect::<Vec<_>>()
        })
    }
}

/// The comments of a file, each with its first line. Comments on consecutive lines are one: a citation may be wrapped.
fn comments(source: &str, markers: &[&str]) -> Vec<(usize, String)> {
    let mut comments: Vec<(usize, String)> = Vec::new();
    let mut is_continued = false;
    for (index, line) in source.lines().enumerate() {
        let text = line.trim_start();
        let whole = markers.iter().find_map(|marker| text.strip_prefix(marker));
        let behind_code = || markers.iter().find_map(|marker| Some(line.split_once(&format!(" {marker} "))?.1));
        let Some(text) = whole.or_else(behind_code) else {
            is_continued = false;
            continue;
        };
        let text = text.trim_start_matches(['/', '!', '*', '#']).trim();
        match comments.last_mut() {
            Some((_, comment)) if is_continued => comment.extend([" ", text]),
            _ => comments.push((index + 1, text.to_owned())),
        }
        is_continued = whole.is_some();
    }
    comments
}

/// The ids that follow each word `row` or `rows` in a comment.
fn cited_rows(comment: &str) -> impl Iterator<Item = &str> {
    let mut is_list = false;
    comment.split_whitespace().filter_map(move |word| {
        let bare = word.trim_matches(|char: char| !char.is_alphanumeric());
        let is_link = ["and", "or", "to"].contains(&bare);
        let row = Some(bare).filter(|bare| is_list && is_row(bare));
        let goes_on = row.is_some() || is_link;
        is_list = ["row", "rows", "Row", "Rows"].contains(&bare)
            || (is_list && goes_on && !word.ends_with(['.', ';', ':', ')']));
        row
    })
}

/// Whether the word has the form of an id: capital letters, then digits.
fn is_row(word: &str) -> bool {
    let number = word.trim_start_matches(|char: char| char.is_ascii_uppercase());
    number.len() < word.len() && !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
}

/// The quoted headings that follow each `protocol.md` in a comment. Several headings are separated by commas or `and`.
fn cited_sections(comment: &str) -> impl Iterator<Item = &str> {
    comment.split(SECTION).skip(1).flat_map(|behind| {
        let mut sections = Vec::new();
        let mut rest = Some(behind);
        while let Some((section, behind)) = rest.and_then(|rest| rest.split_once('"')) {
            sections.push(section);
            rest = [", \"", " and \""].iter().find_map(|link| behind.strip_prefix(link));
        }
        sections
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLES: &str = "id\tlevel\nF7\tMUST\nP1\tMUST\nP12\tMUST\n";
    const PAGE: &str = "# The protocol\n\n## 8. Joining\n\n## 9. Leaving, closing\n";

    fn faults(source: &str) -> Vec<(usize, String)> {
        Known::new(TABLES, PAGE).faults(source, &["//"]).collect()
    }

    #[test]
    fn what_exists_is_no_fault() {
        for source in [
            "/// The rules (rows F7, P1 and P12). Version F99 is no row.",
            "// See protocol.md, \"Joining\" and \"Leaving, closing\", row P1.",
            "let row = \"row F99\";",
            "// A row of A4 paper costs nothing; rows of tables, too.",
            "// protocol.md has all of it.",
        ] {
            assert_eq!(faults(source), [], "{source}");
        }
    }

    #[test]
    fn only_plain_comments_may_cite_rows() {
        for (source, lines) in [
            ("/// Joins (row A12).", &[1][..]),
            ("\n//! Presence, as in rows\n//! T15, T33.", &[2, 2]),
            ("/// Row F7 says why.", &[1]),
            ("/// Joins.\n// See row A12.\nfn join() {} // row A13", &[]),
            ("/// Each row has a key.", &[]),
        ] {
            assert_eq!(rows_in_api_docs(source).map(|(line, _)| line).collect::<Vec<_>>(), lines, "{source}");
        }
    }

    #[test]
    fn faults_name_the_line_and_what_was_found() {
        for (source, line, found) in [
            ("\n// See row F8.", 2, "F8"),
            ("/// Several (rows F7,\n/// P1 to P13).", 1, "P13"),
            ("code(); // row F8", 1, "F8"),
            ("//! protocol.md, \"Joining\",\n//! \"Parting\"", 1, "\"Parting\""),
            ("// protocol.md, \"8. Joining\"", 1, "\"8. Joining\""),
        ] {
            let faults = faults(source);
            assert_eq!(faults.len(), 1, "{source}: {faults:?}");
            assert_eq!(faults[0].0, line, "{source}");
            assert!(faults[0].1.ends_with(&format!("found {found}")), "{source}: {faults:?}");
        }
    }
}
