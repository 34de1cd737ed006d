//! The gaps that a worker still owes its members after the log has lost messages. Sending them all at once would stall
//! the worker, so it sends a share in each turn. This file does no IO.
//!
//! Every member is owed a gap unless it is noted here as *settled*, alone or with its topic. So a loss only costs one
//! pass over the members, and all hashing is spread over the shares.

use std::cmp::Ordering;
use std::collections::{BinaryHeap, HashSet};

use wingbeat_phoenix::Topic;

use crate::delivery::{Member, MemberId, Position};

/// Which members have not got the gap of the latest loss yet.
#[derive(Debug)]
pub(super) struct OwedGaps {
    /// The position that the gaps carry.
    pub(super) at: Position,
    /// The members that the shares have not reached yet.
    list: BinaryHeap<ListedMember>,
    /// Whether the list was made after the latest loss. An older list is finished first, because frequent losses would
    /// otherwise keep the shares from ever reaching its end.
    is_list_current: bool,
    /// The members that have left since the list was made.
    left: HashSet<MemberId>,
    settled_members: HashSet<MemberId>,
    settled_topics: HashSet<Topic>,
}

impl OwedGaps {
    pub(super) fn new(at: Position) -> Self {
        Self {
            at,
            list: BinaryHeap::new(),
            is_list_current: false,
            left: HashSet::new(),
            settled_members: HashSet::new(),
            settled_topics: HashSet::new(),
        }
    }

    /// The log has lost messages again. A member that still waits gets one gap for both losses.
    pub(super) fn handle_loss(&mut self, at: Position) {
        self.at = at;
        self.is_list_current = false;
        self.settled_members.clear();
        self.settled_topics.clear();
    }

    pub(super) fn handle_leave(&mut self, member: MemberId) {
        self.left.insert(member);
    }

    /// Notes that `member` needs no gap from now on. Returns whether that is new.
    pub(super) fn settle_member(&mut self, member: MemberId) -> bool {
        self.settled_members.insert(member)
    }

    /// Settles `topic`, and returns those of its `members` that were owed a gap.
    pub(super) fn take_topic(&mut self, topic: &Topic, members: impl FnOnce() -> Vec<Member>) -> Vec<Member> {
        if !self.settled_topics.insert(topic.clone()) {
            return Vec::new();
        }
        let mut members = members();
        members.retain(|member| !self.settled_members.contains(&member.id));
        members
    }

    /// Settles the next `count` members of the list, and returns those that were owed a gap. `all` makes a new list.
    pub(super) fn take_share(&mut self, count: usize, all: impl FnOnce() -> Vec<ListedMember>) -> Vec<ListedMember> {
        if self.list.is_empty() && !self.is_list_current {
            self.list = all().into();
            self.is_list_current = true;
            self.left.clear();
            // A table that grows hashes all its items again, in one turn.
            self.settled_members.reserve(self.list.len());
        }
        let mut share = Vec::new();
        for _ in 0..count {
            let Some(listed) = self.list.pop() else { break };
            let id = listed.member.id;
            if !self.left.contains(&id) && !self.settled_topics.contains(&listed.topic) && self.settle_member(id) {
                share.push(listed);
            }
        }
        share
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_list_current && self.list.is_empty()
    }
}

/// A member with its topic. The order is that of the ids, so that the gaps of one connection share a write.
#[derive(Debug)]
pub(crate) struct ListedMember {
    pub(crate) topic: Topic,
    pub(crate) member: Member,
}

impl Ord for ListedMember {
    fn cmp(&self, other: &Self) -> Ordering {
        self.member.id.cmp(&other.member.id)
    }
}

impl PartialOrd for ListedMember {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ListedMember {
    fn eq(&self, other: &Self) -> bool {
        self.member.id == other.member.id
    }
}

impl Eq for ListedMember {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::{DeliveryLane, LogPlace, connection};
    use crate::serializers::SerializerId;

    #[test]
    fn a_member_is_owed_one_gap_for_all_losses_so_far_and_none_after_it_has_left() {
        let connection = connection();
        let serializer = SerializerId::all().next().unwrap();
        let member = |instance| Member::new(MemberId { connection, instance }, serializer, DeliveryLane::FAST);
        let topic = |instance: u32| Topic::from(format!("doc:{}", instance / 2).as_str());
        let share = |gaps: &mut OwedGaps, count, present: &[u32]| {
            let all = || present.iter().map(|&n| ListedMember { topic: topic(n), member: member(n) }).collect();
            Vec::from_iter(gaps.take_share(count, all).iter().map(|listed| listed.member.id.instance))
        };
        let at = Position { mark: 1, place: LogPlace::default() };
        let gaps = &mut OwedGaps::new(at);
        assert_eq!(share(gaps, 1, &[1, 2, 3, 4, 5, 6, 7]), [7]);

        for expected in [vec![6], vec![]] {
            let owed = gaps.take_topic(&topic(6), || vec![member(6), member(7)]);
            assert_eq!(Vec::from_iter(owed.iter().map(|member| member.id.instance)), expected);
        }
        assert_eq!(share(gaps, 2, &[]), [5]);

        gaps.handle_leave(member(3).id);
        gaps.handle_loss(at);
        gaps.settle_member(member(8).id);
        assert_eq!(share(gaps, 9, &[]), [4, 2, 1]);
        assert!(!gaps.is_done());
        assert_eq!(share(gaps, 9, &[1, 2, 4, 5, 6, 7, 8]), [7, 6, 5]);
        assert!(gaps.is_done());
    }
}
