//! Real English text: the sentences of the manual. It has far more words and punctuation than generated text, so it
//! compresses less, and takes longer to compress.

use std::{fs, io};

const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guide");

/// The sentences of all pages, in their order. Code blocks, tables and headings are left out.
pub(super) fn sentences() -> io::Result<Vec<String>> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(MANUAL)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "md") && !path.ends_with("SUMMARY.md") {
            pages.push(path);
        }
    }
    pages.sort();
    let mut sentences = Vec::new();
    for page in pages {
        let text = paragraphs(&fs::read_to_string(page)?);
        sentences.extend(text.split_inclusive(". ").map(String::from));
    }
    Ok(sentences)
}

/// The paragraphs of a page, in one line.
fn paragraphs(page: &str) -> String {
    let mut text = String::new();
    let mut is_code = false;
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code && !line.is_empty() && !line.starts_with(['#', '|', '<', '!', ' ']) {
            text += line;
            text += " ";
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paragraphs_count_as_prose() {
        let page = "# Title\n\nOne line,\nand another.\n\n```rust\nlet code = 1;\n```\n\n| a | b |\n\nThe end.\n";
        assert_eq!(paragraphs(page), "One line, and another. The end. ");
    }
}
