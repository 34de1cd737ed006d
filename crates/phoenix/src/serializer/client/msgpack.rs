//! MessagePack, from the client's side. The format is described in `serializer/msgpack.rs`.

use alloc::vec::Vec;

use super::{ClientSerializer, incoming};
use crate::error::{DecodeError, EncodeError};
use crate::incoming::Incoming;
use crate::message::Message;
use crate::serializer::{Msgpack, Serializer, msgpack};

impl ClientSerializer for Msgpack {
    fn read_text<'a>(&self, _: &'a str, _: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError> {
        Err(DecodeError::Kind("text"))
    }

    /// Reads a MessagePack frame. Fails for a reply whose response is bytes: the response is nested in the payload,
    /// which is converted to JSON, and JSON has no bytes.
    fn read_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Incoming<'a>, DecodeError> {
        incoming(self.decode_binary(bytes, scratch)?)
    }

    fn write(&self, message: &Message<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        msgpack::write_message(message, output)
    }

    /// Always returns `true`, because MessagePack is sent only in binary frames.
    fn writes_binary(&self, _: &Message<'_>) -> bool {
        true
    }
}
