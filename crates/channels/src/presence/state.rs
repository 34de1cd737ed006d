//! The presences of one shard: an observed-remove set without tombstones, a kind of CRDT. Each run of a node is a
//! replica of the set, and the replicas exchange their changes in sections.
//!
//! Each replica has a clock that counts its joins and leaves. Each presence has a dot: the value of its replica's clock
//! when it joined. Only the replica itself creates dots and removes their presences. So if a node has seen a dot, but
//! has no presence for it, the presence was removed, and no tombstone is needed to remember that.
//!
//! - **A node that has seen a clock value has also applied all earlier leaves.** All [sections](Section) keep this
//!   rule, so they may arrive in any order, and twice.
//! - **Presences of an unknown replica are ignored**, whichever node sends them. So the presences of a
//!   [forgotten](PresenceSet::replica_permdown) replica do not come back.
//! - **The presences of a replica that is down are kept, but not listed.** They are stored separately, so that lists
//!   and counts need not check which replicas are up.
//!
//! A *section* has the changes of one replica in a range of its clock. A node's *context* for a replica is the clock
//! value up to which it has seen all changes. The *cloud* has the ranges that it has seen beyond a missing change.
//!
//! This file does no IO. Changes by other replicas are returned as a [`ShardDiff`].

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use wingbeat_phoenix::Topic;
use wingbeat_transport::hooks::ServerMemory;

use super::clock::{Dot, Replica, ReplicaIndex, SeenDots};
use super::delta::{PresenceChange, PresenceKey, Section, SentPresence, ShardDiff};
use super::footprint::PresenceFootprint;
use super::roster::{StoredPresence, TopicRoster};
use super::rosters::{RosterLocation, Rosters};

/// The most ranges of clock values that are stored for one replica while earlier changes of it are missing. Further
/// changes are refused until the missing ones have arrived.
pub(super) const MAX_CLOUD: usize = 10_000;

/// An error: the same owner, such as a channel, already tracks this key in this topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AlreadyTracked;

/// The presences of one shard, from all nodes; see the [module](self).
#[derive(Debug)]
pub(crate) struct PresenceSet<M> {
    rosters: Rosters<M>,
    /// The known replicas by their `ReplicaIndex`, with this node's own replica first. `None` is the free index of a
    /// forgotten replica.
    replicas: Vec<Option<KnownReplica<M>>>,
    /// The latest leaves of this node's own presences, for nodes that have missed them. `None` if the state is not
    /// replicated.
    removals: Option<RemovedDots>,
    /// Counts all presences, also those that are not listed.
    pub(super) footprint: PresenceFootprint<M>,
}

/// This node's record of one replica (one run of a node): whether it is up, and its presences.
#[derive(Debug)]
struct KnownReplica<M> {
    replica: Replica,
    is_up: bool,
    seen: SeenDots,
    /// Where each listed presence of the replica is stored, by the clock value of its join. For this node's own
    /// replica, the map is filled only if the state is replicated.
    dots: BTreeMap<u64, RosterLocation>,
    /// The presences of the replica while it is down, by the clock value of their joins. They are not listed.
    hidden: BTreeMap<u64, SentPresence<M>>,
}

/// The latest leaves of this node's own presences.
#[derive(Debug)]
struct RemovedDots {
    /// The leaves, the oldest first.
    latest: VecDeque<RemovedDot>,
    max: usize,
    /// Leaves up to this clock value may be missing from `latest`.
    forgotten: u64,
}

/// The clock values at which a presence has left, and at which it had joined.
#[derive(Debug)]
struct RemovedDot {
    left_at: u64,
    joined_at: u64,
}

impl<M: Clone> PresenceSet<M> {
    /// An empty state that is not replicated. It keeps no data for other nodes until `replicate` is called.
    pub(crate) fn new(replica: Replica) -> Self {
        let own = KnownReplica::new(replica);
        let footprint = PresenceFootprint { memory: ServerMemory::default(), meta_bytes: |_| 0 };
        Self { rosters: Rosters::new(), replicas: vec![Some(own)], removals: None, footprint }
    }

    /// Makes the presences count in `memory`. Call this while the state is empty.
    pub(crate) fn count_in(&mut self, memory: ServerMemory, meta_bytes: fn(&M) -> usize) {
        self.footprint = PresenceFootprint { memory, meta_bytes };
    }

