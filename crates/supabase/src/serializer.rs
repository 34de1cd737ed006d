//! Both versions of the Phoenix protocol in Supabase's variant. The serializers remove the server's prefix from private
//! topics. Version 2 has two more kinds of binary frames:
//!
//! ```text
//! push, from a client   3  len: join_ref ref topic event metadata, encoding   join_ref ref topic event metadata payload
//! broadcast             4  len:              topic event metadata, encoding                topic event metadata payload
//! ```
//!
//! Each `len` stands for one byte per name, with its length. `event` is the application's event; the channel's event is
//! always `broadcast`. The encoding is 1 for JSON and 0 for bytes.

use serde_json::json;
use serde_json::value::RawValue;
use wingbeat_phoenix::{
    DecodeError, EncodeError, Message, Name, Outgoing, Payload, PayloadRef, Ref, Serializer, V1Json, V2Json,
};

use crate::system::WARNING;
use crate::topic::{name_of, unscope};
use crate::user_broadcast::{BROADCAST, BroadcastContent, UserBroadcast};

const USER_BROADCAST_PUSH: u8 = 3;
const USER_BROADCAST: u8 = 4;

/// The number of names in a client's frame: join_ref, ref, topic, event, metadata.
const NAMES: usize = 5;
/// The positions of the event and of the metadata among those names.
const EVENT: usize = 3;
const METADATA: usize = 4;

/// Version 1 of the protocol (`~> 1.0.0`): [`V1Json`]. It has no binary frames, so a client receives a `system` message
/// with a warning in place of a broadcast of bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SupabaseV1;

/// Version 2 of the protocol (`~> 2.0.0`): [`V2Json`], plus binary frames for broadcasts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SupabaseV2;

impl Serializer for SupabaseV1 {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V1Json.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V1Json.decode_binary(bytes, scratch)
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    /// Returns false: version 1 has no binary frames.
    fn is_binary(&self, _: &Outgoing<'_>) -> bool {
        false
    }

    /// Returns true: version 1 sends every broadcast as text, which can carry the position in a history.
    fn carries_position(&self, _: &Outgoing<'_>) -> bool {
        true
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let Some((topic, broadcast)) = user_broadcast(outgoing) else {
            return unscoped(outgoing, |outgoing| V1Json.encode_at(outgoing, position, output));
        };
        let (event, payload) = match broadcast.content {
            BroadcastContent::Json(json) => (BROADCAST, wrapped(&broadcast, json)?),
            BroadcastContent::Binary(_) => ("system", unreadable(topic, broadcast.event)?),
        };
        V1Json.encode_at(&Outgoing::Broadcast { topic: unscope(topic), event, payload: &payload }, position, output)
    }
}

impl Serializer for SupabaseV2 {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V2Json.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        match bytes.first() {
            Some(&USER_BROADCAST_PUSH) => decode(bytes, scratch),
            _ => V2Json.decode_binary(bytes, scratch),
        }
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    /// Returns true for text frames. Binary frames have no ref that could carry the position.
    fn carries_position(&self, outgoing: &Outgoing<'_>) -> bool {
        V2Json.carries_position(outgoing)
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let Some((topic, broadcast)) = user_broadcast(outgoing) else {
            return unscoped(outgoing, |outgoing| V2Json.encode_at(outgoing, position, output));
        };
        let topic = unscope(topic);
        let length =
            u8::try_from(topic.len()).map_err(|_| EncodeError::TooLong { what: "topic", bytes: topic.len() })?;
        output.extend_from_slice(&[USER_BROADCAST, length]);
        output.extend_from_slice(&broadcast.head);
        output.extend_from_slice(topic.as_bytes());
        output.extend_from_slice(broadcast.rest);
        Ok(())
    }
}

/// Returns the topic and content of a broadcast in binary form.
fn user_broadcast<'a>(outgoing: &Outgoing<'a>) -> Option<(&'a str, UserBroadcast<'a>)> {
    match outgoing {
        Outgoing::Broadcast { topic, event: BROADCAST, payload: Payload::Binary(bytes) }
        | Outgoing::Push { topic, event: BROADCAST, payload: Payload::Binary(bytes), .. } => {
            Some((topic, UserBroadcast::parse(bytes)?))
        }
        _ => None,
    }
}

