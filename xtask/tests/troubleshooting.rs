//! People search the manual for the words of a log line or an error, so the manual must quote them exactly.
//!
//! Each line of a `text` block in these pages is a quote: a level, a message, and fields such as `limit="output"`. Only
//! the message is required. `…` stands for a part that varies or is left out.

use crate::sources::{code, is_test, read, root, rust_files};

const PAGES: [&str; 5] =
    ["troubleshooting.md", "limits.md", "observing.md", "deploy-rust.md", "../internals/edge-cases.md"];

const LEVELS: [&str; 4] = ["DEBUG", "INFO", "WARN", "ERROR"];

/// The lines of a Rust file that have a string, without comments and unit tests. A continued string becomes one line.
fn lines_with_strings(source: &str) -> Vec<String> {
    let joined: String = code(source).join("\n").split("\\\n").map(str::trim_start).collect();
    let lines = joined.lines().filter(|line| line.contains('"'));
    lines.map(|line| line.replace("\\\"", "\"")).collect()
}

/// The text of each Rust file of the crates, except their tests.
fn read_sources() -> impl Iterator<Item = String> {
    rust_files(&root().join("crates")).into_iter().filter(|file| !is_test(file)).map(read)
}

/// Whether `line` has `text` as a whole string.
fn has_string(line: &str, text: &str) -> bool {
    format!("\"{text}\"").split('…').try_fold(line, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

/// Whether the sources have the message of `quote`, and the name of its limit if it has one.
fn is_in_sources(quote: &str, sources: &[String]) -> bool {
    let is_field = |word: &str| word.find('=').is_some_and(|index| index > 0);
    let words = quote.split(' ').skip_while(|word| LEVELS.contains(word));
    let message = words.take_while(|word| !is_field(word)).collect::<Vec<_>>().join(" ");
    let limit = quote.split(' ').find_map(|word| word.strip_prefix("limit=\"")?.strip_suffix('"'));
    let exists = |text: &str| sources.iter().any(|line| has_string(line, text));
    exists(&message) && limit.is_none_or(exists)
}

#[test]
fn the_quoted_log_lines_and_errors_are_in_the_sources() {
    let sources: Vec<_> = read_sources().flat_map(|source| lines_with_strings(&source)).collect();
    for name in PAGES {
        let page = read(format!("docs/guide/{name}"));
        let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("text\n"));
        let mut quotes: Vec<_> = blocks.flat_map(str::lines).collect();
        assert!(!quotes.is_empty(), "expected quotes in {name}, found none");
        quotes.retain(|quote| !is_in_sources(quote, &sources));
        assert!(quotes.is_empty(), "{name} quotes lines that are in no crate:\n{}", quotes.join("\n"));
    }
}

/// `%topic` would write a client's line breaks into the log.
#[test]
fn topics_and_events_are_logged_as_strings() {
    let sources: String = read_sources().collect();
    let mut lines = code(&sources);
    lines.retain(|line| ["%topic", "topic = %", "%event", "event = %"].iter().any(|field| line.contains(field)));
    assert!(lines.is_empty(), "expected fields such as `topic = topic.as_str()`, found:\n{}", lines.join("\n"));
}

#[test]
fn a_quote_with_other_words_is_not_found() {
    let sources = lines_with_strings("// \"a comment\"\nwarn!(\"{name} is \\\n    full\");\nnote(\"output\");");
    for (quote, expected) in [
        ("WARN … is full limit=\"output\" suppressed=0", true),
        ("WARN … is full limit=\"input\"", false),
        ("WARN … is empty", false),
        ("WARN is full", false),
        ("a comment", false),
    ] {
        assert_eq!(is_in_sources(quote, &sources), expected, "{quote}");
    }
}
