//! The rosters of all topics of one shard. A roster holds the presences of one topic, and exists only while the topic
//! has a presence. This file does no IO.
//!
//! A *shard* holds the presences of some of the topics. A *key* usually names a user, who can have several presences
//! (`members`) in a topic. A *dot* identifies one presence.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::hash::RandomState;

use wingbeat_phoenix::Topic;

use super::clock::Dot;
use super::delta::PresenceKey;
use super::roster::{StoredPresence, TopicRoster, hash};
use crate::maps::shrink;

/// The listed presences of one shard. A presence can be found by its topic and key, or by its [`RosterLocation`] and
/// its [`Dot`].
#[derive(Debug)]
pub(super) struct Rosters<M> {
    hasher: RandomState,
    topics: HashMap<Topic, u32>,
    rosters: Vec<Option<(Topic, TopicRoster<M>)>>,
    /// Free indexes in `rosters`. The lowest is used first, so that the vector can shrink at its end.
    vacant: BTreeSet<u32>,
}

/// Where a presence is stored: the index of its topic in [`Rosters`], and the hash of its key. The location is valid
/// until the presence is removed.
#[derive(Clone, Copy, Debug)]
pub(super) struct RosterLocation {
    roster: u32,
    hash: u32,
}

impl<M> Rosters<M> {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::new(), topics: HashMap::new(), rosters: Vec::new(), vacant: BTreeSet::new() }
    }

    pub(super) fn get(&self, topic: &str) -> Option<&TopicRoster<M>> {
        let index = *self.topics.get(topic)?;
        let (_, roster) = self.rosters[index as usize].as_ref().expect("a topic has a roster");
        Some(roster)
    }

    /// The presences of a key, the oldest first. Empty if the topic does not have the key.
    pub(super) fn members(&self, topic: &str, key: &str) -> &[StoredPresence<M>] {
        self.get(topic).map_or(&[], |roster| roster.members(hash(&self.hasher, key), key))
    }

    /// Where the presences of a key are; `None` if the topic has no presence.
    pub(super) fn place(&self, topic: &str, key: &str) -> Option<RosterLocation> {
        Some(RosterLocation { roster: *self.topics.get(topic)?, hash: hash(&self.hasher, key) })
    }

    /// For every presence, the dot that identifies it and the place where it is stored.
    pub(super) fn places(&self) -> impl Iterator<Item = (Dot, RosterLocation)> {
        self.rosters.iter().enumerate().flat_map(move |(index, roster)| {
            roster.iter().flat_map(|(_, roster)| roster.iter()).flat_map(move |(key, members)| {
                let place = RosterLocation { roster: index as u32, hash: hash(&self.hasher, key) };
                members.iter().map(move |member| (member.dot, place))
            })
        })
    }

    pub(super) fn by_dot(&self, place: RosterLocation, dot: Dot) -> Option<(&Topic, &PresenceKey, &StoredPresence<M>)> {
        let (topic, roster) = self.rosters[place.roster as usize].as_ref()?;
        let (key, member) = roster.by_dot(place.hash, dot)?;
        Some((topic, key, member))
    }

    pub(super) fn insert(&mut self, topic: &Topic, key: &PresenceKey, member: StoredPresence<M>) -> RosterLocation {
        let index = match self.topics.entry(topic.clone()) {
            Entry::Occupied(entry) => *entry.get(),
            Entry::Vacant(entry) => {
                let roster = Some((topic.clone(), TopicRoster::new()));
                let index = self.vacant.pop_first().unwrap_or(self.rosters.len() as u32);
                match self.rosters.get_mut(index as usize) {
                    Some(vacant) => *vacant = roster,
                    None => self.rosters.push(roster),
                }
                *entry.insert(index)
            }
        };
        let (_, roster) = self.rosters[index as usize].as_mut().expect("a topic has a roster");
        let hash = hash(&self.hasher, key);
        roster.insert(&self.hasher, hash, key, member);
        RosterLocation { roster: index, hash }
    }

    /// Replaces the presence that `dot` identifies with `member`, at the same position, and returns the old presence.
    pub(super) fn replace(
        &mut self,
        place: RosterLocation,
        dot: Dot,
        member: StoredPresence<M>,
    ) -> Option<StoredPresence<M>> {
        let (_, roster) = self.rosters[place.roster as usize].as_mut()?;
        roster.replace(place.hash, dot, member)
    }

    pub(super) fn remove(
        &mut self,
        place: RosterLocation,
        dot: Dot,
    ) -> Option<(Topic, PresenceKey, StoredPresence<M>)> {
        let (topic, roster) = self.rosters[place.roster as usize].as_mut()?;
        let (key, member) = roster.remove(&self.hasher, place.hash, dot)?;
        let topic = topic.clone();
        if roster.is_empty() {
            self.topics.remove(&topic);
            self.vacate(place.roster);
        }
        Some((topic, key, member))
    }

    /// Removes the roster of an empty topic, and shrinks the collections if they have much unused capacity.
    fn vacate(&mut self, roster: u32) {
        self.rosters[roster as usize] = None;
        self.vacant.insert(roster);
        while self.rosters.pop_if(|last| last.is_none()).is_some() {
            self.vacant.remove(&(self.rosters.len() as u32));
        }
        if self.rosters.capacity() > 4 * self.rosters.len() + 64 {
            self.rosters.shrink_to_fit();
        }
        shrink(&mut self.topics);
    }
}

#[cfg(test)]
impl<M> Rosters<M> {
    /// Topics that have a presence.
    pub(super) fn topics(&self) -> impl ExactSizeIterator<Item = &Topic> {
        self.topics.keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::presence::clock::ReplicaIndex;

    #[test]
    fn what_a_peak_has_taken_is_given_back() {
        let (mut all, dot) = (Rosters::new(), Dot::new(ReplicaIndex::OWN, 1));
        let insert = |all: &mut Rosters<()>, topic: &str| {
            all.insert(&Topic::from(topic), &"k".into(), StoredPresence { dot, owner: 1, meta: () })
        };
        let places: Vec<_> = (0..1_000).map(|topic| insert(&mut all, &format!("t{topic}"))).collect();
        for place in &places[..999] {
            all.remove(*place, dot);
        }
        assert_eq!((all.rosters.len(), all.vacant.len()), (1_000, 999));
        assert!(all.topics.capacity() < 100, "{}", all.topics.capacity());
        // The lowest free index is used again, and the vector shrinks when its last entry is removed.
        insert(&mut all, "t");
        all.remove(places[999], dot);
        assert_eq!((all.rosters.len(), all.vacant.len()), (1, 0));
        assert!(all.rosters.capacity() < 100, "{}", all.rosters.capacity());
        insert(&mut all, "u");
        assert_eq!((all.topics().len(), all.members("t", "k").len(), all.members("u", "k").len()), (2, 1, 1));
    }
}
