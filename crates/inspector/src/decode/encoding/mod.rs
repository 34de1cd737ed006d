//! Reads formats for structured data, such as MessagePack and CBOR, and converts the data to JSON.
//!
//! Values that JSON does not have are converted:
//!
//! | original | result |
//! |---|---|
//! | bytes that are not UTF-8 | `{"$base64": "AQI="}` |
//! | an extension of MessagePack, a tag of CBOR | `{"$ext": 5, "$value": …}`, `{"$tag": 1, "$value": …}` |
//! | an integer beyond 64 bits, NaN or infinity | its digits or name as text |
//! | a key that is not text | its JSON, as text |
//! | an atom of Erlang | text; `nil` is `null` |
//!
//! The keys of objects are sorted alphabetically. Do not change these conversions, because users' filters depend on
//! them, such as `$["$base64"]="AQI="`.

mod cbor;
mod protobuf;
mod tree;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize as _;
use serde_json::{Value, json};
use wingbeat_channels::token::hooks::read_term;

use tree::Tree;

use crate::surrogates::without_half_surrogates;

/// The deepest nesting in MessagePack, CBOR and Protocol Buffers. Their readers are recursive, so deeper bytes could
/// overflow the stack. The parsers of JSON and ETF have limits of their own.
const MAX_DEPTH: usize = 64;

/// A format for structured data, which the inspector shows as a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Encoding {
    /// RFC 8259.
    Json,
    /// MessagePack.
    MessagePack,
    /// RFC 8949.
    Cbor,
    /// Erlang's external term format, up to 1 MiB if compressed, without functions and bit strings.
    Etf,
    /// Protocol Buffers without their schema: fields have numbers instead of names; see [`read`](Self::read).
    Protobuf,
}

impl Encoding {
    /// The name of the format.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::MessagePack => "MessagePack",
            Self::Cbor => "CBOR",
            Self::Etf => "ETF",
            Self::Protobuf => "protobuf",
        }
    }

    /// Reads all of `bytes` as one value. `None` if they have another format, or if more bytes follow.
    ///
    /// Protocol Buffers become a list of objects with one field each, `[{"1": 150}, {"2": "text"}]`, because fields
    /// have an order and can be repeated. Without the schema the type of a field is a guess: text, message or bytes, in
    /// this order, and integer or float for values of four or eight bytes.
    ///
    /// The result can take about 200 times the memory of `bytes`.
    #[must_use]
    pub fn read(self, bytes: &[u8]) -> Option<Value> {
        match self {
            Self::Json => json(bytes),
            Self::MessagePack => message_pack(bytes),
            Self::Cbor => cbor::read(bytes),
            Self::Etf => read_term(bytes).ok().map(|Tree(value)| value),
            Self::Protobuf => protobuf::read(bytes),
        }
    }

    /// Guesses the format: `bytes` must be one complete object or list. Protocol Buffers are never guessed, because too
    /// many other bytes look like them.
    #[must_use]
    pub(crate) fn guess(bytes: &[u8]) -> Option<(Self, Value)> {
        if bytes.len() < 2 {
            return None;
        }
        let first = *bytes.trim_ascii_start().first()?;
        if !matches!(first, b'{' | b'[') && std::str::from_utf8(bytes).is_ok() {
            return None;
        }
        // An Erlang term begins with the version byte 131 and a tag from 70 to 120. In MessagePack and CBOR, 131 begins
        // a map or a list, whose first item is rarely in that range.
        let term = (first == 131 && matches!(bytes[1], 70..=120)).then_some(Self::Etf);
        let others: &[Self] = match first {
            b'{' | b'[' => &[Self::Json],
            0x80..=0x9f => &[Self::MessagePack, Self::Cbor],
            0xdc..=0xdf => &[Self::MessagePack],
            0xa0..=0xbf | 0xd9 => &[Self::Cbor],
            _ => &[],
        };
        let candidates = term.into_iter().chain(others.iter().copied());
        candidates.filter_map(|encoding| Some((encoding, encoding.read(bytes)?))).find(|(_, value)| !is_scalar(value))
    }
}

fn is_scalar(value: &Value) -> bool {
    !(value.is_array() || value.is_object())
}

fn json(bytes: &[u8]) -> Option<Value> {
    let repaired = || without_half_surrogates(std::str::from_utf8(bytes).ok()?);
    serde_json::from_slice(bytes).ok().or_else(|| serde_json::from_str(&repaired()?).ok())
}

