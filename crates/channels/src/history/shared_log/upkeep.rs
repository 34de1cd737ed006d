//! Decides when a node asks the broker for its capacity, checks what the shared log still has, and trims the log.
//! These calls have a loop of their own, so that they delay neither appending nor reading. This file does no IO.
//!
//! The log's *bounds* are its first and last offset. To *trim* is to drop its oldest entries. The log's *share* is the
//! number of bytes that it may take in the broker. The reader is *in step* while it has read all old entries, and has
//! no reason to doubt that the broker still has the same log.

use std::time::{Duration, Instant};

use super::broker::LogBounds;
use crate::history::feed::Feed;

/// How often the node looks for entries to trim.
const TRIM_INTERVAL: Duration = Duration::from_secs(1);

/// How often the node checks whether the broker has dropped entries by itself. It also does after each checkpoint.
const BOUNDS_INTERVAL: Duration = Duration::from_secs(10);

const CAPACITY_INTERVAL: Duration = Duration::from_secs(30);

/// The next step of the loop that maintains the log. Pass the broker's answer to
/// [`LogNode::handle_upkeep`](super::node::LogNode::handle_upkeep).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpkeepStep {
    /// Ask for the capacity.
    Capacity,
    /// Ask for the bounds.
    Bounds,
    /// Drop the entries before this offset.
    Trim { first: u64 },
    /// Make the reader's current or next read fail.
    Interrupt,
    /// Wait until this time.
    Wait(Instant),
}

/// The timers of the log's maintenance; see the [module](self).
#[derive(Debug)]
pub(super) struct LogUpkeep {
    capacity_at: Instant,
    bounds_at: Instant,
    /// When to check next whether the log has entries to trim.
    trim_check_at: Instant,
    /// The size of the entries that the node has read since that was last checked.
    read_bytes: usize,
    /// Whether the broker has had its chance to name its capacity, so that the node can choose the log's limits.
    has_asked_capacity: bool,
    /// The offset of the newest checkpoint, and of the newest entry, when the node last asked for the bounds.
    checkpoint_when_asked: u64,
    last_when_asked: u64,
    /// Whether the broker has just shown that the log still has all that the node has read.
    may_trim: bool,
    /// Since when the reader has not been in step with the broker.
    paused_since: Option<Instant>,
}

impl LogUpkeep {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            capacity_at: now,
            bounds_at: now + BOUNDS_INTERVAL,
            trim_check_at: now,
            read_bytes: 0,
            has_asked_capacity: false,
            checkpoint_when_asked: 0,
            last_when_asked: 0,
            may_trim: false,
            paused_since: None,
        }
    }

    pub(super) fn has_asked_capacity(&self) -> bool {
        self.has_asked_capacity
    }

    /// Call this instead of [`poll_step`](Self::poll_step) while the reader is not in step.
    pub(super) fn pause(&mut self, now: Instant) -> UpkeepStep {
        self.cancel_trim();
        self.paused_since.get_or_insert(now);
        UpkeepStep::Wait(now + TRIM_INTERVAL)
    }

    pub(super) fn resume(&mut self) {
        self.paused_since = None;
    }

    /// For how long the reader has not been in step.
    pub(super) fn paused_for(&self, now: Instant) -> Duration {
        self.paused_since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Only the step right after the bounds may trim. Later, the broker may have another log.
    pub(super) fn cancel_trim(&mut self) {
        self.may_trim = false;
    }

    /// Makes the next step check whether to ask for the bounds.
    pub(super) fn end_wait(&mut self, now: Instant) {
        self.trim_check_at = now;
    }

    /// Returns the next step. `trim_offset` returns the offset before which the broker should drop all entries.
    pub(super) fn poll_step(
        &mut self,
        feed: &Feed,
        needs_bounds: bool,
        trim_offset: impl Fn() -> Option<u64>,
        now: Instant,
    ) -> UpkeepStep {
        if std::mem::take(&mut self.may_trim)
            && let Some(first) = trim_offset()
        {
            return UpkeepStep::Trim { first };
        }
        if self.capacity_at <= now {
            // This shorter delay applies if the call fails. `handle_capacity` replaces it with `CAPACITY_INTERVAL`.
            self.capacity_at = now + BOUNDS_INTERVAL;
            return UpkeepStep::Capacity;
        }
        if now < self.trim_check_at {
            return UpkeepStep::Wait(self.trim_check_at);
        }

        self.trim_check_at = now + TRIM_INTERVAL;
        self.read_bytes = 0;
        let checkpoint = feed.state().checkpoints.newest_checkpoint();
        let is_due = self.bounds_at <= now || needs_bounds;
        let has_entries_to_trim = trim_offset().is_some();
        let has_new_checkpoint = checkpoint != self.checkpoint_when_asked;
        if !(is_due || has_entries_to_trim || has_new_checkpoint) {
            return UpkeepStep::Wait(self.trim_check_at);
        }
        self.bounds_at = now + BOUNDS_INTERVAL;
        self.checkpoint_when_asked = checkpoint;
        self.last_when_asked = feed.read_offset();
        UpkeepStep::Bounds
    }

    /// Records that the node has read `bytes` from the log. Returns whether the loop must run now, to check for entries
    /// to trim. In a burst, that check must not wait for the timer, because some brokers drop entries only when a node
    /// trims.
    pub(super) fn handle_read(&mut self, bytes: usize, feed: &Feed, now: Instant) -> bool {
        self.read_bytes = self.read_bytes.saturating_add(bytes);
        if self.read_bytes > feed.share_bytes() / 16 {
            self.end_wait(now);
        }
        self.trim_check_at <= now
    }

    pub(super) fn handle_capacity(&mut self, now: Instant) {
        self.capacity_at = now + CAPACITY_INTERVAL;
        self.has_asked_capacity = true;
    }

    /// Returns whether the log still contains the last entry that the node has read. Only then may the node trim it.
    pub(super) fn handle_bounds(&mut self, bounds: LogBounds, read_offset: u64) -> bool {
        self.may_trim = self.last_when_asked <= bounds.last && bounds.first <= read_offset;
        self.may_trim
    }

    pub(super) fn handle_failure(&mut self) {
        self.has_asked_capacity = true;
    }

    /// The broker has refused an entry for lack of space, perhaps because its limit was lowered.
    pub(super) fn handle_full(&mut self, now: Instant) {
        self.capacity_at = self.capacity_at.min(now + TRIM_INTERVAL);
    }
}
