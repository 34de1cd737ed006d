//! Version 2, from the client's side: JSON arrays, and binary frames for binary payloads (protocol.md, "Version 2" and
//! "Binary frames"). Frames are written without spaces, because the server decodes them faster.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use serde_json::value::RawValue;

use super::{ClientSerializer, incoming, v2_binary};
use crate::error::{DecodeError, EncodeError};
use crate::incoming::{Incoming, RawPayload};
use crate::message::{Message, events};
use crate::payload::PayloadRef;
use crate::serializer::{V2Json, json, v2_json};

impl ClientSerializer for V2Json {
    fn read_text<'a>(&self, text: &'a str, _: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError> {
        match read_plain(text) {
            Some(plain) => Ok(plain),
            None => incoming(v2_json::decode(text)?),
        }
    }

    fn read_binary<'a>(&self, bytes: &'a [u8], _: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError> {
        v2_binary::read(bytes)
    }

    fn write(&self, message: &Message<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let payload = match message.payload {
            PayloadRef::Binary(bytes) => return v2_binary::write(message, bytes, output),
            PayloadRef::Json(payload) => payload.get(),
        };
        output.push(b'[');
        json::write_ref(output, &message.join_ref);
        output.push(b',');
        json::write_ref(output, &message.message_ref);
        output.push(b',');
        json::write_name(output, &message.topic);
        output.push(b',');
        json::write_name(output, &message.event);
        output.push(b',');
        output.extend_from_slice(payload.as_bytes());
        output.push(b']');
        Ok(())
    }
}

/// A faster decoder for the frames that Phoenix and Wingbeat usually send: no spaces, and no escapes before the
/// payload. The payload is not checked. `None` if `text` has another form; it may still be a valid message.
fn read_plain(text: &str) -> Option<Incoming<'_>> {
    let (join_ref, rest) = v2_json::plain_item(text.strip_prefix('[')?)?;
    let (message_ref, rest) = v2_json::plain_item(rest)?;
    let (topic, rest) = v2_json::plain_item(rest)?;
    let (event, rest) = v2_json::plain_item(rest)?;
    let payload = rest.strip_suffix(']').filter(|payload| !payload.is_empty())?;
    let event = unquoted(event)?;
    let (status, payload) = if event == events::REPLY {
        let (status, response) = plain_reply(payload)?;
        (Some(status), response)
    } else {
        (None, payload)
    };
    Some(Incoming {
        join_ref: unquoted(join_ref).map(Cow::Borrowed),
        message_ref: unquoted(message_ref).map(Cow::Borrowed),
        topic: Cow::Borrowed(unquoted(topic)?),
        event: Cow::Borrowed(event),
        status: status.map(Cow::Borrowed),
        payload: RawPayload::from_text(payload),
        head: status.is_none().then(|| &text[..text.len() - rest.len()]),
    })
}

/// Reads `{"response":…,"status":"…"}`, as Phoenix and Wingbeat write it. Returns status and response. The response
/// must be exactly one value: otherwise the last `"status"` belongs to an inner object.
fn plain_reply(payload: &str) -> Option<(&str, &str)> {
    let rest = payload.strip_prefix("{\"response\":")?.strip_suffix("\"}")?;
    let (before, status) = rest.split_at(rest.rfind('"')? + 1);
    let response = before.strip_suffix(",\"status\":\"")?;
    let is_plain = !status.contains('\\') && serde_json::from_str::<&RawValue>(response).is_ok();
    is_plain.then_some((status, response))
}

/// The text of a string without escapes; `None` for `null`.
fn unquoted(item: &str) -> Option<&str> {
    item.strip_prefix('"')?.strip_suffix('"')
}
