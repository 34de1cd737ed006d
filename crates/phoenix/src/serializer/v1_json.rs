//! Version 1, from the server's side: an object with `topic`, `event`, `payload` and `ref` (protocol.md, "Version 1").

use alloc::vec::Vec;
use core::fmt;
use serde::Deserialize;
use serde::de::{self, Deserializer as _, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{Serializer, json};
use crate::error::{DecodeError, EncodeError};
use crate::message::{Message, Name, Outgoing, events};
use crate::payload::PayloadRef;
use crate::reference::Ref;

/// The serializer for protocol version 1, which encodes messages as JSON objects.
///
/// This version has no binary payloads. As in Phoenix, a binary frame from a client is parsed as JSON.
#[derive(Clone, Copy, Debug)]
pub struct V1Json;

impl Serializer for V1Json {
    fn decode_text<'a>(&self, text: &'a str, _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        let mut deserializer = serde_json::Deserializer::from_str(text);
        let message = deserializer.deserialize_map(MessageObjectVisitor).map_err(DecodeError::Json)?;
        deserializer.end().map_err(DecodeError::Json)?;
        Ok(message)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        match core::str::from_utf8(bytes) {
            Ok(text) => self.decode_text(text, scratch),
            Err(error) => Err(DecodeError::Bytes { expected: "expected JSON in UTF-8", at: error.valid_up_to() }),
        }
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    fn carries_position(&self, _: &Outgoing<'_>) -> bool {
        true
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        match outgoing {
            Outgoing::Push { topic, event, payload, .. } | Outgoing::Broadcast { topic, event, payload } => {
                let payload = json::text(payload)?;
                let write = |output: &mut Vec<u8>| output.extend_from_slice(payload.as_bytes());
                write_object(output, event, write, position, &Name::from(*topic));
            }
            Outgoing::Reply { message_ref, topic, status, payload, .. } => {
                let response = payload.map_or(Ok("{}"), json::text)?;
                let write = |output: &mut Vec<u8>| json::write_response(output, response, status);
                write_object(output, events::REPLY, write, message_ref, topic);
            }
            Outgoing::Close { join_ref, topic } => {
                let write = |output: &mut Vec<u8>| output.extend_from_slice(b"{}");
                write_object(output, events::CLOSE, write, join_ref, &Name::from(*topic));
            }
            Outgoing::Error { join_ref, topic, reason } => {
                let write = |output: &mut Vec<u8>| json::write_reason(output, reason);
                write_object(output, events::ERROR, write, join_ref, &Name::from(*topic));
            }
        }
        Ok(())
    }
}

/// Writes a message as a JSON object, with its keys in the same order as Phoenix: `event`, `payload`, `ref`, `topic`.
fn write_object(
    output: &mut Vec<u8>,
    event: &str,
    write_payload: impl FnOnce(&mut Vec<u8>),
    reference: &Ref<'_>,
    topic: &Name<'_>,
) {
    output.extend_from_slice(b"{\"event\":");
    json::write_string(output, event);
    output.extend_from_slice(b",\"payload\":");
    write_payload(output);
    output.extend_from_slice(b",\"ref\":");
    json::write_ref(output, reference);
    output.extend_from_slice(b",\"topic\":");
    json::write_name(output, topic);
    output.push(b'}');
}

/// Reads the JSON object of a message. If a key is repeated, its last value is used. Unknown keys are ignored; a
/// missing one is an error that names it.
struct MessageObjectVisitor;

#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "snake_case")]
enum ObjectKey {
    Topic,
    Event,
    Payload,
    Ref,
    JoinRef,
    #[serde(other)]
    Other,
}

impl<'de> Visitor<'de> for MessageObjectVisitor {
    type Value = Message<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with topic, event, payload and ref")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Message<'de>, A::Error> {
        let mut topic = None;
        let mut event = None;
        let mut payload = None;
        let mut message_ref = None;
        let mut join_ref = None;
        while let Some(key) = entries.next_key()? {
            let value: &mut Option<&RawValue> = match key {
                ObjectKey::Topic => &mut topic,
                ObjectKey::Event => &mut event,
                ObjectKey::Payload => &mut payload,
                ObjectKey::Ref => &mut message_ref,
                ObjectKey::JoinRef => &mut join_ref,
                ObjectKey::Other => {
                    entries.next_value::<IgnoredAny>()?;
                    continue;
                }
            };
            *value = Some(entries.next_value()?);
        }
        let required = |value: Option<&'de RawValue>, key| value.ok_or_else(|| de::Error::missing_field(key));
        Ok(Message {
            join_ref: join_ref.map_or(Ref::NULL, Ref::from_raw),
            message_ref: Ref::from_raw(required(message_ref, "ref")?),
            topic: Name::from_raw(required(topic, "topic")?),
            event: Name::from_raw_event(required(event, "event")?),
            payload: PayloadRef::Json(required(payload, "payload")?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{IntoPayload, Payload};
    use alloc::string::{String, ToString};
    use serde_json::{Value, json};

    fn encode(outgoing: &Outgoing<'_>) -> String {
        let mut output = Vec::new();
        V1Json.encode(outgoing, &mut output).unwrap();
        String::from_utf8(output).unwrap()
    }

    #[test]
    fn ch_m2_m3_objects_in() {
        for (text, join_ref, message_ref, topic, payload) in [
            (r#"{"topic":"t","event":"e","payload":{},"ref":"1"}"#, "null", r#""1""#, Some("t"), "{}"),
            (
                r#"{"join_ref":"4","ref":5,"payload":[1, 2],"event":"e","topic":"t"}"#,
                r#""4""#,
                "5",
                Some("t"),
                "[1, 2]",
            ),
            (
                r#" { "topic" : 7, "more":{"a":[]}, "event":"e","payload":null,"ref":null} "#,
                "null",
                "null",
                None,
                "null",
            ),
            (r#"{"topic":"a","topic":"b","event":"e","payload":1,"\u0072ef":""}"#, "null", r#""""#, Some("b"), "1"),
        ] {
            let mut scratch = Vec::new();
            let message = V1Json.decode_text(text, &mut scratch).unwrap();
            assert_eq!(message.join_ref.as_json(), join_ref, "{text}");
            assert_eq!(message.message_ref.as_json(), message_ref, "{text}");
            assert_eq!(message.topic.as_str(), topic, "{text}");
            assert_eq!(message.event.as_str(), Some("e"), "{text}");
            assert_eq!(message.payload.to_payload().as_json(), Some(payload), "{text}");
        }
    }

    #[test]
    fn ch_m4_a_missing_key_is_named() {
        for key in ["topic", "event", "payload", "ref"] {
            let mut object = json!({ "topic": "t", "event": "e", "payload": {}, "ref": "1" });
            object.as_object_mut().unwrap().remove(key);
            let error = V1Json.decode_text(&object.to_string(), &mut Vec::new()).unwrap_err().to_string();
            assert!(error.contains(&alloc::format!("missing field `{key}`")), "{error}");
        }
    }

    #[test]
    fn ch_m6_bad_frames() {
        let more = r#"{"topic":"t","event":"e","payload":{},"ref":"1"} x"#;
        for text in ["", "{", "1", "not json", r#"["1","2","t","e",{}]"#, "[]", "{}", more] {
            assert!(V1Json.decode_text(text, &mut Vec::new()).is_err(), "{text}");
        }
        assert!(V1Json.decode_binary(b"\xff", &mut Vec::new()).is_err());
        let bytes = br#"{"topic":"t","event":"e","payload":{},"ref":"1"}"#;
        assert_eq!(V1Json.decode_binary(bytes, &mut Vec::new()).unwrap().topic.as_str(), Some("t"));
    }

    #[test]
    fn ch_m2_m3_m14_m19_exactly_four_keys_out() {
        let one = Ref::from_json(r#""1""#);
        let list = json!([1]).into_payload().unwrap();
        let topic = Name::from("r:\"1");
        let (topic_text, event, payload) = ("r:\"1", "new", &list);
        for (outgoing, expected) in [
            // The payload is an array, which is no error: in version 1, the payload of a push may be any JSON.
            (Outgoing::Push { join_ref: one.clone(), topic: topic_text, event, payload }, ("new", "[1]", "null")),
            (Outgoing::Broadcast { topic: topic_text, event, payload }, ("new", "[1]", "null")),
            (
                Outgoing::Reply {
                    join_ref: one.clone(),
                    message_ref: Ref::from_json("7"),
                    topic: &topic,
                    status: "ok",
                    payload: Some(payload),
                },
                ("phx_reply", r#"{"response":[1],"status":"ok"}"#, "7"),
            ),
            (Outgoing::Close { join_ref: one.clone(), topic: topic_text }, ("phx_close", "{}", r#""1""#)),
            (
                Outgoing::Error { join_ref: Ref::NULL, topic: topic_text, reason: "channel_crash" },
                ("phx_error", r#"{"reason":"channel_crash"}"#, "null"),
            ),
        ] {
            let (event, payload, reference) = expected;
            let expected =
                alloc::format!(r#"{{"event":"{event}","payload":{payload},"ref":{reference},"topic":"r:\"1"}}"#);
            assert_eq!(encode(&outgoing), expected);
            assert!(serde_json::from_str::<Value>(&expected).is_ok());
        }
    }

    #[test]
    fn binary_payloads_are_errors() {
        let payload = Payload::Binary(bytes::Bytes::from_static(b"\x01"));
        let mut output = Vec::new();
        for outgoing in [
            Outgoing::Push { join_ref: Ref::NULL, topic: "t", event: "e", payload: &payload },
            Outgoing::Broadcast { topic: "t", event: "e", payload: &payload },
        ] {
            assert!(matches!(V1Json.encode(&outgoing, &mut output), Err(EncodeError::Binary)));
        }
        assert!(output.is_empty());
    }
}
