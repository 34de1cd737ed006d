//! Decodes WAMP 2: lists that begin with the number of the message type, in JSON, MessagePack or CBOR.

use serde_json::Value;

use crate::decode::cursor::ByteCursor;
use crate::decode::raw_message::{RawMessage, name};
use crate::decode::{Decoded, Encoding, MAX_TOGETHER};

const PROTOCOL: &str = "WAMP";

/// The name by which the request that opens the session is matched to its answer.
const SESSION: &str = "session";

/// Whether a type of message is a request or an answer, and where it has the id that matches the two.
#[derive(Clone, Copy, PartialEq)]
enum Pairing {
    None,
    /// The request that opens the session. `Opened` is the answer to it.
    Opens,
    Opened,
    /// A request. Its id is the second item of the message's list.
    Asks,
    /// An answer. The id of its request is at this index of the message's list.
    Answers(usize),
}

use Pairing::{Answers, Asks, Opened, Opens};

/// A type of WAMP message: its number, its name, whether it is a request or an answer, and the indexes of the URI and
/// of the payload in the message's list.
struct WampMessageType(u64, &'static str, Pairing, Option<usize>, usize);

const KINDS: [WampMessageType; 24] = [
    WampMessageType(1, "HELLO", Opens, Some(1), 2),
    WampMessageType(2, "WELCOME", Opened, None, 2),
    WampMessageType(3, "ABORT", Opened, Some(2), 1),
    WampMessageType(4, "CHALLENGE", Opened, None, 1),
    WampMessageType(5, "AUTHENTICATE", Pairing::None, None, 2),
    WampMessageType(6, "GOODBYE", Pairing::None, Some(2), 1),
    WampMessageType(8, "ERROR", Answers(2), Some(4), 5),
    WampMessageType(16, "PUBLISH", Asks, Some(3), 4),
    WampMessageType(17, "PUBLISHED", Answers(1), None, 2),
    WampMessageType(32, "SUBSCRIBE", Asks, Some(3), 4),
    WampMessageType(33, "SUBSCRIBED", Answers(1), None, 2),
    WampMessageType(34, "UNSUBSCRIBE", Asks, None, 2),
    WampMessageType(35, "UNSUBSCRIBED", Answers(1), None, 2),
    WampMessageType(36, "EVENT", Pairing::None, None, 4),
    WampMessageType(48, "CALL", Asks, Some(3), 4),
    WampMessageType(49, "CANCEL", Pairing::None, None, 2),
    WampMessageType(50, "RESULT", Answers(1), None, 3),
    WampMessageType(64, "REGISTER", Asks, Some(3), 4),
    WampMessageType(65, "REGISTERED", Answers(1), None, 2),
    WampMessageType(66, "UNREGISTER", Asks, None, 2),
    WampMessageType(67, "UNREGISTERED", Answers(1), None, 2),
    WampMessageType(68, "INVOCATION", Asks, None, 4),
    WampMessageType(69, "INTERRUPT", Pairing::None, None, 2),
    WampMessageType(70, "YIELD", Answers(1), None, 3),
];

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let decoded = messages(raw)?.into_iter().map(|(message, source)| decode_one(message, source));
    Decoded::together(decoded.collect::<Option<_>>()?)
}

/// Whether the message is a HELLO or a WELCOME, which open a session. Both have `roles`.
pub(super) fn is_opening(raw: RawMessage<'_>) -> bool {
    let has_roles = |decoded: Decoded| decoded.body.is_some_and(|body| body.get("roles").is_some());
    matches!(raw.bytes, [b'[', b'1' | b'2', b',', ..]) && decode(raw).is_some_and(has_roles)
}

/// Splits a WebSocket message into WAMP messages. There can be several if the subprotocol ends in `.batched`. Each text
/// message then ends with a control character, and each binary message begins with a length of four bytes.
fn messages(raw: RawMessage<'_>) -> Option<Vec<(Value, &[u8])>> {
    if let Some(text) = raw.text() {
        // The specification separates messages with 0x1E, but the most common library uses 0x18. Neither byte occurs in
        // JSON.
        let texts = text.split(['\u{1e}', '\u{18}']).filter(|text| !text.is_empty()).take(MAX_TOGETHER);
        return texts.map(|text| Some((serde_json::from_str(text).ok()?, text.as_bytes()))).collect();
    }
    let read = |bytes| Some((Encoding::MessagePack.read(bytes).or_else(|| Encoding::Cbor.read(bytes))?, bytes));
    // A leading zero byte means a batch: a list never begins with that byte, but a length prefix below 16 MiB does.
    if raw.bytes.first() != Some(&0) {
        return Some(vec![read(raw.bytes)?]);
    }
    let mut input = ByteCursor(raw.bytes);
    let mut messages = Vec::new();
    while !input.is_empty() && messages.len() < MAX_TOGETHER {
        let length = input.number(4)?;
        messages.push(read(input.take(usize::try_from(length).ok()?)?)?);
    }
    Some(messages)
}

