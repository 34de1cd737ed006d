//! The client's side of each serializer: writes messages to a server, and reads its frames. A reply arrives as one
//! payload, which is split into status and response here.

#[cfg(feature = "msgpack")]
mod msgpack;
mod v1_json;
mod v2_binary;
mod v2_json;

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;
use serde::Deserialize;
use serde::de;
use serde_json::value::RawValue;

use crate::error::{DecodeError, EncodeError};
use crate::incoming::{Incoming, RawPayload};
use crate::message::{Message, events};

/// Encodes a client's messages and decodes the server's frames.
///
/// ```
/// use wingbeat_phoenix::{ClientSerializer, V2Json};
///
/// let frame = r#"["1","1","room:lobby","phx_reply",{"response":{},"status":"ok"}]"#;
/// let mut scratch = Vec::new();
/// let reply = V2Json.read_text(frame, &mut scratch)?;
/// assert_eq!((&*reply.topic, reply.status.as_deref()), ("room:lobby", Some("ok")));
/// # Ok::<_, wingbeat_phoenix::DecodeError>(())
/// ```
///
/// All serializers in this crate implement both this trait and [`Serializer`](super::Serializer). The two traits use
/// different method names, so you can import both. The `scratch` buffer avoids allocations in the same way in both.
pub trait ClientSerializer: Any + fmt::Debug + Send + Sync {
    /// Reads a text frame.
    ///
    /// # Errors
    /// Returns an error if the frame is malformed, or this serializer does not support text frames. An invalid payload
    /// may be an error only when the application reads it.
    fn read_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError>;

    /// Reads a binary frame.
    ///
    /// # Errors
    /// Returns an error if the frame is malformed, or this serializer does not support binary frames.
    fn read_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError>;

    /// Appends the content of one frame. [`writes_binary`](Self::writes_binary) says whether to send it as text or
    /// binary.
    ///
    /// # Errors
    /// Returns an error if the protocol can't represent the message, in which case nothing is appended. See
    /// [`EncodeError`].
    fn write(&self, message: &Message<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError>;

    /// Returns whether `message` must be sent as a binary frame. Default: only if its payload is bytes.
    fn writes_binary(&self, message: &Message<'_>) -> bool {
        message.payload.is_binary()
    }
}

/// Converts a message from a server, which a `Serializer` has decoded as if a client had sent it. That works because
/// the two directions have the same format, except that a reply's payload must be split into status and response.
fn incoming(message: Message<'_>) -> Result<Incoming<'_>, DecodeError> {
    let incoming = Incoming::from_message(message);
    let wrong = || DecodeError::Json(de::Error::custom("expected topic and event to be strings"));
    split_reply(incoming.ok_or_else(wrong)?)
}

/// Splits the payload of a reply into status and response.
fn split_reply(mut incoming: Incoming<'_>) -> Result<Incoming<'_>, DecodeError> {
    if incoming.event == events::REPLY && incoming.status.is_none() {
        let reply: ReplyPayload<'_> =
            incoming.payload.parse().map_err(|error| DecodeError::Json(de::Error::custom(error)))?;
        incoming.status = Some(reply.status);
        incoming.payload = RawPayload::from_text(reply.response.get());
    }
    Ok(incoming)
}

/// The payload of a `phx_reply`.
#[derive(Deserialize)]
struct ReplyPayload<'a> {
    #[serde(borrow)]
    status: Cow<'a, str>,
    #[serde(borrow, default = "null")]
    response: &'a RawValue,
}

fn null<'a>() -> &'a RawValue {
    RawValue::NULL
}

#[cfg(test)]
mod tests;