    /// Starts to keep data for other nodes, which know this state as `replica`. A node that has missed at most
    /// `max_removals` leaves gets only the missed changes. A node that has missed more gets all presences.
    pub(crate) fn replicate(&mut self, replica: Replica, max_removals: usize) {
        let own = self.replicas[0].as_mut().expect("a state knows itself");
        own.replica = replica;
        let forgotten = own.seen.context();
        own.dots.extend(self.rosters.places().map(|(dot, place)| (dot.clock(), place)));
        self.removals = Some(RemovedDots { latest: VecDeque::new(), max: max_removals, forgotten });
    }

    /// Tracks `key` for `owner`. The owner has to remove each of its presences itself.
    pub(crate) fn join(&mut self, topic: &Topic, owner: u64, key: &PresenceKey, meta: M) -> Result<(), AlreadyTracked> {
        if self.meta(topic, owner, key).is_some() {
            return Err(AlreadyTracked);
        }
        let dot = self.advance_clock();
        self.insert(topic, key, StoredPresence { dot, owner, meta });
        Ok(())
    }

    /// Removes the presence that `owner` tracks as `key`, and returns its meta; `None` if there is none.
    pub(crate) fn leave(&mut self, topic: &str, owner: u64, key: &str) -> Option<M> {
        let dot = self.find_own(topic, owner, key)?.dot;
        let place = self.rosters.place(topic, key)?;
        let (_, _, member) = self.take(place, dot)?;
        let tick = self.advance_clock();
        if let Some(removals) = &mut self.removals {
            removals.push(RemovedDot { left_at: tick.clock(), joined_at: dot.clock() });
        }
        Some(member.meta)
    }

    /// Replaces the meta that `owner` tracks as `key`, and returns the old one. Returns `None` and does nothing if
    /// `owner` does not track `key`. This is a leave and a join in one step, and takes two clock values. The presence
    /// keeps its position in the list of the key, as in Phoenix (the transcript `presence_v2`).
    pub(crate) fn update(&mut self, topic: &Topic, owner: u64, key: &PresenceKey, meta: M) -> Option<M> {
        let before = self.find_own(topic, owner, key)?.dot;
        let place = self.rosters.place(topic, key)?;
        let left = self.advance_clock();
        let dot = self.advance_clock();
        self.footprint.keep(topic, key, &meta);
        let replaced = self.rosters.replace(place, before, StoredPresence { dot, owner, meta })?;
        self.footprint.release(topic, key, &replaced.meta);
        if let Some(removals) = &mut self.removals {
            removals.push(RemovedDot { left_at: left.clock(), joined_at: before.clock() });
            let own = self.replicas[0].as_mut().expect("a state knows itself");
            own.dots.remove(&before.clock());
            own.dots.insert(dot.clock(), place);
        }
        Some(replaced.meta)
    }

    /// Gives the presence that `owner` tracks as `key` to `new_owner`. This is no change for other nodes, because
    /// owners are not replicated.
    pub(crate) fn hand_over(&mut self, topic: &str, key: &str, owner: u64, new_owner: u64) {
        let Some(member) = self.find_own(topic, owner, key).cloned() else { return };
        let place = self.rosters.place(topic, key).expect("a topic has a roster");
        self.rosters.replace(place, member.dot, StoredPresence { owner: new_owner, ..member });
    }

    /// Adds a presence that is not replicated: one from another system, or one that lingers after its node has shut
    /// down. `dot` identifies the presence, and must be unique.
    pub(super) fn join_unreplicated(&mut self, topic: &Topic, key: &PresenceKey, dot: Dot, meta: M) {
        self.insert(topic, key, StoredPresence { dot, owner: 0, meta });
    }

    /// Removes a presence that `join_unreplicated` has added, and returns its meta.
    pub(super) fn leave_unreplicated(&mut self, topic: &str, key: &str, dot: Dot) -> Option<M> {
        let place = self.rosters.place(topic, key)?;
        self.take(place, dot).map(|(_, _, member)| member.meta)
    }

    /// Every key of a topic with its presences, the oldest presence first.
    pub(crate) fn list(&self, topic: &str) -> impl Iterator<Item = (&PresenceKey, &[StoredPresence<M>])> {
        self.rosters.get(topic).into_iter().flat_map(TopicRoster::iter)
    }

    /// The presences of a key, the oldest first. Empty if the topic does not have the key.
    pub(crate) fn members(&self, topic: &str, key: &str) -> &[StoredPresence<M>] {
        self.rosters.members(topic, key)
    }

