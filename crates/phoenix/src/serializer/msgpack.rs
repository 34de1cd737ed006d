//! The array of version 2 in MessagePack, for clients that do not use JSON.
//!
//! ```text
//! [join_ref, ref, topic, event, payload]
//! ```
//!
//! Every frame is binary. A payload of type `bin` is bytes for the channel; all others are converted to JSON, and back
//! when they are sent. Integers of 64 bits and floats keep their exact value. Half a surrogate pair becomes U+FFFD.

use alloc::vec::Vec;
use core::fmt;
use rmp_serde::{decode, encode};
use serde::de::{self, Deserialize, Deserializer as _, IgnoredAny, SeqAccess, Visitor};
use serde::ser::{self, Serialize};

use super::transcode::{SerializableReader, Transcode};
use super::{Serializer, v2_json};
use crate::error::{DecodeError, EncodeError};
use crate::half_surrogate::{replace_half_surrogates, replace_in_utf8};
use crate::message::{Message, Name, Outgoing, events};
use crate::payload::{Payload, PayloadRef};
use crate::reference::Ref;

/// Deepest nesting of arrays and maps in a message from a client.
const MAX_DEPTH: usize = 128;

/// A serializer that encodes the arrays of protocol version 2 as MessagePack.
///
/// Phoenix doesn't define a version number for this format. Mount it with the requirement `~> 3.0.0`.
///
/// - Refs may be any type and are returned unchanged.
/// - The `bin` and `ext` types are errors, because JSON has no equivalent, but the payload as a whole can be `bin`. A
///   payload of type `str` that is not UTF-8 is read as `bin`. Numbers and booleans used as map keys become strings.
///   NaN and infinity become `null`.
/// - Arrays and maps can be nested 128 levels deep in incoming messages, and 127 in outgoing ones. The converted JSON
///   is at most about six times as large as the frame, so the frame size limit also bounds it.
/// - A JSON number of more than 64 bits becomes the nearest float, or an error if it is too large for one. Build
///   `serde_json` without its `arbitrary_precision` feature, which represents numbers as maps.
#[derive(Clone, Copy, Debug)]
pub struct Msgpack;

impl Serializer for Msgpack {
    fn decode_text<'a>(&self, _: &'a str, _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        Err(DecodeError::Kind("text"))
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        let payload = match to_json(bytes, scratch) {
            // The text may contain half a surrogate pair: replace it and try again.
            Err(_) => {
                // `repaired` has the same length as the frame, so a binary payload in it can be borrowed from the same
                // offset of the frame.
                let repaired = replace_halves(bytes);
                let payload = to_json(&repaired, scratch).map_err(|error| DecodeError::Msgpack(error.into()))?;
                payload.map(|part| {
                    let start = part.as_ptr() as usize - repaired.as_ptr() as usize;
                    &bytes[start..][..part.len()]
                })
            }
            Ok(payload) => payload,
        };
        let text = core::str::from_utf8(scratch)
            .map_err(|error| DecodeError::Bytes { expected: "expected JSON in UTF-8", at: error.valid_up_to() })?;
        let mut message = v2_json::decode(text)?;
        if let Some(bytes) = payload {
            message.payload = PayloadRef::Binary(bytes);
        }
        Ok(message)
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    fn carries_position(&self, _: &Outgoing<'_>) -> bool {
        true
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let plain = |output: &mut Vec<u8>| write::<false>(outgoing, position, output);
        append(output, plain, |output| write::<true>(outgoing, position, output))
    }

    /// Always returns `true`, because MessagePack is sent only in binary frames.
    fn is_binary(&self, _: &Outgoing<'_>) -> bool {
        true
    }
}

/// Converts a frame to the JSON of version 2 in `scratch`. Returns the payload if it is bytes.
fn to_json<'a>(bytes: &'a [u8], scratch: &mut Vec<u8>) -> Result<Option<&'a [u8]>, decode::Error> {
    scratch.clear();
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    // Two more than the limit: one for the array of the message, and one because the deserializer already fails when it
    // reaches its maximum depth.
    deserializer.set_max_depth(MAX_DEPTH + 2);
    let payload = deserializer.deserialize_any(MsgpackArrayVisitor(scratch))?;
    // Check that no bytes follow the array. Every MessagePack value begins with a marker byte, so reading a bool fails
    // with `InvalidMarkerRead` only at the end of the frame.
    if !matches!(bool::deserialize(&mut deserializer), Err(decode::Error::InvalidMarkerRead(_))) {
        return Err(de::Error::custom("expected nothing behind the array, got more bytes"));
    }
    Ok(payload)
}

