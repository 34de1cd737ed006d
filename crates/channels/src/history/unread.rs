//! The entries that a node has appended, and has not read back yet.
//!
//! A broker can confirm an entry and lose it before any node has read it. A Redis primary does so if it has been
//! replaced and does not know that yet. Only the sending node can detect this loss. It then appends a
//! [notice](super::entry::LogMessage::notice), which makes all nodes report a gap.

use std::collections::VecDeque;
use std::time::Instant;

/// The most entries that are tracked while the node can append but not read. The loss of further entries goes
/// unnoticed.
const MAX_ENTRIES: usize = 65_536;

/// The entries that this node has appended to the shared log and not read back yet; see the [module](self). The
/// [`Outbox`](super::Outbox) adds entries, and the [`SharedLogReader`](super::SharedLogReader) removes them.
#[derive(Debug, Default)]
pub(super) struct UnreadEntries {
    /// The entries, in the order of the log. Only the last one can be unconfirmed.
    entries: VecDeque<UnreadEntry>,
}

#[derive(Debug)]
struct UnreadEntry {
    mark: u32,
    confirmed_at: Option<Instant>,
}

impl UnreadEntries {
    /// Call this when the node begins to append an entry, because the node may read the entry back before the broker's
    /// confirmation arrives.
    pub(super) fn add(&mut self, mark: u32) {
        if self.entries.len() < MAX_ENTRIES {
            self.entries.push_back(UnreadEntry { mark, confirmed_at: None });
        }
    }

    pub(super) fn handle_confirmed(&mut self, now: Instant) {
        if let Some(last) = self.entries.back_mut() {
            last.confirmed_at.get_or_insert(now);
        }
    }

    /// Stops tracking the entry that is being appended. That entry may never reach the log, which does not count as a
    /// loss.
    pub(super) fn forget_unconfirmed(&mut self) {
        if self.entries.back().is_some_and(|last| last.confirmed_at.is_none()) {
            self.entries.pop_back();
        }
    }

    /// Call this with the mark (the identifier) of each entry that the node reads. Stops tracking the oldest unread
    /// entry if it has that mark.
    pub(super) fn handle_read(&mut self, mark: u32) {
        if self.entries.front().is_some_and(|first| first.mark == mark) {
            self.entries.pop_front();
        }
    }

    /// The mark (the identifier) of the oldest unread entry, if the broker confirmed that entry before `time`.
    pub(super) fn confirmed_before(&self, time: Instant) -> Option<u32> {
        self.entries.front().filter(|first| first.confirmed_at.is_some_and(|at| at < time)).map(|first| first.mark)
    }

    pub(super) fn forget_confirmed_before(&mut self, time: Instant) {
        self.entries.retain(|entry| entry.confirmed_at.is_none_or(|at| at >= time));
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }
}
