//! Stores the marks (the random identifiers) of old log entries in little memory. A node gives consecutive marks to the
//! entries that it appends. So a *run* of thousands of entries is described by its range of marks and its range of
//! offsets. This file does no IO.
//!
//! A run does not record which of its marks belongs to which offset. That is enough to recognise a position of another
//! log: its mark is outside the run's range, except with a probability of the run's length divided by 2³².

use std::collections::VecDeque;

/// The most log entries that one [`MarkRun`] describes.
const MAX_LENGTH: u32 = 1 << 14;

/// A new log entry may continue one of this many of the latest [`MarkRun`]s. Each running node has one `MarkRun` that
/// its next entry continues.
const MAX_OPEN: usize = 256;

/// The number of [`MarkRun`]s that are kept. The entries that `2dd2c2ec` or earlier has stored have random
/// identifiers instead of consecutive ones, so each of them takes a whole `MarkRun`.
const MAX_RUNS: usize = 1 << 16;

/// Log entries of one node whose marks (their identifiers) are consecutive numbers. Entries of other nodes may lie
/// between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::history) struct MarkRun {
    pub(in crate::history) last_offset: u64,
    pub(in crate::history) first_offset: u64,
    pub(in crate::history) first_mark: u32,
    pub(in crate::history) length: u32,
}

/// The identifiers of a log's entries, stored as ranges ([`MarkRun`]) that are ordered by their last offsets.
#[derive(Debug, Default)]
pub(crate) struct MarkRuns(VecDeque<MarkRun>);

impl MarkRuns {
    /// Adds the newest entry.
    pub(in crate::history) fn push(&mut self, offset: u64, mark: u32) {
        let is_continued = |run: &MarkRun| run.first_mark.wrapping_add(run.length) == mark && run.length < MAX_LENGTH;
        let from_end = self.0.iter().rev().take(MAX_OPEN).position(is_continued);
        let run = match from_end.and_then(|from_end| self.0.remove(self.0.len() - 1 - from_end)) {
            Some(run) => MarkRun { last_offset: offset, length: run.length + 1, ..run },
            None => MarkRun { last_offset: offset, first_offset: offset, first_mark: mark, length: 1 },
        };
        self.0.push_back(run);
        if self.0.len() > MAX_RUNS {
            self.0.pop_front();
        }
    }

    pub(in crate::history) fn contains(&self, offset: u64, mark: u32) -> bool {
        let mut later = self.0.range(self.0.partition_point(|run| run.last_offset < offset)..);
        later.any(|run| run.first_offset <= offset && mark.wrapping_sub(run.first_mark) < run.length)
    }

    /// All ranges of entries, the newest first.
    pub(in crate::history) fn newest(&self) -> impl ExactSizeIterator<Item = MarkRun> {
        self.0.iter().rev().copied()
    }

    /// Adds the ranges of older entries that a checkpoint contains.
    pub(in crate::history) fn add_older(&mut self, older: Vec<MarkRun>) {
        let mut runs = Vec::from_iter(older.into_iter().chain(self.0.drain(..)));
        runs.sort_unstable();
        runs.dedup();
        self.0.extend(&runs[runs.len().saturating_sub(MAX_RUNS)..]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_take_turns_need_few_runs() {
        let mark = |offset: u64| (offset % 3 * 1_000_000 + offset / 3) as u32;
        let mut runs = MarkRuns::default();
        (1..=150_000).for_each(|offset| runs.push(offset, mark(offset)));
        assert_eq!(runs.0.len(), 12);
        assert!([1, 2, 70_000, 150_000].into_iter().all(|offset| runs.contains(offset, mark(offset))));
        assert!(!runs.contains(1, mark(70_000)) && !runs.contains(70_000, 500_000) && !runs.contains(0, 0));
    }

    #[test]
    fn a_mark_that_the_log_has_lost_is_in_no_run() {
        let mut runs = MarkRuns::default();
        [(1, 11), (2, 12), (3, 15), (4, 16)].into_iter().for_each(|(offset, mark)| runs.push(offset, mark));
        assert_eq!([(2, 12), (3, 13), (3, 15)].map(|(offset, mark)| runs.contains(offset, mark)), [true, false, true]);
    }
}
