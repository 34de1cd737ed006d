//! The binary format of broadcasts between nodes:
//!
//! ```text
//! version  kind    origin          topic           event           payload
//! 1        0 JSON  u8 length,      u16 length,     u16 length,     the rest: a JSON value,
//!          1 bytes UTF-8           UTF-8           UTF-8           or bytes
//! ```
//!
//! Lengths are big-endian. The format does not depend on the number of workers, so nodes of different sizes can be
//! combined. Nodes of different releases can be in one cluster, and the shared log stores envelopes, so
//! a change of the format needs a new version. A node ignores envelopes of a version that it does not know.

use bytes::Bytes;
use serde_json::value::RawValue;
use wingbeat_phoenix::hooks::scan_json;
use wingbeat_phoenix::{Payload, PayloadRef};

/// The version of the format. Envelopes of other versions are refused.
const VERSION: u8 = 1;

const JSON: u8 = 0;
const BINARY: u8 = 1;

/// A broadcast sent between nodes. Its payload is guaranteed to be valid JSON or bytes.
#[derive(Clone, Debug)]
pub struct Envelope {
    origin: Box<str>,
    topic: Box<str>,
    event: Box<str>,
    payload: Payload,
}

/// The error returned when a broadcast is too large for an envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} of {bytes} bytes cannot travel between nodes, at most {max} can")]
pub struct TooLarge {
    what: &'static str,
    bytes: usize,
    max: usize,
}

impl TooLarge {
    /// Checks a size against its limit, both in bytes.
    ///
    /// `what` names the subject of the error message, such as "an entry".
    ///
    /// # Errors
    /// Returns an error if `bytes` is greater than `max`.
    pub fn check(what: &'static str, bytes: usize, max: usize) -> Result<(), Self> {
        if bytes > max { Err(Self { what, bytes, max }) } else { Ok(()) }
    }
}

