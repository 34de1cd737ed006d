//! The marks of a log's entries: random numbers that show whether the position that a client sends belongs to this log.
//! If the log has lost its newest entries and continued with others, the marks differ, and the client must be told of a
//! gap. This file does no IO.

use std::collections::VecDeque;

use super::shared_log::runs::MarkRuns;
use crate::delivery::{LogPlace, Position};

/// How many of the newest entries have their marks (their random identifiers) stored individually, which takes 4 MiB.
/// For older entries, the node keeps only ranges of marks, as [`MarkRuns`].
const MAX_MARKS: usize = 1 << 20;

/// The mark (the identifier of the entry) in a position whose entry the log had dropped before the node could read it.
/// No entry has this mark.
pub(super) const NO_MARK: u32 = 0;

/// Turns a random number into the mark that identifies a new entry. The result is never [`NO_MARK`].
pub(super) fn to_mark(random: u64) -> u32 {
    (random as u32).max(NO_MARK + 1)
}

/// The marks (the random identifiers) of the log's newest entries, against which the positions of clients are checked.
#[derive(Debug)]
pub(crate) enum Marks {
    /// The log of a single node. All positions of one process have the same mark. `earlier` has the marks of the
    /// processes whose log this one continues, each up to its last offset.
    Same { mark: u32, last: u64, earlier: MarkRuns },
    /// A log in a broker. Each entry has its own mark, because the broker may lose the newest entries and add others.
    Each { marks: VecDeque<u32>, runs: MarkRuns, last: u64 },
}

impl Marks {
    /// Creates an empty list for a shared log that the node reads from the entry after the offset `last`.
    pub(crate) fn shared(last: u64) -> Self {
        Self::Each { marks: VecDeque::new(), runs: MarkRuns::default(), last }
    }

    /// The offset of the newest entry.
    pub(crate) fn last(&self) -> u64 {
        match self {
            Self::Same { last, .. } | Self::Each { last, .. } => *last,
        }
    }

    /// Adds the mark (the random identifier) of the next log entry.
    pub(crate) fn push(&mut self, mark: u32) {
        match self {
            Self::Same { last, .. } => *last += 1,
            Self::Each { marks, runs, last } => {
                *last += 1;
                runs.push(*last, mark);
                marks.push_back(mark);
                if marks.len() > MAX_MARKS {
                    marks.pop_front();
                }
            }
        }
    }

    /// The mark (the random identifier) of the log entry at `offset`, if it is known.
    pub(crate) fn get(&self, offset: u64) -> Option<u32> {
        match self {
            Self::Same { mark, last, .. } => (offset <= *last).then_some(*mark),
            Self::Each { marks, last, .. } => {
                let back = usize::try_from(last.checked_sub(offset)?).ok()?;
                marks.get(marks.len().checked_sub(back + 1)?).copied()
            }
        }
    }

    /// Whether `position`, which a client has sent, belongs to this log.
    pub(crate) fn check(&self, Position { mark, place: LogPlace { offset, .. } }: Position) -> PositionCheck {
        match (self, self.get(offset)) {
            (_, Some(known)) if known == mark => PositionCheck::Known,
            (Self::Same { earlier, .. }, _) if earlier.contains(offset, mark) => PositionCheck::Known,
            (Self::Each { last, .. }, None) if offset > *last => PositionCheck::Later,
            (Self::Each { runs, .. }, None) if runs.contains(offset, mark) => PositionCheck::Known,
            // The position comes from a node that had not read this entry, and so did not know its mark (its
            // identifier). Accept the position: this node has read all later entries, which are all that the client
            // can have missed.
            (Self::Each { marks, last, .. }, _) if mark == NO_MARK && offset + marks.len() as u64 >= *last => {
                PositionCheck::Known
            }
            _ => PositionCheck::Unknown,
        }
    }

    /// Whether this log lacks the entry of `position`. If that entry was trimmed, its mark can only be in the
    /// `MarkRuns`, which have all entries after the end of their oldest run. For an even older entry, the node cannot
    /// tell, and counts it as lost only if the caller already suspects a loss (`is_suspected`).
    pub(super) fn has_lost(&self, position: Position, is_suspected: bool) -> bool {
        let offset = position.place.offset;
        let has_runs = matches!(self, Self::Each { runs, .. } if runs.newest().any(|run| run.last_offset < offset));
        let can_tell = has_runs || self.get(offset).is_some();
        (is_suspected || can_tell) && self.check(position) != PositionCheck::Known
    }

    /// The position of `place`: the place in the log, together with the mark (the random identifier) of its entry.
    pub(crate) fn position(&self, place: LogPlace) -> Position {
        Position { mark: self.get(place.offset).unwrap_or(NO_MARK), place }
    }

    /// The marks (the identifiers) of the entries as compact ranges, which also cover older entries. `None` for the log
    /// of a single node.
    pub(super) fn runs(&mut self) -> Option<&mut MarkRuns> {
        if let Self::Each { runs, .. } = self { Some(runs) } else { None }
    }
}

/// Whether a position belongs to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PositionCheck {
    /// The position belongs to this log.
    Known,
    /// The position is after the newest entry that this node has read. Another node may have read more.
    Later,
    /// The position belongs to another log, or is too old to check.
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_the_marks_that_they_came_with() {
        let mut marks = Marks::shared(40);
        assert_eq!((marks.last(), marks.get(40), marks.get(41)), (40, None, None));
        [7, 8, 9].into_iter().for_each(|mark| marks.push(mark));
        assert_eq!([40, 41, 42, 43, 44].map(|offset| marks.get(offset)), [None, Some(7), Some(8), Some(9), None]);
        (0..MAX_MARKS as u32).for_each(|mark| marks.push(100 + mark));
        assert_eq!((marks.get(43), marks.get(44)), (None, Some(100)));
        let mut same = Marks::Same { mark: 5, last: 0, earlier: MarkRuns::default() };
        same.push(0);
        assert_eq!([0, 1, 2].map(|offset| same.get(offset)), [Some(5), Some(5), None]);
        let check = |marks: &Marks, mark, offset| marks.check(Position { mark, place: LogPlace { offset, index: 0 } });
        assert_eq!(
            [check(&same, 5, 1), check(&same, 5, 2), check(&same, 6, 1)],
            [PositionCheck::Known, PositionCheck::Unknown, PositionCheck::Unknown]
        );
        let last = marks.last();
        assert_eq!(
            [check(&marks, 99 + MAX_MARKS as u32, last), check(&marks, 2, last)],
            [PositionCheck::Known, PositionCheck::Unknown]
        );
        assert_eq!([check(&marks, 7, 41), check(&marks, 6, 41)], [PositionCheck::Known, PositionCheck::Unknown]);
        assert_eq!(check(&marks, 7, last + 1), PositionCheck::Later);
        let fresh = Marks::shared(40);
        assert_eq!(
            [40, 39, 41].map(|offset| check(&fresh, NO_MARK, offset)),
            [PositionCheck::Known, PositionCheck::Unknown, PositionCheck::Later]
        );
    }
}
