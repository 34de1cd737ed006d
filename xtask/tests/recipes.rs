//! Code that a page quotes must be the code of a place where it is tested.

use crate::sources::read;

/// The files that the recipes for rooms quote.
const SOURCES: [&str; 2] = ["assistant/src/page/assistant.js", "editor/page/editor.js"];

fn without_indentation(code: &str) -> String {
    code.lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_javascript_of_the_recipes_is_in_the_examples() {
    let sources = SOURCES.map(|file| without_indentation(&read(format!("examples/{file}"))));
    let page = read("docs/guide/room-recipes.md");
    let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let quotes: Vec<_> = blocks.filter(|(language, _)| *language == "js").collect();
    assert!(!quotes.is_empty());
    for (_, code) in quotes {
        assert!(sources.iter().any(|source| source.contains(&without_indentation(code))), "no example has:\n{code}");
    }
}

#[test]
fn the_plain_websocket_of_the_readme_is_in_a_doctest() {
    let readme = read("README.md");
    let code = readme.split("```").find_map(|block| block.strip_prefix("rust\n")).expect("a Rust block");
    assert!(read("docs/guide/coming-from-axum.md").contains(code), "the page on axum lacks:\n{code}");
}
