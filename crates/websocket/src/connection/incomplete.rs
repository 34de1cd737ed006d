//! Lets `wingbeat-transport` look at the incomplete message, so that it can plan the message's memory.

use super::{ClosingState, Connection};
use crate::assembler::{AssembledMessage, Assembler};
use crate::message::Received;

/// Measures, skips or drops the message that a [`Connection`] has received only in part.
pub trait IncompleteMessage {
    /// The memory of the incomplete message, in bytes.
    fn buffer_bytes(&self) -> usize;

    /// How much of the incomplete message has arrived, in bytes.
    fn received_bytes(&self) -> usize;

    /// The size in bytes that the incomplete message will have when its current frame is complete.
    fn announced_bytes(&self) -> usize;

    /// The largest size that the incomplete message can reach, in bytes.
    fn possible_bytes(&self) -> usize;

    /// If exactly `bytes` of the incomplete message are missing, skips them, and returns the beginning of the message.
    /// The message must not be compressed, and its beginning must not end inside a character.
    fn skip_rest(&mut self, bytes: usize) -> Option<Received<'static>>;

    /// Whether a new message has begun since the last call, and is still incomplete. A caller with a clock can use this
    /// to limit the time that one message may take.
    fn take_begun(&mut self) -> bool;

    /// Frees an incomplete message. Nothing more is read or written.
    fn abandon(&mut self);
}

impl IncompleteMessage for Connection {
    fn buffer_bytes(&self) -> usize {
        self.incomplete().map_or(0, Assembler::buffer_bytes)
    }

    fn received_bytes(&self) -> usize {
        self.incomplete().map_or(0, Assembler::received_bytes)
    }

    fn announced_bytes(&self) -> usize {
        self.incomplete().map_or(0, Assembler::announced_bytes)
    }

    fn possible_bytes(&self) -> usize {
        let known = self.incomplete().filter(|message| message.is_in_last_frame());
        known.map_or(self.limits.max_message_bytes, Assembler::announced_bytes)
    }

    fn skip_rest(&mut self, bytes: usize) -> Option<Received<'static>> {
        if self.possible_bytes() != self.received_bytes() + bytes {
            return None;
        }
        match self.take_message()?.finish().ok()? {
            AssembledMessage::Whole(beginning) => Some(beginning),
            AssembledMessage::Deflated(..) => None,
        }
    }

    fn take_begun(&mut self) -> bool {
        self.heap.as_mut().is_some_and(|heap| heap.message.is_some() && core::mem::take(&mut heap.has_begun))
    }

    fn abandon(&mut self) {
        self.closing = ClosingState::Done;
        self.heap = None;
    }
}

impl Connection {
    fn incomplete(&self) -> Option<&Assembler> {
        self.heap.as_ref()?.message.as_ref()
    }
}
