//! Decodes messages of Phoenix channels. The two sides write different formats, so messages from a client are decoded
//! with the server's serializer, and messages from a server with the client's.
//!
//! Supabase adds two kinds of binary messages, for broadcasts by users:
//!
//! ```text
//! 3  join_ref ref topic event metadata  payload    from a client
//! 4               topic event metadata  payload    from a server
//! ```
//!
//! The kind is followed by the lengths of the names, one byte each, and by a byte that tells whether the payload is
//! JSON.

use std::fmt;

use serde::de::{Deserializer as _, SeqAccess, Visitor};
use serde_json::Value;
use wingbeat_phoenix::{ClientSerializer, Incoming, Message, PayloadRef, Ref, Serializer, V1Json, V2Json, events};

use super::phoenix_history;
use crate::decode::cursor::ByteCursor;
use crate::decode::raw_message::{RawMessage, name};
use crate::decode::{Decoded, Encoding, encoding};
use crate::record::Side;

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    match (raw.text(), raw.bytes.first()?) {
        (Some(text), b'[') => read(&V2Json, raw).or_else(|| decode_truncated(raw.from, text)),
        (Some(_), _) => read(&V1Json, raw),
        (None, 0..=2) => read(&V2Json, raw),
        (None, 3 | 4) => broadcast_of_user(raw),
        // Read MessagePack as a plain list, and not with the Phoenix client's serializer. That serializer rejects
        // replies with a binary response, although servers may send them.
        (None, _) => decode_items(raw.from, Encoding::MessagePack.read(raw.bytes)?),
    }
}

/// Whether this text is probably a Phoenix message in the format of version 2.
pub(super) fn is_likely(raw: RawMessage<'_>) -> bool {
    let mut scratch = Vec::new();
    let Some(Ok(message)) = raw.text().map(|text| V2Json.decode_text(text, &mut scratch)) else { return false };
    let is_name = |reference: &Ref<'_>| reference.is_null() || reference.as_json().starts_with('"');
    let has_object = matches!(message.payload, PayloadRef::Json(json) if json.get().starts_with('{'));
    let has_names = message.topic.as_str().is_some() && message.event.as_str().is_some();
    has_object && has_names && is_name(&message.join_ref) && is_name(&message.message_ref)
}

/// Whether this binary data is probably a message: topic and event are not empty and have no control characters.
pub(super) fn is_likely_binary(raw: RawMessage<'_>) -> bool {
    let is_name =
        |name: &Option<String>| name.as_ref().is_some_and(|name| !name.is_empty() && !name.contains(char::is_control));
    let is_candidate = raw.text().is_none() && matches!(raw.bytes.first(), Some(0..=4 | 0x95 | 0xdc));
    is_candidate && decode(raw).is_some_and(|decoded| is_name(&decoded.topic) && is_name(&decoded.event))
}

/// The fields that a Phoenix message has in all versions of the protocol.
#[derive(Default)]
struct PhoenixFields {
    join_ref: Option<String>,
    message_ref: Option<String>,
    topic: String,
    event: String,
    status: Option<String>,
    body: Option<Value>,
}

impl PhoenixFields {
    /// `source` is what the body was parsed from.
    fn decoded(self, from: Side, source: &[u8]) -> Decoded {
        let is_reply = self.event == events::REPLY;
        let is_heartbeat = self.topic == events::PHOENIX && (is_reply || self.event == events::HEARTBEAT);
        let decoded = Decoded {
            is_heartbeat,
            topic: Some(self.topic),
            status: self.status,
            request: if from == Side::Client { self.message_ref.clone() } else { None },
            reply_to: if is_reply { self.message_ref.clone() } else { None },
            body: self.body,
            ..Decoded::of("Phoenix", self.event)
        };
        phoenix_history::with_summary(decoded.part("join_ref", self.join_ref), from, self.message_ref, source)
    }
}

/// Decodes a client's message as a server would, and a server's message as a client would.
fn read(wire: &(impl Serializer + ClientSerializer), raw: RawMessage<'_>) -> Option<Decoded> {
    let text = raw.text();
    let mut scratch = Vec::new();
    match (raw.from, text) {
        (Side::Client, Some(text)) => of_client(wire.decode_text(text, &mut scratch).ok()?, raw.bytes),
        (Side::Client, None) => of_client(wire.decode_binary(raw.bytes, &mut scratch).ok()?, raw.bytes),
        (Side::Server, Some(text)) => of_server(wire.read_text(text, &mut scratch).ok()?, raw.bytes),
        (Side::Server, None) => of_server(wire.read_binary(raw.bytes, &mut scratch).ok()?, raw.bytes),
    }
}

