//! Input for the server and the client, which own the buffers that a connection reads, and so can save copies.

use alloc::vec::Vec;

use super::{ClosingState, Connection};
use crate::assembler::{AssembledMessage, AssemblyProgress};
use crate::error::ProtocolError;
use crate::header::{Header, WholeFrame};
use crate::message::{Message, MessageKind, Received};
use crate::opcode::Opcode;
use crate::utf8;

/// Variants of [`Connection::handle_input`] that work directly on the buffers of the caller.
pub trait DirectInput {
    /// A faster [`handle_input`](Connection::handle_input) for the most frequent case: a complete, uncompressed message of at
    /// most 65,535 bytes from a client, in one frame that begins at offset `at` of `input`.
    ///
    /// Returns the message, the offset of its end, and all of `input`, in which the message is now unmasked. Returns
    /// `None` in all other cases; then nothing was read, and `handle_input` must be called.
    ///
    /// # Errors
    ///
    /// A text message is not UTF-8. Call [`fail`](Connection::fail), write the output, and close the TCP connection.
    #[allow(clippy::type_complexity)]
    fn handle_whole<'a>(
        &mut self,
        input: &'a mut [u8],
        at: usize,
    ) -> Result<Option<(Message<'a>, usize, &'a [u8])>, ProtocolError>;

    /// Returns memory for the rest of a large frame, if one is incomplete. To save a copy, read from the socket into
    /// this memory, then call [`handle_payload`](Self::handle_payload). If you read into another buffer, pass the bytes
    /// to [`handle_input`](Connection::handle_input). `lend` provides memory, as for
    /// [`handle_input_lending`](Self::handle_input_lending).
    fn payload_space(&mut self, lend: &mut dyn FnMut(usize) -> Vec<u8>) -> Option<&mut [u8]>;

    /// Call this after `count` bytes were read into the [`payload_space`](Self::payload_space). Returns the message
    /// when it is complete.
    ///
    /// # Errors
    ///
    /// The peer broke the protocol. Call [`fail`](Connection::fail), write the output, and close the TCP connection.
    fn handle_payload(&mut self, count: usize) -> Result<Option<Received<'static>>, ProtocolError>;

    /// Like [`handle_input`](Connection::handle_input), but a large message that arrives in pieces is collected in memory
    /// from `lend`. `lend` gets the needed size in bytes. It returns a buffer that is at least as long, with any
    /// content, or an empty buffer.
    ///
    /// # Errors
    ///
    /// The peer broke the protocol or exceeded a limit. Call [`fail`](Connection::fail), write the output, and close the TCP
    /// connection.
    fn handle_input_lending<'a>(
        &mut self,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
        lend: &mut dyn FnMut(usize) -> Vec<u8>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError>;

    /// Whether no message is incomplete, and `input` begins with a whole Close frame.
    fn is_close_next(&self, input: &[u8]) -> bool;
}

impl DirectInput for Connection {
    #[inline]
    fn handle_whole<'a>(
        &mut self,
        input: &'a mut [u8],
        at: usize,
    ) -> Result<Option<(Message<'a>, usize, &'a [u8])>, ProtocolError> {
        let Some(frame) = input.get(at..).and_then(|input| WholeFrame::decode(input, self.role)) else {
            return Ok(None);
        };
        if !self.may_be_whole() || !self.allows_whole(frame) {
            return Ok(None);
        }
        let start = at + frame.header_bytes;
        let end = start + frame.payload_bytes;
        frame.mask.apply(&mut input[start..end]);
        let payload = &input[start..end];
        let message = match frame.kind {
            MessageKind::Binary => Message::Binary(payload),
            MessageKind::Text => match utf8::check(payload) {
                Some(text) => Message::Text(text),
                None => return Err(self.record_failure(ProtocolError::InvalidUtf8)),
            },
        };
        Ok(Some((message, end, input)))
    }

    fn payload_space(&mut self, lend: &mut dyn FnMut(usize) -> Vec<u8>) -> Option<&mut [u8]> {
        self.heap.as_mut()?.message.as_mut()?.space(lend)
    }

    fn handle_payload(&mut self, count: usize) -> Result<Option<Received<'static>>, ProtocolError> {
        let Some(assembler) = self.heap.as_mut().and_then(|heap| heap.message.as_mut()) else { return Ok(None) };
        let progress = assembler.take_read(count).map_err(|error| self.record_failure(error))?;
        let AssemblyProgress::Message = progress else { return Ok(None) };
        let Some(assembler) = self.take_message() else { return Ok(None) };
        match assembler.finish().map_err(|error| self.record_failure(error))? {
            AssembledMessage::Whole(received) => Ok(Some(received)),
            // This cannot occur, because `payload_space` returns no memory for a compressed message.
            AssembledMessage::Deflated(..) => Ok(None),
        }
    }

    #[inline(never)]
    fn handle_input_lending<'a>(
        &mut self,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
        lend: &mut dyn FnMut(usize) -> Vec<u8>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        match self.closing {
            ClosingState::Open | ClosingState::Sent => self
                .receive(input, output, lend, Self::inflate_without_pool)
                .map_err(|error| self.record_failure(error)),
            ClosingState::Failed | ClosingState::Done => Ok((input.len(), None)),
        }
    }

    fn is_close_next(&self, input: &[u8]) -> bool {
        !self.is_receiving()
            && Header::decode(input, self.role, false).ok().flatten().is_some_and(|header| {
                header.opcode == Opcode::Close && header.header_bytes + header.payload_bytes as usize <= input.len()
            })
    }
}
