//! The binary form of a broadcast, which carries an event of the application.
//!
//! ```text
//! len(event) len(metadata) encoding   event metadata payload
//! ```
//!
//! The first line is three bytes. This is also what follows the topic in a binary frame of kind 4. The server can
//! therefore forward JSON from binary frames to clients of version 2 without parsing or wrapping it. Broadcasts from
//! text frames keep their JSON form.

use bytes::Bytes;
use serde::Serialize;
use serde::de::IgnoredAny;
use wingbeat_phoenix::{Payload, PayloadError};

/// The channel event that carries every broadcast. Your application's own event name is inside the payload.
pub const BROADCAST: &str = "broadcast";

/// The length in bytes of the head of a binary broadcast: the length of the event, that of the metadata, and the
/// encoding.
const HEAD: usize = 3;

const BINARY: u8 = 0;
const JSON: u8 = 1;

/// Encodes a broadcast of the application's event `event`. Send the result as [`BROADCAST`] to a
/// [`public_topic`](crate::public_topic) or a [`private_topic`](crate::private_topic). All clients can read it.
///
/// # Errors
/// Returns an error if `payload` cannot be serialized.
pub fn json_broadcast(event: &str, payload: &(impl Serialize + ?Sized)) -> Result<Payload, PayloadError> {
    Payload::json(&TextBroadcast { event, payload, r#type: BROADCAST })
}

/// A broadcast as clients receive it in a text frame.
#[derive(Serialize)]
struct TextBroadcast<'a, T: ?Sized> {
    event: &'a str,
    payload: &'a T,
    r#type: &'static str,
}

/// Like [`json_broadcast`], but with a binary payload. Clients on protocol version 2 receive an `ArrayBuffer`. Clients
/// on version 1 can't receive bytes, and get a `system` message that says so instead.
///
/// # Errors
/// Returns an error if the event is longer than 255 bytes.
pub fn binary_broadcast(event: &str, payload: &[u8]) -> Result<Payload, EventTooLong> {
    envelope(event, "", BINARY, payload)
}

/// Encodes a broadcast whose payload is already JSON. The caller must have checked it.
pub(crate) fn raw_json_broadcast(event: &str, payload: &[u8]) -> Result<Payload, EventTooLong> {
    envelope(event, "", JSON, payload)
}

fn envelope(event: &str, metadata: &str, encoding: u8, payload: &[u8]) -> Result<Payload, EventTooLong> {
    let length = |text: &str| u8::try_from(text.len()).map_err(|_| EventTooLong(text.len()));
    let mut bytes = Vec::with_capacity(HEAD + event.len() + metadata.len() + payload.len());
    bytes.extend_from_slice(&[length(event)?, length(metadata)?, encoding]);
    bytes.extend_from_slice(event.as_bytes());
    bytes.extend_from_slice(metadata.as_bytes());
    bytes.extend_from_slice(payload);
    Ok(Payload::Binary(Bytes::from(bytes)))
}

/// The error for an event name that is too long for a binary frame, which stores the length in one byte. The value is
/// the name's length in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the event is {0} bytes long, at most 255 are allowed")]
pub struct EventTooLong(pub usize);

/// A parsed broadcast in binary form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UserBroadcast<'a> {
    /// The first three bytes: the length of the event, the length of the metadata, and the encoding. `rest` has all
    /// later bytes.
    pub(crate) head: [u8; HEAD],
    pub(crate) rest: &'a [u8],
    pub(crate) event: &'a str,
    pub(crate) metadata: &'a str,
    pub(crate) content: BroadcastContent<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BroadcastContent<'a> {
    Json(&'a str),
    Binary(&'a [u8]),
}

impl<'a> UserBroadcast<'a> {
    /// Parses the binary form. Returns `None` if `bytes` have another format. Does not check whether JSON content is
    /// valid.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (head, rest) = bytes.split_first_chunk::<HEAD>()?;
        let [event, metadata, encoding] = *head;
        let (event, behind) = rest.split_at_checked(event.into())?;
        let (metadata, content) = behind.split_at_checked(metadata.into())?;
        let content = match encoding {
            BINARY => BroadcastContent::Binary(content),
            _ => BroadcastContent::Json(std::str::from_utf8(content).ok()?),
        };
        let event = std::str::from_utf8(event).ok()?;
        let metadata = std::str::from_utf8(metadata).ok()?;
        Some(Self { head: *head, rest, event, metadata, content })
    }

    /// Whether every client can read the content: JSON content must be valid.
    pub(crate) fn has_valid_content(&self) -> bool {
        match self.content {
            BroadcastContent::Json(json) => is_json(json),
            BroadcastContent::Binary(_) => true,
        }
    }

    /// Removes the metadata, which is only for the server.
    pub(crate) fn without_metadata(&self) -> Option<Payload> {
        self.with_metadata("")
    }

    /// Replaces the metadata. Returns `None` if it is longer than 255 bytes.
    pub(crate) fn with_metadata(&self, metadata: &str) -> Option<Payload> {
        let (encoding, content) = match self.content {
            BroadcastContent::Json(json) => (JSON, json.as_bytes()),
            BroadcastContent::Binary(bytes) => (BINARY, bytes),
        };
        envelope(self.event, metadata, encoding, content).ok()
    }
}

pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn encoded_broadcasts_can_be_parsed() {
        for (payload, content) in [
            (binary_broadcast("é", &[0, 255]).unwrap(), BroadcastContent::Binary(&[0, 255])),
            (raw_json_broadcast("é", b"[1]").unwrap(), BroadcastContent::Json("[1]")),
            (binary_broadcast("é", &[]).unwrap(), BroadcastContent::Binary(&[])),
        ] {
            let bytes = payload.as_binary().unwrap().clone();
            let read = UserBroadcast::parse(&bytes).unwrap();
            assert_eq!((read.event, read.metadata, read.content), ("é", "", content));
        }
        assert_eq!(binary_broadcast(&"x".repeat(256), &[]).unwrap_err(), EventTooLong(256));
        let json = json_broadcast("cursor", &json!({ "x": 1 })).unwrap();
        assert_eq!(json.as_json(), Some(r#"{"event":"cursor","payload":{"x":1},"type":"broadcast"}"#));
    }

    #[test]
    fn other_bytes_are_not_parsed() {
        for bytes in [&b""[..], b"\0\0", b"\x02\0\x01e", b"\x01\x02\x00em", b"\x01\0\x01\xff{}", b"\x01\0\x01e\xff"] {
            assert_eq!(UserBroadcast::parse(bytes), None, "{bytes:?}");
        }
        let broken = UserBroadcast::parse(b"\x01\0\x01e{").unwrap();
        assert!(!broken.has_valid_content());
        assert!(UserBroadcast::parse(b"\x01\0\x00e{").unwrap().has_valid_content(), "bytes are anything");
    }
}
