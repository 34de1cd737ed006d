//! Checks each Markdown file as a whole: a test compiles its Rust code, and a page of the book is listed and short.

use super::markdown::{Document, Reference, RustBlock};
use super::{Fault, GUIDE, Project, fault};

/// About fifteen minutes of reading. Code counts, too.
const MAX_WORDS: usize = 3_000;

/// Pages on which readers look up one section. Each has `MAX_REFERENCE_WORDS` as its limit.
const LONG_REFERENCES: [&str; 2] = ["environment.md", "troubleshooting.md"];
const MAX_REFERENCE_WORDS: usize = 5_000;

const SUMMARY: &str = "docs/guide/SUMMARY.md";

/// Pages whose blocks are parts of a program. Their tests are `xtask/tests/recipes.rs` and the step `projects`.
const PAGES_WITH_OWN_TESTS: [&str; 2] = ["README.md", "docs/guide/tutorial.md"];

impl Project<'_> {
    /// The results of the checks, each with its line.
    pub(super) fn page(&self, path: &str, document: &Document) -> Vec<(usize, Fault)> {
        let mut faults = Vec::new();
        if let Some(name) = path.strip_prefix(GUIDE).filter(|_| path != SUMMARY) {
            if !self.is_in_summary(name) {
                faults.push((1, fault(&format!("a link to this page in {SUMMARY}"), "none")));
            }
            let max_words = if LONG_REFERENCES.contains(&name) { MAX_REFERENCE_WORDS } else { MAX_WORDS };
            if document.words > max_words {
                let found = format!("{}; split the page", document.words);
                faults.push((1, fault(&format!("at most {max_words} words"), &found)));
            }
        }
        for block in &document.rust_blocks {
            faults.push((block.line, self.compilation(path, block)));
            let hidden = block.code.lines().zip(block.line + 1..).filter(|(code, _)| is_hidden(code));
            faults.extend(hidden.map(|(code, line)| (line, fault("no hidden line, since code hosts show it", code))));
        }
        faults
    }

    fn is_in_summary(&self, name: &str) -> bool {
        let mut references = self.documents.get(SUMMARY).into_iter().flat_map(|summary| &summary.references);
        references.any(|(_, reference)| matches!(reference, Reference::Link(target) if target == name))
    }

    fn compilation(&self, path: &str, block: &RustBlock) -> Fault {
        if PAGES_WITH_OWN_TESTS.contains(&path) {
            None
        } else if !self.doctested.contains(path) {
            fault("this page in docs/app/src/lib.rs", "Rust code that no test compiles")
        } else if !["rust", "rust,no_run"].contains(&block.info.as_str()) {
            fault("a block that rustdoc compiles (rust or rust,no_run)", &block.info)
        } else {
            None
        }
    }
}

fn is_hidden(line: &str) -> bool {
    line.split_whitespace().next() == Some("#")
}

#[cfg(test)]
mod tests {
    use super::super::tests::project;
    use super::*;

    #[test]
    fn pages_are_listed_short_and_compiled() {
        let (longest, too_long) = ("word | ".repeat(MAX_WORDS), "word ".repeat(MAX_WORDS + 1));
        for (path, text, expected) in [
            ("docs/guide/a.md", &*longest, None),
            ("docs/guide/a.md", &too_long, Some("1: expected at most 3000 words, found 3001")),
            ("ARCHITECTURE.md", &too_long, None),
            ("docs/guide/environment.md", &too_long, Some("1: expected a link to this page")),
            ("docs/guide/b.md", "", Some("1: expected a link to this page")),
            ("docs/guide/a.md", "<a id=\"term\"></a>A [term](#term).", None),
            ("docs/guide/a.md", "```rust,no_run\n#[a]\n```\n```toml\n# comment\n```", None),
            ("docs/guide/a.md", "```rust\na\n    # use b;\n```", Some("3: expected no hidden line")),
            ("README.md", "- a\n  ```rust src/main.rs\n  #\n  ```", Some("3: expected no hidden line")),
            ("docs/guide/a.md", "```rust,ignore\na\n```", Some("1: expected a block that rustdoc compiles")),
            ("ARCHITECTURE.md", "```rust\na\n```", Some("1: expected this page in docs/app")),
        ] {
            let mut project = project(&[(SUMMARY, "- [A](a.md)"), ("docs/guide/a.md", ""), (path, text)]);
            project.doctested.insert("docs/guide/a.md".to_owned());
            let faults = project.faults().unwrap();
            assert_eq!(faults.len(), expected.iter().len(), "{path}: {faults:?}");
            assert!(expected.is_none_or(|start| faults[0].starts_with(&format!("{path}:{start}"))), "{faults:?}");
        }
    }
}
