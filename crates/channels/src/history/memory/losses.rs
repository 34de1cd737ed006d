//! Topics that have lost messages, each with the place of its last loss in the log. Without this list, a client of a
//! quiet topic would get a gap whenever any other topic has lost a message.
//!
//! Only a hash of each name is kept. Topics with the same hash share the later place, so a collision can cause a
//! needless gap, but never hides one.

use std::collections::HashMap;
use std::hash::Hasher as _;

use fnv::FnvHasher;

use crate::delivery::LogPlace;

/// The memory that one topic takes in a hash table, in bytes. It allows for a table that is half empty.
const TOPIC_BYTES: usize = 48;

/// For each topic that has lost messages, how far in the log the loss reaches; see the [module](self).
#[derive(Debug)]
pub(crate) struct Losses {
    /// Any topic may have lost messages up to this place in the log.
    floor: LogPlace,
    /// The topics are stored in two generations. When `newer` is full, it replaces `older`, and `floor` rises to the
    /// latest loss among the topics that are forgotten.
    older: HashMap<u64, LogPlace>,
    newer: HashMap<u64, LogPlace>,
    max_newer: usize,
}

impl Losses {
    /// An empty list that uses up to `max_bytes` of memory. All messages up to `floor` count as lost.
    pub(super) fn new(floor: LogPlace, max_bytes: usize) -> Self {
        Self { floor, older: HashMap::new(), newer: HashMap::new(), max_newer: max_bytes / TOPIC_BYTES / 2 }
    }

    /// The hash of a topic. Checkpoints contain it, so it must stay the same in all releases.
    pub(crate) fn key(topic: &str) -> u64 {
        let mut hasher = FnvHasher::default();
        hasher.write(topic.as_bytes());
        hasher.finish()
    }

    pub(super) fn bytes(&self) -> usize {
        (self.older.len() + self.newer.len()) * TOPIC_BYTES
    }

    pub(crate) fn floor(&self) -> LogPlace {
        self.floor
    }

    /// The place in the log up to which `topic` may have lost messages.
    pub(crate) fn of(&self, topic: &str) -> LogPlace {
        let key = Self::key(topic);
        let places = [&self.older, &self.newer].into_iter().filter_map(|topics| topics.get(&key));
        places.copied().fold(self.floor, LogPlace::max)
    }

    /// The hash of each topic, and the place in the log up to which it has lost messages. The topics in `older` come
    /// first.
    pub(crate) fn topics(&self) -> impl Iterator<Item = (u64, LogPlace)> {
        self.older.iter().chain(&self.newer).map(|(key, place)| (*key, *place))
    }

    pub(crate) fn raise_floor(&mut self, place: LogPlace) {
        self.floor = self.floor.max(place);
    }

    pub(crate) fn add(&mut self, key: u64, place: LogPlace) {
        let known = self.newer.entry(key).or_default();
        *known = place.max(*known);
        if self.newer.len() >= self.max_newer {
            self.forget_older();
        }
    }

    pub(super) fn set_max_bytes(&mut self, max_bytes: usize) {
        self.max_newer = max_bytes / TOPIC_BYTES / 2;
        while self.bytes() > max_bytes {
            self.forget_older();
        }
    }

    fn forget_older(&mut self) {
        let forgotten = std::mem::replace(&mut self.older, std::mem::take(&mut self.newer));
        self.floor = forgotten.into_values().fold(self.floor, LogPlace::max);
    }
}
