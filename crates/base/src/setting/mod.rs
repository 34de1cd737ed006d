//! Reads the values of flags and environment variables, so that all commands accept the same spellings. Each caller
//! checks the range of its own setting.

mod amount;
pub mod files;
mod leak;
pub mod secret;

use std::format;
use std::string::String;
use std::vec::Vec;

pub use amount::{duration, format_duration, format_size, size};
pub use leak::Leak;

/// Reads a setting that is on or off.
#[must_use]
pub fn switch(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// Splits a list at white space and commas. The commas of a word such as `doc:*=presence,send` separate nothing.
///
/// A text without values gives itself as the only value, for the caller to refuse. Otherwise `--origin "$UNSET"` would
/// allow all origins.
///
/// # Errors
/// The text has syntax of an env file, whose words must not become values.
pub fn list(text: &str) -> Result<Vec<&str>, String> {
    let mut values = Vec::new();
    for word in text.split_whitespace() {
        // Splitting `place:52,*` would give the pattern `*`.
        let is_one_value = word.contains('=') || word.contains(",*");
        if is_one_value {
            values.push(word);
        } else {
            values.extend(word.split(',').filter(|value| !value.is_empty()));
        }
    }
    if let Some(leak) = find_leak(text, &values) {
        return Err(format!("expected a list, found {text:?}; {leak}"));
    }
    if values.is_empty() {
        return Ok([text.trim()].into());
    }
    Ok(values)
}

/// Finds a comment, a placeholder or quotes in the list `text`, which was split into `values`.
fn find_leak(text: &str, values: &[&str]) -> Option<Leak> {
    // A comment counts only if one of its words has no `#`, or is just `#`. `#general #random` and `lang:go lang:c#`
    // are topics. If they were meant as comments, they would still open no topic without a `#`.
    let has_spaced_mark = text.split_whitespace().any(|word| word.starts_with('#'));
    let mut suspects = values.iter().skip_while(|value| !has_spaced_mark && !may_begin_comment(value));
    if suspects.any(|value| !value.contains('#') || *value == "#") {
        return Some(Leak::Comment);
    }

    let mut leaks = values.iter().copied().chain([text]).filter_map(Leak::find);
    leaks.find(|leak| matches!(leak, Leak::Placeholder | Leak::Quotes))
}

/// People also write a comment without a space before it, or with the mark of another format. `irc:#rust` is a topic.
fn may_begin_comment(word: &str) -> bool {
    word.replace(":#", "").contains('#')
        || word.starts_with(';')
        || word.ends_with([';', '#'])
        || matches!(word, "//" | "--")
}

/// The error for a value that is no secret. It names the cause if the value has syntax of an env file.
#[must_use]
pub fn unexpected(expected: &str, found: &str) -> String {
    format!("expected {expected}, found {found:?}{}", Leak::hint(found))
}