    /// The meta that `owner`, which is on this node, tracks as `key`.
    pub(crate) fn meta(&self, topic: &str, owner: u64, key: &str) -> Option<&M> {
        self.find_own(topic, owner, key).map(|member| &member.meta)
    }

    /// How many presences a topic has, on all nodes that are up.
    pub(crate) fn member_count(&self, topic: &str) -> usize {
        self.rosters.get(topic).map_or(0, TopicRoster::member_count)
    }

    /// How many keys a topic has, on all nodes that are up.
    pub(crate) fn key_count(&self, topic: &str) -> usize {
        self.rosters.get(topic).map_or(0, TopicRoster::key_count)
    }

    /// Topics that have a presence.
    #[cfg(test)]
    pub(super) fn topics(&self) -> impl ExactSizeIterator<Item = &Topic> {
        self.rosters.topics()
    }

    fn find_own(&self, topic: &str, owner: u64, key: &str) -> Option<&StoredPresence<M>> {
        let is_own = |member: &&StoredPresence<M>| member.owner == owner && member.dot.replica() == ReplicaIndex::OWN;
        self.members(topic, key).iter().find(is_own)
    }

    /// Advances the clock of this node's own replica, and returns the new dot.
    fn advance_clock(&mut self) -> Dot {
        let own = self.replicas[0].as_mut().expect("a state knows itself");
        let clock = own.seen.context() + 1;
        own.seen.observe(clock - 1, clock);
        Dot::new(ReplicaIndex::OWN, clock)
    }

    fn insert(&mut self, topic: &Topic, key: &PresenceKey, member: StoredPresence<M>) {
        let dot = member.dot;
        self.footprint.keep(topic, key, &member.meta);
        let place = self.rosters.insert(topic, key, member);
        // This node's own presences are looked up by their dots only if the state is replicated.
        if (dot.replica() != ReplicaIndex::OWN || self.removals.is_some())
            && let Some(Some(known)) = self.replicas.get_mut(dot.replica().slot())
        {
            known.dots.insert(dot.clock(), place);
        }
    }

    fn take(&mut self, place: RosterLocation, dot: Dot) -> Option<(Topic, PresenceKey, StoredPresence<M>)> {
        let (topic, key, member) = self.rosters.remove(place, dot)?;
        self.footprint.release(&topic, &key, &member.meta);
        if let Some(Some(known)) = self.replicas.get_mut(dot.replica().slot()) {
            known.dots.remove(&dot.clock());
        }
        Some((topic, key, member))
    }

    /// Stores a presence of a replica that is down.
    fn hide(&mut self, index: ReplicaIndex, value: SentPresence<M>) {
        self.footprint.keep(&value.topic, &value.key, &value.meta);
        if let Some(replaced) = self.known_mut(index).hidden.insert(value.clock, value) {
            self.release_hidden(&replaced);
        }
    }

    fn release_hidden(&self, value: &SentPresence<M>) {
        self.footprint.release(&value.topic, &value.key, &value.meta);
    }
}

/// The bounds of the clock values after `from` up to `to`. The range may be empty.
fn clock_range(from: u64, to: u64) -> (Bound<u64>, Bound<u64>) {
    (Bound::Excluded(from), Bound::Included(to))
}

impl<M> KnownReplica<M> {
    fn new(replica: Replica) -> Self {
        Self { replica, is_up: true, seen: SeenDots::default(), dots: BTreeMap::new(), hidden: BTreeMap::new() }
    }
}

impl RemovedDots {
    fn push(&mut self, removed: RemovedDot) {
        self.latest.push_back(removed);
        if self.latest.len() > self.max
            && let Some(oldest) = self.latest.pop_front()
        {
            self.forgotten = oldest.left_at;
        }
    }
}

/// Methods that exchange presences with other nodes.
impl<M: Clone> PresenceSet<M> {
    /// This node's own replica.
    pub(crate) fn replica(&self) -> &Replica {
        &self.known(ReplicaIndex::OWN).replica
    }

    fn known(&self, index: ReplicaIndex) -> &KnownReplica<M> {
        self.replicas[index.slot()].as_ref().expect("whoever has an index is known")
    }

    fn known_mut(&mut self, index: ReplicaIndex) -> &mut KnownReplica<M> {
        self.replicas[index.slot()].as_mut().expect("whoever has an index is known")
    }

