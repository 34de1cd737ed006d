//! Shows a payload as text, tree, hexadecimal dump or base64, and compares two payloads. Payloads can be large, so only
//! the requested lines of a dump are formatted, and a comparison stops after [`MAX_CHANGES`].

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::Value;

use super::Encoding;

/// The number of bytes in a line of a dump.
const LINE_BYTES: usize = 16;

/// The maximum number of [changes] that are returned: 200.
pub const MAX_CHANGES: usize = 200;

/// A payload to show.
#[derive(Clone, Copy, Debug)]
pub struct View<'a>(&'a [u8]);

/// A payload as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text<'a> {
    /// The text, with `U+FFFD` for invalid bytes.
    pub text: Cow<'a, str>,
    /// The position of the first invalid byte. `None` if the payload is valid UTF-8.
    pub broken_at: Option<usize>,
}

/// A line of a hexadecimal dump with up to 16 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HexLine {
    /// The position of its first byte.
    pub offset: usize,
    /// Two digits per byte, separated by spaces.
    pub hex: String,
    /// The printable ASCII characters, with a dot for other bytes.
    pub text: String,
}

impl<'a> View<'a> {
    /// A view of these bytes.
    #[must_use]
    pub const fn new(payload: &'a [u8]) -> Self {
        Self(payload)
    }

    /// The payload as text, even if it is not valid.
    #[must_use]
    pub fn text(self) -> Text<'a> {
        let broken_at = std::str::from_utf8(self.0).err().map(|error| error.valid_up_to());
        Text { text: String::from_utf8_lossy(self.0), broken_at }
    }

    /// The payload as a tree, if it [looks like](Encoding::guess) one, and its format. Binary messages can also contain
    /// JSON.
    #[must_use]
    pub fn tree(self) -> Option<(Encoding, Value)> {
        Encoding::guess(self.0)
    }

    /// Whether a [`Value`] cannot hold the JSON in the payload exactly: it would round a number, or drop a repeated
    /// key.
    #[must_use]
    pub fn is_lossy_json(self) -> bool {
        // Protocols such as Socket.IO put a prefix before their JSON.
        let Some(start) = self.0.iter().position(|byte| matches!(byte, b'{' | b'[')) else { return false };
        let mut values = serde_json::Deserializer::from_slice(&self.0[start..]).into_iter::<Value>();
        let Some(Ok(value)) = values.next() else { return false };
        let json = String::from_utf8_lossy(&self.0[start..start + values.byte_offset()]);
        let mut keys = 0;
        for token in JSON_TOKEN.find_iter(&json).map(|token| token.as_str()) {
            if token == ":" {
                keys += 1;
            } else if !token.starts_with('"') && is_rounded(token) {
                return true;
            }
        }
        keys != count_keys(&value)
    }

    /// The number of lines of the dump.
    #[must_use]
    pub(crate) const fn hex_lines(self) -> usize {
        self.0.len().div_ceil(LINE_BYTES)
    }

    /// Returns the given range of lines of the dump, counted from 0. Only these lines are formatted, so the size of the
    /// payload does not matter.
    #[must_use]
    pub fn hex(self, lines: Range<usize>) -> Vec<HexLine> {
        let lines = lines.start..lines.end.min(self.hex_lines());
        let line = |number: usize| {
            let offset = number * LINE_BYTES;
            let bytes = &self.0[offset..self.0.len().min(offset + LINE_BYTES)];
            let hex: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            let shown = |byte: &u8| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '.' };
            HexLine { offset, hex: hex.join(" "), text: bytes.iter().map(shown).collect() }
        };
        lines.map(line).collect()
    }

    /// The payload in base64 with padding (RFC 4648 §4).
    #[must_use]
    pub(crate) fn base64(self) -> String {
        STANDARD.encode(self.0)
    }
}

/// A string, a colon or a number in valid JSON.
static JSON_TOKEN: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*"|:|-?[0-9][0-9.eE+-]*"#).expect("a regular expression"));

/// Whether parsing a JSON number changes its significant digits.
fn is_rounded(number: &str) -> bool {
    let digits = |number: &str| {
        let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
        mantissa.replace(['.', '-'], "").trim_matches('0').to_owned()
    };
    number.parse::<Value>().is_ok_and(|parsed| digits(&parsed.to_string()) != digits(number))
}

fn count_keys(value: &Value) -> usize {
    match value {
        Value::Object(members) => members.len() + members.values().map(count_keys).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_keys).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

/// A difference between two payloads.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// Where the difference is, as a JSON Pointer (RFC 6901). For an item that was added to or removed from a list, the
    /// index refers to the list that has the item.
    pub at: String,
    /// The value in the first payload, if there was one.
    pub before: Option<Value>,
    /// The value in the second payload, if there is one.
    pub after: Option<Value>,
}

/// Compares two payloads [of the same kind](super::Decoded::is_like). Stops after [`MAX_CHANGES`] differences.
///
/// If both payloads are JSON or a similar format, it compares their fields. Otherwise, or if their fields
/// [would not be exact](View::is_lossy_json), it compares their lines, and the path `/0` is the first line.
///
/// If items were added or removed at one place of a list, only these items are returned.
/// If that happened at several places, the items between these places are returned too.
#[must_use]
pub fn changes(before: &[u8], after: &[u8]) -> Vec<Change> {
    let exact_tree = |payload| {
        let (encoding, tree) = Encoding::guess(payload)?;
        (encoding != Encoding::Json || !View::new(payload).is_lossy_json()).then_some(tree)
    };
    let (before, after) = match (exact_tree(before), exact_tree(after)) {
        (Some(before), Some(after)) => (before, after),
        _ => (lines(before), lines(after)),
    };
    let mut changes = Vec::new();
    compare("", Some(&before), Some(&after), &mut changes);
    changes
}

