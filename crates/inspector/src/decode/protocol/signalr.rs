//! Decodes the hub protocol of SignalR: records of JSON that end with the byte 0x1E, or records of MessagePack with a
//! length.

use serde_json::{Map, Value};

use crate::decode::cursor::ByteCursor;
use crate::decode::raw_message::{JsonObject, RawMessage, name};
use crate::decode::{Decoded, Encoding, MAX_TOGETHER};
use crate::record::Side;

const PROTOCOL: &str = "SignalR";

/// Ends a JSON record.
const END: u8 = 0x1e;

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    // Try both formats instead of checking the first byte: `{` is also the length prefix of a MessagePack record of 123
    // bytes.
    let records = of_json(raw.bytes).or_else(|| of_message_pack(raw.bytes))?;
    let decoded =
        records.into_iter().map(|(record, source)| message(raw.from, record, source)).collect::<Option<_>>()?;
    Decoded::together(decoded)
}

/// Whether this is a valid message in JSON, which ends with the byte [`END`].
pub(super) fn is_json(raw: RawMessage<'_>) -> bool {
    raw.bytes.last() == Some(&END) && decode(raw).is_some()
}

fn of_json(bytes: &[u8]) -> Option<Vec<(JsonObject, &[u8])>> {
    let records = bytes.split(|byte| *byte == END).filter(|record| !record.is_empty()).take(MAX_TOGETHER);
    records.map(|record| Some((serde_json::from_slice(record).ok()?, record))).collect()
}

fn of_message_pack(bytes: &[u8]) -> Option<Vec<(JsonObject, &[u8])>> {
    let mut input = ByteCursor(bytes);
    let mut records = Vec::new();
    while !input.is_empty() && records.len() < MAX_TOGETHER {
        let length = usize::try_from(input.varint(5)?).ok()?;
        let record = input.take(length)?;
        records.push((named(Encoding::MessagePack.read(record)?)?, record));
    }
    Some(records)
}

/// Converts a MessagePack list to an object with the names of the JSON format.
fn named(record: Value) -> Option<JsonObject> {
    let Value::Array(items) = record else { return None };
    let names: &[&str] = match items.first()?.as_u64()? {
        1 | 4 => &["type", "headers", "invocationId", "target", "arguments", "streamIds"],
        2 => &["type", "headers", "invocationId", "item"],
        // In a completion message (type 3), the fourth item says whether an error or a result follows.
        3 if items.get(3)?.as_u64() == Some(1) => &["type", "headers", "invocationId", "kind", "error"],
        3 => &["type", "headers", "invocationId", "kind", "result"],
        5 => &["type", "headers", "invocationId"],
        6 => &["type"],
        7 => &["type", "error", "allowReconnect"],
        8 | 9 => &["type", "sequenceId"],
        _ => return None,
    };
    Some(Map::from_iter(names.iter().map(|name| (*name).to_owned()).zip(items)))
}

fn message(from: Side, mut record: JsonObject, source: &[u8]) -> Option<Decoded> {
    let Some(kind) = record.get("type") else { return handshake(from, record, source) };
    let id = name(record.get("invocationId"));
    let is_failed = record.get("error").is_some_and(|error| !error.is_null());
    // Type 1 calls a method, and type 4 calls one that returns a stream. The arms name the other types.
    let mut decoded = match kind.as_u64()? {
        1 | 4 => {
            let method = name(record.get("target"))?;
            Decoded { request: id, body: record.remove("arguments"), ..Decoded::of(PROTOCOL, method) }
        }
        2 => {
            let reply_to = if from == Side::Server { id } else { None };
            Decoded { reply_to, body: record.remove("item"), ..Decoded::of(PROTOCOL, "StreamItem") }
        }
        3 => {
            let body = record.remove(if is_failed { "error" } else { "result" });
            Decoded { reply_to: id, body, ..Decoded::of(PROTOCOL, "Completion") }
        }
        5 => Decoded::of(PROTOCOL, "CancelInvocation"),
        6 => Decoded::of(PROTOCOL, "Ping"),
        7 => Decoded { body: record.remove("error"), ..Decoded::of(PROTOCOL, "Close") },
        8 => Decoded { body: record.remove("sequenceId"), ..Decoded::of(PROTOCOL, "Ack") },
        9 => Decoded { body: record.remove("sequenceId"), ..Decoded::of(PROTOCOL, "Sequence") },
        _ => return None,
    };

    let event = decoded.event.as_deref();
    decoded.is_heartbeat = event == Some("Ping");
    if is_failed {
        decoded.status = Some("error".to_owned());
    } else if event == Some("Completion") {
        decoded.status = Some("ok".to_owned());
    }
    Some(decoded.part("invocationId", name(record.get("invocationId"))).summed_up_from(source))
}

