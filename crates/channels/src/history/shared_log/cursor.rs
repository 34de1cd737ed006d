//! How far a node has read the shared log, and whether it is still the same log. [`LogCursor::resume`] must be called
//! after every new connection: a broker that restarts may have lost its newest entries, and clients would miss messages
//! without being told. This file does no IO.

use std::cmp::Ordering;

use super::broker::{LogBounds, LogEntry};
use super::entry::{EntryContent, EntryError};

/// The position up to which a node has read the log.
///
/// Entries that were in the log before the node started only fill its histories. Once the node has read these entries,
/// it delivers new messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogCursor {
    /// The offset of the newest entry that the node has read.
    last: u64,
    /// The mark (the random identifier) of the newest entry that was read; `None` if the node has not read any entry.
    mark: Option<u32>,
    /// The offset of the log's newest entry at the time when the node started.
    last_at_start: u64,
    /// After a new connection, the node reads the entry `last` again to check that the log is still the same.
    verifies: bool,
}

/// How an entry relates to the entries that the node has read before.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum EntryMatch {
    /// The entry is the next one in the log. Holds the decoded entry or the error, and the entry's mark (its random
    /// identifier), which can be read in either case.
    Next(Result<EntryContent, EntryError>, u32),
    /// The node has read the entry before.
    Known,
    /// The entry differs from the one that the node has read at this offset, or entries before it are missing. The log
    /// has lost messages, and the node must read it from the start.
    Lost,
}

impl LogCursor {
    /// Starts at the oldest entry.
    pub(crate) fn new(bounds: LogBounds) -> Self {
        Self { last: bounds.first.saturating_sub(1), mark: None, last_at_start: bounds.last, verifies: false }
    }

    /// Whether the node has read all entries that were there when it started.
    pub(crate) fn is_past_old(&self) -> bool {
        self.has_read() && !self.verifies && self.last >= self.last_at_start
    }

    /// Whether the node has read any entry.
    pub(crate) fn has_read(&self) -> bool {
        self.mark.is_some()
    }

    /// Whether the node has read the old entries, and has also read the last entry within `bounds`.
    pub(crate) fn is_at_end(&self, bounds: LogBounds) -> bool {
        self.is_past_old() && self.last == bounds.last
    }

    /// Call this if the log may have been replaced. Returns whether the log still has an entry at the offset that the
    /// node has read last. If so, the node reads that entry again and compares it. If not, the node must read the log
    /// from the start.
    pub(crate) fn resume(&mut self, bounds: LogBounds) -> bool {
        self.verifies = true;
        // Do not wait for entries that the log has lost.
        self.last_at_start = self.last_at_start.min(bounds.last);
        self.has_read() && (bounds.first..=bounds.last).contains(&self.last)
    }

    /// The offset after which the node must read next.
    pub(crate) fn after(&self) -> u64 {
        if self.verifies { self.last - 1 } else { self.last }
    }

    /// Continues at `offset` if the log has dropped unread entries before it. Returns whether any entries were skipped.
    pub(crate) fn skip_to(&mut self, offset: u64) -> bool {
        let skips = offset > self.after() + 1;
        if skips {
            *self = Self::new(LogBounds { first: offset, last: self.last_at_start });
        }
        skips
    }

    /// Compares the entry with what the node has read.
    pub(crate) fn take(&mut self, LogEntry { offset, entry }: &LogEntry) -> EntryMatch {
        let mark = EntryContent::read_mark(entry);
        if std::mem::take(&mut self.verifies) {
            let is_same = *offset == self.last && Some(mark) == self.mark;
            return if is_same { EntryMatch::Known } else { EntryMatch::Lost };
        }
        match offset.cmp(&(self.last + 1)) {
            Ordering::Less => EntryMatch::Known,
            Ordering::Greater => EntryMatch::Lost,
            Ordering::Equal => {
                self.last = *offset;
                self.mark = Some(mark);
                EntryMatch::Next(EntryContent::decode(entry), mark)
            }
        }
    }
}
