//! Keeps the shared log within its share of the broker, and the histories small enough for a checkpoint to fit.

use std::sync::atomic::Ordering;
use std::time::Instant;

use super::Feed;
use crate::history::entry::HEAD_BYTES;
use crate::history::log::{LogCapacity, LogLimits};
use crate::history::moment::Moment;
use crate::history::state::LogState;

impl Feed {
    /// How much the shared log must keep for this node, and for all nodes that have announced their histories in the
    /// log.
    pub(crate) fn log_limits(&self, now: Moment) -> LogLimits {
        let mut state = self.state();
        let contents = state.contents(now);
        state.checkpoints.limits(&contents, now.instant)
    }

    /// The most bytes of messages in one entry. The broker would refuse a larger one, or it could push the checkpoints
    /// out of the log.
    pub(crate) fn max_entry_bytes(&self) -> usize {
        self.max_entry_bytes.load(Ordering::Relaxed)
    }

    /// Whether the outbox must hold broadcasts back until a checkpoint is complete.
    pub(crate) fn holds_broadcasts(&self, now: Instant) -> bool {
        self.state().checkpoints.is_overdue(now)
    }

    /// The broker has answered the call to drop the entries before the offset `first`.
    pub(crate) fn handle_trimmed(&self, first: u64) {
        self.state().checkpoints.handle_trimmed(first);
    }

    /// The offset before which the broker should drop all entries now.
    pub(in crate::history) fn trim_offset(&self, now: Moment) -> Option<u64> {
        let mut state = self.state();
        state.check_revocations(now.instant);
        let contents = state.contents(now);
        self.note_bytes(&state);
        state.checkpoints.trim_offset(&contents, now.instant).filter(|_| self.is_settled())
    }

    pub(in crate::history) fn handle_capacity(&self, capacity: LogCapacity) {
        let mut state = self.state();
        state.checkpoints.share.capacity = capacity;
        self.fit_share(&mut state);
    }

    /// Call this when the histories have grown, or the share has changed.
    pub(super) fn fit_share(&self, state: &mut LogState) {
        let of_broker = state.checkpoints.share.capacity.entry_bytes.unwrap_or(usize::MAX).saturating_sub(HEAD_BYTES);
        self.max_entry_bytes
            .store(of_broker.min(state.checkpoints.small_window().unwrap_or(usize::MAX)), Ordering::Relaxed);
        if state.shorten() && !self.has_shortened.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                share_bytes = state.checkpoints.share_bytes(),
                needed_bytes = state.checkpoints.needed().max_bytes,
                "the shared log is too small for the histories, so they drop their oldest messages early, and more \
                 clients are told of a gap. Give the broker more space, or set WINGBEAT_SHARED_LOG_SIZE"
            );
        }
        self.note_bytes(state);
    }
}
