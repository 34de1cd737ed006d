//! Serializers: one for each version of the protocol, which the client's `vsn` selects. Clients in many languages
//! depend on each detail of these formats. The client's side is in `client`.

mod client;
mod json;
#[cfg(feature = "msgpack")]
pub(crate) mod msgpack;
#[cfg(feature = "msgpack")]
mod transcode;
mod v1_json;
mod v2_binary;
mod v2_json;

use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

pub use client::ClientSerializer;
#[cfg(feature = "msgpack")]
pub use msgpack::Msgpack;
pub use v1_json::V1Json;
pub use v2_json::V2Json;

use crate::error::{DecodeError, EncodeError};
use crate::message::{Message, Outgoing};
use crate::reference::Ref;
use crate::unchecked::UncheckedMessage;

/// Decodes frames from clients and encodes the server's messages.
///
/// ```
/// use wingbeat_phoenix::{Outgoing, Payload, Serializer, V2Json};
///
/// let mut scratch = Vec::new();
/// let message = V2Json.decode_text(r#"["1","2","room:lobby","echo",{"a":1}]"#, &mut scratch)?;
/// assert_eq!(message.event.as_str(), Some("echo"));
///
/// let payload = message.payload.to_payload();
/// let reply = Outgoing::Reply {
///     join_ref: message.join_ref,
///     message_ref: message.message_ref,
///     topic: &message.topic,
///     status: "ok",
///     payload: Some(&payload),
/// };
/// let mut frame = Vec::new();
/// V2Json.encode(&reply, &mut frame)?;
/// assert_eq!(frame, br#"["1","2","room:lobby","phx_reply",{"response":{"a":1},"status":"ok"}]"#);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// A serializer is stateless, so all connections share one.
///
/// To avoid allocations, pass the same `scratch` buffer to each call. Formats other than JSON are converted to JSON in
/// this buffer, and the decoded message borrows from it. Its previous contents are ignored.
pub trait Serializer: Any + fmt::Debug + Send + Sync {
    /// Reads a text frame.
    ///
    /// # Errors
    /// Returns an error if the frame is malformed, or this serializer does not support text frames.
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError>;

    /// Reads a text frame without checking its payload, or `None` if the serializer has no such fast path for this
    /// frame. If the result passes its [`scan`](UncheckedMessage::scan), it must equal the message that
    /// [`decode_text`](Self::decode_text) returns. Default: `None`.
    fn decode_unchecked<'a>(&self, _text: &'a str) -> Option<UncheckedMessage<'a>> {
        None
    }

    /// Reads a binary frame.
    ///
    /// # Errors
    /// Returns an error if the frame is malformed, or this serializer does not support binary frames.
    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError>;

    /// Appends the content of one frame. [`is_binary`](Self::is_binary) says whether to send it as text or binary.
    ///
    /// # Errors
    /// Returns an error if the protocol can't represent the message, in which case nothing is appended. See
    /// [`EncodeError`].
    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError>;

    /// Returns whether `outgoing` must be sent as a binary frame. Default: only if its payload is bytes (protocol.md,
    /// "Binary frames").
    fn is_binary(&self, outgoing: &Outgoing<'_>) -> bool {
        outgoing.has_binary_payload()
    }

    /// Returns whether [`encode_at`](Self::encode_at) writes a broadcast's position in the history. If not, the server
    /// sends the position in a separate message, [`events::HISTORY`](crate::events::HISTORY). Default: `false`.
    fn carries_position(&self, outgoing: &Outgoing<'_>) -> bool {
        let _ = outgoing;
        false
    }

    /// Like [`encode`](Self::encode), but for a broadcast that has a position in the history of its topic. If
    /// [`carries_position`](Self::carries_position) is true, the position is written instead of the ref. Default:
    /// `encode`.
    ///
    /// # Errors
    /// Returns the same errors as [`encode`](Self::encode).
    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let _ = position;
        self.encode(outgoing, output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Payload;

    #[test]
    fn a_position_is_written_in_place_of_the_ref() {
        let position = Ref::from_json(r#""@k3.61.0""#);
        let (json, bytes) =
            (Payload::json(&serde_json::json!({ "a": 1 })).unwrap(), Payload::Binary((&[7][..]).into()));
        let encode = |serializer: &dyn Serializer, payload| {
            let (outgoing, mut output) = (Outgoing::Broadcast { topic: "t", event: "e", payload }, Vec::new());
            serializer.encode_at(&outgoing, &position, &mut output).unwrap();
            (serializer.carries_position(&outgoing), output)
        };
        let v1 = br#"{"event":"e","payload":{"a":1},"ref":"@k3.61.0","topic":"t"}"#;
        assert_eq!(encode(&V1Json, &json), (true, v1.to_vec()));
        assert_eq!(encode(&V2Json, &json), (true, br#"[null,"@k3.61.0","t","e",{"a":1}]"#.to_vec()));
        assert_eq!(encode(&V2Json, &bytes), (false, b"\x02\x01\x01te\x07".to_vec()), "there is no space");
        assert_eq!(encode(&Msgpack, &bytes), (true, b"\x95\xc0\xa8@k3.61.0\xa1t\xa1e\xc4\x01\x07".to_vec()));
    }
}