/// Replaces halves of surrogate pairs in the strings of a frame. The items of arrays and maps follow their marker, so
/// one loop over markers, lengths and data finds all strings.
fn replace_halves(frame: &[u8]) -> Vec<u8> {
    let mut repaired = frame.to_vec();
    let mut at = 0;
    while let Some(&marker) = frame.get(at) {
        // Reads the big-endian length that follows the marker.
        let number = |bytes: usize| {
            let digits = frame.get(at + 1..=at + bytes).unwrap_or_default();
            digits.iter().fold(0_usize, |number, digit| number << 8 | usize::from(*digit))
        };
        // The sizes of the value's head and of its data. The comments use the names of the MessagePack specification.
        let (head, length) = match marker {
            // fixstr
            0xA0..=0xBF => (1, usize::from(marker & 0x1F)),
            // bin and str, with a length of 8, 16 or 32 bits
            0xC4 | 0xD9 => (2, number(1)),
            0xC5 | 0xDA => (3, number(2)),
            0xC6 | 0xDB => (5, number(4)),
            // ext and fixext, which have one more byte for their type
            0xC7 => (3, number(1)),
            0xC8 => (4, number(2)),
            0xC9 => (6, number(4)),
            0xD4..=0xD8 => (2, 1 << (marker - 0xD4)),
            // int, uint and float, and the number of items of an array or a map
            0xCC | 0xD0 => (1, 1),
            0xCD | 0xD1 | 0xDC | 0xDE => (1, 2),
            0xCA | 0xCE | 0xD2 | 0xDD | 0xDF => (1, 4),
            0xCB | 0xCF | 0xD3 => (1, 8),
            // All other markers have no data.
            _ => (1, 0),
        };
        let start = at + head;
        at = start.saturating_add(length);
        let is_string = matches!(marker, 0xA0..=0xBF | 0xD9..=0xDB);
        if is_string && at <= repaired.len() {
            replace_in_utf8(&mut repaired[start..at]);
        }
    }
    repaired
}

/// Converts the five items of a message's MessagePack array to the JSON of version 2. More items are ignored; fewer are
/// an error. Returns the payload if it is bytes; the JSON then has `null` in its place.
struct MsgpackArrayVisitor<'a>(&'a mut Vec<u8>);

impl<'de> Visitor<'de> for MsgpackArrayVisitor<'_> {
    type Value = Option<&'de [u8]>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array [join_ref, ref, topic, event, payload]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut payload = None;
        for index in 0..5 {
            self.0.push(if index == 0 { b'[' } else { b',' });
            let is_payload = index == 4;
            let bytes = is_payload.then_some(&mut payload);
            let item = Transcode { to: &mut serde_json::Serializer::new(&mut *self.0), bytes };
            items.next_element_seed(item)?.ok_or_else(|| de::Error::invalid_length(index, &self))?;
        }
        self.0.push(b']');
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(payload)
    }
}

/// Writes a message of the server. With `REPAIRS` it first replaces halves of surrogate pairs in JSON.
fn write<const REPAIRS: bool>(
    outgoing: &Outgoing<'_>,
    position: &Ref<'_>,
    output: &mut Vec<u8>,
) -> Result<(), encode::Error> {
    let mut serializer = rmp_serde::Serializer::new(output);
    // Writes the five items of the message's array.
    let mut five = |join_ref: &Ref<'_>, message_ref: &Ref<'_>, topic, event, payload: MsgpackItem<'_, REPAIRS>| {
        let join_ref = MsgpackItem::Json(join_ref.as_json());
        let message_ref = MsgpackItem::Json(message_ref.as_json());
        [join_ref, message_ref, topic, MsgpackItem::Text(event), payload].serialize(&mut serializer)
    };
    match outgoing {
        Outgoing::Push { join_ref, topic, event, payload } => {
            five(join_ref, &Ref::NULL, MsgpackItem::Text(topic), event, MsgpackItem::from(*payload))
        }
        Outgoing::Broadcast { topic, event, payload } => {
            five(&Ref::NULL, position, MsgpackItem::Text(topic), event, MsgpackItem::from(*payload))
        }
        Outgoing::Reply { join_ref, message_ref, topic, status, payload } => {
            let response = payload.map_or(MsgpackItem::Map(&[]), MsgpackItem::from);
            let pairs = [("response", response), ("status", MsgpackItem::Text(status))];
            five(join_ref, message_ref, MsgpackItem::name(topic), events::REPLY, MsgpackItem::Map(&pairs))
        }
        Outgoing::Close { join_ref, topic } => {
            five(join_ref, join_ref, MsgpackItem::Text(topic), events::CLOSE, MsgpackItem::Map(&[]))
        }
        Outgoing::Error { join_ref, topic, reason } => {
            let pairs = [("reason", MsgpackItem::Text(reason))];
            five(join_ref, join_ref, MsgpackItem::Text(topic), events::ERROR, MsgpackItem::Map(&pairs))
        }
    }
}