fn lines(bytes: &[u8]) -> Value {
    let text = String::from_utf8_lossy(bytes);
    text.lines().map(Value::from).collect()
}

fn compare(at: &str, before: Option<&Value>, after: Option<&Value>, changes: &mut Vec<Change>) {
    if changes.len() >= MAX_CHANGES || before == after {
        return;
    }
    match (before, after) {
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            let added = after.keys().filter(|key| !before.contains_key(*key));
            for key in before.keys().chain(added) {
                let at = format!("{at}/{}", key.replace('~', "~0").replace('/', "~1"));
                compare(&at, before.get(key), after.get(key), changes);
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) => {
            let same = |(one, other): &(&Value, &Value)| one == other;
            let start = before.iter().zip(after).take_while(same).count();
            let before = &before[start..];
            let after = &after[start..];
            let end = before.iter().rev().zip(after.iter().rev()).take_while(same).count();
            let before = &before[..before.len() - end];
            let after = &after[..after.len() - end];
            for index in 0..before.len().max(after.len()) {
                compare(&format!("{at}/{}", start + index), before.get(index), after.get(index), changes);
            }
        }
        _ => changes.push(Change { at: at.to_owned(), before: before.cloned(), after: after.cloned() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn cl_in8_one_payload_in_many_ways() {
        let view = View::new(b"{\"name\": \"J\xc3\xbcrgen\"}\n");
        assert_eq!(view.text(), Text { text: "{\"name\": \"Jürgen\"}\n".into(), broken_at: None });
        assert_eq!(view.tree(), Some((Encoding::Json, json!({ "name": "Jürgen" }))));
        assert_eq!(view.base64(), "eyJuYW1lIjogIkrDvHJnZW4ifQo=");
        assert_eq!(view.hex_lines(), 2);
        let line = |offset, hex: &str, text: &str| HexLine { offset, hex: hex.to_owned(), text: text.to_owned() };
        let second = line(16, "6e 22 7d 0a", "n\"}.");
        assert_eq!(view.hex(1..100), [second]);
        assert_eq!(view.hex(0..1), [line(0, "7b 22 6e 61 6d 65 22 3a 20 22 4a c3 bc 72 67 65", "{\"name\": \"J..rge")]);
        assert!(view.hex(7..9).is_empty());
        let broken = View::new(b"ab\xffc").text();
        assert_eq!((broken.text.as_ref(), broken.broken_at), ("ab\u{fffd}c", Some(2)));
    }

    #[test]
    fn rounded_numbers_and_repeated_keys_are_noticed() {
        for (json, is_lossy) in [
            (r#"{"a":[1.50,-0,1e3,18446744073709551615,-9223372036854775808,0.1],"b":"1:\"2:","c":true}"#, false),
            ("no [JSON", false),
            ("[18446744073709551617]", true),
            ("[-9223372036854775809]", true),
            ("[0.12345678901234567890123]", true),
            ("[1e-999]", true),
            (r#"42["say",{"a":1,"a":2}]"#, true),
        ] {
            assert_eq!(View::new(json.as_bytes()).is_lossy_json(), is_lossy, "{json}");
        }
        let changed = changes(b"[18446744073709551617]", b"[18446744073709551618]");
        assert_eq!(changed[0].after, Some(json!("[18446744073709551618]")));
    }

    #[test]
    fn cl_in8_changes_since_the_last() {
        let described = |before: &str, after: &str| {
            let changes = changes(before.as_bytes(), after.as_bytes()).into_iter();
            let word = |value: Option<Value>| value.map_or("-".to_owned(), |value| value.to_string());
            changes
                .map(|change| format!("{} {} {}", change.at, word(change.before), word(change.after)))
                .collect::<Vec<_>>()
        };
        for (before, after, expected) in [
            (r#"{"a":1}"#, r#"{"a":1}"#, &[][..]),
            (r#"{"a":{"b":1,"c":2},"d":3}"#, r#"{"a":{"b":1,"c":4},"e":5}"#, &["/a/c 2 4", "/d 3 -", "/e - 5"]),
            (r#"["x","y","z"]"#, r#"["x","new","y","z"]"#, &[r#"/1 - "new""#]),
            (r#"["x","y","z"]"#, r#"["x","z"]"#, &[r#"/1 "y" -"#]),
            ("[1,1]", "[1]", &["/1 1 -"]),
            (r#"{"a/b~":1}"#, r#"{"a/b~":2}"#, &["/a~1b~0 1 2"]),
            (r#"{"a":1}"#, "[1]", &[r#" {"a":1} [1]"#]),
            ("SEND\nid:1\n\nhi", "SEND\nid:2\n\nhi", &[r#"/1 "id:1" "id:2""#]),
        ] {
            assert_eq!(described(before, after), expected, "{before} {after}");
        }
        let many = |number: usize| serde_json::to_vec(&vec![number; 1000]).unwrap();
        assert_eq!(changes(&many(1), &many(2)).len(), MAX_CHANGES);
    }
}
