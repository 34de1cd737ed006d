//! A message for a long-poll client, which shares its memory with the other receivers if it is large.
//!
//! The *beginning* holds the bytes that only this client gets. The *rest* points into a stored frame, of which all
//! receivers of a broadcast share one copy.

use std::sync::Arc;

use wingbeat_websocket::{Message, OwnedMessage};

use crate::budget::output::StoredFrame;

/// For long polling: a message that consists of a beginning of its own and a shared rest. Either may be empty.
#[derive(Debug)]
pub struct SharedMessage {
    pub(super) beginning: OwnedMessage,
    /// The frame, and where the rest begins in it.
    pub(super) rest: Option<(Arc<StoredFrame>, usize)>,
}

impl SharedMessage {
    /// The beginning, which also says whether the message is text.
    #[must_use]
    pub fn beginning(&self) -> Message<'_> {
        self.beginning.as_message()
    }

    /// The bytes after the beginning. For a text message, they are UTF-8.
    #[must_use]
    pub fn rest(&self) -> &[u8] {
        self.rest.as_ref().map_or(&[], |(frame, start)| &frame.bytes[*start..])
    }

    /// The size of the whole message.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.beginning().as_bytes().len() + self.rest().len()
    }

    /// The size of the rest in a response. `measure` runs once for all receivers.
    pub fn measure_rest(&self, measure: fn(&[u8]) -> usize) -> usize {
        self.frame().map_or(0, |frame| *frame.polled_bytes.get_or_init(|| measure(self.rest())))
    }

    pub(super) fn frame(&self) -> Option<&Arc<StoredFrame>> {
        self.rest.as_ref().map(|(frame, _)| frame)
    }
}

impl From<OwnedMessage> for SharedMessage {
    fn from(beginning: OwnedMessage) -> Self {
        Self { beginning, rest: None }
    }
}
