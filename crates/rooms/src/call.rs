//! A call as a value, and in the form in which it travels between nodes.
//!
//! That form is JSON. An event whose payload is bytes is binary instead: its name as one line of JSON, and the bytes.

use std::any::Any;
use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wingbeat_channels::{Payload, PayloadError};
use wingbeat_phoenix::{FromEvent, Name, PayloadRef};

use crate::cluster::held_calls::HeldCall;

/// A value of [`Room::In`](crate::Room::In).
pub(crate) enum Call {
    Value(Box<dyn Any + Send>),
    Serialized(Payload),
    /// A serialized call that has waited on this node for its member's earlier calls. It still counts among the held
    /// calls, so the room's queue does not refuse it for its size.
    Held(Box<HeldCall>),
}

impl Call {
    /// Creates a call for a room on this node. If `serializes` is set, the call is serialized as if it came from
    /// another node.
    pub(crate) fn new<T: Serialize + Send + 'static>(value: T, serializes: bool) -> Result<Self, PayloadError> {
        if serializes { serialize(&value).map(Self::Serialized) } else { Ok(Self::Value(Box::new(value))) }
    }

    /// Returns the value of the call. `T` must be the type that the call was made with.
    pub(crate) fn into_value<T: DeserializeOwned + 'static>(self) -> Result<T, PayloadError> {
        match self {
            Self::Value(value) => Ok(*value.downcast().expect("the caller has checked the type of the room")),
            Self::Serialized(Payload::Binary(input)) => {
                let (event, bytes) = split(&input)?;
                // Some types, such as an untagged enum, write bytes but read them only from the JSON form.
                T::from_event(&Name::from(event.as_str()), PayloadRef::Binary(bytes))
                    .or_else(|_| binary_to_json(&input)?.parse())
            }
            Self::Serialized(json) => json.parse(),
            Self::Held(held) => Self::Serialized(held.payload).into_value(),
        }
    }

    pub(crate) fn into_serialized<T: Serialize + 'static>(self) -> Result<Payload, PayloadError> {
        match self {
            Self::Value(value) => serialize(&value.downcast_ref::<T>()),
            Self::Serialized(payload) => Ok(payload),
            Self::Held(held) => Ok(held.payload),
        }
    }
}

/// The event and the bytes of a call in the binary form.
fn split(input: &[u8]) -> Result<(String, &[u8]), PayloadError> {
    let mut lines = input.splitn(2, |byte| *byte == b'\n');
    let event = serde_json::from_slice(lines.next().unwrap_or_default()).map_err(PayloadError::Json)?;
    Ok((event, lines.next().unwrap_or_default()))
}

fn binary_to_json(input: &[u8]) -> Result<Payload, PayloadError> {
    #[derive(Serialize)]
    struct JsonEvent<'a> {
        event: String,
        payload: &'a [u8],
    }
    let (event, payload) = split(input)?;
    Payload::json(&JsonEvent { event, payload })
}

/// Serializes a call for another node.
pub(crate) fn serialize(call: &impl Serialize) -> Result<Payload, PayloadError> {
    // Write the call as JSON, but collect its byte strings in `found`. Without any, that JSON is the result.
    let mut json = Vec::with_capacity(128);
    let mut found = Vec::new();
    let mut serializer = serde_json::Serializer::with_formatter(&mut json, WithoutBytes(&mut found));
    call.serialize(&mut serializer).map_err(PayloadError::Json)?;
    if found.is_empty() {
        return serde_json::from_slice(&json).map(Payload::Json).map_err(PayloadError::Json);
    }

    // Only an event whose whole payload is one byte string has the binary form.
    match (&found[..], serde_json::from_slice(&json)) {
        ([bytes], Ok(BinaryEvent { event, payload: [] })) if event.get().starts_with('"') => {
            Ok(Payload::Binary([event.get().as_bytes(), b"\n", bytes].concat().into()))
        }
        _ => Payload::json(call),
    }
}

/// An event with a binary payload, as [`WithoutBytes`] writes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BinaryEvent<'a> {
    #[serde(borrow)]
    event: &'a RawValue,
    payload: [u8; 0],
}

/// A JSON formatter that collects the byte strings of a value, and writes an empty array in place of each.
struct WithoutBytes<'a>(&'a mut Vec<Vec<u8>>);

impl serde_json::ser::Formatter for WithoutBytes<'_> {
    fn write_byte_array<W: io::Write + ?Sized>(&mut self, output: &mut W, bytes: &[u8]) -> io::Result<()> {
        self.0.push(bytes.to_vec());
        output.write_all(b"[]")
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    enum SampleCall {
        Update(Bytes),
        Named { name: String, bytes: Bytes },
        Many(Vec<Bytes>),
        Numbers(Vec<u8>),
        Maybe(Option<Bytes>),
        Wrapped(Blob),
        Untagged(Either),
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Blob(Bytes);

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Either {
        Number(u8),
        Bytes(Bytes),
    }

    /// Nodes of other releases write and read exactly these forms.
    #[test]
    fn only_an_event_with_nothing_but_bytes_is_binary() {
        let bytes = || Bytes::from_static(b"\n\x01");
        for (edit, form) in [
            (SampleCall::Update(bytes()), "\"update\"\n\n\x01"),
            (SampleCall::Many(vec![bytes()]), r#"{"event":"many","payload":[[10,1]]}"#),
            (SampleCall::Numbers(Vec::new()), r#"{"event":"numbers","payload":[]}"#),
        ] {
            let payload = serialize(&edit).unwrap();
            assert_eq!(crate::cluster::message::body(Some(&payload)).1, form.as_bytes());
            assert_eq!(Call::Serialized(payload).into_value::<SampleCall>().unwrap(), edit);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_call_arrives_and_other_bytes_cause_no_panic(name: String, bytes: Vec<u8>) {
            let bytes = Bytes::from(bytes);
            for edit in [
                SampleCall::Update(bytes.clone()),
                SampleCall::Named { name, bytes: bytes.clone() },
                SampleCall::Maybe(Some(bytes.clone())),
                SampleCall::Wrapped(Blob(bytes.clone())),
                SampleCall::Untagged(Either::Bytes(bytes.clone())),
            ] {
                prop_assert_eq!(Call::new(edit.clone(), true).unwrap().into_value::<SampleCall>().unwrap(), edit);
            }
            prop_assert!(Call::Serialized(Payload::Binary(bytes)).into_value::<SampleCall>().is_err());
        }
    }
}