/// Writes a message of a client.
pub(super) fn write_message(message: &Message<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
    append(output, |output| write_five::<false>(message, output), |output| write_five::<true>(message, output))
}

fn write_five<const REPAIRS: bool>(message: &Message<'_>, output: &mut Vec<u8>) -> Result<(), encode::Error> {
    let payload = match message.payload {
        PayloadRef::Json(json) => MsgpackItem::<REPAIRS>::Json(json.get()),
        PayloadRef::Binary(bytes) => MsgpackItem::Bytes(bytes),
    };
    let join_ref = MsgpackItem::Json(message.join_ref.as_json());
    let message_ref = MsgpackItem::Json(message.message_ref.as_json());
    let five = [join_ref, message_ref, MsgpackItem::name(&message.topic), MsgpackItem::name(&message.event), payload];
    five.serialize(&mut rmp_serde::Serializer::new(output))
}

/// Appends with `write`. If that fails, removes what it wrote and tries `repair`. If both fail, nothing is appended.
fn append(
    output: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), encode::Error>,
    repair: impl FnOnce(&mut Vec<u8>) -> Result<(), encode::Error>,
) -> Result<(), EncodeError> {
    let start = output.len();
    let written = write(output).or_else(|_| {
        output.truncate(start);
        repair(output)
    });
    written.map_err(|error| {
        output.truncate(start);
        EncodeError::Msgpack(error.into())
    })
}

/// Whether the text of a decoder's error can quote data from the frame.
pub(crate) fn may_quote_frame(error: &(dyn core::error::Error + 'static)) -> bool {
    matches!(error.downcast_ref(), None | Some(decode::Error::Uncategorized(_) | decode::Error::Syntax(_)))
}

/// A part of a message to write.
enum MsgpackItem<'a, const REPAIRS: bool> {
    /// One JSON value.
    Json(&'a str),
    Text(&'a str),
    Bytes(&'a [u8]),
    Map(&'a [(&'static str, Self)]),
}

impl<'a, const REPAIRS: bool> MsgpackItem<'a, REPAIRS> {
    fn name(name: &'a Name<'_>) -> Self {
        name.as_json().map_or(Self::Text(name.as_str().unwrap_or_default()), Self::Json)
    }
}

impl<'a, const REPAIRS: bool> From<&'a Payload> for MsgpackItem<'a, REPAIRS> {
    fn from(payload: &'a Payload) -> Self {
        match payload {
            Payload::Json(json) => Self::Json(json.get()),
            Payload::Binary(bytes) => Self::Bytes(bytes),
        }
    }
}

