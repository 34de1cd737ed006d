//! Records which workers need the broadcasts of a topic, so that a broadcast wakes only those workers.
//!
//! A worker registers an [`Interest`] in a topic before it calls a channel's `join`, and unregisters after the last
//! member has left. So an entry may stay too long, which costs a needless wake-up, but it is never missing. The table
//! stores topics by their hash, and workers by their index modulo 64. A collision of either only causes needless
//! wake-ups.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher as _, BuildHasherDefault, Hasher, RandomState};
use std::ops::BitOr;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::maps::shrink;

/// The number of locks, so that workers seldom wait for each other.
const SHARDS: usize = 64;

/// A set of the workers of a node, as 64 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct WorkerSet(u64);

impl WorkerSet {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const ALL: Self = Self(u64::MAX);

    /// The set that contains the worker with this index.
    pub(crate) fn of(worker: usize) -> Self {
        Self(1 << (worker % u64::BITS as usize))
    }

    pub(crate) fn count(self) -> usize {
        self.0.count_ones() as usize
    }

    pub(crate) fn contains(self, worker: usize) -> bool {
        self.0 & Self::of(worker).0 != 0
    }
}

impl BitOr for WorkerSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// A table of the workers that need the broadcasts of each topic; see the [module](self).
pub(crate) struct Interests {
    /// Hashes topics with a random key, because clients choose the topics and could otherwise cause collisions.
    hasher: RandomState,
    shards: [InterestShard; SHARDS],
}

/// One part of the table [`Interests`], with its own lock and its own cache line.
#[derive(Default)]
#[repr(align(128))]
struct InterestShard(RwLock<InterestTable>);

#[derive(Default)]
struct InterestTable {
    /// The workers that need a topic, by the hash of the topic. There may be millions of entries, so they hold no
    /// reference count; `repeats` has the counts above one.
    workers: HashMap<u64, WorkerSet, BuildHasherDefault<Prehashed>>,
    /// How many additional times a worker has registered for a topic, by the hash of the topic and the worker.
    repeats: HashMap<(u64, WorkerSet), usize>,
}

/// One registration of a worker for the broadcasts of a topic. Dropping it ends the registration.
#[derive(Debug)]
#[must_use = "dropping an interest ends it"]
pub(crate) struct Interest {
    /// The table to unregister from on drop; `None` after [`keep`](Self::keep).
    interests: Option<Arc<Interests>>,
    hash: u64,
    worker: WorkerSet,
}

/// A handle that ends the registrations of one worker after [`Interest::keep`] has consumed their guards.
#[derive(Debug)]
pub(super) struct KeptInterests {
    interests: Arc<Interests>,
    worker: WorkerSet,
}

impl Interests {
    /// The workers that need a broadcast to `topic`.
    #[inline]
    pub(crate) fn workers(&self, topic: &str) -> WorkerSet {
        let hash = self.hasher.hash_one(topic);
        let table = self.shard(hash).read();
        table.workers.get(&hash).copied().unwrap_or_default()
    }

    /// Registers the worker with this index, so that it gets each broadcast to `topic` that begins after this call.
    pub(crate) fn add(self: &Arc<Self>, topic: &str, worker: usize) -> Interest {
        let hash = self.hasher.hash_one(topic);
        let worker = WorkerSet::of(worker);
        let table = &mut *self.shard(hash).write();
        let workers = table.workers.entry(hash).or_default();
        let with_worker = *workers | worker;
        if with_worker == *workers {
            // The worker is already registered.
            *table.repeats.entry((hash, worker)).or_default() += 1;
        } else {
            *workers = with_worker;
        }
        Interest { interests: Some(self.clone()), hash, worker }
    }

    fn remove(&self, hash: u64, worker: WorkerSet) {
        let table = &mut *self.shard(hash).write();
        if let Entry::Occupied(mut repeats) = table.repeats.entry((hash, worker)) {
            *repeats.get_mut() -= 1;
            if *repeats.get() == 0 {
                repeats.remove();
                shrink(&mut table.repeats);
            }
        } else if let Entry::Occupied(mut workers) = table.workers.entry(hash) {
            workers.get_mut().0 &= !worker.0;
            if *workers.get() == WorkerSet::NONE {
                workers.remove();
                shrink(&mut table.workers);
            }
        }
    }

    /// The part of the table that holds the topic with this hash. The middle bits of the hash choose the part, because
    /// the part's `HashMap` uses the lowest and the highest bits.
    fn shard(&self, hash: u64) -> &RwLock<InterestTable> {
        &self.shards[(hash >> 32) as usize % SHARDS].0
    }
}

impl Default for Interests {
    fn default() -> Self {
        Self { hasher: RandomState::new(), shards: std::array::from_fn(|_| InterestShard::default()) }
    }
}

impl std::fmt::Debug for Interests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Interests").finish_non_exhaustive()
    }
}

impl Interest {
    /// Consumes the guard without ending the worker's registration; [`KeptInterests::end`] ends it later. The
    /// `Registry` then needs no guard for each topic, which saves memory.
    pub(super) fn keep(mut self) -> KeptInterests {
        KeptInterests { interests: self.interests.take().expect("only this takes it"), worker: self.worker }
    }
}

impl Drop for Interest {
    fn drop(&mut self) {
        if let Some(interests) = &self.interests {
            interests.remove(self.hash, self.worker);
        }
    }
}

impl KeptInterests {
    pub(super) fn end(&self, topic: &str) {
        self.interests.remove(self.interests.hasher.hash_one(topic), self.worker);
    }
}

/// The hasher for keys that are hashes.
#[derive(Default)]
struct Prehashed(u64);

impl Hasher for Prehashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {
        unreachable!("the keys are numbers")
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_topic_has_exactly_the_workers_with_an_interest() {
        const TOPICS: [&str; 3] = ["a", "b", ""];
        const WORKERS: [usize; 5] = [0, 1, 63, 64, 129];
        let step = (0..3, prop::sample::select(&TOPICS[..]), prop::sample::select(&WORKERS[..]));
        proptest!(|(steps in prop::collection::vec((step, any::<prop::sample::Index>()), 0..100))| {
            let interests = Arc::<Interests>::default();
            let mut held: Vec<(&str, usize, Result<Interest, KeptInterests>)> = Vec::new();
            for ((action, topic, worker), which) in steps {
                match action {
                    0 => held.push((topic, worker, Ok(interests.add(topic, worker)))),
                    1 => held.push((topic, worker, Err(interests.add(topic, worker).keep()))),
                    _ => (0..held.len().min(2)).for_each(|_| {
                        if let (topic, _, Err(kept)) = held.swap_remove(which.index(held.len())) {
                            kept.end(topic);
                        }
                    }),
                }
                for topic in TOPICS {
                    let workers = held.iter().filter(|held| held.0 == topic).map(|held| WorkerSet::of(held.1));
                    prop_assert_eq!(interests.workers(topic), workers.fold(WorkerSet::NONE, BitOr::bitor));
                }
            }
            held.into_iter().for_each(|(topic, _, held)| held.err().iter().for_each(|kept| kept.end(topic)));
            for InterestShard(table) in &interests.shards {
                let table = table.read();
                prop_assert!(table.workers.is_empty() && table.repeats.is_empty());
            }
        });
    }
}