fn of_client(message: Message<'_>, bytes: &[u8]) -> Option<Decoded> {
    let reference = |reference: &Ref<'_>| (!reference.is_null()).then(|| reference.to_text().into_owned());
    let (body, source) = match message.payload {
        PayloadRef::Json(_) => (message.payload.parse().ok()?, bytes),
        PayloadRef::Binary(payload) => (encoding::content(payload), payload),
    };
    let fields = PhoenixFields {
        join_ref: reference(&message.join_ref),
        message_ref: reference(&message.message_ref),
        topic: message.topic.as_str()?.to_owned(),
        event: message.event.as_str()?.to_owned(),
        status: None,
        body: Some(body),
    };
    Some(fields.decoded(Side::Client, source))
}

fn of_server(incoming: Incoming<'_>, bytes: &[u8]) -> Option<Decoded> {
    let (body, source) = match incoming.payload.as_binary() {
        Some(payload) => (encoding::content(payload), payload),
        None => (incoming.payload.parse().ok()?, bytes),
    };
    let fields = PhoenixFields {
        join_ref: incoming.join_ref.map(Into::into),
        message_ref: incoming.message_ref.map(Into::into),
        topic: incoming.topic.into_owned(),
        event: incoming.event.into_owned(),
        status: incoming.status.map(Into::into),
        body: Some(body),
    };
    Some(fields.decoded(Side::Server, source))
}

/// Decodes one of Supabase's two binary messages, whose layouts are at the top of this file.
fn broadcast_of_user(raw: RawMessage<'_>) -> Option<Decoded> {
    let mut input = ByteCursor(raw.bytes);
    let of_client = input.byte()? == 3;
    let lengths = input.take(if of_client { 5 } else { 3 })?;
    let is_json = input.byte()? != 0;
    let mut names = lengths.iter().map(|length| input.text((*length).into())).collect::<Option<Vec<_>>>()?.into_iter();
    let mut reference = || names.next().filter(|name| !name.is_empty()).map(str::to_owned);
    let (join_ref, message_ref) = if of_client { (reference(), reference()) } else { (None, None) };
    let topic = names.next()?;
    let event = names.next()?;
    let metadata = names.next()?;
    let body = if is_json { serde_json::from_slice(input.0).ok()? } else { encoding::content(input.0) };
    let parts = PhoenixFields {
        join_ref,
        message_ref,
        topic: topic.to_owned(),
        event: "broadcast".to_owned(),
        status: None,
        body: Some(body),
    };
    let metadata = Some(metadata.to_owned()).filter(|metadata| !metadata.is_empty());
    Some(parts.decoded(raw.from, input.0).part("user_event", Some(event.to_owned())).part("metadata", metadata))
}

/// Decodes a JSON message of version 2 that is cut off within its payload. Reads only the four items before the
/// payload: both refs, topic and event.
fn decode_truncated(from: Side, text: &str) -> Option<Decoded> {
    let mut items = Vec::new();
    // Ignore the result: it is always an error, because `FirstItems` stops before the end of the list.
    let _ = serde_json::Deserializer::from_str(text).deserialize_seq(FirstItems(&mut items));
    decode_items(from, items.into())
}

/// Decodes a message that was already parsed into a JSON value.
fn decode_items(from: Side, message: Value) -> Option<Decoded> {
    let Value::Array(mut items) = message else { return None };
    let mut body = if items.len() > 4 { Some(items.swap_remove(4)) } else { None };
    let [join_ref, message_ref, Value::String(topic), Value::String(event), ..] = items.as_slice() else { return None };
    let mut status = None;
    if event == events::REPLY
        && let Some(Value::Object(reply)) = &mut body
    {
        status = name(reply.get("status"));
        body = reply.remove("response");
    }
    let join_ref = name(Some(join_ref));
    let message_ref = name(Some(message_ref));
    let topic = topic.clone();
    let event = event.clone();
    Some(PhoenixFields { join_ref, message_ref, topic, event, status, body }.decoded(from, b""))
}

/// Collects the first four items of a list, and ignores the rest, even if it is not valid.
struct FirstItems<'i>(&'i mut Vec<Value>);

