//! Changes of presences: a [`Section`] is sent to other nodes, a [`ShardDiff`] is what clients and trackers get. The
//! clock values in a `Section` must ascend, because messages store only their differences, and merging relies on the
//! order. This file does no IO.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use wingbeat_phoenix::Topic;

use super::clock::Replica;

/// The key of a presence, usually a user's id. Clones share the text.
pub(crate) type PresenceKey = Arc<str>;

/// All changes of one replica's presences while its clock advanced from `from` to `to`. The clock counts the replica's
/// joins and leaves, and the dot of a presence is the clock value of its join.
///
/// A node that has merged the section knows which dots after `from` up to `to` still have a presence, and which older
/// presences were removed in that range. A section with `from` 0 is the complete state of the replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Section<M> {
    pub(crate) replica: Replica,
    pub(crate) from: u64,
    pub(crate) to: u64,
    /// The presences that joined at or before the clock value `from`, and were removed in the section's range. Each is
    /// given as its dot (the clock value of its join), in ascending order.
    pub(crate) removed: Vec<u64>,
    /// The presences that joined in the section's clock range and still exist, in ascending order of their clocks.
    pub(crate) values: Vec<SentPresence<M>>,
}

/// A presence as it is sent to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SentPresence<M> {
    pub(crate) clock: u64,
    pub(crate) topic: Topic,
    pub(crate) key: PresenceKey,
    pub(crate) meta: M,
}

/// Presences that have joined and left, as clients see them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShardDiff<M> {
    pub(crate) joins: Vec<PresenceChange<M>>,
    pub(crate) leaves: Vec<PresenceChange<M>>,
}

/// One presence that has joined or left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PresenceChange<M> {
    pub(crate) topic: Topic,
    pub(crate) key: PresenceKey,
    pub(crate) meta: M,
    /// Whether this join is no new presence, but one that is listed again because its node is back after being down.
    pub(crate) is_back: bool,
}

impl<M> Default for ShardDiff<M> {
    fn default() -> Self {
        Self { joins: Vec::new(), leaves: Vec::new() }
    }
}

impl<M> ShardDiff<M> {
    pub(crate) fn is_empty(&self) -> bool {
        self.joins.is_empty() && self.leaves.is_empty()
    }

    /// Cancels joins against leaves of the same presence, so that their order no longer matters. The joins and leaves
    /// of a presence alternate, so at most one change of each remains. `name` identifies a presence.
    pub(crate) fn cancel_out<N: Eq + Hash>(&mut self, name: impl Fn(&M) -> N) {
        if self.joins.is_empty() || self.leaves.is_empty() {
            return;
        }
        let mut balance: HashMap<N, i32> = HashMap::new();
        for change in &self.joins {
            *balance.entry(name(&change.meta)).or_default() += 1;
        }
        for change in &self.leaves {
            *balance.entry(name(&change.meta)).or_default() -= 1;
        }

        // Keep the first join of a presence with one more join than leaves, and the first leave in the opposite case.
        for (changes, sign) in [(&mut self.joins, 1), (&mut self.leaves, -1)] {
            changes.retain(|change| {
                let name = name(&change.meta);
                balance.get(&name) == Some(&sign) && balance.remove(&name).is_some()
            });
        }
    }

    pub(crate) fn append(&mut self, mut later: Self) {
        self.joins.append(&mut later.joins);
        self.leaves.append(&mut later.leaves);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_and_leaves_of_a_presence_cancel_out() {
        let changes = |metas: &[u32]| {
            let change =
                |meta: &u32| PresenceChange { topic: "t".into(), key: "k".into(), meta: *meta, is_back: false };
            metas.iter().map(change).collect()
        };
        // Presence 1 left, joined and left; 2 joined and left; 3 joined, left and joined; 4 only left; 5 only joined.
        let mut diff = ShardDiff { joins: changes(&[1, 2, 3, 3, 5]), leaves: changes(&[1, 2, 4, 1, 3]) };
        diff.cancel_out(|meta| *meta);
        assert_eq!(diff, ShardDiff { joins: changes(&[3, 5]), leaves: changes(&[1, 4]) });
    }
}
