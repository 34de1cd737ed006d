//! Version 2, from the server's side: an array `[join_ref, ref, topic, event, payload]` (protocol.md, "Version 2").
//! Messages with binary payloads are in [`v2_binary`]. A fast decoder reads the usual frames, and must give the same
//! message as the general one.

use alloc::vec::Vec;
use core::fmt;
use serde::de::{self, Deserializer as _, IgnoredAny, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::{Serializer, json, v2_binary};
use crate::error::{DecodeError, EncodeError};
use crate::message::{Message, Name, Outgoing, events};
use crate::payload::{Payload, PayloadRef};
use crate::reference::Ref;
use crate::unchecked::UncheckedMessage;

/// The serializer for protocol version 2, which uses JSON arrays in text frames, and binary frames for binary payloads.
#[derive(Clone, Copy, Debug)]
pub struct V2Json;

impl Serializer for V2Json {
    fn decode_text<'a>(&self, text: &'a str, _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        decode(text)
    }

    fn decode_unchecked<'a>(&self, text: &'a str) -> Option<UncheckedMessage<'a>> {
        split_plain(text)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        v2_binary::decode(bytes, scratch)
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    /// Returns `true` for JSON payloads, where the position in the history takes the place of the ref. The binary frame
    /// of a broadcast has no ref that could hold it.
    fn carries_position(&self, outgoing: &Outgoing<'_>) -> bool {
        !outgoing.has_binary_payload()
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let null = Ref::NULL;
        match outgoing {
            Outgoing::Push { join_ref, topic, event, payload } => {
                let json = match payload {
                    Payload::Binary(bytes) => return v2_binary::encode_push(output, join_ref, topic, event, bytes),
                    Payload::Json(json) => json.get(),
                };
                write_head(output, join_ref, &null, &Name::from(*topic), OutgoingEvent::Any(event));
                output.extend_from_slice(json.as_bytes());
            }
            Outgoing::Broadcast { topic, event, payload } => {
                let json = match payload {
                    Payload::Binary(bytes) => return v2_binary::encode_broadcast(output, topic, event, bytes),
                    Payload::Json(json) => json.get(),
                };
                write_head(output, &null, position, &Name::from(*topic), OutgoingEvent::Any(event));
                output.extend_from_slice(json.as_bytes());
            }
            Outgoing::Reply { join_ref, message_ref, topic, status, payload } => {
                let json = match payload {
                    Some(Payload::Binary(bytes)) => {
                        return v2_binary::encode_reply(output, join_ref, message_ref, topic, status, bytes);
                    }
                    Some(Payload::Json(json)) => json.get(),
                    None => "{}",
                };
                write_head(output, join_ref, message_ref, topic, OutgoingEvent::Own(events::REPLY));
                json::write_response(output, json, status);
            }
            Outgoing::Close { join_ref, topic } => {
                write_head(output, join_ref, join_ref, &Name::from(*topic), OutgoingEvent::Own(events::CLOSE));
                output.extend_from_slice(b"{}");
            }
            Outgoing::Error { join_ref, topic, reason } => {
                write_head(output, join_ref, join_ref, &Name::from(*topic), OutgoingEvent::Own(events::ERROR));
                json::write_reason(output, reason);
            }
        }
        output.push(b']');
        Ok(())
    }
}

pub(super) fn decode(text: &str) -> Result<Message<'_>, DecodeError> {
    decode_plain(text).map_or_else(|| decode_any(text), Ok)
}

/// Reads any valid message, or explains what is wrong with it.
fn decode_any(text: &str) -> Result<Message<'_>, DecodeError> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let message = deserializer.deserialize_seq(JsonArrayVisitor).map_err(DecodeError::Json)?;
    deserializer.end().map_err(DecodeError::Json)?;
    Ok(message)
}

/// A faster decoder for the frames that clients usually send: no spaces, only `null` and strings without escapes before
/// the payload, and no item after it. `None` if `text` has another form; it may still be a valid message.
fn decode_plain(text: &str) -> Option<Message<'_>> {
    split_plain(text)?.scan()
}

#[inline(always)]
fn split_plain(text: &str) -> Option<UncheckedMessage<'_>> {
    let (join_ref, rest) = plain_item(text.strip_prefix('[')?)?;
    let (message_ref, rest) = plain_item(rest)?;
    let (topic, rest) = plain_item(rest)?;
    let (event, rest) = plain_item(rest)?;
    Some(UncheckedMessage {
        join_ref: Ref::from_json(join_ref),
        message_ref: Ref::from_json(message_ref),
        topic: Name::from_plain_json(topic),
        event: Name::from_plain_json(event),
        payload: rest.strip_suffix(']')?,
    })
}

