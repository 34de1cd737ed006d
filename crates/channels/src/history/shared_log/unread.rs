//! The entries that a node has appended, and has not read back yet.
//!
//! A broker can confirm an entry and lose it before any node has read it. A Redis primary does so if it has been
//! replaced and does not know that yet. Only the sending node can detect this loss. It then appends a
//! [loss report](super::entry::LogMessage::loss_report), which makes all nodes report a gap.

use std::collections::VecDeque;
use std::time::Instant;

use super::outbox::MAX_CALL_ENTRIES;

/// The most entries that are tracked while the node can append but not read. The loss of further entries goes
/// unnoticed.
const MAX_ENTRIES: usize = 65_536;

/// How far an entry can be from its expected place. After a failure, a call and a control message may change their
/// order.
const MAX_DISORDER: usize = MAX_CALL_ENTRIES + 2;

/// The entries that this node has appended to the shared log and not read back yet; see the [module](self). The
/// [`Outbox`](crate::history::Outbox) adds entries, and the [`SharedLogReader`](super::reader::SharedLogReader)
/// removes them.
#[derive(Debug, Default)]
pub(super) struct UnreadEntries {
    /// The entries, in the order in which the node has made them.
    entries: VecDeque<UnreadEntry>,
    /// The size of all entries that were ever added.
    total_bytes: u64,
}

#[derive(Debug)]
struct UnreadEntry {
    mark: u32,
    bytes_before: u64,
    confirmed_at: Option<Instant>,
}

impl UnreadEntries {
    /// Call this when the node begins to append an entry, because the node may read the entry back before the broker's
    /// confirmation arrives.
    pub(super) fn add(&mut self, mark: u32, bytes: usize) {
        if self.entries.len() < MAX_ENTRIES {
            self.entries.push_back(UnreadEntry { mark, bytes_before: self.total_bytes, confirmed_at: None });
        }
        self.total_bytes += bytes as u64;
    }

    /// The size of the node's entries from the oldest one that is confirmed and unread.
    pub(super) fn bytes(&self) -> u64 {
        let oldest = self.entries.iter().find(|entry| entry.confirmed_at.is_some());
        oldest.map_or(0, |entry| self.total_bytes - entry.bytes_before)
    }

    pub(super) fn handle_confirmed(&mut self, mark: u32, now: Instant) {
        if let Some(entry) = self.entries.iter_mut().rfind(|entry| entry.mark == mark) {
            entry.confirmed_at = Some(now);
        }
    }

    /// Stops tracking an entry that is being appended. That entry may never reach the log, which does not count as a
    /// loss.
    pub(super) fn forget_unconfirmed(&mut self, mark: u32) {
        if let Some(index) = self.entries.iter().rposition(|entry| entry.mark == mark) {
            self.entries.remove(index);
        }
    }

    /// Call this with the mark (the identifier) of each entry that the node reads.
    pub(super) fn handle_read(&mut self, mark: u32) {
        if let Some(index) = self.entries.iter().take(MAX_DISORDER).position(|entry| entry.mark == mark) {
            self.entries.remove(index);
        }
    }

    /// The mark (the identifier) of the oldest unread entry, if the broker confirmed that entry before `time`.
    pub(super) fn confirmed_before(&self, time: Instant) -> Option<u32> {
        let (mark, confirmed_at) = self.entries.iter().find_map(|entry| Some((entry.mark, entry.confirmed_at?)))?;
        (confirmed_at < time).then_some(mark)
    }

    pub(super) fn forget_confirmed_before(&mut self, time: Instant) {
        self.entries.retain(|entry| entry.confirmed_at.is_none_or(|at| at >= time));
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }
}
