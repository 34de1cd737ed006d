//! Decodes messages without a known protocol: JSON and similar formats, text, and binary data. Messages that are
//! invalid in their own protocol also use this decoder, so every message gets a description.

use serde_json::Value;

use super::raw_message::{RawMessage, text};
use super::summary::SummaryLine;
use super::{Decoded, Encoding, encoding};

/// The maximum number of bytes of binary data that a summary shows.
const SHOWN_BYTES: usize = 32;

pub(super) fn decode(raw: RawMessage<'_>) -> Decoded {
    if let Some((encoding, value)) = Encoding::guess(raw.bytes) {
        return tree(encoding, value, raw.bytes);
    }
    match raw.text() {
        Some(text) => {
            let body = Some(Value::from(text));
            let is_heartbeat = is_heartbeat_text(text);
            Decoded { protocol: "text", body, is_heartbeat, ..Decoded::default() }.summed_up()
        }
        None => bytes(raw.bytes),
    }
}

/// Decodes a message in the format that the user selected.
pub(super) fn in_encoding(encoding: Encoding, raw: RawMessage<'_>) -> Option<Decoded> {
    encoding.read(raw.bytes).map(|value| tree(encoding, value, raw.bytes))
}

fn tree(encoding: Encoding, value: Value, source: &[u8]) -> Decoded {
    // Most custom protocols use one of these names for the kind of a message.
    let kind =
        value.as_object().and_then(|object| ["type", "event", "op", "action"].iter().find_map(|key| text(object, key)));
    let is_heartbeat = kind.is_some_and(is_heartbeat_text);
    let event = kind.map(str::to_owned);
    let decoded = Decoded { protocol: encoding.name(), is_heartbeat, body: Some(value), ..Decoded::default() };
    Decoded { event, ..decoded.summed_up_from(source) }
}

fn is_heartbeat_text(text: &str) -> bool {
    ["ping", "pong", "heartbeat"].iter().any(|beat| text.trim().eq_ignore_ascii_case(beat))
}

fn bytes(bytes: &[u8]) -> Decoded {
    let mut line = SummaryLine::default();
    line.word(&format!("{} bytes:", bytes.len()));
    for byte in bytes.iter().take(SHOWN_BYTES) {
        line.word(&format!("{byte:02x}"));
    }
    if bytes.len() > SHOWN_BYTES {
        line.word("…");
    }
    Decoded { protocol: "binary", summary: line.finish(), body: Some(encoding::opaque(bytes)), ..Decoded::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in8_in12_what_has_no_protocol_is_told_as_what_it_is() {
        for (raw, protocol, summary, is_heartbeat) in [
            (RawMessage::by_client(r#"{ "b": 1, "a": [] }"#), "JSON", r#"{ "b": 1, "a": [] }"#, false),
            (RawMessage::by_client(r#"{"a":1}"#).binary(), "JSON", r#"{"a":1}"#, false),
            (RawMessage::by_client(r#"{"type":"ping"}"#), "JSON", r#"{"type":"ping"}"#, true),
            (RawMessage::by_client("hello\nworld"), "text", "hello world", false),
            (RawMessage::by_client("PING"), "text", "PING", true),
            (RawMessage::by_client("{ no"), "text", "{ no", false),
            (RawMessage::by_client(b"\x81\xa1a\x01").binary(), "MessagePack", r#"{"a":1}"#, false),
            (RawMessage::by_client(b"\x83a\x01").binary(), "binary", "3 bytes: 83 61 01", false),
            (RawMessage::by_client(b"\xff\xfe"), "binary", "2 bytes: ff fe", false),
            (RawMessage::by_client(""), "text", "", false),
        ] {
            let decoded = decode(raw);
            let described = (decoded.protocol, decoded.summary.as_str(), decoded.is_heartbeat);
            assert_eq!(described, (protocol, summary, is_heartbeat), "{raw:?}");
        }
    }
}