/// Splits `text` at its first comma into an item, which must be `null` or a string without escapes, and the rest.
#[inline(always)]
pub(super) fn plain_item(text: &str) -> Option<(&str, &str)> {
    let rest = match text.strip_prefix('"') {
        Some(inner) => inner.get(json::plain_bytes(inner.as_bytes())..)?.strip_prefix('"')?,
        None => text.strip_prefix("null")?,
    };
    let item = &text[..text.len() - rest.len()];
    Some((item, rest.strip_prefix(',')?))
}

/// Writes everything before the payload.
fn write_head(
    output: &mut Vec<u8>,
    join_ref: &Ref<'_>,
    message_ref: &Ref<'_>,
    topic: &Name<'_>,
    event: OutgoingEvent<'_>,
) {
    output.push(b'[');
    json::write_ref(output, join_ref);
    output.push(b',');
    json::write_ref(output, message_ref);
    output.push(b',');
    json::write_name(output, topic);
    output.push(b',');
    match event {
        OutgoingEvent::Own(event) => json::write_plain(output, event),
        OutgoingEvent::Any(event) => json::write_string(output, event),
    }
    output.push(b',');
}

/// An event to write.
enum OutgoingEvent<'a> {
    /// An event of the protocol, which needs no escape.
    Own(&'static str),
    Any(&'a str),
}

/// Reads the JSON array of a message. Items after the fifth are ignored; fewer than five are an error.
struct JsonArrayVisitor;

impl<'de> Visitor<'de> for JsonArrayVisitor {
    type Value = Message<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array [join_ref, ref, topic, event, payload]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Message<'de>, A::Error> {
        let mut next = |index| {
            items.next_element::<&RawValue>()?.ok_or_else(|| de::Error::invalid_length(index, &JsonArrayVisitor))
        };
        let join_ref = next(0)?;
        let message_ref = next(1)?;
        let topic = next(2)?;
        let event = next(3)?;
        let payload = next(4)?;
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Message {
            join_ref: Ref::from_raw(join_ref),
            message_ref: Ref::from_raw(message_ref),
            topic: Name::from_raw(topic),
            event: Name::from_raw_event(event),
            payload: PayloadRef::Json(payload),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::IntoPayload;
    use alloc::format;
    use alloc::string::{String, ToString};
    use serde_json::json;

    #[test]
    fn ch_m1_array_order() {
        let mut scratch = Vec::new();
        let message = V2Json.decode_text(r#"["3","7","room:1","say",{"a":[1, 2]}]"#, &mut scratch).unwrap();
        assert_eq!(message.join_ref.as_json(), r#""3""#);
        assert_eq!(message.message_ref.as_json(), r#""7""#);
        assert_eq!(message.topic.as_str(), Some("room:1"));
        assert_eq!(message.event.as_str(), Some("say"));
        assert_eq!(message.payload.to_payload().as_json(), Some(r#"{"a":[1, 2]}"#));
    }

    #[test]
    fn ch_m5_m15_m16_unusual_messages_are_accepted() {
        for (text, join_ref, topic, payload) in [
            (r#"["1","2","t","e",{},"extra",[1]]"#, r#""1""#, Some("t"), "{}"),
            (r#"[null,2,"t","e","a string"]"#, "null", Some("t"), r#""a string""#),
            (r#"[7,8,5,"e",null]"#, "7", None, "null"),
            (r#" [ "" , null , "caf\u00e9" , 5 , [ ] ] "#, r#""""#, Some("café"), "[ ]"),
        ] {
            let mut scratch = Vec::new();
            let message = V2Json.decode_text(text, &mut scratch).unwrap();
            assert_eq!(message.join_ref.as_json(), join_ref, "{text}");
            assert_eq!(message.topic.as_str(), topic, "{text}");
            assert_eq!(message.payload.to_payload().as_json(), Some(payload), "{text}");
        }
    }

    /// The fast and the general decoder give the same result for any item of a client.
    #[test]
    fn ch_m1_m5_the_fast_decoder_gives_the_same_messages() {
        let items = [
            r#""1""#,
            r#""""#,
            "null",
            r#""żółć""#,
            r#""a\"b""#,
            r#""\u0034""#,
            "\"\n\"",
            r#""open"#,
            r#"open""#,
            "nul",
            "7",
            "",
        ];
        let ends = ["{}]", "null]", "{} , 1]", r#"{"a":"]"}]"#, "{}", "{]", "]", " {} ] ", "[1]]"];
        for item in items {
            for place in 0..4 {
                for end in ends {
                    let mut four = [r#""1""#, "null", r#""t""#, r#""e""#];
                    four[place] = item;
                    let text = format!("[{},{end}", four.join(","));
                    let said = |message: Message<'_>| format!("{message:?}");
                    let any = decode_any(&text).map(said).ok();
                    assert!(decode_plain(&text).map(said).is_none_or(|plain| any.as_ref() == Some(&plain)), "{text}");
                    let is_plain = !item.contains('\\') && item != "7" && ["{}]", "null]", "[1]]"].contains(&end);
                    assert!(!is_plain || any.is_none() || decode_plain(&text).is_some(), "{text} is plain enough");
                }
            }
        }
    }

    #[test]
    fn ch_m6_bad_frames() {
        for text in [
            "",
            "{",
            "1",
            "not json",
            r#"["1","2""#,
            r#"{"topic":"t"}"#,
            "[]",
            r#"["1","2","t","e"]"#,
            r#"["1","2","t","e",{}] x"#,
            r#"["1","2","t","e",{}"#,
        ] {
            assert!(V2Json.decode_text(text, &mut Vec::new()).is_err(), "{text}");
        }
    }

    #[test]
    fn deep_nesting_costs_no_stack() {
        let deep = ["[1,1,\"t\",\"e\",".to_string(), "[".repeat(100_000), "]".repeat(100_000), "]".into()].concat();
        let mut scratch = Vec::new();
        let message = V2Json.decode_text(&deep, &mut scratch).unwrap();
        assert!(message.payload.parse::<serde_json::Value>().is_err(), "a value this deep is refused, not overflown");
    }

    /// Only JSON that goes to other clients has to be readable for them.
    #[test]
    fn a_push_may_have_a_number_that_fits_no_float() {
        let message = decode(r#"["1","2","t","e", {"n":1e400} ]"#).unwrap();
        assert_eq!(message.payload.to_payload().as_json(), Some(r#"{"n":1e400}"#));
    }

    fn encode(outgoing: &Outgoing<'_>) -> String {
        let mut output = Vec::new();
        V2Json.encode(outgoing, &mut output).unwrap();
        String::from_utf8(output).unwrap()
    }

    #[test]
    fn ch_m19_output_is_compact_and_in_order() {
        let (one, two) = (Ref::from_json(r#""1""#), Ref::from_json("2"));
        let payload = json!({ "x": [1, "a b"] }).into_payload().unwrap();
        let topic = Name::from("room:1");
        for (outgoing, expected) in [
            (
                Outgoing::Push { join_ref: one.clone(), topic: "room:1", event: "new", payload: &payload },
                r#"["1",null,"room:1","new",{"x":[1,"a b"]}]"#,
            ),
            (
                Outgoing::Broadcast { topic: "room:1", event: "new", payload: &payload },
                r#"[null,null,"room:1","new",{"x":[1,"a b"]}]"#,
            ),
            (
                Outgoing::Reply { join_ref: one.clone(), message_ref: two, topic: &topic, status: "ok", payload: None },
                r#"["1",2,"room:1","phx_reply",{"response":{},"status":"ok"}]"#,
            ),
            (Outgoing::Close { join_ref: one.clone(), topic: "room:1" }, r#"["1","1","room:1","phx_close",{}]"#),
            (
                Outgoing::Error { join_ref: one, topic: "room:1", reason: "channel_crash" },
                r#"["1","1","room:1","phx_error",{"reason":"channel_crash"}]"#,
            ),
        ] {
            assert_eq!(encode(&outgoing), expected);
        }
    }

    #[test]
    fn ch_m13_m14_replies_and_pushes_carry_any_json() {
        let list = json!([1]).into_payload().unwrap();
        let topic = Name::from("t");
        let reply = Outgoing::Reply {
            join_ref: Ref::NULL,
            message_ref: Ref::NULL,
            topic: &topic,
            status: "maybe",
            payload: Some(&list),
        };
        assert_eq!(encode(&reply), r#"[null,null,"t","phx_reply",{"response":[1],"status":"maybe"}]"#);
        let push = Outgoing::Push { join_ref: Ref::NULL, topic: "t", event: "e", payload: &list };
        assert_eq!(encode(&push), r#"[null,null,"t","e",[1]]"#);
    }
}
