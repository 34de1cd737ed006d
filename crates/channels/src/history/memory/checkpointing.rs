//! The methods of a [`HistoryMemory`] for the writer and the loader of a checkpoint.

use std::time::{Duration, Instant};

use super::{HistoryMemory, KeptRecord, TopicHistory};
use crate::delivery::LogPlace;

impl HistoryMemory {
    /// The first topic whose index is `slot` or higher, with that index. A topic keeps its index while it has messages.
    pub(in crate::history) fn topic_from(&self, slot: usize) -> Option<(usize, &TopicHistory)> {
        (slot..self.topics.capacity()).find_map(|slot| Some((slot, self.topics.get(slot)?)))
    }

    /// An empty `HistoryMemory` into which a checkpoint loads the messages that are older than those that this node has
    /// read from the log itself.
    pub(in crate::history) fn for_older_messages(&self) -> Self {
        Self::new(self.limits, LogPlace::default(), self.epoch)
    }

    /// Adds a message of a checkpoint. The messages of each topic must come in order.
    pub(in crate::history) fn add_older(&mut self, topic: &str, mut record: KeptRecord, age: Duration, now: Instant) {
        record.set_expiry(self.expiry(age, now));
        self.push(topic, record);
    }

    /// Takes over the content of `older`, which a checkpoint has filled. It replaces the messages, and the records of
    /// dropped messages, from before the [first entry](Self::start) that this node has read itself.
    pub(in crate::history) fn continue_from(&mut self, older: Self, now: Instant) {
        let start = self.start;
        // Any topic may have lost messages after `start`, so no client could use the older ones.
        if self.dropped.floor() > start {
            return;
        }
        let Self { topics, dropped, bypassed, .. } = std::mem::replace(self, Self { start, ..older });

        // `self` now has the content of the checkpoint. Add the losses that this node has recorded itself.
        self.bypassed.raise_floor(bypassed.floor());
        for (key, place) in bypassed.topics() {
            self.bypassed.add(key, place);
        }
        for (_, recent) in &mut self.topics {
            let place = dropped.of(recent.name());
            if place > start {
                self.bytes -= recent.bytes();
                recent.drop_upto(place);
                self.bytes += recent.bytes();
            }
        }
        for (key, place) in dropped.topics() {
            if place > start {
                self.dropped.add(key, place);
            }
        }

        // Add the messages that this node has read itself.
        for (_, mut recent) in topics {
            if recent.dropped() > start {
                self.drop_upto(recent.name(), recent.dropped());
            }
            for record in recent.take_records().into_iter().filter(|record| record.place() > start) {
                self.push(recent.name(), record);
            }
        }
        self.shrink();
        self.expire(now);
    }
}
