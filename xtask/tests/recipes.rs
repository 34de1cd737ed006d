//! Code that a page quotes must be the code of a place where it is tested.

use crate::sources::read;

/// Each page, the language of its quotes, and the file that they come from.
const QUOTES: [(&str, &str, &str); 3] = [
    ("README.md", "rust", "crates/wingbeat/examples/hello/main.rs"),
    ("examples/assistant/README.md", "js", "examples/assistant/src/page/assistant.js"),
    ("examples/editor/README.md", "js", "examples/editor/page/editor.js"),
];

fn without_indentation(code: &str) -> String {
    code.lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

#[test]
fn quoted_code_is_in_its_example() {
    for (page, language, file) in QUOTES {
        let source = without_indentation(&read(file));
        let text = read(page);
        let blocks = text.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
        let quotes: Vec<_> = blocks.filter(|(info, _)| *info == language).collect();
        assert!(!quotes.is_empty(), "expected {language} code in {page}, found none");
        for (_, code) in quotes {
            assert!(source.contains(&without_indentation(code)), "{page} quotes code that {file} lacks:\n{code}");
        }
    }
}
