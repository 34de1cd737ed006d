//! Version 2, messages with binary payloads (protocol.md, "Binary frames").
//!
//! ```text
//! push, from a client   0  join_ref ref topic event   payload
//! push                  0  join_ref     topic event   payload
//! reply                 1  join_ref ref topic status  payload
//! broadcast             2               topic event   payload
//! ```
//!
//! After the kind come the length of each field, in one byte, then the fields, then the payload. A null ref has length
//! 0.

use alloc::vec::Vec;

use super::json;
use crate::error::{DecodeError, EncodeError};
use crate::message::{Message, Name};
use crate::payload::PayloadRef;
use crate::reference::Ref;

/// A push from a client or from the server. Their layouts differ.
pub(super) const PUSH: u8 = 0;
pub(super) const REPLY: u8 = 1;
pub(super) const BROADCAST: u8 = 2;

/// Reads a push from a client. Its refs are plain text, but a [`Ref`] is JSON: `scratch` receives them as JSON strings.
pub(super) fn decode<'a>(bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
    if bytes.first() != Some(&PUSH) {
        return Err(DecodeError::Bytes { expected: "expected a push, which begins with 0", at: 0 });
    }
    let ([join_ref, message_ref, topic, event], payload) = names(bytes)?;
    scratch.clear();
    write_ref(scratch, join_ref);
    let middle = scratch.len();
    write_ref(scratch, message_ref);
    let scratch: &'a [u8] = scratch;
    let reference = |bytes| core::str::from_utf8(bytes).map_or(Ref::NULL, Ref::from_json);
    Ok(Message {
        join_ref: reference(&scratch[..middle]),
        message_ref: reference(&scratch[middle..]),
        topic: Name::from(topic),
        event: Name::from(event),
        payload: PayloadRef::Binary(payload),
    })
}

/// Reads the `N` text fields of a binary frame, such as topic and event. They follow the frame's first byte and their
/// `N` lengths. Returns the fields and the payload.
pub(super) fn names<const N: usize>(bytes: &[u8]) -> Result<([&str; N], &[u8]), DecodeError> {
    let fail = |expected, at| DecodeError::Bytes { expected, at };
    let lengths = bytes.get(1..=N).ok_or_else(|| fail("expected the lengths of all names", bytes.len()))?;
    let mut at = 1 + N;
    let mut names = [""; N];
    for (name, length) in names.iter_mut().zip(lengths) {
        let end = at + usize::from(*length);
        let name_bytes = bytes.get(at..end).ok_or_else(|| fail("expected names as long as they say", bytes.len()))?;
        *name = core::str::from_utf8(name_bytes).map_err(|_| fail("expected a name in UTF-8", at))?;
        at = end;
    }
    Ok((names, &bytes[at..]))
}

fn write_ref(scratch: &mut Vec<u8>, text: &str) {
    match text {
        "" => scratch.extend_from_slice(b"null"),
        text => json::write_string(scratch, text),
    }
}

pub(super) fn encode_push(
    output: &mut Vec<u8>,
    join_ref: &Ref<'_>,
    topic: &str,
    event: &str,
    payload: &[u8],
) -> Result<(), EncodeError> {
    let names = [("join_ref", &*join_ref.to_text()), ("topic", topic), ("event", event)];
    encode(output, PUSH, names, payload)
}

pub(super) fn encode_reply(
    output: &mut Vec<u8>,
    join_ref: &Ref<'_>,
    message_ref: &Ref<'_>,
    topic: &Name<'_>,
    status: &str,
    payload: &[u8],
) -> Result<(), EncodeError> {
    let topic = topic.as_str().or(topic.as_json()).unwrap_or_default();
    let join_ref = join_ref.to_text();
    let message_ref = message_ref.to_text();
    let names = [("join_ref", &*join_ref), ("ref", &*message_ref), ("topic", topic), ("status", status)];
    encode(output, REPLY, names, payload)
}

pub(super) fn encode_broadcast(
    output: &mut Vec<u8>,
    topic: &str,
    event: &str,
    payload: &[u8],
) -> Result<(), EncodeError> {
    encode(output, BROADCAST, [("topic", topic), ("event", event)], payload)
}

