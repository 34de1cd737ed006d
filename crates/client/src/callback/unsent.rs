//! The infos and messages that a client has accepted and could not send. This file does no IO.

use std::collections::VecDeque;

use wingbeat_websocket::{Message, OwnedMessage};

/// The unsent work that a client passes to [`handle_unsent`](super::Client::handle_unsent).
///
/// At least one of the two lists is not empty. Both are in their original order, and all `messages` are older than the
/// `infos`.
#[derive(Debug)]
#[non_exhaustive]
pub struct Unsent<I> {
    /// The messages that [`handle_info`](super::Client::handle_info) sent, but that were not written when their
    /// connection ended. The server may still have received the first ones, mainly over TLS, which has its own buffer.
    pub messages: Vec<OwnedMessage>,
    /// The info messages that never reached `handle_info`. Empty unless the client is ending.
    pub infos: Vec<I>,
}

/// Copies of the messages of `handle_info`, until they are written. The output itself is masked and perhaps compressed.
#[derive(Default)]
pub(super) struct UnwrittenMessages {
    /// Each message, after the position in the output at which it ends.
    messages: VecDeque<(u64, OwnedMessage)>,
    bytes: usize,
}

impl UnwrittenMessages {
    pub(super) fn push(&mut self, until: u64, message: Message<'_>) {
        self.bytes += size(message);
        self.messages.push_back((until, message.into()));
    }

    /// Forgets the messages that end at or before the position `written`.
    pub(super) fn handle_written(&mut self, written: u64) {
        while let Some((until, message)) = self.messages.front()
            && *until <= written
        {
            self.bytes -= size(message.as_message());
            self.messages.pop_front();
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn into_messages(self) -> Vec<OwnedMessage> {
        self.messages.into_iter().map(|(_, message)| message).collect()
    }
}

/// The memory that the copy of a message takes. An empty message takes some, too.
fn size(message: Message<'_>) -> usize {
    message.as_bytes().len() + size_of::<(u64, OwnedMessage)>()
}
