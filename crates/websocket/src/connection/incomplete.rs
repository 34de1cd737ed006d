//! Lets `wingbeat-transport` look at the incomplete message, so that it can plan the message's memory.

use super::Connection;
use crate::assembler::{AssembledMessage, Assembler};
use crate::message::Received;

#[doc(hidden)]
impl Connection {
    /// The memory of the incomplete message, in bytes.
    pub fn buffer_bytes(&self) -> usize {
        self.incomplete().map_or(0, Assembler::buffer_bytes)
    }

    /// How much of the incomplete message has arrived, in bytes.
    pub fn received_bytes(&self) -> usize {
        self.incomplete().map_or(0, Assembler::received_bytes)
    }

    /// The size in bytes that the incomplete message will have when its current frame is complete.
    pub fn announced_bytes(&self) -> usize {
        self.incomplete().map_or(0, Assembler::announced_bytes)
    }

    /// The largest size that the incomplete message can reach, in bytes.
    pub fn possible_bytes(&self) -> usize {
        let known = self.incomplete().filter(|message| message.is_in_last_frame());
        known.map_or(self.limits.max_message_bytes, Assembler::announced_bytes)
    }

    /// If exactly `bytes` of the incomplete message are missing, skips them, and returns the beginning of the message.
    /// The message must not be compressed, and its beginning must not end inside a character.
    pub fn skip_rest(&mut self, bytes: usize) -> Option<Received<'static>> {
        if self.possible_bytes() != self.received_bytes() + bytes {
            return None;
        }
        match self.take_message()?.finish().ok()? {
            AssembledMessage::Whole(beginning) => Some(beginning),
            AssembledMessage::Deflated(..) => None,
        }
    }

    fn incomplete(&self) -> Option<&Assembler> {
        self.heap.as_ref()?.message.as_ref()
    }
}