    /// The index of a known replica.
    pub(crate) fn index_of(&self, replica: &Replica) -> Option<ReplicaIndex> {
        let is_it = |known: &Option<KnownReplica<M>>| known.as_ref().is_some_and(|known| known.replica == *replica);
        self.replicas.iter().position(is_it).map(|index| ReplicaIndex(index as u16))
    }

    fn index_of_other(&self, replica: &Replica) -> Option<ReplicaIndex> {
        self.index_of(replica).filter(|index| *index != ReplicaIndex::OWN)
    }

    /// The clock value up to which this node has seen all changes of `replica`.
    pub(crate) fn context(&self, replica: &Replica) -> Option<u64> {
        self.index_of(replica).map(|index| self.known(index).seen.context())
    }

    /// Every known replica, whether it is up or not. This node's own replica is first.
    #[cfg(test)]
    pub(super) fn known_replicas(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().flatten().map(|known| &known.replica)
    }

    /// Each replica that is up, with the clock value up to which this node has seen all its changes. This node's own
    /// replica is first.
    pub(crate) fn clocks(&self) -> impl Iterator<Item = (&Replica, u64)> {
        let known = self.replicas.iter().flatten().filter(|known| known.is_up);
        known.map(|known| (&known.replica, known.seen.context()))
    }

    /// The number of ranges of clock values that were seen while earlier changes are missing, summed over all replicas.
    #[cfg(test)]
    pub(super) fn cloud_len(&self) -> usize {
        self.replicas.iter().flatten().map(|known| known.seen.cloud_len()).sum()
    }

    /// Marks the replica as up. If it was down, its stored presences join again. An unknown replica is added, unless
    /// all values of `ReplicaIndex` are in use.
    pub(crate) fn replica_up(&mut self, replica: &Replica) -> ShardDiff<M> {
        let mut diff = ShardDiff::default();
        let Some(index) = self.index_of(replica) else {
            let known = Some(KnownReplica::new(replica.clone()));
            match self.replicas.iter().position(Option::is_none) {
                Some(vacant) => self.replicas[vacant] = known,
                None if self.replicas.len() < ReplicaIndex::INHERITED.slot() => self.replicas.push(known),
                None => {}
            }
            return diff;
        };
        let known = self.known_mut(index);
        known.is_up = true;
        for value in std::mem::take(&mut known.hidden).into_values() {
            self.release_hidden(&value);
            if let Some(change) = self.add(index, value) {
                diff.joins.push(PresenceChange { is_back: true, ..change });
            }
        }
        diff
    }

    /// Marks the replica as down. Its presences are kept, but no longer listed.
    pub(crate) fn replica_down(&mut self, replica: &Replica) -> ShardDiff<M> {
        let mut diff = ShardDiff::default();
        let Some(index) = self.index_of_other(replica) else { return diff };
        self.known_mut(index).is_up = false;
        for (clock, place) in std::mem::take(&mut self.known_mut(index).dots) {
            let Some((topic, key, member)) = self.take(place, Dot::new(index, clock)) else { continue };
            let hidden = SentPresence { clock, topic: topic.clone(), key: key.clone(), meta: member.meta.clone() };
            self.hide(index, hidden);
            diff.leaves.push(PresenceChange { topic, key, meta: member.meta, is_back: false });
        }
        diff
    }

    /// Forgets the replica and all its presences.
    pub(crate) fn replica_permdown(&mut self, replica: &Replica) -> ShardDiff<M> {
        let diff = self.replica_down(replica);
        if let Some(index) = self.index_of_other(replica) {
            for value in self.known(index).hidden.values() {
                self.release_hidden(value);
            }
            self.replicas[index.slot()] = None;
        }
        diff
    }

    /// Whether [`merge`](Self::merge) accepts the changes in `section`. If earlier changes are missing, the state must
    /// store the section's clock range, and refuses the section once that would exceed `MAX_CLOUD`. The caller must
    /// then not merge the later parts of the same split message, because they assume that this section's leaves were
    /// applied.
    pub(crate) fn can_merge(&self, section: &Section<M>) -> bool {
        let Some(index) = self.index_of_other(&section.replica) else { return true };
        let seen = &self.known(index).seen;
        section.from <= seen.context() || seen.cloud_len() + section.removed.len() < MAX_CLOUD
    }

