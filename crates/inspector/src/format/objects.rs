//! Finds the JSON objects in a file: one per line, each over several lines (`jq .`), or in a list (`jq -s`). Also
//! accepts values that other programs write differently.

use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Number, Value};

use crate::surrogates::without_half_surrogates;

/// The largest integer below which every integer is exact as a float.
const MAX_EXACT: f64 = (1_u64 << 53) as f64;

/// The rest of a file, and the line in which it begins.
#[derive(Clone, Debug)]
pub(super) struct Objects<'t> {
    text: &'t str,
    line: usize,
}

/// A JSON value. In a recording it is an object.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocatedJson<'t> {
    pub(super) json: &'t str,
    /// The line in which it begins, counted from 1.
    pub(super) line: usize,
}

/// Why the next JSON value of a file cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum JsonScanError {
    /// The file ends within the value that begins in this line.
    Cut { line: usize },
    /// The text is not valid JSON.
    Wrong { line: usize, what: String },
}

impl<'t> Objects<'t> {
    pub(super) const fn new(text: &'t str) -> Self {
        Self { text, line: 1 }
    }

    fn skip(&mut self, bytes: usize) {
        let (skipped, rest) = self.text.split_at(bytes);
        self.line += skipped.bytes().filter(|byte| *byte == b'\n').count();
        self.text = rest;
    }
}

impl<'t> Iterator for Objects<'t> {
    type Item = Result<LocatedJson<'t>, JsonScanError>;

    fn next(&mut self) -> Option<Self::Item> {
        // Skip the characters between objects: whitespace, the brackets and commas of a list, and the separators of a
        // JSON sequence (RFC 7464).
        let is_between =
            |letter: char| letter.is_whitespace() || matches!(letter, '[' | ',' | ']' | '\u{1e}' | '\u{feff}');
        self.skip(self.text.len() - self.text.trim_start_matches(is_between).len());
        if self.text.is_empty() {
            return None;
        }
        let text = self.text;
        let line = self.line;
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
        let value = values.next()?;
        let end = values.byte_offset();
        Some(match value {
            Ok(value) => {
                self.skip(end);
                Ok(LocatedJson { json: value.get(), line })
            }
            Err(error) => {
                self.text = "";
                Err(if error.is_eof() {
                    JsonScanError::Cut { line }
                } else {
                    let at = line + error.line().saturating_sub(1);
                    JsonScanError::Wrong { line: at, what: error.to_string() }
                })
            }
        })
    }
}

/// Reads `json`. If that fails, tries again with replacements for values that our types reject: unpaired surrogates,
/// and whole numbers such as `1.0`.
pub(super) fn leniently<T, E>(json: &str, read: impl Fn(&str) -> Result<T, E>) -> Result<T, E> {
    let mut result = read(json);
    if result.is_ok() {
        return result;
    }
    let repaired = without_half_surrogates(json);
    if let Some(repaired) = &repaired {
        result = read(repaired);
        if result.is_ok() {
            return result;
        }
    }
    match with_integers(repaired.as_deref().unwrap_or(json)) {
        Some(json) => read(&json),
        None => result,
    }
}

/// The JSON with `1` instead of `1.0`; `None` if there is no such number.
fn with_integers(json: &str) -> Option<String> {
    fn change(value: &mut Value) -> bool {
        match value {
            Value::Number(number) => {
                let float = number.as_f64().filter(|float| number.is_f64() && float.fract() == 0.0);
                let Some(float) = float.filter(|float| float.abs() <= MAX_EXACT) else { return false };
                *number = Number::from(float as i64);
                true
            }
            Value::Array(items) => items.iter_mut().fold(false, |changed, item| change(item) | changed),
            Value::Object(members) => members.values_mut().fold(false, |changed, member| change(member) | changed),
            Value::Null | Value::Bool(_) | Value::String(_) => false,
        }
    }
    let mut value = Value::deserialize(&mut serde_json::Deserializer::from_str(json)).ok()?;
    change(&mut value).then(|| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Vec<Result<(usize, &str), JsonScanError>> {
        Objects::new(text).map(|object| object.map(|object| (object.line, object.json))).collect()
    }

    #[test]
    fn objects_are_found_however_they_are_collected() {
        for text in ["{\"a\":1}\r\n\r\n{\n}\n", "[{\"a\":1},\n\n{\n}]\n", "\u{1e}{\"a\":1}\n\n\u{1e}{\n}\n"] {
            assert_eq!(lines(text), [Ok((1, "{\"a\":1}")), Ok((3, "{\n}"))], "{text:?}");
        }
        assert_eq!(lines("\n{}\n{\"a\":"), [Ok((2, "{}")), Err(JsonScanError::Cut { line: 3 })]);
        assert!(matches!(&lines("{}\n{\n!")[..], [Ok(_), Err(JsonScanError::Wrong { line: 3, .. })]));
    }

    #[test]
    fn whole_numbers_are_integers() {
        let read = |json: &str| {
            leniently(json, |json| serde_json::from_str::<Vec<u16>>(json).map_err(|error| error.to_string()))
        };
        assert_eq!(read("[1, 2.0, 3e2]"), Ok(vec![1, 2, 300]));
        assert!(read("[1.5]").is_err_and(|error| error.contains("expected u16")));
    }
}
