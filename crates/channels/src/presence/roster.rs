//! The presences of one topic by key, with the oldest of each key first. This file does no IO.
//!
//! To save memory, all keys are in one vector of slots. With [`INDEXED`] or more keys, a hash table with linear probing
//! finds them. Each entry of the table is the index of a slot, in four bytes, so code that moves a slot must update the
//! table. Callers pass in the hash of a key, because all topics share one hasher.
//!
//! A *slot* holds one key with its presences, which the code calls `members`. A *place* is an index into the hash
//! table. A *dot* identifies one presence.

use std::hash::{BuildHasher, RandomState};
use std::slice;

use super::clock::Dot;
use super::delta::PresenceKey;

/// A topic with at least this many keys gets a hash table to find them. With fewer keys, a linear search is as fast.
const INDEXED: usize = 9;

/// The value of an unused entry in the hash table.
const EMPTY: u32 = u32::MAX;

/// A stored presence.
#[derive(Clone, Debug)]
pub(crate) struct StoredPresence<M> {
    pub(super) dot: Dot,
    /// Identifies the channel or the `Tracked` value that owns the presence on this node. 0 for the presences of other
    /// nodes.
    pub(super) owner: u64,
    /// The meta that the application has tracked.
    pub(crate) meta: M,
}

#[derive(Debug)]
struct KeySlot<M> {
    key: PresenceKey,
    members: KeyPresences<M>,
}

/// The presences of a key. Most keys have only one.
#[derive(Debug)]
enum KeyPresences<M> {
    One(StoredPresence<M>),
    Many(Vec<StoredPresence<M>>),
}

#[derive(Debug)]
pub(super) struct TopicRoster<M> {
    slots: Vec<KeySlot<M>>,
    /// The hash table: the indexes of the slots, by the hash of their keys. Its length is a power of two, or 0.
    table: Box<[u32]>,
    /// The number of presences of all keys.
    members: u32,
}

/// Where a search has found a key.
struct FoundKey {
    /// The index of the key's slot.
    slot: usize,
    /// The position of the slot's entry in the hash table; 0 if there is no table.
    place: usize,
}

/// The 32 bits of a key's hash that the table uses.
pub(super) fn hash(hasher: &RandomState, key: &str) -> u32 {
    hasher.hash_one(key) as u32
}

impl<M> KeyPresences<M> {
    fn push(&mut self, member: StoredPresence<M>) {
        // The empty vector, which does not allocate, only fills the place while the presences are moved out.
        *self = match std::mem::replace(self, Self::Many(Vec::new())) {
            Self::One(first) => Self::Many(vec![first, member]),
            Self::Many(mut members) => {
                members.push(member);
                Self::Many(members)
            }
        };
    }

    fn has(&self, dot: Dot) -> bool {
        self.as_slice().iter().any(|member| member.dot == dot)
    }

    fn as_slice(&self) -> &[StoredPresence<M>] {
        match self {
            Self::One(member) => slice::from_ref(member),
            Self::Many(members) => members,
        }
    }
}

impl<M> TopicRoster<M> {
    pub(super) fn new() -> Self {
        Self { slots: Vec::new(), table: Box::default(), members: 0 }
    }

