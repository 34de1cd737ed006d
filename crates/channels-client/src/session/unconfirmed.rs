//! The output of a WebSocket that may still be on its way. The kernel does not show what has reached the server, but a
//! reply does: it confirms its message, and all that were sent before.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::long_poll::upload_time;
use crate::system::Instant;

/// How many messages are remembered. The reply to an older one confirms nothing, which only makes a probe wait longer.
const MAX_MESSAGES: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct UnconfirmedOutput {
    sent_bytes: u64,
    /// The value of `sent_bytes` after each recent message, by its ref. Messages are not always sent in the order of
    /// their refs.
    ends: BTreeMap<u64, u64>,
    /// When all output has arrived, even on the slowest supported network.
    arrives_by: Option<Instant>,
}

impl UnconfirmedOutput {
    pub(super) fn add(&mut self, message_ref: u64, bytes: usize, now: Instant) {
        self.sent_bytes += bytes as u64;
        if self.ends.len() == MAX_MESSAGES {
            self.ends.pop_first();
        }
        self.ends.insert(message_ref, self.sent_bytes);
        self.arrives_by = now.checked_add(self.time_left(now).saturating_add(upload_time(bytes)));
    }

    pub(super) fn handle_reply(&mut self, message_ref: u64, now: Instant) {
        if let Some(end) = self.ends.remove(&message_ref)
            && let Ok(later_bytes) = usize::try_from(self.sent_bytes - end)
        {
            self.arrives_by = now.checked_add(self.time_left(now).min(upload_time(later_bytes)));
        }
    }

    /// How long the output may still take.
    pub(super) fn time_left(&self, now: Instant) -> Duration {
        self.arrives_by.map_or(Duration::ZERO, |at| at.saturating_duration_since(now))
    }
}
