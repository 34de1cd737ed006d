//! The recent messages of the topics that one pattern matches, within the limits of their [`History`]. It also keeps
//! the place up to which messages of a topic were dropped: a client that has missed one of these must be told of a gap.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use wingbeat_phoenix::Topic;

use super::options::History;
use crate::delivery::{Broadcast, Place};

/// An upper estimate of the extra memory of a kept message: its places in the lists, the buffer of its frame, and the
/// overhead of each allocation.
const MESSAGE_BYTES: usize = 512;

/// The same for a topic with messages. Its table may be half empty.
const TOPIC_BYTES: usize = 256;

/// The kept messages by topic.
#[derive(Debug)]
pub(crate) struct Memory {
    limits: History,
    topics: HashMap<Topic, Recent>,
    /// All kept messages, oldest first, and some that have been dropped.
    order: VecDeque<(Place, Topic)>,
    messages: usize,
    bytes: usize,
    /// For topics without kept messages: no message after this place has been dropped.
    dropped: Place,
}

/// The kept messages of one topic, at least one.
#[derive(Debug)]
struct Recent {
    messages: VecDeque<Kept>,
    /// No message of the topic after this place has been dropped.
    dropped: Place,
}

#[derive(Debug)]
struct Kept {
    broadcast: Broadcast,
    place: Place,
    /// `None` if that is too far in the future.
    expires_at: Option<Instant>,
}

impl Memory {
    /// An empty memory. Messages up to `start` count as dropped.
    pub(crate) fn new(limits: History, start: Place) -> Self {
        let (topics, order) = (HashMap::new(), VecDeque::new());
        Self { limits, topics, order, messages: 0, bytes: 0, dropped: start }
    }

    /// The approximate size of the kept messages, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.messages * MESSAGE_BYTES + self.topics.len() * TOPIC_BYTES
    }

    /// Drops all messages. All others up to `place` count as dropped, too.
    pub(crate) fn clear(&mut self, place: Place) {
        *self = Self::new(self.limits, place);
    }

    /// Adds the newest message, which has the age `age` already. Drops old messages that exceed the limits.
    pub(crate) fn add(&mut self, broadcast: Broadcast, age: Duration, place: Place, now: Instant) {
        let topic = broadcast.topic().clone();
        self.bytes += broadcast.memory_bytes();
        self.messages += 1;
        self.order.push_back((place, topic.clone()));
        let dropped = self.dropped;
        let recent = self
            .topics
            .entry(topic.clone())
            .or_insert_with(|| Recent { messages: VecDeque::with_capacity(1), dropped });
        let expires_at = now.checked_add(self.limits.max_age.saturating_sub(age));
        recent.messages.push_back(Kept { broadcast, place, expires_at });
        if recent.messages.len() > self.limits.max_messages {
            self.drop_oldest_of(&topic);
        }
        while self.bytes() > self.limits.max_bytes && self.drop_oldest() {}
        self.expire(now);
    }

    /// Drops messages that are too old.
    pub(crate) fn expire(&mut self, now: Instant) {
        while let Some((place, topic)) = self.order.front() {
            let kept = self.topics.get(topic).and_then(|recent| recent.messages.front());
            let is_young = |kept: &Kept| kept.expires_at.is_none_or(|at| now <= at);
            if kept.is_some_and(|kept| kept.place == *place && is_young(kept)) {
                break;
            }
            self.drop_oldest();
        }
        // A busy topic leaves many items in `order` whose messages have been dropped.
        if self.order.len() > 2 * self.messages + 64 {
            let is_kept = |(place, topic): &(Place, Topic)| {
                let first = self.topics.get(topic).and_then(|recent| recent.messages.front());
                first.is_some_and(|first| first.place <= *place)
            };
            self.order.retain(is_kept);
            self.order.shrink_to(2 * self.messages + 64);
        }
    }

    /// Drops the first message of `order`, if it is still kept. Returns `false` if `order` is empty.
    fn drop_oldest(&mut self) -> bool {
        let Some((place, topic)) = self.order.pop_front() else { return false };
        let first = self.topics.get(&topic).and_then(|recent| recent.messages.front());
        if first.is_some_and(|first| first.place == place) {
            self.drop_oldest_of(&topic);
        }
        true
    }

    fn drop_oldest_of(&mut self, topic: &Topic) {
        let Some(recent) = self.topics.get_mut(topic) else { return };
        if let Some(oldest) = recent.messages.pop_front() {
            self.bytes -= oldest.broadcast.memory_bytes();
            self.messages -= 1;
            recent.dropped = oldest.place;
        }
        if recent.messages.is_empty() {
            self.dropped = self.dropped.max(recent.dropped);
            self.topics.remove(topic);
        } else if recent.messages.capacity() > 4 * recent.messages.len() {
            recent.messages.shrink_to(2 * recent.messages.len());
        }
    }

    /// The messages of `topic` after the place `after` and up to `upto`, oldest first. `None` if some may have been
    /// dropped.
    pub(crate) fn between(
        &self,
        topic: &str,
        after: Place,
        upto: Place,
    ) -> Option<impl ExactSizeIterator<Item = (Place, &Broadcast)> + use<'_>> {
        let recent = self.topics.get(topic);
        if after < recent.map_or(self.dropped, |recent| recent.dropped) {
            return None;
        }
        Some(
            recent
                .map(|recent| recent.range(after, upto))
                .unwrap_or_default()
                .map(|kept| (kept.place, &kept.broadcast)),
        )
    }

    /// The place before the last `count` messages of `topic` up to `upto`.
    pub(crate) fn before_last(&self, topic: &str, count: usize, upto: Place) -> Place {
        let Some(recent) = self.topics.get(topic) else { return upto };
        let end = recent.messages.partition_point(|kept| kept.place <= upto);
        match end.checked_sub(count) {
            _ if count == 0 => upto,
            None | Some(0) => recent.dropped,
            Some(first) => recent.messages[first - 1].place,
        }
    }
}

impl Recent {
    fn range(&self, after: Place, upto: Place) -> std::collections::vec_deque::Iter<'_, Kept> {
        let end = self.messages.partition_point(|kept| kept.place <= upto);
        let start = self.messages.partition_point(|kept| kept.place <= after);
        self.messages.range(start.min(end)..end)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wingbeat_phoenix::Payload;

    use super::*;

    /// A topic with one short message takes up to 1 KiB of resident memory.
    #[test]
    fn the_limit_counts_what_small_topics_take_besides_their_messages() {
        let (mut memory, now) = (Memory::new(History::new().with_max_bytes(1 << 20), Place::default()), Instant::now());
        for offset in 1..5_000 {
            let broadcast =
                Broadcast::new(Arc::default(), format!("log:{offset}").into(), "said", Payload::empty(), None);
            memory.add(broadcast, Duration::ZERO, Place { offset, index: 0 }, now);
        }
        assert!((900..1_200).contains(&memory.topics.len()), "{} topics", memory.topics.len());
    }
}
