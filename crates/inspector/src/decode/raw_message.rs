//! The input of decoders: the sender of a message, its kind, and its first [`MAX_DECODED_BYTES`], so the end may be
//! missing. The module also has helper functions that read JSON.

use serde_json::{Map, Value};
use wingbeat_websocket::MessageKind;

use super::MAX_DECODED_BYTES;
use crate::record::{Message, Side};

/// A JSON object.
pub(super) type JsonObject = Map<String, Value>;

/// A message to decode, with its sender.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawMessage<'a> {
    pub(super) from: Side,
    pub(super) kind: MessageKind,
    pub(super) bytes: &'a [u8],
}

impl<'a> RawMessage<'a> {
    pub(super) fn new(from: Side, message: &'a Message) -> Self {
        let bytes = &message.payload[..message.payload.len().min(MAX_DECODED_BYTES)];
        Self { from, kind: message.kind, bytes }
    }

    /// The text of a text message. If the message was cut within a character, that character is left out.
    pub(super) fn text(self) -> Option<&'a str> {
        if self.kind != MessageKind::Text {
            return None;
        }
        match std::str::from_utf8(self.bytes) {
            Ok(text) => Some(text),
            Err(error) if error.error_len().is_some() => None,
            Err(error) => std::str::from_utf8(&self.bytes[..error.valid_up_to()]).ok(),
        }
    }

    /// The message as a JSON object, whether it was sent as text or binary data.
    pub(super) fn object(self) -> Option<JsonObject> {
        serde_json::from_slice(self.bytes).ok()
    }
}

#[cfg(test)]
impl<'a> RawMessage<'a> {
    pub(super) fn by_client(bytes: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { from: Side::Client, kind: MessageKind::Text, bytes: bytes.as_ref() }
    }

    pub(super) fn by_server(bytes: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { from: Side::Server, ..Self::by_client(bytes) }
    }

    pub(super) fn binary(self) -> Self {
        Self { kind: MessageKind::Binary, ..self }
    }
}

/// Converts a JSON value to a string, for use as an id or a name: a string stays unchanged, other values become their
/// JSON text. `None` for `null`.
pub(super) fn name(value: Option<&Value>) -> Option<String> {
    match value? {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

/// The field with this name, if it is text.
pub(super) fn text<'o>(object: &'o JsonObject, key: &str) -> Option<&'o str> {
    object.get(key)?.as_str()
}

/// Parses JSON that is contained in a string. Other values stay unchanged.
pub(super) fn parse_embedded_json(value: Value) -> Value {
    let embedded = value.as_str().filter(|text| text.starts_with(['{', '[']));
    embedded.and_then(|text| serde_json::from_str(text).ok()).unwrap_or(value)
}