/// Encodes `outgoing` with the topic as clients know it.
fn unscoped<R>(outgoing: &Outgoing<'_>, encode: impl FnOnce(&Outgoing<'_>) -> R) -> R {
    let mut outgoing = outgoing.clone();
    let name;
    match &mut outgoing {
        Outgoing::Push { topic, .. }
        | Outgoing::Broadcast { topic, .. }
        | Outgoing::Close { topic, .. }
        | Outgoing::Error { topic, .. } => *topic = unscope(topic),
        Outgoing::Reply { topic, .. } => {
            if let Some(text) = topic.as_str()
                && unscope(text).len() < text.len()
            {
                name = Name::from(unscope(text));
                *topic = &name;
                return encode(&outgoing);
            }
        }
    }
    encode(&outgoing)
}

/// Converts a broadcast from its binary form to JSON, for text frames.
fn wrapped(broadcast: &UserBroadcast<'_>, payload: &str) -> Result<Payload, EncodeError> {
    // Clients cannot send invalid JSON, see `UserBroadcast::has_valid_content`, but the application can.
    let payload = serde_json::from_str(payload).map_err(|_| EncodeError::Binary)?;
    let meta = serde_json::from_str(broadcast.metadata).ok();
    Ok(Payload::json(&TranscodedBroadcast { event: broadcast.event, meta, payload, r#type: BROADCAST })?)
}

/// A broadcast as clients receive it in a text frame.
#[derive(serde::Serialize)]
struct TranscodedBroadcast<'a> {
    event: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<&'a RawValue>,
    payload: &'a RawValue,
    r#type: &'static str,
}

fn unreadable(topic: &str, event: &str) -> Result<Payload, EncodeError> {
    let message =
        format!("A broadcast of bytes ({event:?}) cannot be read with protocol 1.0.0, connect with vsn 2.0.0");
    Ok(Payload::json(&json!({
        "extension": BROADCAST, "status": WARNING, "message": message, "channel": name_of(topic),
    }))?)
}

/// Decodes a client's binary broadcast. `scratch` holds its refs, converted to JSON, and the payload that the server
/// forwards.
fn decode<'a>(bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
    let fail = |expected, at| DecodeError::Bytes { expected, at };
    let head = bytes.get(1..=NAMES + 1).ok_or_else(|| fail("expected five lengths and an encoding", bytes.len()))?;
    let encoding = head[NAMES];
    if encoding > 1 {
        return Err(fail("expected an encoding of 0 or 1", NAMES + 1));
    }
    let mut at = NAMES + 2;
    let mut names = [""; NAMES];
    let mut event_at = at;
    for (index, (name, length)) in names.iter_mut().zip(head).enumerate() {
        let end = at + usize::from(*length);
        let name_bytes = bytes.get(at..end).ok_or_else(|| fail("expected names as long as they say", bytes.len()))?;
        *name = std::str::from_utf8(name_bytes).map_err(|_| fail("expected a name in UTF-8", at))?;
        if index == EVENT {
            event_at = at;
        }
        at = end;
    }
    let [join_ref, message_ref, topic, ..] = names;
    scratch.clear();
    let join_ref = write_ref(scratch, join_ref);
    let message_ref = write_ref(scratch, message_ref);
    let start = scratch.len();
    scratch.extend_from_slice(&[head[EVENT], head[METADATA], encoding]);
    scratch.extend_from_slice(&bytes[event_at..]);
    let scratch: &'a [u8] = scratch;
    Ok(Message {
        join_ref: read_ref(&scratch[join_ref]),
        message_ref: read_ref(&scratch[message_ref]),
        topic: Name::from(topic),
        event: Name::from(BROADCAST),
        payload: PayloadRef::Binary(&scratch[start..]),
    })
}

fn write_ref(scratch: &mut Vec<u8>, text: &str) -> std::ops::Range<usize> {
    let start = scratch.len();
    match text {
        "" => scratch.extend_from_slice(b"null"),
        // Writing to memory cannot fail.
        text => serde_json::to_writer(&mut *scratch, text).unwrap_or_default(),
    }
    start..scratch.len()
}

fn read_ref(json: &[u8]) -> Ref<'_> {
    serde_json::from_slice::<&RawValue>(json).map_or(Ref::NULL, Ref::from_raw)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic::private_topic;
    use crate::user_broadcast::{binary_broadcast, raw_json_broadcast};
    use proptest::prelude::*;

    /// Encodes a client's broadcast like `realtime-js`.
    fn push(encoding: u8, metadata: &str, payload: &[u8]) -> Vec<u8> {
        let names = ["4", "27", "realtime:café", "cursor", metadata];
        let mut frame = vec![3];
        frame.extend(names.map(|name| name.len() as u8));
        frame.push(encoding);
        names.iter().for_each(|name| frame.extend_from_slice(name.as_bytes()));
        frame.extend_from_slice(payload);
        frame
    }

    fn encoded(serializer: &dyn Serializer, outgoing: &Outgoing<'_>) -> (bool, Vec<u8>) {
        let mut output = Vec::new();
        serializer.encode(outgoing, &mut output).unwrap();
        (serializer.is_binary(outgoing), output)
    }

    fn text(serializer: &dyn Serializer, outgoing: &Outgoing<'_>) -> String {
        let (is_binary, bytes) = encoded(serializer, outgoing);
        assert!(!is_binary);
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn clients_send_kind_3_and_receive_kind_4() {
        for (encoding, metadata, payload) in
            [(1, "", &b"{\"x\":1}"[..]), (0, r#"{"persist":true}"#, b"\0\xff"), (0, "", b"")]
        {
            let frame = push(encoding, metadata, payload);
            let mut scratch = b"what was there".to_vec();
            let message = SupabaseV2.decode_binary(&frame, &mut scratch).unwrap();
            assert_eq!((message.join_ref.as_json(), message.message_ref.as_json()), (r#""4""#, r#""27""#));
            assert_eq!((message.topic.as_str(), message.event.as_str()), (Some("realtime:café"), Some("broadcast")));
            let passed_on = message.payload.to_payload();
            let topic = private_topic("café");
            let outgoing = Outgoing::Broadcast { topic: &topic, event: BROADCAST, payload: &passed_on };
            let mut expected = vec![4, 14, 6, metadata.len() as u8, encoding];
            expected.extend_from_slice(format!("realtime:cafécursor{metadata}").as_bytes());
            expected.extend_from_slice(payload);
            assert_eq!(encoded(&SupabaseV2, &outgoing), (true, expected));
        }
    }

    #[test]
    fn bad_frames() {
        let good = push(1, "", b"");
        assert!(SupabaseV2.decode_binary(&good, &mut Vec::new()).is_ok());
        for short in 0..good.len() {
            assert!(SupabaseV2.decode_binary(&good[..short], &mut Vec::new()).is_err(), "{short}");
        }
        assert!(SupabaseV2.decode_binary(&push(2, "", b""), &mut Vec::new()).is_err());
        assert!(SupabaseV2.decode_binary(b"\x03\0\0\x01\0\0\x01\xff", &mut Vec::new()).is_err(), "not UTF-8");
        assert!(SupabaseV2.decode_binary(b"\x04\0\0\0\0", &mut Vec::new()).is_err(), "a server's");
    }

    #[test]
    fn refs_can_be_missing_or_need_escapes() {
        let mut scratch = Vec::new();
        let message = SupabaseV2.decode_binary(b"\x03\0\x02\x01\x01\0\x01\"\\te{}", &mut scratch).unwrap();
        assert!(message.join_ref.is_null());
        assert_eq!(message.message_ref.as_json(), r#""\"\\""#);
    }

    #[test]
    fn version_1_receives_json_and_an_error_for_bytes() {
        let topic = private_topic("room");
        let json = raw_json_broadcast("cursor", br#"{"x":1.0}"#).unwrap();
        let broadcast = |payload| text(&SupabaseV1, &Outgoing::Broadcast { topic: &topic, event: BROADCAST, payload });
        assert_eq!(
            broadcast(&json),
            r#"{"event":"broadcast","payload":{"event":"cursor","payload":{"x":1.0},"type":"broadcast"},"ref":null,"topic":"realtime:room"}"#
        );
        let with_meta = Payload::Binary(bytes::Bytes::from_static(b"\x01\x0a\x01e{\"id\":\"1\"}[]"));
        assert!(
            broadcast(&with_meta)
                .contains(r#""payload":{"event":"e","meta":{"id":"1"},"payload":[],"type":"broadcast"}"#)
        );
        let bytes = binary_broadcast("cursor", &[1, 2]).unwrap();
        let told = broadcast(&bytes);
        assert!(told.contains(r#""event":"system""#) && told.contains(r#""status":"warning""#), "{told}");
        assert!(told.contains(r#""channel":"room""#) && told.contains("connect with vsn 2.0.0"), "{told}");
    }

    #[test]
    fn every_frame_has_the_topic_that_clients_know() {
        let topic = private_topic("room");
        let (payload, name) = (Payload::empty(), Name::from(&*topic));
        for outgoing in [
            Outgoing::Push { join_ref: Ref::NULL, topic: &topic, event: "system", payload: &payload },
            Outgoing::Broadcast { topic: &topic, event: "presence_diff", payload: &payload },
            Outgoing::Close { join_ref: Ref::NULL, topic: &topic },
            Outgoing::Error { join_ref: Ref::NULL, topic: &topic, reason: "r" },
            Outgoing::Reply { join_ref: Ref::NULL, message_ref: Ref::NULL, topic: &name, status: "ok", payload: None },
        ] {
            for serializer in [&SupabaseV1 as &dyn Serializer, &SupabaseV2] {
                let text = text(serializer, &outgoing);
                assert!(text.contains(r#""realtime:room""#) && !text.contains("private"), "{text}");
            }
        }
        let bytes = Payload::Binary(bytes::Bytes::from_static(b"\x05"));
        let other = Outgoing::Broadcast { topic: &topic, event: "other", payload: &bytes };
        assert_eq!(encoded(&SupabaseV2, &other).1, b"\x02\x0d\x05realtime:roomother\x05", "Phoenix's own kind");
    }

    #[test]
    fn a_broadcast_of_text_carries_its_position() {
        let topic = private_topic("room");
        let json = crate::json_broadcast("e", &json!({})).unwrap();
        let bytes = raw_json_broadcast("e", b"{}").unwrap();
        for (serializer, payload, expected) in [
            (&SupabaseV1 as &dyn Serializer, &json, Some(r#""ref":"@9f3c.50.0","topic":"realtime:room"}"#)),
            (&SupabaseV1, &bytes, Some(r#""ref":"@9f3c.50.0","topic":"realtime:room"}"#)),
            (&SupabaseV2, &json, Some(r#"[null,"@9f3c.50.0","realtime:room","broadcast",{"#)),
            (&SupabaseV2, &bytes, None),
        ] {
            let outgoing = Outgoing::Broadcast { topic: &topic, event: BROADCAST, payload };
            let mut output = Vec::new();
            serializer.encode_at(&outgoing, &read_ref(br#""@9f3c.50.0""#), &mut output).unwrap();
            assert_eq!(serializer.carries_position(&outgoing), expected.is_some());
            match expected {
                Some(expected) => assert!(String::from_utf8(output).unwrap().contains(expected)),
                None => assert_eq!(output, encoded(serializer, &outgoing).1),
            }
        }
    }

    /// Generates a frame that is almost valid.
    fn frames() -> impl Strategy<Value = Vec<u8>> {
        let names = proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..6), 5);
        (names, any::<[u8; 5]>(), any::<bool>(), 0..3_u8, proptest::collection::vec(any::<u8>(), 0..40)).prop_map(
            |(names, lengths, is_honest, encoding, payload)| {
                let mut frame = vec![USER_BROADCAST_PUSH];
                match is_honest {
                    true => frame.extend(names.iter().map(|name| name.len() as u8)),
                    false => frame.extend(lengths.map(|length| length % 12)),
                }
                frame.push(encoding);
                frame.extend(names.concat());
                frame.extend(payload);
                frame
            },
        )
    }

    proptest! {
        #[test]
        fn every_frame_is_refused_or_can_be_sent_on(frame in frames()) {
            let mut scratch = Vec::new();
            if let Ok(message) = SupabaseV2.decode_binary(&frame, &mut scratch) {
                let payload = message.payload.to_payload();
                let topic = message.topic.as_str().unwrap();
                let mut output = Vec::new();
                // The channel, not the serializer, refuses content with invalid UTF-8 or JSON.
                let is_valid = payload.as_binary().and_then(|bytes| Some(UserBroadcast::parse(bytes)?.has_valid_content()));
                for serializer in [&SupabaseV1 as &dyn Serializer, &SupabaseV2] {
                    let sent = serializer.encode(&Outgoing::Broadcast { topic, event: BROADCAST, payload: &payload }, &mut output);
                    prop_assert!(sent.is_ok() || is_valid != Some(true), "{frame:?}");
                }
            }
        }
    }
}