pub(super) fn encode<const N: usize>(
    output: &mut Vec<u8>,
    kind: u8,
    names: [(&'static str, &str); N],
    payload: &[u8],
) -> Result<(), EncodeError> {
    let mut lengths = [0; N];
    for (length, (what, name)) in lengths.iter_mut().zip(names) {
        *length = u8::try_from(name.len()).map_err(|_| EncodeError::TooLong { what, bytes: name.len() })?;
    }
    output.push(kind);
    output.extend_from_slice(&lengths);
    for (_, name) in names {
        output.extend_from_slice(name.as_bytes());
    }
    output.extend_from_slice(payload);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Outgoing;
    use crate::payload::Payload;
    use crate::serializer::{Serializer, V2Json};
    use alloc::string::String;
    use bytes::Bytes;

    fn binary(bytes: &'static [u8]) -> Payload {
        Payload::Binary(Bytes::from_static(bytes))
    }

    fn encoded(outgoing: &Outgoing<'_>) -> String {
        let mut output = Vec::new();
        V2Json.encode(outgoing, &mut output).unwrap();
        assert!(V2Json.is_binary(outgoing));
        output.iter().map(|byte| alloc::format!("{byte:02x}")).collect()
    }

    fn bytes(hex: &str) -> Vec<u8> {
        let digits = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (0..hex.len()).step_by(2).map(digits).collect()
    }

    #[test]
    fn ch_m7_push_in() {
        let frame = bytes("0001020a03343237726f6f6d3a7265706c7962696e0908");
        let mut scratch = b"what was there".to_vec();
        let message = V2Json.decode_binary(&frame, &mut scratch).unwrap();
        assert_eq!(message.join_ref.as_json(), r#""4""#);
        assert_eq!(message.message_ref.as_json(), r#""27""#);
        assert_eq!((message.topic.as_str(), message.event.as_str()), (Some("room:reply"), Some("bin")));
        assert_eq!(message.payload.to_payload().as_binary().unwrap()[..], [9, 8]);
    }

    #[test]
    fn ch_m8_m9_m10_push_reply_and_broadcast_out() {
        let (join_ref, message_ref) = (Ref::from_json(r#""4""#), Ref::from_json(r#""27""#));
        let topic = "room:reply";
        let payload = &binary(&[9, 8]);
        let push = Outgoing::Push { join_ref: join_ref.clone(), topic, event: "binpush", payload };
        assert_eq!(encoded(&push), "00010a0734726f6f6d3a7265706c7962696e707573680908");
        let (name, status) = (&Name::from(topic), "ok");
        let reply = Outgoing::Reply { join_ref, message_ref, topic: name, status, payload: Some(payload) };
        assert_eq!(encoded(&reply), "0101020a02343237726f6f6d3a7265706c796f6b0908");
        let broadcast = Outgoing::Broadcast { topic, event: "bin", payload: &binary(&[1, 2, 3]) };
        assert_eq!(encoded(&broadcast), "020a03726f6f6d3a7265706c7962696e010203");
        let no_refs = Outgoing::Reply {
            join_ref: Ref::NULL,
            message_ref: Ref::from_json("20"),
            topic: name,
            status,
            payload: Some(&binary(&[])),
        };
        assert_eq!(encoded(&no_refs), "0100020a023230726f6f6d3a7265706c796f6b", "an integer travels as its digits");
    }

    #[test]
    fn ch_m11_lengths_count_bytes() {
        let push = Outgoing::Push { join_ref: Ref::NULL, topic: "room:café", event: "e", payload: &binary(&[]) };
        assert_eq!(encoded(&push), "00000a01726f6f6d3a636166c3a965");
        let frame = bytes(
            "0001010a01\
            3132726f6f6d3a636166c3a965",
        );
        let mut scratch = Vec::new();
        assert_eq!(V2Json.decode_binary(&frame, &mut scratch).unwrap().topic.as_str(), Some("room:café"));
    }

    #[test]
    fn ch_m12_names_over_255_bytes_are_not_sent() {
        let (long, fits) = ("x".repeat(256), "x".repeat(255));
        let join_ref = Ref::from_json("null");
        let payload = &binary(&[1]);
        for (topic, event, what) in [(&*long, "e", Some("topic")), ("t", &*long, Some("event")), (&*fits, &*fits, None)]
        {
            for outgoing in [
                Outgoing::Push { join_ref: join_ref.clone(), topic, event, payload },
                Outgoing::Broadcast { topic, event, payload },
            ] {
                let mut output = Vec::new();
                match (V2Json.encode(&outgoing, &mut output), what) {
                    (Ok(()), None) => {}
                    (Err(EncodeError::TooLong { what: got, bytes: 256 }), Some(what)) => {
                        assert_eq!((got, output.len()), (what, 0));
                    }
                    (other, _) => panic!("{other:?}"),
                }
            }
        }
    }

    #[test]
    fn refs_can_be_missing_or_need_escapes() {
        let mut scratch = Vec::new();
        let message = V2Json.decode_binary(b"\0\0\x02\x01\x01\"\\te", &mut scratch).unwrap();
        assert!(message.join_ref.is_null());
        assert_eq!(message.message_ref.as_json(), r#""\"\\""#);
        assert_eq!(message.message_ref.to_text(), "\"\\");
        assert_eq!(message.payload.len(), 0);
    }

    #[test]
    fn ch_m6_bad_frames() {
        let good = bytes("0001020a03343237726f6f6d3a7265706c7962696e");
        assert!(V2Json.decode_binary(&good, &mut Vec::new()).is_ok());
        for short in 0..good.len() {
            assert!(V2Json.decode_binary(&good[..short], &mut Vec::new()).is_err(), "{short}");
        }
        for kind in 1..=255 {
            let mut frame = good.clone();
            frame[0] = kind;
            assert!(V2Json.decode_binary(&frame, &mut Vec::new()).is_err(), "kind {kind}");
        }
        assert!(V2Json.decode_binary(b"\0\x01\x01\x01\x01\xff1te", &mut Vec::new()).is_err(), "not UTF-8");
    }
}
