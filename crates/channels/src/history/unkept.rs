//! The messages in the shared log that no history keeps, such as a `disconnect` from SQL.
//!
//! A node that reads the log from its start delivers no message of a history, and tells its clients of a gap instead.
//! Nothing would tell them of these messages. So the node delivers those that are newer than the last one it had.
//! If the log has dropped some of them, the node has [fallen behind](super::Loss::Behind), and closes its clients.

use std::time::{Duration, SystemTime};

/// How long the log keeps these messages, unless it is full.
pub(crate) const KEPT_FOR: Duration = Duration::from_secs(300);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Unkept {
    newest: SystemTime,
    /// `newest` when the node began to read from the start. Many messages can have the same time.
    missed_after: SystemTime,
}

impl Unkept {
    pub(super) fn since(start: SystemTime) -> Self {
        Self { newest: start, missed_after: start }
    }

    pub(super) fn handle_restart(&mut self) {
        self.missed_after = self.newest;
    }

    pub(super) fn is_new(&self, sent_at: SystemTime) -> bool {
        sent_at > self.missed_after
    }

    /// Returns whether the node reads this message for the first time, and was running when it was sent.
    pub(super) fn handle_message(&mut self, sent_at: SystemTime) -> bool {
        self.newest = self.newest.max(sent_at);
        self.is_new(sent_at)
    }
}