impl<'de> Visitor<'de> for FirstItems<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array [join_ref, ref, topic, event, payload]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while self.0.len() < 4
            && let Some(item) = items.next_element()?
        {
            self.0.push(item);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn summary(raw: RawMessage<'_>) -> String {
        decode(raw).unwrap_or_else(|| panic!("{raw:?} is a message")).summary
    }

    /// The test cases are messages of a real server.
    #[test]
    fn cl_in22_version_2() {
        for (text, of_client, summary, request, reply_to) in [
            (r#"[null,"1","phoenix","heartbeat",{}]"#, true, "phoenix heartbeat", "1", ""),
            (
                r#"[null,"1","phoenix","phx_reply",{"response":{},"status":"ok"}]"#,
                false,
                "phoenix phx_reply ok",
                "",
                "1",
            ),
            (r#"["3","3","room:late1","phx_join",{"a":1}]"#, true, r#"room:late1 phx_join {"a":1}"#, "3", ""),
            (r#"["3",null,"room:late1","welcome",{"n":1}]"#, false, r#"room:late1 welcome {"n":1}"#, "", ""),
            (
                r#"["5","5","room:deny","phx_reply",{"response":{"reason":"unauthorized"},"status":"error"}]"#,
                false,
                r#"room:deny phx_reply error {"reason":"unauthorized"}"#,
                "",
                "5",
            ),
            (r#"["3","3","room:late1","phx_close",{}]"#, false, "room:late1 phx_close", "", ""),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode(raw).unwrap();
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
            assert_eq!(decoded.is_heartbeat, text.contains("phoenix"), "{text}");
        }
        let joined = decode(RawMessage::by_client(r#"["3","4","t","e",[]]"#)).unwrap();
        assert_eq!(joined.parts, [("join_ref", "3".to_owned()), ("ref", "4".to_owned())]);
    }

    #[test]
    fn cl_in22_version_1() {
        let reply = r#"{"event":"phx_reply","payload":{"response":{"a":1},"status":"ok"},"ref":"7","topic":"t"}"#;
        let decoded = decode(RawMessage::by_server(reply)).unwrap();
        assert_eq!((decoded.summary.as_str(), decoded.reply_to.as_deref()), (r#"t phx_reply ok {"a":1}"#, Some("7")));
        let push = r#"{"topic":"t","event":"new","payload":{"b":2},"ref":"8"}"#;
        assert_eq!(summary(RawMessage::by_client(push)), r#"t new {"b":2}"#);
    }

    /// A binary message with the same first two bytes has a different layout from a client than from a server.
    #[test]
    fn cl_in22_frames_of_bytes() {
        for (bytes, of_client, expected) in [
            (&b"\0\x01\x02\x0a\x03427room:replybin\x09\x08"[..], true, r#"room:reply bin {"$base64":"CQg="}"#),
            (b"\0\x01\x0a\x074room:replybinpush\xff\x08", false, r#"room:reply binpush {"$base64":"/wg="}"#),
            (b"\x01\x01\x02\x0a\x02427room:replyok{}", false, "room:reply phx_reply ok"),
            (b"\x02\x0a\x03room:replybin[1]", false, "room:reply bin [1]"),
            (b"\x03\x01\x01\x01\x06\x02\x0112tcursor{}{\"x\":1}", true, r#"t broadcast {"x":1}"#),
            (b"\x04\x01\x06\0\0tcursorhello", false, "t broadcast hello"),
        ] {
            let raw = if of_client { RawMessage::by_client(bytes) } else { RawMessage::by_server(bytes) };
            assert_eq!(summary(raw.binary()), expected, "{bytes:?}");
        }
        let reply = decode(RawMessage::by_server(b"\x01\x01\x02\x0a\x02427room:replyok{}").binary()).unwrap();
        assert_eq!((reply.reply_to.as_deref(), reply.body), (Some("27"), Some(json!({}))));
        assert_eq!(decode(RawMessage::by_server(b"\x02\x0a\x03room").binary()), None);
    }

    #[test]
    fn cl_in22_message_pack() {
        let packed = rmp_serde::to_vec(&json!(["4", "27", "room:1", "say", { "a": 1 }])).unwrap();
        let raw = RawMessage::by_client(&packed).binary();
        assert_eq!(summary(raw), r#"room:1 say {"a":1}"#);
        assert!(is_likely_binary(raw));
        let reply = b"\x95\xa14\xa227\xa6room:1\xa9phx_reply\x82\xa8response\xc4\x02\xff\x08\xa6status\xa2ok";
        let reply = decode(RawMessage::by_server(reply).binary()).unwrap();
        assert_eq!(reply.summary, r#"room:1 phx_reply ok {"$base64":"/wg="}"#);
        assert_eq!(reply.reply_to.as_deref(), Some("27"));
    }

    #[test]
    fn cl_in22_what_is_cut_still_has_a_head() {
        let text = r#"["1","2","room:1","say",{"text":"a long sto"#;
        for length in text.find('{').unwrap()..text.len() {
            let decoded = decode(RawMessage::by_client(&text[..length])).unwrap();
            assert_eq!((decoded.summary.as_str(), decoded.request.as_deref()), ("room:1 say", Some("2")));
        }
        for text in ["[", r#"["1","2","room:1","sa"#, r#"["1","2",3,"say",{}]"#] {
            assert_eq!(decode(RawMessage::by_client(text)), None, "{text}");
        }
    }
}