    /// Merges the changes from another node. Changes of unknown replicas, and of this replica itself, are ignored.
    pub(crate) fn merge(&mut self, section: Section<M>) -> ShardDiff<M> {
        let mut diff = ShardDiff::default();
        let Some(index) = self.index_of_other(&section.replica) else { return diff };
        if !self.can_merge(&section) {
            return diff;
        }
        let Section { from, to, removed, values, .. } = section;
        let is_beyond_gap = from > self.known(index).seen.context();
        let gone = removed.iter().copied().chain(self.gone(index, from, to, &values));
        for clock in gone.collect::<Vec<_>>() {
            if let Some(change) = self.remove(index, clock) {
                diff.leaves.push(change);
            }
        }
        for value in values {
            if !self.known(index).seen.contains(value.clock)
                && let Some(change) = self.add(index, value)
            {
                diff.joins.push(change);
            }
        }
        let seen = &mut self.known_mut(index).seen;
        // The joins of these removed presences may still arrive. Mark them as seen, so that they are then ignored.
        if is_beyond_gap {
            for clock in removed {
                seen.observe(clock - 1, clock);
            }
        }
        seen.observe(from, to);
        diff
    }

    /// Finds the presences that a [`Section`] shows as removed by leaving them out: they joined after the clock value
    /// `from` up to `to`, and this state has them, but `values` does not. Returns the clock values of their joins.
    fn gone(&self, index: ReplicaIndex, from: u64, to: u64, values: &[SentPresence<M>]) -> Vec<u64> {
        let known = self.known(index);
        let is_gone = |clock: &u64| values.binary_search_by_key(clock, |value| value.clock).is_err();
        let held = known.dots.range(clock_range(from, to)).map(|(clock, _)| *clock);
        let hidden = known.hidden.range(clock_range(from, to)).map(|(clock, _)| *clock);
        held.chain(hidden).filter(is_gone).collect()
    }

    /// Removes the presence of another replica that joined at `clock`. Returns its leave if it was listed.
    fn remove(&mut self, index: ReplicaIndex, clock: u64) -> Option<PresenceChange<M>> {
        if let Some(value) = self.known_mut(index).hidden.remove(&clock) {
            self.release_hidden(&value);
        }
        let place = self.known(index).dots.get(&clock).copied()?;
        let (topic, key, member) = self.take(place, Dot::new(index, clock))?;
        Some(PresenceChange { topic, key, meta: member.meta, is_back: false })
    }

    /// Stores a presence of another replica. Returns its join, unless the replica is down.
    fn add(&mut self, index: ReplicaIndex, value: SentPresence<M>) -> Option<PresenceChange<M>> {
        if !self.known(index).is_up {
            self.hide(index, value);
            return None;
        }
        let SentPresence { clock, topic, key, meta } = value;
        let change = PresenceChange { topic, key, meta: meta.clone(), is_back: false };
        self.insert(&change.topic, &change.key, StoredPresence { dot: Dot::new(index, clock), owner: 0, meta });
        Some(change)
    }

    /// The changes of a replica's presences, for a node that has seen all of them up to the clock value `since`. The
    /// result has only the later changes if this node remembers the later leaves, and otherwise all the replica's
    /// presences. `None` if the replica is unknown or nothing has changed.
    pub(crate) fn section(&self, replica: &Replica, since: u64) -> Option<Section<M>> {
        let index = self.index_of(replica)?;
        let known = self.known(index);
        let to = known.seen.context();
        if since >= to {
            return None;
        }
        let mut from = 0;
        let mut removed: Vec<u64> = Vec::new();
        // The result can be limited to the changes after `since` only for this node's own replica, because only the
        // replica itself records which presence it has removed at which clock value.
        if let Some(removals) = &self.removals
            && index == ReplicaIndex::OWN
            && removals.forgotten <= since
        {
            from = since;
            let first = removals.latest.partition_point(|dot| dot.left_at <= since);
            let joins = removals.latest.range(first..).map(|dot| dot.joined_at);
            removed = joins.filter(|joined_at| *joined_at <= since).collect();
            removed.sort_unstable();
        }
        let values = known.dots.range(clock_range(from, to)).filter_map(|(clock, place)| {
            let (topic, key, member) = self.rosters.by_dot(*place, Dot::new(index, *clock))?;
            Some(SentPresence { clock: *clock, topic: topic.clone(), key: key.clone(), meta: member.meta.clone() })
        });
        let hidden = known.hidden.range(clock_range(from, to)).map(|(_, value)| value.clone());
        let values = values.chain(hidden).collect();
        Some(Section { replica: replica.clone(), from, to, removed, values })
    }
}

#[cfg(test)]
mod tests;
