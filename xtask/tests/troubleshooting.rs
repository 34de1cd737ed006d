//! People search the manual for the words of a log line or an error, so the manual must quote them exactly.
//!
//! Each line of a `text` block in these pages is a quote: a level, a message, and fields such as `limit="output"`. Only
//! the message is required. `…` stands for a part that varies or is left out.

use std::fs;
use std::path::Path;

const PAGES: [&str; 3] = ["troubleshooting.md", "limits.md", "observing.md"];

const LEVELS: [&str; 4] = ["DEBUG", "INFO", "WARN", "ERROR"];

/// The lines of a Rust file that have a string, without comments and unit tests. A continued string becomes one line.
fn lines_with_strings(source: &str) -> Vec<String> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let joined: String = code.split("\\\n").map(str::trim_start).collect();
    let lines = joined.lines().filter(|line| line.contains('"') && !line.trim_start().starts_with("//"));
    lines.map(|line| line.replace("\\\"", "\"")).collect()
}

fn read_sources(path: &Path) -> Vec<String> {
    if path.ends_with("tests") || path.ends_with("tests.rs") {
        Vec::new()
    } else if path.is_dir() {
        fs::read_dir(path).unwrap().flat_map(|entry| read_sources(&entry.unwrap().path())).collect()
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        lines_with_strings(&fs::read_to_string(path).unwrap())
    } else {
        Vec::new()
    }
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
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let crates = fs::read_dir(root.join("crates")).unwrap();
    let sources: Vec<_> = crates.flat_map(|entry| read_sources(&entry.unwrap().path().join("src"))).collect();
    for name in PAGES {
        let page = fs::read_to_string(root.join("docs/guide").join(name)).unwrap();
        let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("text\n"));
        let mut quotes: Vec<_> = blocks.flat_map(str::lines).collect();
        assert!(!quotes.is_empty(), "expected quotes in {name}, found none");
        quotes.retain(|quote| !is_in_sources(quote, &sources));
        assert!(quotes.is_empty(), "{name} quotes lines that are not in crates/*/src:\n{}", quotes.join("\n"));
    }
}

/// `%topic` would write a client's line breaks into the log.
#[test]
fn topics_and_events_are_logged_as_strings() {
    let mut lines = read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates"));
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
