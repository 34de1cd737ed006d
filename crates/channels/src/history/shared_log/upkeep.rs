//! Decides when a node asks the broker for its capacity, checks what the shared log still has, and trims the log.
//! These calls have a task of their own, so that they delay neither appending nor reading. This file does no IO.
//!
//! The log's *bounds* are its first and last offset. To *trim* is to drop its oldest entries. The log's *share* is the
//! number of bytes that it may take in the broker. The reader is *in step* while it has read all old entries, and has
//! no reason to doubt that the broker still has the same log.

use std::time::{Duration, Instant};

use super::broker::{LogBounds, LogCapacity};
use super::last_check::LastCheck;
use crate::history::feed::Feed;
use crate::history::moment::Moment;
use crate::history::summary::HistorySummary;

/// How often the node looks for entries to trim.
const TRIM_INTERVAL: Duration = Duration::from_secs(1);

/// How often the node checks whether the broker has dropped entries by itself. It also does after each checkpoint.
const BOUNDS_INTERVAL: Duration = Duration::from_secs(10);

const CAPACITY_INTERVAL: Duration = Duration::from_secs(30);

/// How long an outage may have lasted while a node that shuts down still waits to check the log. A loss of data can end
/// the connection, as a restart of Redis does.
const RECONNECT_WITHIN: Duration = Duration::from_secs(1);

/// The next step of the task that maintains the log. After an error, call [`LogUpkeep::handle_failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpkeepStep {
    /// Ask for the capacity, and call [`LogUpkeep::handle_capacity`].
    Capacity,
    /// Ask for the bounds, and call [`LogUpkeep::handle_bounds`].
    Bounds,
    /// Drop the entries before this offset, and call [`Feed::handle_trimmed`].
    Trim { first: u64 },
    /// Make the reader's current read fail.
    Interrupt,
    /// Wait until this time.
    Wait(Instant),
}

/// The timers of the log's maintenance; see the [module](self).
#[derive(Debug)]
pub(crate) struct LogUpkeep {
    capacity_at: Instant,
    bounds_at: Instant,
    /// When to check next whether the log has entries to trim.
    trim_check_at: Instant,
    /// The size of the entries that the node has read since that was last checked.
    read_bytes: usize,
    /// Whether the broker has had its chance to name its capacity, so that the node can choose the log's limits.
    pub(crate) has_asked_capacity: bool,
    /// The offset of the newest checkpoint, and of the newest entry, when the node last asked for the bounds.
    checkpoint_when_asked: u64,
    last_when_asked: u64,
    /// Whether the broker has just shown that the log still has all that the node has read.
    may_trim: bool,
    /// Since when the reader has not been in step with the broker.
    out_of_step_since: Option<Instant>,
    last_check: LastCheck,
}