    pub(super) fn key_count(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn member_count(&self) -> usize {
        self.members as usize
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Every key with its presences, the oldest presence first.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&PresenceKey, &[StoredPresence<M>])> {
        self.slots.iter().map(|slot| (&slot.key, slot.members.as_slice()))
    }

    /// The presences of a key, the oldest first.
    pub(super) fn members(&self, hash: u32, key: &str) -> &[StoredPresence<M>] {
        match self.find(hash, |slot| *slot.key == *key) {
            Some(found) => self.slots[found.slot].members.as_slice(),
            None => &[],
        }
    }

    /// Finds the presence that `dot` identifies. `hash` is the hash of its key.
    pub(super) fn by_dot(&self, hash: u32, dot: Dot) -> Option<(&PresenceKey, &StoredPresence<M>)> {
        let FoundKey { slot, .. } = self.find(hash, |slot| slot.members.has(dot))?;
        let slot = &self.slots[slot];
        slot.members.as_slice().iter().find(|member| member.dot == dot).map(|member| (&slot.key, member))
    }

    pub(super) fn insert(&mut self, hasher: &RandomState, hash: u32, key: &PresenceKey, member: StoredPresence<M>) {
        self.members += 1;
        match self.find(hash, |slot| slot.key == *key) {
            Some(found) => self.slots[found.slot].members.push(member),
            None => self.add_slot(hasher, hash, key, member),
        }
    }

    /// Adds a new key with its first presence.
    fn add_slot(&mut self, hasher: &RandomState, hash: u32, key: &PresenceKey, member: StoredPresence<M>) {
        if self.slots.len() == self.slots.capacity() {
            // Grow by a quarter instead of doubling, to save memory: there are many presences, and they stay long.
            self.slots.reserve_exact(self.slots.len() / 4 + 1);
        }
        self.slots.push(KeySlot { key: key.clone(), members: KeyPresences::One(member) });
        let slot = self.slots.len() - 1;
        if self.slots.len() < INDEXED {
            return;
        }
        // Grow the table when it is more than three quarters full.
        if self.slots.len() * 4 > self.table.len() * 3 {
            self.rebuild(hasher, (self.slots.len() * 2).next_power_of_two());
        } else {
            self.add_to_table(hash, slot);
        }
    }

    /// Removes the presence that `dot` identifies. `hash` is the hash of its key.
    pub(super) fn remove(
        &mut self,
        hasher: &RandomState,
        hash: u32,
        dot: Dot,
    ) -> Option<(PresenceKey, StoredPresence<M>)> {
        let FoundKey { slot, place } = self.find(hash, |slot| slot.members.has(dot))?;
        self.members -= 1;
        if let KeyPresences::Many(members) = &mut self.slots[slot].members {
            let position = members.iter().position(|member| member.dot == dot).expect("it was found");
            let removed = members.remove(position);
            if members.len() == 1 {
                let last = members.pop().expect("there is one");
                self.slots[slot].members = KeyPresences::One(last);
            }
            return Some((self.slots[slot].key.clone(), removed));
        }
        let KeySlot { key, members: KeyPresences::One(removed) } = self.take_slot(hasher, slot, place) else {
            unreachable!("a key of many has returned above")
        };
        Some((key, removed))
    }

    /// Replaces the presence that `dot` identifies, and returns the old one; `None` if there is none. `hash` is the
    /// hash of its key.
    pub(super) fn replace(&mut self, hash: u32, dot: Dot, member: StoredPresence<M>) -> Option<StoredPresence<M>> {
        let FoundKey { slot, .. } = self.find(hash, |slot| slot.members.has(dot))?;
        let members = match &mut self.slots[slot].members {
            KeyPresences::One(member) => slice::from_mut(member),
            KeyPresences::Many(members) => members,
        };
        let stored = members.iter_mut().find(|member| member.dot == dot)?;
        Some(std::mem::replace(stored, member))
    }

    /// Removes a slot, whose entry in the hash table is at `place`. The last slot of the vector moves to the freed
    /// index.
    fn take_slot(&mut self, hasher: &RandomState, slot: usize, place: usize) -> KeySlot<M> {
        if !self.table.is_empty() {
            self.remove_from_table(hasher, place);
            let last = self.slots.len() - 1;
            if slot != last {
                let place = self.place_of(hash(hasher, &self.slots[last].key), last as u32);
                self.table[place] = slot as u32;
            }
        }
        let taken = self.slots.swap_remove(slot);
        // Drop the table only two keys below the size at which it is built, so that a key that comes and goes does not
        // rebuild it each time. Halve a table that is less than an eighth full.
        if self.slots.len() + 1 < INDEXED {
            self.table = Box::default();
        } else if self.slots.len() * 8 < self.table.len() {
            self.rebuild(hasher, self.table.len() / 2);
        }
        if self.slots.len() * 2 < self.slots.capacity() {
            self.slots.shrink_to(self.slots.len() + self.slots.len() / 4);
        }
        taken
    }

    /// Finds the slot with this hash for which `is_wanted` returns `true`.
    fn find(&self, hash: u32, is_wanted: impl Fn(&KeySlot<M>) -> bool) -> Option<FoundKey> {
        if self.table.is_empty() {
            return self.slots.iter().position(is_wanted).map(|slot| FoundKey { slot, place: 0 });
        }
        let mask = self.table.len() - 1;
        let mut place = hash as usize & mask;
        while self.table[place] != EMPTY {
            let slot = self.table[place] as usize;
            if is_wanted(&self.slots[slot]) {
                return Some(FoundKey { slot, place });
            }
            place = (place + 1) & mask;
        }
        None
    }

    /// The first place from `hash` on that holds `slot`, which may be `EMPTY`.
    fn place_of(&self, hash: u32, slot: u32) -> usize {
        let mask = self.table.len() - 1;
        let mut place = hash as usize & mask;
        while self.table[place] != slot {
            place = (place + 1) & mask;
        }
        place
    }

    fn add_to_table(&mut self, hash: u32, slot: usize) {
        let place = self.place_of(hash, EMPTY);
        self.table[place] = slot as u32;
    }

    /// Removes the entry at the position `hole` from the hash table. Moves later entries back if the empty position
    /// would end a search for them too early.
    fn remove_from_table(&mut self, hasher: &RandomState, mut hole: usize) {
        let mask = self.table.len() - 1;
        let mut place = hole;
        loop {
            place = (place + 1) & mask;
            let slot = self.table[place];
            if slot == EMPTY {
                break;
            }
            let home = hash(hasher, &self.slots[slot as usize].key) as usize & mask;
            // Move the entry if the empty position lies between `home`, where a search for the entry begins, and its
            // current position.
            let steps_from_home = place.wrapping_sub(home) & mask;
            let steps_from_hole = place.wrapping_sub(hole) & mask;
            if steps_from_home >= steps_from_hole {
                self.table[hole] = slot;
                hole = place;
            }
        }
        self.table[hole] = EMPTY;
    }

    fn rebuild(&mut self, hasher: &RandomState, places: usize) {
        self.table = vec![EMPTY; places].into();
        for slot in 0..self.slots.len() {
            let hash = hash(hasher, &self.slots[slot].key);
            self.add_to_table(hash, slot);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::clock::ReplicaIndex;
    use super::*;

    #[test]
    fn a_member_costs_few_bytes() {
        assert!(size_of::<StoredPresence<Box<u8>>>() <= 24, "{}", size_of::<StoredPresence<Box<u8>>>());
        assert!(size_of::<KeySlot<Box<u8>>>() <= 48, "{}", size_of::<KeySlot<Box<u8>>>());
        assert!(size_of::<KeySlot<std::sync::Arc<[u8]>>>() <= 48, "{}", size_of::<KeySlot<std::sync::Arc<[u8]>>>());
    }

    proptest! {
        /// With few keys, some keys have many presences. With many keys, the hash table grows, shrinks and has
        /// collisions.
        #[test]
        fn a_roster_is_a_list_of_members(
            steps in prop::collection::vec((any::<bool>(), any::<prop::sample::Index>()), 0..300),
            keys in 1..80_usize,
        ) {
            let hasher = RandomState::new();
            let hash_of = |key: &str| hash(&hasher, key);
            let mut roster = TopicRoster::new();
            let mut model: Vec<(PresenceKey, u64)> = Vec::new();
            for (clock, (joins, index)) in steps.into_iter().enumerate() {
                let dot = |clock| Dot::new(ReplicaIndex::OWN, clock);
                if joins || model.is_empty() {
                    let key: PresenceKey = format!("k{}", index.index(keys)).into();
                    let member = StoredPresence { dot: dot(clock as u64), owner: 0, meta: clock as u64 };
                    roster.insert(&hasher, hash_of(&key), &key, member);
                    model.push((key, clock as u64));
                } else {
                    let (key, clock) = model.remove(index.index(model.len()));
                    let hash = hash_of(&key);
                    assert!(roster.remove(&hasher, hash, dot(clock + 1_000)).is_none());
                    let (removed, member) = roster.remove(&hasher, hash, dot(clock)).expect("it is there");
                    assert_eq!((&removed, member.meta), (&key, clock));
                }
                assert_eq!(roster.member_count(), model.len());
                assert_eq!(roster.is_empty(), model.is_empty());
            }
            let mut listed = 0;
            for (key, members) in roster.iter() {
                listed += 1;
                let expected: Vec<_> = model.iter().filter(|(other, _)| other == key).map(|(_, clock)| *clock).collect();
                assert_eq!(members.iter().map(|member| member.meta).collect::<Vec<_>>(), expected);
                assert_eq!(roster.members(hash_of(key), key).len(), expected.len());
                for member in members {
                    assert!(roster.by_dot(hash_of(key), member.dot).is_some());
                }
            }
            let distinct: std::collections::HashSet<_> = model.iter().map(|(key, _)| key).collect();
            assert_eq!((listed, roster.key_count()), (distinct.len(), distinct.len()));
            assert!(roster.members(hash_of("nobody"), "nobody").is_empty());
        }
    }
}