/// The error returned when the bytes from another node aren't a valid envelope.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnvelopeError {
    /// The envelope is too large.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The version byte is unknown. The data comes from another Wingbeat release or from another program.
    #[error("expected an envelope of version {VERSION}, got version {0}")]
    Version(u8),
    /// The payload's type byte indicates neither JSON nor bytes.
    #[error("expected payload kind {JSON} or {BINARY}, got {0}")]
    Kind(u8),
    /// The envelope is truncated. The string names the incomplete part, such as the topic.
    #[error("the envelope is cut short in its {0}")]
    Short(&'static str),
    /// The origin, topic or event is not UTF-8.
    #[error("the {0} of the envelope is not UTF-8")]
    InvalidUtf8(&'static str),
    /// The payload is marked as JSON, but is malformed.
    #[error("the payload of the envelope is malformed")]
    Payload,
}

impl Envelope {
    /// Encodes an envelope.
    ///
    /// # Errors
    /// Returns an error if the origin is longer than 255 bytes, the topic or event is longer than 65,535 bytes, or the
    /// whole envelope is longer than `max_bytes`.
    pub fn encode(
        origin: &str,
        topic: &str,
        event: &str,
        payload: PayloadRef<'_>,
        max_bytes: usize,
    ) -> Result<Bytes, TooLarge> {
        TooLarge::check("an envelope", Self::size(origin, topic, event, payload), max_bytes)?;
        match payload {
            PayloadRef::Json(json) => Self::write(JSON, origin, topic, event, json.get().as_bytes()),
            PayloadRef::Binary(bytes) => Self::write(BINARY, origin, topic, event, bytes),
        }
    }

    /// Encodes a broadcast that comes from the broker itself. Its JSON is checked when the envelope is decoded.
    pub(crate) fn encode_from_broker(topic: &str, event: &str, json: &[u8]) -> Result<Bytes, TooLarge> {
        Self::write(JSON, "", topic, event, json.trim_ascii())
    }

    fn write(kind: u8, origin: &str, topic: &str, event: &str, payload: &[u8]) -> Result<Bytes, TooLarge> {
        let too_large = |what, text: &str, max| TooLarge { what, bytes: text.len(), max };
        let origin_len =
            u8::try_from(origin.len()).map_err(|_| too_large("a node's name", origin, usize::from(u8::MAX)))?;

        let mut output = Vec::with_capacity(Self::size(origin, topic, event, PayloadRef::Binary(payload)));
        output.extend_from_slice(&[VERSION, kind, origin_len]);
        output.extend_from_slice(origin.as_bytes());
        for (what, text) in [("a topic", topic), ("an event", event)] {
            let len = u16::try_from(text.len()).map_err(|_| too_large(what, text, usize::from(u16::MAX)))?;
            output.extend_from_slice(&len.to_be_bytes());
            output.extend_from_slice(text.as_bytes());
        }
        output.extend_from_slice(payload);
        Ok(output.into())
    }

    /// The size of the encoded envelope, in bytes.
    pub(crate) fn size(origin: &str, topic: &str, event: &str, payload: PayloadRef<'_>) -> usize {
        // The version and the kind take one byte each, and each text follows its length.
        2 + 1 + origin.len() + 2 + topic.len() + 2 + event.len() + payload.len()
    }

    /// Decodes an envelope.
    ///
    /// # Errors
    /// Returns an error if the input is malformed or longer than `max_bytes`.
    pub fn decode(input: &[u8], max_bytes: usize) -> Result<Self, EnvelopeError> {
        TooLarge::check("an envelope", input.len(), max_bytes)?;
        let (&[version], rest) = input.split_first_chunk().ok_or(EnvelopeError::Short("version"))?;
        if version != VERSION {
            return Err(EnvelopeError::Version(version));
        }
        let (&[kind, origin], rest) = rest.split_first_chunk().ok_or(EnvelopeError::Short("head"))?;
        let (origin, rest) = text("origin", usize::from(origin), rest)?;
        let (topic, rest) = name("topic", rest)?;
        let (event, rest) = name("event", rest)?;
        let payload = match kind {
            JSON => Payload::Json(checked_json(rest)?),
            BINARY => Payload::Binary(Bytes::copy_from_slice(rest)),
            kind => return Err(EnvelopeError::Kind(kind)),
        };
        Ok(Self { origin: origin.into(), topic: topic.into(), event: event.into(), payload })
    }

    /// Returns the name of the node that sent the envelope.
    ///
    /// An origin that starts with a zero byte is data for Wingbeat's internal use, not a node name.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Returns the topic to which the broadcast is delivered.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns the event.
    pub fn event(&self) -> &str {
        &self.event
    }

    /// Returns the payload.
    pub fn payload(&self) -> &Payload {
        &self.payload
    }
}

/// Reads a length of two bytes, and then a text of that length.
fn name<'a>(what: &'static str, input: &'a [u8]) -> Result<(&'a str, &'a [u8]), EnvelopeError> {
    let (&len, rest) = input.split_first_chunk().ok_or(EnvelopeError::Short(what))?;
    text(what, usize::from(u16::from_be_bytes(len)), rest)
}

fn text<'a>(what: &'static str, len: usize, input: &'a [u8]) -> Result<(&'a str, &'a [u8]), EnvelopeError> {
    let (text, rest) = input.split_at_checked(len).ok_or(EnvelopeError::Short(what))?;
    let text = std::str::from_utf8(text).map_err(|_| EnvelopeError::InvalidUtf8(what))?;
    Ok((text, rest))
}

