//! Version 1, from the client's side: JSON objects with the same keys in both directions (protocol.md, "Version 1").

use alloc::vec::Vec;

use super::{ClientSerializer, incoming};
use crate::error::{DecodeError, EncodeError};
use crate::incoming::Incoming;
use crate::message::Message;
use crate::payload::PayloadRef;
use crate::serializer::{Serializer, V1Json, json};

impl ClientSerializer for V1Json {
    fn read_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError> {
        incoming(self.decode_text(text, scratch)?)
    }

    fn read_binary<'a>(&self, _: &'a [u8], _: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError> {
        Err(DecodeError::Kind("binary"))
    }

    /// Also writes `join_ref`: a Phoenix server reads it in version 1, although it never sends one.
    fn write(&self, message: &Message<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let PayloadRef::Json(payload) = message.payload else { return Err(EncodeError::Binary) };
        output.extend_from_slice(b"{\"topic\":");
        json::write_name(output, &message.topic);
        output.extend_from_slice(b",\"event\":");
        json::write_name(output, &message.event);
        output.extend_from_slice(b",\"payload\":");
        output.extend_from_slice(payload.get().as_bytes());
        output.extend_from_slice(b",\"ref\":");
        json::write_ref(output, &message.message_ref);
        if !message.join_ref.is_null() {
            output.extend_from_slice(b",\"join_ref\":");
            json::write_ref(output, &message.join_ref);
        }
        output.push(b'}');
        Ok(())
    }
}
