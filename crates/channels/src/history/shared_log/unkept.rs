//! The messages in the shared log that no history keeps, such as a `disconnect` from SQL. This file does no IO.
//!
//! A node that reads the log from its start delivers no message of a history, and sends its clients a gap instead. No
//! gap covers the messages that no history keeps. So the node delivers such a message if it is newer than the last one
//! that the node had read. If the log has dropped some of them, the node has [fallen
//! behind](crate::history::Loss::Behind), and closes the clients that they could concern.

use std::time::SystemTime;

/// Decides by their time which of the log's messages without a history are new to this node; see the [module](self).
#[derive(Debug)]
pub(in crate::history) struct UnkeptFilter {
    newest: SystemTime,
    /// The time of the newest message that the node had read when it began to read the log from the start. Messages are
    /// compared with this fixed time instead of `newest`, because many messages can have the same time.
    missed_after: SystemTime,
}

impl UnkeptFilter {
    pub(in crate::history) fn since(start: SystemTime) -> Self {
        Self { newest: start, missed_after: start }
    }

    pub(in crate::history) fn handle_restart(&mut self) {
        self.missed_after = self.newest;
    }

    pub(in crate::history) fn is_new(&self, sent_at: SystemTime) -> bool {
        sent_at > self.missed_after
    }

    /// Returns whether the node reads this message for the first time, and was running when it was sent.
    pub(in crate::history) fn handle_message(&mut self, sent_at: SystemTime) -> bool {
        self.newest = self.newest.max(sent_at);
        self.is_new(sent_at)
    }
}