/// Decodes the handshake, which selects the protocol, and its answer.
fn handshake(from: Side, record: JsonObject, source: &[u8]) -> Option<Decoded> {
    let handshake = Some("handshake".to_owned());
    let decoded = Decoded::of(PROTOCOL, "handshake");
    let decoded = match from {
        Side::Client if record.contains_key("protocol") => Decoded { request: handshake, ..decoded },
        Side::Server if record.is_empty() => Decoded { status: Some("ok".to_owned()), reply_to: handshake, ..decoded },
        Side::Server if record.contains_key("error") => {
            Decoded { status: Some("error".to_owned()), reply_to: handshake, ..decoded }
        }
        Side::Client | Side::Server => return None,
    };
    Some(Decoded { body: Some(record.into()), ..decoded }.summed_up_from(source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in28_records_of_json() {
        for (text, of_client, summary, request, reply_to) in [
            (
                "{\"protocol\":\"json\",\"version\":1}\u{1e}",
                true,
                r#"handshake {"protocol":"json","version":1}"#,
                "handshake",
                "",
            ),
            ("{}\u{1e}", false, "handshake ok", "", "handshake"),
            (
                "{\"type\":1,\"invocationId\":\"123\",\"target\":\"Send\",\"arguments\":[42,\"Test\"]}\u{1e}",
                true,
                r#"Send [42,"Test"]"#,
                "123",
                "",
            ),
            ("{\"type\":3,\"invocationId\":\"123\",\"result\":42}\u{1e}", false, "Completion ok 42", "", "123"),
            ("{\"type\":3,\"invocationId\":\"1\",\"error\":\"no\"}\u{1e}", false, "Completion error no", "", "1"),
            ("{\"type\":2,\"invocationId\":\"123\",\"item\":1}\u{1e}", false, "StreamItem 1", "", "123"),
            ("{\"type\":6}\u{1e}{\"type\":7}\u{1e}", false, "Ping · Close", "", ""),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode(raw).unwrap();
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
        }
        assert!(decode(RawMessage::by_client("{\"type\":6}\u{1e}")).unwrap().is_heartbeat);
        assert_eq!(decode(RawMessage::by_client("{}\u{1e}")), None);
        assert_eq!(decode(RawMessage::by_client("{\"type\":10}\u{1e}")), None);
    }

    /// The first and the third case are examples from the SignalR specification.
    #[test]
    fn cl_in28_records_of_message_pack() {
        let invocation = b"\x11\x96\x01\x80\xa3xyz\xa6method\x91\x2a\x90";
        let decoded = decode(RawMessage::by_client(invocation).binary()).unwrap();
        assert_eq!((decoded.summary.as_str(), decoded.request.as_deref()), ("method [42]", Some("xyz")));
        let two = [&invocation[..], b"\x02\x91\x06"].concat();
        assert_eq!(decode(RawMessage::by_client(&two).binary()).unwrap().summary, "method [42] · Ping");
        let failed = b"\x0e\x95\x03\x80\xa3xyz\x01\xa5Error";
        assert_eq!(decode(RawMessage::by_server(failed).binary()).unwrap().summary, "Completion error Error");
        assert_eq!(decode(RawMessage::by_client(&invocation[..9]).binary()), None);
        // This record has 123 bytes, so its length prefix is the character `{`, with which JSON begins too.
        let record = rmp_serde::to_vec(&(1, JsonObject::new(), "xyz", "method", ["a".repeat(105)], [0; 0])).unwrap();
        assert_eq!(record.len(), usize::from(b'{'));
        let decoded = decode(RawMessage::by_client(&[b"{", &record[..]].concat()).binary()).unwrap();
        assert_eq!((decoded.event.as_deref(), decoded.request.as_deref()), (Some("method"), Some("xyz")));
    }
}