fn decode_one(message: Value, source: &[u8]) -> Option<Decoded> {
    let Value::Array(mut items) = message else { return None };
    let number = items.first()?.as_u64()?;
    let WampMessageType(_, event, pairing, uri_index, payload_index) =
        KINDS.into_iter().find(|kind| kind.0 == number)?;
    let mut decoded = Decoded::of(PROTOCOL, event);

    match pairing {
        Pairing::None => {}
        Opens => decoded.request = Some(SESSION.to_owned()),
        Opened => decoded.reply_to = Some(SESSION.to_owned()),
        Asks => {
            // A PUBLISH gets an answer only if it has the option `acknowledge`.
            let expects_answer = event != "PUBLISH" || items.get(2)?.get("acknowledge") == Some(&Value::Bool(true));
            if expects_answer {
                decoded.request = name(items.get(1));
            }
        }
        Answers(at) => decoded.reply_to = name(items.get(at)),
    }
    if matches!(event, "ERROR" | "ABORT") {
        decoded.status = Some("error".to_owned());
    } else if decoded.reply_to.is_some() {
        decoded.status = Some("ok".to_owned());
    }

    // In these three message types, the URI is the reason for an error or a close. In the others, it is a topic or
    // procedure.
    let uri = uri_index.and_then(|at| name(items.get(at)));
    let mut reason = None;
    if matches!(event, "ERROR" | "ABORT" | "GOODBYE") {
        reason = uri;
    } else {
        decoded.topic = uri;
    }
    let subscription = if event == "EVENT" { name(items.get(1)) } else { None };

    // The body is all items from the payload on. A single item is shown without a list around it.
    items.drain(..payload_index.min(items.len()));
    decoded.body = if items.len() > 1 { Some(items.into()) } else { items.pop() };
    Some(decoded.part("subscription", subscription).part("reason", reason).summed_up_from(source))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The test cases are examples from the WAMP specification.
    #[test]
    fn cl_in27_kinds_in_all_encodings() {
        for (items, summary, request, reply_to) in [
            (json!([1, "somerealm", { "roles": {} }]), r#"somerealm HELLO {"roles":{}}"#, "session", ""),
            (json!([2, 9_129_137_332_u64, { "roles": {} }]), r#"WELCOME ok {"roles":{}}"#, "", "session"),
            (json!([32, 713_845_233, {}, "com.myapp.mytopic1"]), "com.myapp.mytopic1 SUBSCRIBE", "713845233", ""),
            (json!([33, 713_845_233, 5_512_315_355_u64]), "SUBSCRIBED ok 5512315355", "", "713845233"),
            (
                json!([16, 239_714_735, {}, "com.myapp.mytopic1", ["Hi"]]),
                r#"com.myapp.mytopic1 PUBLISH ["Hi"]"#,
                "",
                "",
            ),
            (json!([16, 3, { "acknowledge": true }, "t"]), "t PUBLISH", "3", ""),
            (json!([36, 5_512_315_355_u64, 4_429_313_566_u64, {}, [], { "a": 1 }]), r#"EVENT [[],{"a":1}]"#, "", ""),
            (json!([48, 7_814_135, {}, "com.myapp.add2", [23, 7]]), "com.myapp.add2 CALL [23,7]", "7814135", ""),
            (json!([50, 7_814_135, {}, [30]]), "RESULT ok [30]", "", "7814135"),
            (json!([8, 48, 7_814_135, {}, "com.myapp.error"]), "ERROR error", "", "7814135"),
            (json!([68, 6_131_533, 9_823_526, {}, [23, 7]]), "INVOCATION [23,7]", "6131533", ""),
            (json!([70, 6_131_533, {}, [30]]), "YIELD ok [30]", "", "6131533"),
        ] {
            let text = items.to_string();
            let packed = rmp_serde::to_vec(&items).unwrap();
            for raw in [RawMessage::by_client(&text), RawMessage::by_client(&packed).binary()] {
                let decoded = decode(raw).unwrap_or_else(|| panic!("{text}"));
                assert_eq!(decoded.summary, summary);
                assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
                assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
            }
        }
        let cbor = decode(RawMessage::by_server(b"\x84\x18\x32\x07\xa0\x81\x18\x1e").binary()).unwrap();
        assert_eq!(cbor.summary, "RESULT ok [30]");
        for batch in ["[35,1]\u{1e}[67,2]", "[35,1]\u{18}[67,2]\u{18}"] {
            assert_eq!(decode(RawMessage::by_server(batch)).unwrap().summary, "UNSUBSCRIBED ok · UNREGISTERED ok");
        }
        let batch = decode(RawMessage::by_server(b"\0\0\0\x03\x92\x23\x01\0\0\0\x03\x92\x43\x02").binary()).unwrap();
        assert_eq!(batch.summary, "UNSUBSCRIBED ok · UNREGISTERED ok");
        assert_eq!(decode(RawMessage::by_server(b"\0\0\0\x04\x92\x23\x01").binary()), None);
        for text in ["[]", "[7]", r#"["1"]"#, "{}", "[16]"] {
            assert_eq!(decode(RawMessage::by_client(text)), None, "{text}");
        }
    }
}
