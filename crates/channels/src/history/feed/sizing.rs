//! Keeps the shared log within its share of the broker, and the histories small enough for a checkpoint to fit.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Feed;
use crate::history::moment::Moment;
use crate::history::shared_log::broker::{LogCapacity, LogLimits};
use crate::history::shared_log::entry::HEAD_BYTES;
use crate::history::state::LogState;
use crate::history::summary::HistorySummary;

/// The age limit of a log that has revocations: about 30 years.
const AGE_WITH_REVOCATIONS: Duration = Duration::from_hours(10_000 * 24);

impl Feed {
    /// How much the shared log must keep for this node, and for all nodes that have announced their histories in the
    /// log. If the broker allows it, the size is at least `min_bytes`.
    pub(crate) fn log_limits(&self, min_bytes: usize, now: Moment) -> LogLimits {
        let mut state = self.state();
        let contents = state.contents(now);
        let mut limits = state.checkpoints.limits(&contents, min_bytes, now.instant);
        // A broker also drops old entries while no node runs that could write a revocation back. So once there are
        // revocations, the nodes trim old entries themselves.
        if state.copies.as_ref().is_some_and(|copies| copies.revocations().is_in_use()) {
            limits.max_age = limits.max_age.max(AGE_WITH_REVOCATIONS);
        }
        limits
    }

    pub(crate) fn share_bytes(&self) -> usize {
        self.state().checkpoints.share_bytes()
    }

    /// The most bytes of histories and revocations that fit into the log's share.
    pub(crate) fn max_content_bytes(&self) -> u64 {
        self.state().checkpoints.largest_segment()
    }

    /// The most bytes of messages in one entry. The broker would refuse a larger one, or it could push the checkpoints
    /// out of the log.
    pub(crate) fn max_entry_bytes(&self) -> usize {
        self.max_entry_bytes.load(Ordering::Relaxed)
    }

    /// The offset before which the broker should drop all entries now.
    pub(in crate::history) fn trim_offset(&self, running: &[HistorySummary], now: Moment) -> Option<u64> {
        let mut state = self.state();
        let contents = state.contents(now);
        self.note_bytes(&state);
        state.checkpoints.trim_offset(&contents, running, now.instant)
    }

    pub(in crate::history) fn handle_capacity(&self, capacity: LogCapacity) {
        let mut state = self.state();
        state.checkpoints.share.capacity = capacity;
        self.fit_share(&mut state);
    }

    /// Call this when the histories have grown, or the share has changed.
    pub(super) fn fit_share(&self, state: &mut LogState) {
        let of_broker = state.checkpoints.share.capacity.entry_bytes.unwrap_or(usize::MAX).saturating_sub(HEAD_BYTES);
        let of_share = state.checkpoints.small_segment().unwrap_or(usize::MAX);
        self.max_entry_bytes.store(of_broker.min(of_share), Ordering::Relaxed);

        let evicted = state.shorten();
        if evicted > 0 {
            self.context.telemetry.shared_tally().history_evictions.add(evicted);
        }
        if evicted > 0 && !self.has_shortened.swap(true, Ordering::Relaxed) {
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
