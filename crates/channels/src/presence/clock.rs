//! The version vectors of presences. A replica is one run of a node, and its clock is a counter of its joins and
//! leaves. Each presence has a dot: its replica, and the value of that clock when it joined. This file does no IO.
//!
//! Each node records which dots of each replica it has seen. A dot must never be used twice: if a node has seen a dot
//! and has no presence for it, that presence counts as removed.

use std::collections::BTreeMap;
use std::sync::Arc;

/// One run of a node, from its start to its end, as one shard sees it. A node that restarts is a new replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Replica {
    /// The node's name, unique among the nodes.
    pub(crate) name: Arc<str>,
    /// When this run began, in microseconds since 1970. A later run has a higher value.
    pub(crate) vsn: u64,
}

impl Replica {
    pub(crate) fn new(name: &str, vsn: u64) -> Self {
        Self { name: name.into(), vsn }
    }
}

/// The index of a replica in a [`PresenceSet`](super::state::PresenceSet). The node's own replica has index 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ReplicaIndex(pub(super) u16);

impl ReplicaIndex {
    /// The node's own replica.
    pub(crate) const OWN: Self = Self(0);

    /// The index for presences from another system, such as a Phoenix application. No replica has this index, so these
    /// presences are never replicated.
    pub(super) const FOREIGN: Self = Self(u16::MAX);

    /// The index for presences that linger on this node after their own node has shut down. No replica has this index,
    /// so these presences are never replicated.
    pub(super) const INHERITED: Self = Self(u16::MAX - 1);

    pub(super) fn slot(self) -> usize {
        usize::from(self.0)
    }
}

/// Identifies one presence: the index of the replica (the run of a node) that has tracked it, and the value of that
/// replica's clock at the join. Both are packed into eight bytes, because every presence has a `Dot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Dot(u64);

/// The highest value of a clock. 48 bits last nine years at a million changes a second.
pub(crate) const MAX_CLOCK: u64 = (1 << 48) - 1;

impl Dot {
    /// # Panics
    /// If the clock is past [`MAX_CLOCK`].
    pub(crate) fn new(replica: ReplicaIndex, clock: u64) -> Self {
        assert!(clock <= MAX_CLOCK, "a replica's clock has come to its end");
        Self(u64::from(replica.0) << 48 | clock)
    }

    pub(crate) fn replica(self) -> ReplicaIndex {
        ReplicaIndex((self.0 >> 48) as u16)
    }

    pub(crate) fn clock(self) -> u64 {
        self.0 & MAX_CLOCK
    }
}

/// The dots (clock values) of one replica that a node has seen: all dots up to `context`, and the ranges in `cloud`,
/// which come after a dot that is still missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeenDots {
    context: u64,
    /// Ranges of seen dots. At least one dot is missing between any two ranges, and between `context` and the first
    /// range. The map's key is the dot before a range, and its value is the last dot in the range.
    cloud: BTreeMap<u64, u64>,
}

impl SeenDots {
    /// The clock value up to which the node has seen every dot.
    pub(crate) fn context(&self) -> u64 {
        self.context
    }

    /// The number of ranges of seen dots that come after a missing dot.
    pub(crate) fn cloud_len(&self) -> usize {
        self.cloud.len()
    }

    pub(crate) fn contains(&self, clock: u64) -> bool {
        clock <= self.context || self.cloud.range(..clock).next_back().is_some_and(|(_, &to)| clock <= to)
    }

    /// Marks the dots after `from` up to `to` as seen. If no dot is missing before this range, `context` advances to
    /// the end of the range.
    pub(crate) fn observe(&mut self, mut from: u64, mut to: u64) {
        if to <= from || to <= self.context {
            return;
        }
        // Merge the new range with all stored ranges that overlap it or are adjacent to it.
        while let Some((&before, &last)) = self.cloud.range(..=to).next_back().filter(|(_, last)| **last >= from) {
            self.cloud.remove(&before);
            from = from.min(before);
            to = to.max(last);
        }
        if from <= self.context {
            self.context = to;
        } else {
            self.cloud.insert(from, to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_t30_clouds_are_empty_after_contiguous_dots() {
        let mut seen = SeenDots::default();
        seen.observe(0, 2);
        seen.observe(5, 6);
        seen.observe(3, 4);
        assert_eq!((seen.context(), seen.cloud_len()), (2, 2));
        assert_eq!((1..8).filter(|clock| seen.contains(*clock)).collect::<Vec<_>>(), [1, 2, 4, 6]);
        seen.observe(4, 5);
        assert_eq!((seen.context(), seen.cloud_len()), (2, 1));
        seen.observe(2, 3);
        assert_eq!((seen.context(), seen.cloud_len()), (6, 0));
        seen.observe(1, 4);
        assert_eq!(seen.context(), 6);
    }

    proptest::proptest! {
        #[test]
        fn ch_t30_seen_is_a_set_whatever_the_order(
            ranges in proptest::collection::vec((0..40_u64, 0..6_u64), 0..40),
        ) {
            let mut seen = SeenDots::default();
            let mut set = std::collections::BTreeSet::new();
            for (from, len) in ranges {
                seen.observe(from, from + len);
                set.extend(from + 1..=from + len);
                assert!((1..50).all(|clock| seen.contains(clock) == set.contains(&clock)), "{seen:?} {set:?}");
                let context = (1..).take_while(|clock| set.contains(clock)).count() as u64;
                assert_eq!(seen.context(), context);
                let gaps = set.iter().filter(|clock| **clock > context && !set.contains(&(**clock - 1))).count();
                assert_eq!(seen.cloud_len(), gaps, "{seen:?}");
            }
        }
    }
}