impl<const REPAIRS: bool> Serialize for MsgpackItem<'_, REPAIRS> {
    fn serialize<S: ser::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Json(json) if REPAIRS => {
                SerializableReader::new(&mut serde_json::Deserializer::from_str(&replace_half_surrogates(json)))
                    .serialize(to)
            }
            Self::Json(json) => SerializableReader::new(&mut serde_json::Deserializer::from_str(json)).serialize(to),
            Self::Text(text) => to.serialize_str(text),
            Self::Bytes(bytes) => to.serialize_bytes(bytes),
            Self::Map(pairs) => to.collect_map(pairs.iter().map(|(key, item)| (key, item))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::IntoPayload;
    use alloc::borrow::ToOwned;
    use alloc::string::ToString;
    use bytes::Bytes;
    use serde_json::value::RawValue;
    use serde_json::{Value, json};

    fn pack(value: &Value) -> Vec<u8> {
        rmp_serde::to_vec(value).unwrap()
    }

    fn decoded(frame: &[u8]) -> Result<Payload, DecodeError> {
        let mut scratch = b"what was there".to_vec();
        Msgpack.decode_binary(frame, &mut scratch).map(|message| message.payload.to_payload())
    }

    /// Decodes a frame and returns its payload.
    fn payload(item: &[u8]) -> Result<Payload, DecodeError> {
        decoded(&[b"\x95\xc0\xc0\xa1t\xa1e", item].concat())
    }

    fn broadcast(payload: &Payload) -> Result<Vec<u8>, EncodeError> {
        let mut output = b"before".to_vec();
        let outcome = Msgpack.encode(&Outgoing::Broadcast { topic: "t", event: "e", payload }, &mut output);
        let frame = output.strip_prefix(b"before").unwrap().to_vec();
        assert_eq!(frame.is_empty(), outcome.is_err());
        outcome.map(|()| frame)
    }

    fn raw(json: &str) -> Payload {
        Payload::Json(RawValue::from_string(json.to_owned()).unwrap())
    }

    #[test]
    fn ch_m17_every_type_comes_and_goes() {
        let text = "\u{1}é\"\\".repeat(20_000);
        for payload in [
            json!({ "a": [1, -2, 1.5, null, true, false, "x"], "b": { "c": {} }, "": [] }),
            json!({ "n": [0, 127, 128, 255, 256, 65_535, 65_536, u32::MAX, u64::MAX, i64::MIN, -1, -32, -33, -128, -129] }),
            json!({ "f": [f64::MAX, f64::MIN_POSITIVE, 0.1, 1.0, -0.0, 1e300, 123_456_789.125, 0.9902609863126531] }),
            json!({ "t": text, "u": "x".repeat(31), "v": "x".repeat(32), "w": "x".repeat(256) }),
            json!({ "l": (0..16).collect::<Vec<_>>(), "m": (0..70_000).collect::<Vec<_>>() }),
            Value::Object((0..70_000).map(|n| (n.to_string(), json!(n))).collect()),
        ] {
            let frame = pack(&json!(["1", 2, "room:é", "say", payload, "more", { "and": "more" }]));
            let mut scratch = b"what was there".to_vec();
            let message = Msgpack.decode_binary(&frame, &mut scratch).unwrap();
            assert_eq!((message.join_ref.as_json(), message.message_ref.as_json()), (r#""1""#, "2"));
            assert_eq!((message.topic.as_str(), message.event.as_str()), (Some("room:é"), Some("say")));
            let got = message.payload.to_payload();
            assert_eq!(got.parse::<Value>().unwrap(), payload);
            let whole = json!([null, null, "t", "e", payload]);
            assert_eq!(broadcast(&got).unwrap(), pack(&whole), "as short as can be");
        }
    }

    #[test]
    fn ch_m17_bytes_and_replies() {
        let bytes = Payload::Binary(Bytes::from_static(&[1, 2, 255]));
        let topic = Name::from("t");
        let (join_ref, message_ref) = (Ref::NULL, Ref::from_json("1.5"));
        let head = b"\x95\xc0\xcb\x3f\xf8\0\0\0\0\0\0\xa1t\xa9phx_reply\x82\xa8response";
        for (payload, response) in [(Some(&bytes), &b"\xc4\x03\x01\x02\xff"[..]), (None, b"\x80")] {
            let (join_ref, message_ref) = (join_ref.clone(), message_ref.clone());
            let reply = Outgoing::Reply { join_ref, message_ref, topic: &topic, status: "ok", payload };
            let mut frame = Vec::new();
            Msgpack.encode(&reply, &mut frame).unwrap();
            assert_eq!(frame, [head, response, b"\xa6status\xa2ok"].concat());
        }
        for (length, header) in [(3, &b"\xc4\x03"[..]), (256, b"\xc5\x01\0"), (65_536, b"\xc6\0\x01\0\0")] {
            let frame = [b"\x95\xc0\xc0\xa1t\xa1e", header, &b"b".repeat(length)].concat();
            let mut scratch = Vec::new();
            let message = Msgpack.decode_binary(&frame, &mut scratch).unwrap();
            let PayloadRef::Binary(bytes) = message.payload else { panic!("{message:?}") };
            assert_eq!(bytes.as_ptr_range().end, frame.as_ptr_range().end, "borrowed from the frame");
            assert_eq!(broadcast(&message.payload.to_payload()).unwrap(), frame);
        }
        for (outgoing, rest) in [
            (Outgoing::Close { join_ref: Ref::from_json("4"), topic: "t" }, &b"\xa9phx_close\x80"[..]),
            (
                Outgoing::Error { join_ref: Ref::from_json("4"), topic: "t", reason: "no" },
                b"\xa9phx_error\x81\xa6reason\xa2no",
            ),
        ] {
            let mut frame = Vec::new();
            Msgpack.encode(&outgoing, &mut frame).unwrap();
            assert_eq!(frame, [b"\x95\x04\x04\xa1t", rest].concat());
        }
    }

    #[test]
    fn ch_m16_refs_of_any_type_come_back() {
        for reference in [json!(null), json!(7), json!("7\n"), json!(-1.5), json!([1, { "a": "b" }]), json!(u64::MAX)] {
            let frame = pack(&json!([reference, reference, 5, null, {}]));
            let mut scratch = Vec::new();
            let message = Msgpack.decode_binary(&frame, &mut scratch).unwrap();
            assert_eq!((message.topic.as_str(), message.event.as_str()), (None, None));
            let (join_ref, message_ref) = (message.join_ref.clone(), message.message_ref.clone());
            let reply = Outgoing::Reply { join_ref, message_ref, topic: &message.topic, status: "ok", payload: None };
            let mut output = Vec::new();
            Msgpack.encode(&reply, &mut output).unwrap();
            let expected = json!([reference, reference, 5, "phx_reply", { "response": {}, "status": "ok" }]);
            assert_eq!(output, pack(&expected));
        }
    }

    #[test]
    fn types_that_json_does_not_have() {
        let got = payload(b"\x84\x01\xca\x3f\0\0\0\xd0\xff\xcb\x7f\xf8\0\0\0\0\0\0\xa0\xc2\xc3\xca\x3d\xcc\xcc\xcd");
        let json = r#"{"1":0.5,"-1":null,"":false,"true":0.10000000149011612}"#;
        assert_eq!(got.unwrap().as_json(), Some(json));
        assert_eq!(payload(b"\xa2a\xff").unwrap().as_binary().map(|bytes| &bytes[..]), Some(&b"a\xff"[..]));
        for (frame, expected) in [
            (&b"\x95\xc0\xc0\xa1t\xa1e\xd4\x01\x01"[..], "newtype struct, expected bytes, or a type that JSON has"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x91\xc7\x01\x01a", "newtype struct, expected a type that JSON has"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x91\xc4\x01a", "byte array, expected a type that JSON has"),
            (b"\x95\xc4\x01a\xc0\xa1t\xa1e\x80", "byte array, expected a type that JSON has"),
            (b"\x95\xc0\xc0\xc4\x01t\xa1e\x80", "byte array, expected a type that JSON has"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x81\xc0\x01", "key must be a string"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x81\xc4\x01a\x01", "byte array, expected a type that JSON has"),
            (b"\x95\xc0\xc0\xa1t\xa1\xff\x80", "invalid utf8"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x91\xa1\xff", "invalid utf8"),
            (b"\x95\xc0\xc0\xa1t\xa1e\xc1", "wrong msgpack marker Reserved"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x80\x80", "expected nothing behind the array"),
            (b"\x95\xc0\xc0\xa1t\xa1e\x80\x91", "expected nothing behind the array"),
            (b"\x94\xc0\xc0\xa1t\xa1e", "invalid length 4, expected an array [join_ref, ref,"),
            (b"\x85\xa1a\xc0\xa1b\xc0\xa1c\xa1t\xa1d\xa1e\xa1e\x80", "invalid type: map, expected an array [join"),
            (b"\xc4\x05hello", "invalid type: byte array, expected an array"),
            (b"", "marker"),
        ] {
            let error = decoded(frame).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}, not {expected}");
        }
        assert!(Msgpack.decode_text("[]", &mut Vec::new()).is_err());
    }

    #[test]
    fn ch_m17_text_cut_within_an_emoji_comes_and_goes() {
        let replaced = "\u{FFFD}";
        let frame = broadcast(&raw(r#"{"a":"hi \ud83d","\ude00":["\ud83d\ude00"]}"#)).unwrap();
        assert_eq!(frame, pack(&json!([null, null, "t", "e", { "a": "hi \u{FFFD}", replaced: ["😀"] }])));
        // Some encoders write half a surrogate pair as the bytes `ed a0 bd`. The same bytes in a float must not be
        // replaced.
        let float = b"\xcb\x3f\xed\xa0\xbd\0\0\0\0";
        let text = [&b"\xd9\x26"[..], &b"x".repeat(35), b"\xed\xa0\xbd"].concat();
        let item = [&b"\x83\xa1a\xa6hi \xed\xa0\xbd\xa1f"[..], float, b"\xa3\xed\xb8\x80", &text].concat();
        let float = f64::from_bits(0x3FED_A0BD_0000_0000);
        let expected = json!({ "a": "hi \u{FFFD}", "f": float, replaced: "x".repeat(35) + replaced });
        assert_eq!(payload(&item).unwrap().parse::<Value>().unwrap(), expected);
        // Binary payloads do not change, whatever the event.
        let bytes = b"\x95\xc0\xc0\xa1t\xa4e\xed\xa0\xbd\xc4\x04\xed\xa0\xbd\xff";
        let mut scratch = Vec::new();
        let message = Msgpack.decode_binary(bytes, &mut scratch).unwrap();
        assert_eq!(message.event.as_str(), Some("e\u{FFFD}"));
        assert_eq!(message.payload.to_payload().as_binary().map(|bytes| &bytes[..]), Some(&b"\xed\xa0\xbd\xff"[..]));
    }

    #[test]
    fn ch_m6_truncated_frames_and_wrong_lengths() {
        let frame = pack(&json!(["1", 300, "room:1", "say", { "a": [1.5, "xyz"], "b": u64::MAX }]));
        assert!(decoded(&frame).is_ok());
        for short in 0..frame.len() {
            assert!(decoded(&frame[..short]).is_err(), "{short}");
        }
        for lie in [b"\xdd\xff\xff\xff\xff", b"\xdf\xff\xff\xff\xff", b"\xdb\xff\xff\xff\xff", b"\xc6\xff\xff\xff\xff"]
        {
            assert!(payload(lie).is_err(), "{lie:?}");
        }
    }

    #[test]
    fn nesting_is_bounded_both_ways() {
        for (depth, fits) in [(MAX_DEPTH, true), (MAX_DEPTH + 1, false), (1_000_000, false)] {
            assert_eq!(payload(&[&b"\x91".repeat(depth)[..], b"\xc0"].concat()).is_ok(), fits, "{depth}");
        }
        for (depth, fits) in [(MAX_DEPTH - 2, true), (MAX_DEPTH - 1, false), (1_000_000, false)] {
            let payload = raw(&alloc::format!("{{\"a\":{}{}}}", "[".repeat(depth), "]".repeat(depth)));
            assert_eq!(broadcast(&payload).is_ok(), fits, "{depth}");
        }
        assert!(broadcast(&json!([1]).into_payload().unwrap()).is_ok());
    }

    #[test]
    fn numbers_that_msgpack_does_not_have() {
        for (json, expected) in [
            ("18446744073709551616", &b"\xcb\x43\xf0\0\0\0\0\0\0"[..]),
            ("-9223372036854775809", b"\xcb\xc3\xe0\0\0\0\0\0\0"),
            ("1E2", b"\xcb\x40\x59\0\0\0\0\0\0"),
            ("-0", b"\xcb\x80\0\0\0\0\0\0\0"),
            (" [ 1 , \"\\u00e9\\n\" , { } ] ", b"\x93\x01\xa3\xc3\xa9\n\x80"),
        ] {
            let frame = broadcast(&raw(&alloc::format!("{{\"a\":{json}}}"))).unwrap();
            assert_eq!(frame, [b"\x95\xc0\xc0\xa1t\xa1e\x81\xa1a", expected].concat(), "{json}");
        }
        let error = broadcast(&raw(r#"{"a":1e400}"#)).unwrap_err().to_string();
        assert!(error.contains("number out of range"), "{error}");
    }
}
