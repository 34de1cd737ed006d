//! Decides when a node calls `move_outbox` of `schema/moving.sql`: to move messages, or to report how far it has read.
//!
//! A node moves again only after it has read its last move, so the log grows no faster than the fastest node reads. The
//! reports make a backlog wait for the slower ones.

use std::time::Duration;

use tokio::time::Instant;
use wingbeat_base::random_u64;

/// The least time between two moves of a node, except in a backlog. Each move wakes the other nodes, so without it they
/// would take turns to move a busy application's messages one by one.
const MOVE_INTERVAL: Duration = Duration::from_millis(50);

/// For so long after it has connected, a node keeps the interval in a backlog, too. After an outage, the other nodes need
/// this time to come back and report.
const SLOW_START: Duration = Duration::from_secs(3);

/// A node reports after this time, or when it has read this much and reached the end of the log.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const REPORT_BYTES: usize = 2 << 20;

/// `move_outbox` counts the nodes that have reported within this time.
const COUNTED_FOR: Duration = Duration::from_secs(6);

/// The moves of one session.
#[derive(Debug)]
pub(crate) struct Mover {
    connected_at: Instant,
    moved_at: Instant,
    /// The last entry that this node has moved.
    entry: u64,
    has_more: bool,
    /// The number of polls that had found messages before the last move.
    finds: u64,
}

/// The reports of one node, through all its sessions.
#[derive(Debug)]
pub(crate) struct Reporter {
    reader: i64,
    has_reported: bool,
    due: Instant,
    bytes: usize,
}

impl Mover {
    pub(crate) fn new(now: Instant) -> Self {
        Self { connected_at: now, moved_at: now, entry: 0, has_more: false, finds: 0 }
    }

    /// When a node that has read the entry `read` moves next. `None` if it waits for its reading, or for messages.
    pub(crate) fn next_move(&self, read: u64, finds: u64) -> Option<Instant> {
        if read < self.entry {
            None
        } else if self.has_more && self.moved_at >= self.connected_at + SLOW_START {
            Some(self.moved_at)
        } else {
            (self.has_more || finds != self.finds).then(|| self.moved_at + MOVE_INTERVAL)
        }
    }

    /// Whether the count of nodes is free of those that had left before this session, such as the node that it replaces.
    pub(crate) fn trusts_count(&self, now: Instant) -> bool {
        now >= self.connected_at + COUNTED_FOR
    }

    pub(crate) fn handle_moved(&mut self, entry: Option<u64>, has_more: bool, finds: u64, now: Instant) {
        *self = Self { moved_at: now, entry: entry.unwrap_or(0), has_more, finds, ..*self };
    }
}

impl Reporter {
    pub(crate) fn new() -> Self {
        Self { reader: random_u64().cast_signed(), has_reported: false, due: Instant::now(), bytes: 0 }
    }

    pub(crate) fn due(&self) -> Instant {
        self.due
    }

    pub(crate) fn handle_read(&mut self, bytes: usize, is_behind: bool) {
        self.bytes += bytes;
        if self.bytes >= REPORT_BYTES && !is_behind {
            self.due = self.due.min(Instant::now());
        }
    }

    /// The arguments `_reader` and `_read`, if a report is due. A node that starts has yet to read the old entries, but
    /// its clients need only the new ones.
    pub(crate) fn report(&self, read: u64, now: Instant) -> Option<(i64, Option<i64>)> {
        (self.due <= now).then(|| (self.reader, self.has_reported.then_some(read.cast_signed())))
    }

    pub(crate) fn handle_reported(&mut self, now: Instant) {
        *self = Self { has_reported: true, due: now + REPORT_INTERVAL, bytes: 0, ..*self };
    }
}
