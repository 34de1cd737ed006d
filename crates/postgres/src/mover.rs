//! Decides when a node calls `move_outbox` of `schema/moving.sql`. The call moves messages from the outbox to the
//! shared log, and can also report how far the node has read the log.
//!
//! The outbox is the table into which applications write messages in their own transactions. The shared log is the
//! ordered list of entries that all nodes read. A backlog means that a move has left messages in the outbox.
//!
//! After a few moves, a node moves again only once it has read their entries, so the log grows no faster than the
//! fastest node reads. With the reports, `move_outbox` holds a backlog back until the slower nodes have caught up.

use std::time::Duration;

use tokio::time::Instant;
use wingbeat_base::random_u64;

/// How often a node moves messages of a backlog before it reads them. Each move and each read takes a round trip.
pub(crate) const MAX_MOVES_PER_READ: usize = 4;

/// The least time between two moves of a node from the outbox to the log, except in a backlog. Each move wakes the
/// other nodes, so without this interval the nodes would alternate in moving a busy application's messages one by one.
const MOVE_INTERVAL: Duration = Duration::from_millis(50);

/// For this time after it has connected, a node waits `MOVE_INTERVAL` between two moves of messages from the outbox to
/// the shared log, even in a backlog. After an outage, the other nodes need this time to reconnect and report how far
/// they have read.
const SLOW_START: Duration = Duration::from_secs(3);

/// A node tells the database how far it has read the shared log after `REPORT_INTERVAL`, or earlier if it has read
/// `REPORT_BYTES` and reached the end of the log.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const REPORT_BYTES: usize = 2 << 20;

/// The SQL function `move_outbox` counts a node as running for this long after the node has reported how far it has
/// read the shared log.
const COUNTED_FOR: Duration = Duration::from_secs(6);

/// Decides when a node next moves messages from the outbox to the shared log. Each session has its own.
#[derive(Debug)]
pub(crate) struct MoveSchedule {
    connected_at: Instant,
    moved_at: Instant,
    /// The offset of the entry that this node's last move has added to the log, or 0 if that move has added none.
    entry: u64,
    /// Whether the last move has left messages in the outbox.
    has_more: bool,
    /// How many polls had found messages in the outbox when this node last moved messages to the shared log. If the
    /// current count is higher, the outbox has new messages.
    finds: u64,
}

/// Decides when a node reports how far it has read the shared log. It outlasts the node's sessions.
#[derive(Debug)]
pub(crate) struct ReportSchedule {
    /// The random id under which the database stores this node's reports.
    reader: i64,
    has_reported: bool,
    due: Instant,
    /// The bytes that the node has read since its last report.
    bytes: usize,
}

/// A node's report of how far it has read the shared log: the arguments `_reader` and `_read` of `move_outbox`.
#[derive(Clone, Copy)]
pub(crate) struct ReadReport {
    pub(crate) reader: i64,
    /// `None` in the first report, which counts as the end of the log: a new node still has to read the old entries,
    /// but its clients need only the new ones.
    pub(crate) read: Option<i64>,
}

impl MoveSchedule {
    pub(crate) fn new(now: Instant) -> Self {
        Self { connected_at: now, moved_at: now, entry: 0, has_more: false, finds: 0 }
    }

    /// Returns when this node should next move messages from the outbox to the shared log, which it has read up to the
    /// offset `read`. Returns `None` if the node has not yet read the entry that its last move has added, or if the
    /// outbox has no new messages.
    pub(crate) fn next_move(&self, read: u64, finds: u64) -> Option<Instant> {
        if read < self.entry {
            None
        } else if self.is_hurrying() {
            // This time has passed, so the next move is due at once.
            Some(self.moved_at)
        } else {
            (self.has_more || finds != self.finds).then(|| self.moved_at + MOVE_INTERVAL)
        }
    }

    /// Whether the outbox has a backlog that this node may move without a pause.
    pub(crate) fn is_hurrying(&self) -> bool {
        self.has_more && self.moved_at >= self.connected_at + SLOW_START
    }

    /// Whether the number of nodes from `move_outbox` can be trusted. Early in a session, it may still include nodes
    /// that have left, such as the node that this one replaces.
    pub(crate) fn trusts_count(&self, now: Instant) -> bool {
        now >= self.connected_at + COUNTED_FOR
    }

    pub(crate) fn handle_moved(&mut self, entry: Option<u64>, has_more: bool, finds: u64, now: Instant) {
        *self = Self { moved_at: now, entry: entry.unwrap_or(0), has_more, finds, ..*self };
    }
}

impl ReportSchedule {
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

    /// Returns the report that this node has read up to the offset `read`, if a report is due.
    pub(crate) fn report(&self, read: u64, now: Instant) -> Option<ReadReport> {
        if now < self.due {
            return None;
        }
        Some(ReadReport { reader: self.reader, read: self.has_reported.then_some(read.cast_signed()) })
    }

    pub(crate) fn handle_reported(&mut self, now: Instant) {
        *self = Self { has_reported: true, due: now + REPORT_INTERVAL, bytes: 0, ..*self };
    }
}
