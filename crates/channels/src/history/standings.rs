//! The members of one worker that are not at its position in the log. After a deploy these can be all members, so only
//! a loss visits them all. This file does no IO.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::time::Instant;

use wingbeat_phoenix::Topic;

use crate::delivery::{Author, LogPlace, Member, MemberId, Position};
use crate::maps::shrink;

/// The state of a member whose position differs from the position that its worker has delivered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Standing {
    /// The member has got all messages up to `heard`. A replay sends it the next ones, except its own, which have the
    /// sender id `author`.
    Behind { heard: Position, author: Option<Author> },
    /// The member has got the messages up to `heard` from another worker or node. If this node has not read them by
    /// `check_at`, the member gets a gap.
    Ahead { heard: Position, check_at: Option<Instant> },
    /// The member gets no messages while the node reads the log from the start. After that, it gets a gap.
    Paused,
}

/// A member that was [ahead](Standing::Ahead).
pub(super) struct AheadMember {
    pub(super) topic: Topic,
    pub(super) member: Member,
    pub(super) heard: Position,
}

/// The members that have a [`Standing`]. The fields after `members` are its indexes.
#[derive(Debug, Default)]
pub(super) struct Standings {
    members: BTreeMap<MemberId, (Topic, Member, Standing)>,
    count_by_topic: HashMap<Topic, usize>,
    ahead_by_place: BTreeSet<(LogPlace, MemberId)>,
    ahead_by_check: BTreeSet<(Instant, MemberId)>,
}

impl Standings {
    pub(super) fn get(&self, id: MemberId) -> Option<Standing> {
        self.members.get(&id).map(|(.., standing)| *standing)
    }

    pub(super) fn has_any(&self, ids: RangeInclusive<MemberId>) -> bool {
        self.members.range(ids).next().is_some()
    }

    pub(super) fn has_topic(&self, topic: &Topic) -> bool {
        self.count_by_topic.contains_key(topic)
    }

    /// The earliest `check_at` of the members that are ahead.
    pub(super) fn next_check(&self) -> Option<Instant> {
        self.ahead_by_check.first().map(|(at, _)| *at)
    }

    pub(super) fn insert(&mut self, topic: &Topic, member: Member, standing: Standing) {
        self.remove(member.id);
        if let Standing::Ahead { heard, check_at } = standing {
            self.ahead_by_place.insert((heard.place, member.id));
            if let Some(at) = check_at {
                self.ahead_by_check.insert((at, member.id));
            }
        }
        *self.count_by_topic.entry(topic.clone()).or_default() += 1;
        self.members.insert(member.id, (topic.clone(), member, standing));
    }

    /// Removes a member, and returns it if it was ahead.
    pub(super) fn remove(&mut self, id: MemberId) -> Option<AheadMember> {
        let (topic, member, standing) = self.members.remove(&id)?;
        let count = self.count_by_topic.get_mut(&topic).expect("each member is counted");
        *count -= 1;
        if *count == 0 {
            self.count_by_topic.remove(&topic);
            shrink(&mut self.count_by_topic);
        }
        let Standing::Ahead { heard, check_at } = standing else { return None };
        self.ahead_by_place.remove(&(heard.place, id));
        if let Some(at) = check_at {
            self.ahead_by_check.remove(&(at, id));
        }
        Some(AheadMember { topic, member, heard })
    }

    /// Removes all members that are behind.
    pub(super) fn remove_behind(&mut self) {
        let behind = self.members.iter().filter(|(_, (.., standing))| matches!(standing, Standing::Behind { .. }));
        for id in Vec::from_iter(behind.map(|(id, _)| *id)) {
            self.remove(id);
        }
    }

    /// Removes a member that is ahead of the worker, but before `next`.
    pub(super) fn take_overtaken(&mut self, next: LogPlace) -> Option<AheadMember> {
        let &(place, id) = self.ahead_by_place.first()?;
        if place < next { self.remove(id) } else { None }
    }

    /// Removes a member that is ahead, and whose `check_at` has come.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<AheadMember> {
        let &(at, id) = self.ahead_by_check.first()?;
        if at <= now { self.remove(id) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;
    use std::time::Duration;

    use super::*;
    use crate::delivery::{DeliveryLane, connection};
    use crate::serializers::SerializerId;

    #[test]
    fn only_the_current_standing_of_a_member_counts_and_none_outlasts_it() {
        let connection = connection();
        let serializer = SerializerId::all().next().unwrap();
        let member = |instance| Member::new(MemberId { connection, instance }, serializer, DeliveryLane::FAST);
        let place = |offset| LogPlace { offset, index: 0 };
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let topic = Topic::from("doc:1");
        let mut standings = Standings::default();
        for (instance, offset, seconds) in [(1, 9, 1), (2, 3, 2), (3, 2, 3), (4, 1, 4), (5, 1, 5), (6, 1, 6), (6, 4, 9)]
        {
            let heard = Position { mark: 0, place: place(offset) };
            standings.insert(&topic, member(instance), Standing::Ahead { heard, check_at: Some(at(seconds)) });
        }
        standings.remove(member(4).id);
        standings.insert(&topic, member(5), Standing::Paused);

        let instance = |ahead: AheadMember| ahead.member.id.instance;
        assert_eq!(Vec::from_iter(from_fn(|| standings.take_overtaken(place(4))).map(instance)), [3, 2]);
        assert_eq!(Vec::from_iter(from_fn(|| standings.take_due(at(8))).map(instance)), [1]);
        assert_eq!(standings.next_check(), Some(at(9)));
        assert!(standings.has_any(MemberId::channels_of(connection)));

        standings.remove(member(6).id);
        assert!(standings.has_topic(&topic));
        standings.remove(member(5).id);
        assert_eq!(format!("{standings:?}"), format!("{:?}", Standings::default()));
    }
}