fn message_pack(bytes: &[u8]) -> Option<Value> {
    let mut deserializer = rmp_serde::Deserializer::new(bytes);
    deserializer.set_max_depth(MAX_DEPTH);
    let Tree(value) = Tree::deserialize(&mut deserializer).ok()?;
    deserializer.get_ref().is_empty().then_some(value)
}

/// Shows bytes of an unknown format as a tree, as text or as base64.
pub(super) fn content(bytes: &[u8]) -> Value {
    match (Encoding::guess(bytes), printable_text(bytes)) {
        (Some((_, value)), _) => value,
        (None, Some(text)) => text.into(),
        (None, None) => opaque(bytes),
    }
}

/// The bytes as text, if they contain only printable characters and line breaks.
fn printable_text(bytes: &[u8]) -> Option<&str> {
    let is_plain = |character: char| !character.is_control() || matches!(character, '\n' | '\r' | '\t');
    std::str::from_utf8(bytes).ok().filter(|text| text.chars().all(is_plain))
}

/// Shows bytes as base64.
pub(super) fn opaque(bytes: &[u8]) -> Value {
    json!({ "$base64": STANDARD.encode(bytes) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in8_each_encoding_is_read_and_found() {
        for (encoding, bytes, expected) in [
            (Encoding::Json, &br#" {"a":[1,null]}"#[..], json!({ "a": [1, null] })),
            (Encoding::MessagePack, b"\x82\xa7compact\xc3\xa6schema\0", json!({ "compact": true, "schema": 0 })),
            (
                Encoding::MessagePack,
                b"\x92\xc4\x02\x01\xff\xcb\x3f\xf8\0\0\0\0\0\0",
                json!([{ "$base64": "Af8=" }, 1.5]),
            ),
            (Encoding::MessagePack, b"\x91\xd5\x05\x01\x02", json!([{ "$ext": 5, "$value": { "$base64": "AQI=" } }])),
            (Encoding::MessagePack, b"\x81\x07\xa1x", json!({ "7": "x" })),
            (Encoding::Cbor, b"\x83\x01\x02\x03", json!([1, 2, 3])),
            (Encoding::Cbor, b"\xa2\x61a\x01\x61b\x82\x02\x03", json!({ "a": 1, "b": [2, 3] })),
            (Encoding::Etf, b"\x83h\x02w\x02okm\0\0\0\x01x", json!(["ok", "x"])),
            (Encoding::Etf, b"\x83t\0\0\0\x01w\x02opa\x01", json!({ "op": 1 })),
            (Encoding::Etf, b"\x83l\0\0\0\x02m\0\0\0\x01\xffw\x03nilj", json!([{ "$base64": "/w==" }, null])),
        ] {
            assert_eq!(encoding.read(bytes), Some(expected.clone()), "{}: {bytes:?}", encoding.name());
            assert_eq!(Encoding::guess(bytes), Some((encoding, expected)), "{bytes:?}");
            let longer = [bytes, b"\x01"].concat();
            assert!(encoding == Encoding::Etf || encoding.read(&longer).is_none(), "{longer:?}");
        }
    }

    #[test]
    fn what_is_no_tree_is_not_taken_for_one() {
        for bytes in
            [&b""[..], b"{", b"12", b"\x80", b"\x90", b"\x83", b"hello", b"\x01\x02\x03", b"\xa1x", b"\xde\xff\xff"]
        {
            assert_eq!(Encoding::guess(bytes), None, "{bytes:?}");
        }
        assert_eq!(Encoding::guess("م 1".as_bytes()), None, "it could be a tag of CBOR");
        assert_eq!(content(b"21.5"), json!("21.5"));
        assert_eq!(content(b"\x09\x08"), json!({ "$base64": "CQg=" }));
        assert_eq!(content(b"\xff\0"), json!({ "$base64": "/wA=" }));
    }

    #[test]
    fn nesting_has_an_end() {
        let deep = |open: u8, shut: &[u8], levels: usize| [vec![open; levels], shut.to_vec()].concat();
        assert!(Encoding::MessagePack.read(&deep(0x91, b"\x01", MAX_DEPTH - 1)).is_some());
        assert!(Encoding::MessagePack.read(&deep(0x91, b"\x01", 100_000)).is_none());
        assert!(Encoding::Cbor.read(&deep(0x81, b"\x01", MAX_DEPTH)).is_some());
        assert!(Encoding::Cbor.read(&deep(0x81, b"\x01", 100_000)).is_none());
        assert!(Encoding::Cbor.read(&deep(0xc1, b"\x01", 100_000)).is_none());
        assert!(Encoding::Json.read(&deep(b'[', b"", 100_000)).is_none());
    }
}