/// Checks that the payload is JSON, even though another node wrote it, because it becomes part of the clients' frames.
pub(crate) fn checked_json(input: &[u8]) -> Result<Box<RawValue>, EnvelopeError> {
    let text = str::from_utf8(input).map_err(|_| EnvelopeError::Payload)?;
    // The scan refuses JSON beyond the limits for clients, but an application in Rust may broadcast it.
    let json = scan_json(text).or_else(|| serde_json::from_str(text).ok()).ok_or(EnvelopeError::Payload)?;
    Ok(json.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: usize = 1 << 20;

    fn json(text: &str) -> Box<RawValue> {
        RawValue::from_string(text.to_owned()).unwrap()
    }

    #[test]
    fn what_is_written_is_read() {
        let object = json(r#"{"m":"żółć","n":1.0}"#);
        for payload in [PayloadRef::Json(&object), PayloadRef::Binary(&[0, 255, 7]), PayloadRef::Binary(&[])] {
            for (origin, topic, event) in [("a", "room:1", "shout"), ("", "", ""), ("ż", "☃:1", "é")] {
                let bytes = Envelope::encode(origin, topic, event, payload, MAX).unwrap();
                let envelope = Envelope::decode(&bytes, MAX).unwrap();
                assert_eq!((envelope.origin(), envelope.topic(), envelope.event()), (origin, topic, event));
                assert_eq!(envelope.payload().as_json(), payload.to_payload().as_json());
                assert_eq!(envelope.payload().as_binary(), payload.to_payload().as_binary());
                for end in 0..bytes.len() {
                    let is_cut_in_bytes =
                        matches!(payload, PayloadRef::Binary(_)) && end >= bytes.len() - payload.len();
                    assert_eq!(Envelope::decode(&bytes[..end], MAX).is_ok(), is_cut_in_bytes, "cut at {end}");
                }
            }
        }
    }

    #[test]
    fn a_payload_may_exceed_the_limits_for_pushes() {
        for text in [r#"{"n":1e400}"#.to_owned(), format!(r#"{{"a":{}{}}}"#, "[".repeat(200), "]".repeat(200))] {
            assert_eq!(checked_json(text.as_bytes()).unwrap().get(), text);
        }
    }

    #[test]
    fn the_layout() {
        let bytes = Envelope::encode("n1", "t", "ev", PayloadRef::Binary(b"xy"), MAX).unwrap();
        assert_eq!(&bytes[..], b"\x01\x01\x02n1\x00\x01t\x00\x02evxy");
    }

    #[test]
    fn limits() {
        let long = "x".repeat(70_000);
        for (origin, topic, event) in [(&long[..256], "t", "e"), ("n", &long, "e"), ("n", "t", &long)] {
            assert!(Envelope::encode(origin, topic, event, PayloadRef::Binary(&[]), MAX).is_err());
        }
        let bytes = Envelope::encode("n", "t", "e", PayloadRef::Binary(&[0; 90]), 100).unwrap();
        assert_eq!(bytes.len(), 100);
        assert!(Envelope::encode("n", "t", "e", PayloadRef::Binary(&[0; 91]), 100).is_err());
        assert!(Envelope::decode(&bytes, 100).is_ok());
        assert!(matches!(Envelope::decode(&bytes, 99), Err(EnvelopeError::TooLarge(_))));
    }

    #[test]
    fn what_is_none_says_why() {
        for (bytes, expected) in [
            (&b""[..], "the envelope is cut short in its version"),
            (b"\x02\x00\x00", "expected an envelope of version 1, got version 2"),
            (b"\x01\x07\x00\x00\x00\x00\x00", "expected payload kind 0 or 1, got 7"),
            (b"\x01\x01\x01\xff\x00\x00\x00\x00", "the origin of the envelope is not UTF-8"),
            (b"\x01\x01\x00\x00\x05ab", "the envelope is cut short in its topic"),
            (b"\x01\x00\x00\x00\x00\x00\x00[1", "the payload of the envelope is malformed"),
            (b"\x01\x00\x00\x00\x00\x00\x00{}{}", "the payload of the envelope is malformed"),
        ] {
            assert_eq!(Envelope::decode(bytes, MAX).unwrap_err().to_string(), expected);
        }
    }
}
