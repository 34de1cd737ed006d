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
        let is_one = word.contains('=') || word.contains(",*");
        values.extend(word.split(|letter| letter == ',' && !is_one).filter(|value| !value.is_empty()));
    }
    // `#general #random` and `lang:go lang:c#` are topics. As comments, they would open no topic without a `#`.
    let has_spaced_mark = text.split_whitespace().any(|word| word.starts_with('#'));
    let mut suspects = values.iter().skip_while(|value| !has_spaced_mark && !may_begin_comment(value));
    let has_comment = suspects.any(|value| !value.contains('#') || *value == "#");
    let mut leaks = values.iter().copied().chain([text]).filter_map(Leak::find);
    let other = leaks.find(|leak| matches!(leak, Leak::Placeholder | Leak::Quotes));
    match has_comment.then_some(Leak::Comment).or(other) {
        Some(leak) => Err(format!("expected a list, found {text:?}; {leak}")),
        None if values.is_empty() => Ok([text.trim()].into()),
        None => Ok(values),
    }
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