impl LogUpkeep {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            capacity_at: now,
            bounds_at: now + BOUNDS_INTERVAL,
            trim_check_at: now,
            read_bytes: 0,
            has_asked_capacity: false,
            checkpoint_when_asked: 0,
            last_when_asked: 0,
            may_trim: false,
            out_of_step_since: None,
            last_check: LastCheck::default(),
        }
    }

    /// Returns the task's next step. Unless the reader [is in step](crate::history::SharedLogReader::is_in_step), the
    /// node's offsets may belong to another log, so the task waits. `running` has the histories of the other nodes.
    pub(crate) fn poll_step(
        &mut self,
        feed: &Feed,
        is_in_step: bool,
        running: &[HistorySummary],
        now: Moment,
    ) -> UpkeepStep {
        // Only the step right after the bounds may trim. Later, the broker may have another log.
        let may_trim = std::mem::take(&mut self.may_trim);
        if !is_in_step {
            self.out_of_step_since.get_or_insert(now.instant);
            self.last_check.handle_failure();
            return UpkeepStep::Wait(now.instant + TRIM_INTERVAL);
        }
        self.out_of_step_since = None;
        if let Some(at) = self.last_check.interrupt_at {
            if now.instant < at {
                return UpkeepStep::Wait(at);
            }
            self.last_check.interrupt_at = None;
            return UpkeepStep::Interrupt;
        }

        if may_trim && let Some(first) = feed.trim_offset(running, now) {
            return UpkeepStep::Trim { first };
        }
        if self.capacity_at <= now.instant {
            // This shorter delay applies if the call fails. `handle_capacity` replaces it with `CAPACITY_INTERVAL`.
            self.capacity_at = now.instant + BOUNDS_INTERVAL;
            return UpkeepStep::Capacity;
        }
        if now.instant < self.trim_check_at {
            return UpkeepStep::Wait(self.trim_check_at);
        }

        self.trim_check_at = now.instant + TRIM_INTERVAL;
        self.read_bytes = 0;
        let checkpoint = feed.state().checkpoints.newest_checkpoint();
        let is_due = self.bounds_at <= now.instant || self.last_check.needs_bounds();
        let has_entries_to_trim = feed.trim_offset(running, now).is_some();
        let has_new_checkpoint = checkpoint != self.checkpoint_when_asked;
        if !(is_due || has_entries_to_trim || has_new_checkpoint) {
            return UpkeepStep::Wait(self.trim_check_at);
        }
        self.bounds_at = now.instant + BOUNDS_INTERVAL;
        self.checkpoint_when_asked = checkpoint;
        self.last_when_asked = feed.state().last().place.offset;
        UpkeepStep::Bounds
    }

    /// Records that the node has read `bytes` from the log. Returns whether the task must run now, to check for entries
    /// to trim. In a burst, that check must not wait for the timer, because some brokers drop entries only when a node
    /// trims.
    pub(crate) fn handle_read(&mut self, bytes: usize, feed: &Feed, now: Instant) -> bool {
        self.read_bytes = self.read_bytes.saturating_add(bytes);
        if bytes > 0 {
            self.last_check.end_wait_for_entry();
        }
        if self.read_bytes > feed.share_bytes() / 16 || self.last_check.has_found_other_log() {
            self.trim_check_at = now;
        }
        self.trim_check_at <= now
    }

    pub(crate) fn handle_capacity(&mut self, capacity: LogCapacity, feed: &Feed, now: Instant) {
        self.capacity_at = now + CAPACITY_INTERVAL;
        self.has_asked_capacity = true;
        feed.handle_capacity(capacity);
    }

    pub(crate) fn handle_bounds(&mut self, bounds: LogBounds, feed: &Feed, now: Moment) {
        // Trim only if the log still contains the last entry that the node has read. Otherwise the log was replaced, or
        // the node has fallen behind. The reader handles both.
        self.may_trim = self.last_when_asked <= bounds.last && bounds.first <= feed.state().last().place.offset;
        let is_last_check = self.last_check.needs_bounds();
        self.last_check.handle_bounds(self.may_trim, now.instant);
        if self.may_trim {
            let mut state = feed.state();
            let contents = state.contents(now);
            state.checkpoints.handle_first(bounds.first, is_last_check, &contents);
            if is_last_check && let Some(revocations) = state.revocations() {
                revocations.request_check();
            }
        }
    }

    pub(crate) fn handle_failure(&mut self) {
        self.has_asked_capacity = true;
        self.last_check.handle_failure();
    }

    /// The broker has refused an entry for lack of space, perhaps because its limit was lowered.
    pub(crate) fn handle_full(&mut self, feed: &Feed, now: Instant) {
        self.capacity_at = self.capacity_at.min(now + TRIM_INTERVAL);
        self.last_check.end_wait_for_entry();
        feed.state().checkpoints.handle_full(now);
    }

    /// The node shuts down, and begins its [last check](super::last_check) of the log.
    pub(crate) fn begin_ending(&mut self, feed: &Feed) {
        if feed.revocation_count() > 0 {
            self.last_check.guard_revocations();
        }
    }

    /// The node has appended its last broadcasts, which may have pushed other entries out of the log.
    pub(crate) fn handle_ending(&mut self, feed: &Feed, is_in_step: bool, now: Instant) {
        feed.handle_ending();
        self.last_check.request_bounds();
        self.trim_check_at = now;
        if !is_in_step {
            self.last_check.handle_failure();
        }
    }

    /// Whether to call [`Outbox::request_empty_entry`](crate::history::Outbox::request_empty_entry) now.
    pub(crate) fn take_entry_request(&mut self) -> bool {
        self.last_check.take_entry_request()
    }

    /// Whether the node shuts down, and has yet to find out what the log has.
    pub(crate) fn is_checking(&self) -> bool {
        self.last_check.is_pending()
    }

    /// Whether a node that shuts down must keep running. If the log lacks revocations, it always must. For other writes
    /// and for its last check, it waits only while the broker answers. For the check, it waits at most
    /// `RECONNECT_WITHIN` for a lost connection.
    pub(crate) fn delays_end(&self, feed: &Feed, is_connected: bool, is_answering: bool, now: Moment) -> bool {
        let is_absent = !is_connected && self.out_of_step_since.is_some_and(|at| at + RECONNECT_WITHIN <= now.instant);
        let has_work = (!is_absent && self.is_checking()) || feed.is_writing(now);
        (has_work && is_answering) || self.lost_revocations(feed) > 0
    }

    /// The number of revocations that the node enforces, and has not found in the broker's current log.
    pub(crate) fn lost_revocations(&self, feed: &Feed) -> usize {
        if self.last_check.has_found_other_log() { feed.revocation_count() } else { feed.lost_revocation_count() }
    }
}
