//! The recent messages of the topics that one pattern matches, within the limits of their [`History`]. It also keeps
//! the place up to which messages of a topic were dropped: a client that has missed one of these must be told of a gap.
//! This folder does no IO.
//!
//! A *place* says where a message is in the log: the offset of its entry, and its index in that entry. A *slot* is the
//! index of a topic in `HistoryMemory::topics`. A *checkpoint* is a copy of a history in the shared log, from which a
//! new node loads older messages. Topics with [`answers`] have other limits than *ordinary* topics.

mod answers;
mod checkpointing;
mod eviction;
mod losses;
mod recent;
mod record;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use hashbrown::HashTable;
use slab::Slab;

use self::answers::Answers;
pub(super) use self::eviction::Eviction;
pub(super) use self::losses::Losses;
use self::recent::TopicHistory;
pub(super) use self::record::KeptRecord;
use super::options::History;
use crate::delivery::{Broadcast, LogPlace, Position};

/// Each list of topics that have lost messages ([`Losses`]) may use the history's memory limit divided by this number.
const LOSSES_SHARE: usize = 8;

/// The time on a history's [clock](HistoryMemory::clock) at its epoch. It leaves space for messages that are older than
/// the node.
const CLOCK_AT_EPOCH: Duration = Duration::from_hours(100 * 365 * 24);

/// The kept messages by topic.
#[derive(Debug)]
pub(crate) struct HistoryMemory {
    limits: History,
    /// The instant from which the arrival times of the records are measured.
    epoch: Instant,
    /// The node has read the log itself only after this place. Older messages come from a checkpoint.
    start: LogPlace,
    topics: Slab<TopicHistory>,
    /// The index of each topic in `topics`, found by the topic's name. A map with names as keys would take 50% more
    /// memory.
    slots: HashTable<u32>,
    hasher: RandomState,
    /// A heap with one item for each ordinary topic, which finds the topic with the oldest message.
    oldest: BinaryHeap<Reverse<OldestMessage>>,
    answers: Answers,
    /// Whether the node still reads the old entries of the log. Any answer may then have newer pieces, so answers expire
    /// only by the age of the entries.
    pub(super) is_reading_old: bool,
    /// The evictions that are not yet reported.
    eviction: Option<Eviction>,
    /// The memory of `topics`, in bytes.
    bytes: usize,
    /// The value of `bytes` after the newest message.
    filled_bytes: usize,
    /// The topics that have lost all their messages.
    pub(super) dropped: Losses,
    /// The topics with broadcasts that have [bypassed the log](super::shared_log::strays), so that the history lacks
    /// them. These topics keep their other messages.
    pub(super) bypassed: Losses,
}

/// An item of the heap that finds the oldest message: the topic in `slot` has no message before this offset and index.
/// A [`LogPlace`] as a field would waste four bytes of padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OldestMessage {
    offset: u64,
    index: u32,
    slot: u32,
}

impl OldestMessage {
    fn new(LogPlace { offset, index }: LogPlace, slot: u32) -> Reverse<Self> {
        Reverse(Self { offset, index, slot })
    }

    fn place(self) -> LogPlace {
        LogPlace { offset: self.offset, index: self.index }
    }
}

impl HistoryMemory {
    /// An empty store for the messages of one history. Messages up to `start` count as dropped.
    pub(crate) fn new(limits: History, start: LogPlace, epoch: Instant) -> Self {
        Self {
            limits,
            epoch,
            start,
            topics: Slab::new(),
            slots: HashTable::new(),
            hasher: RandomState::new(),
            oldest: BinaryHeap::new(),
            answers: Answers::default(),
            is_reading_old: false,
            eviction: None,
            bytes: 0,
            filled_bytes: 0,
            dropped: Losses::new(start, limits.max_bytes / LOSSES_SHARE),
            bypassed: Losses::new(LogPlace::default(), limits.max_bytes / LOSSES_SHARE),
        }
    }

    /// The approximate size of the kept messages, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.answers.bytes() + self.dropped.bytes() + self.bypassed.bytes()
    }

    /// Drops all messages. Every message up to `place` then counts as dropped, even one that was never added.
    pub(crate) fn clear(&mut self, place: LogPlace) {
        *self = Self { is_reading_old: self.is_reading_old, ..Self::new(self.limits, self.start, self.epoch) };
        self.dropped.raise_floor(place);
    }

    /// Adds the newest message, which has the age `age` already. Drops old messages that exceed the limits.
    pub(crate) fn add(&mut self, broadcast: &Broadcast, age: Duration, now: Instant) -> Option<Eviction> {
        let stamp = broadcast.stamp()?;
        let now = self.clock(now);
        let arrival = now.saturating_sub(age);
        // An expired answer goes before the push, because a new piece would keep it.
        if !self.answers.is_empty() {
            self.expire_answers(arrival.saturating_sub(self.limits.max_age));
        }
        self.push(broadcast.topic(), KeptRecord::new(broadcast, stamp, arrival));
        // Expired messages go first, so that they do not count as evicted.
        self.expire_ordinary(now.saturating_sub(self.limits.max_age));
        let eviction = self.shrink();
        self.filled_bytes = self.bytes;
        eviction
    }

    /// How many bytes have expired since the newest message came; 0 once all messages have expired.
    pub(super) fn expired_bytes(&self) -> usize {
        if self.topics.is_empty() { 0 } else { self.filled_bytes.saturating_sub(self.bytes) }
    }

    /// The offset of the oldest message. It is exact after [`expire`](Self::expire), and otherwise may be too low.
    pub(super) fn oldest_offset(&self) -> Option<u64> {
        let ordinary = self.oldest.peek().map(|Reverse(oldest)| oldest.offset);
        ordinary.into_iter().chain(self.answers.oldest_offset()).min()
    }

    /// Limits the lists of topics that have lost messages as if the history had at most `max_bytes`.
    pub(super) fn limit_losses(&mut self, max_bytes: usize) {
        let max_bytes = self.limits.max_bytes.min(max_bytes) / LOSSES_SHARE;
        self.dropped.set_max_bytes(max_bytes);
        self.bypassed.set_max_bytes(max_bytes);
    }

    /// Drops the messages of `topic` up to `place`. Its messages up to there that were never added count as dropped,
    /// too.
    pub(crate) fn drop_upto(&mut self, topic: &str, place: LogPlace) {
        let slot = self.slot_or_insert(topic, place);
        self.change(slot, |recent| recent.drop_upto(place));
    }

    /// Drops messages that are too old.
    pub(crate) fn expire(&mut self, now: Instant) {
        let time = self.clock(now).saturating_sub(self.limits.max_age);
        if !self.is_reading_old {
            self.expire_answers(time);
        }
        self.expire_ordinary(time);
    }

    /// Drops the messages of ordinary topics that arrived before `time`.
    fn expire_ordinary(&mut self, time: Duration) {
        while self.drop_oldest_if(|record| record.arrival() < time) {}
    }

    /// The messages of `topic` after the place `after` and up to `upto`, oldest first. `None` if some after `after` may
    /// have been dropped.
    pub(crate) fn between(
        &self,
        topic: &str,
        after: LogPlace,
        upto: LogPlace,
    ) -> Option<impl Iterator<Item = &KeptRecord> + use<'_>> {
        let recent = self.recent(topic);
        let records = recent.into_iter().flat_map(move |recent| recent.between(after, upto));
        (after >= self.dropped_of(topic, recent)).then_some(records)
    }

    /// All messages of `topic` up to `upto`, oldest first.
    pub(crate) fn all(&self, topic: &str, upto: LogPlace) -> impl Iterator<Item = &KeptRecord> + use<'_> {
        let after = self.before_last(topic, usize::MAX, upto);
        after.and_then(|after| self.between(topic, after.place, upto)).into_iter().flatten()
    }

    /// The position just before the last `count` messages of `topic` up to `upto`. `None` if there are none.
    pub(crate) fn before_last(&self, topic: &str, count: usize, upto: LogPlace) -> Option<Position> {
        let recent = self.recent(topic)?;
        let start = recent.count_upto(self.dropped_of(topic, Some(recent)));
        let end = recent.count_upto(upto);
        let first = start.max(end.saturating_sub(count));
        if first >= end {
            return None;
        }
        recent.get(first).map(|record| record.position().just_before())
    }

    fn recent(&self, topic: &str) -> Option<&TopicHistory> {
        self.slot(topic).map(|slot| &self.topics[slot as usize])
    }

    /// The place up to which `topic` may have lost messages.
    fn dropped_of(&self, topic: &str, recent: Option<&TopicHistory>) -> LogPlace {
        self.dropped.of(topic).max(recent.map(TopicHistory::dropped).unwrap_or_default())
    }

    /// Converts `now` to the time in which records store their arrival.
    fn clock(&self, now: Instant) -> Duration {
        CLOCK_AT_EPOCH + now.saturating_duration_since(self.epoch)
    }

    fn slot(&self, topic: &str) -> Option<u32> {
        self.slots.find(self.hasher.hash_one(topic), |slot| self.topics[*slot as usize].name() == topic).copied()
    }

    /// The slot of `topic`. If the topic is new, it must get no message before `place`.
    fn slot_or_insert(&mut self, topic: &str, place: LogPlace) -> u32 {
        self.slot(topic).unwrap_or_else(|| self.insert(TopicHistory::new(topic, None), place))
    }

    /// Adds the newest message of `topic`, within the limit of messages.
    fn push(&mut self, topic: &str, record: KeptRecord) {
        if let Some(piece) = record.piece() {
            return self.push_piece(topic, piece, record);
        }
        let place = record.place();
        let max_messages = self.limits.max_messages;
        match self.slot(topic) {
            Some(slot) if self.answers.get(slot).is_some() => self.push_beside_answer(slot, record),
            Some(slot) => self.change(slot, |recent| recent.push(record, max_messages)),
            None if max_messages == 0 => self.dropped.add(Losses::key(topic), place),
            None => {
                self.insert(TopicHistory::new(topic, Some(record)), place);
            }
        }
    }

    /// Adds a topic that has no message before `place` in the log. Returns its index in `topics`.
    fn insert(&mut self, recent: TopicHistory, place: LogPlace) -> u32 {
        self.bytes += recent.bytes();
        let slot = self.topics.insert(recent) as u32;
        let hash = |slot: &u32| self.hasher.hash_one(self.topics[*slot as usize].name());
        self.slots.insert_unique(hash(&slot), slot, hash);
        self.oldest.push(OldestMessage::new(place, slot));
        slot
    }

    /// Runs `change` on the topic in `slot`, and keeps `bytes` and the indexes of the answers up to date.
    fn change(&mut self, slot: u32, change: impl FnOnce(&mut TopicHistory)) {
        let recent = &mut self.topics[slot as usize];
        self.bytes -= recent.bytes();
        change(recent);
        self.bytes += recent.bytes();
        if !self.answers.is_empty() {
            self.answers.handle_change(slot, recent);
        }
    }

    /// Drops the oldest message of the ordinary topics if `is_due` accepts it, or first repairs an outdated item at the
    /// top of the heap. Call this in a loop. Returns `false` if there is no message, or the oldest is not due.
    fn drop_oldest_if(&mut self, is_due: impl FnOnce(&KeptRecord) -> bool) -> bool {
        let Some(&top) = self.oldest.peek() else { return false };
        let Reverse(OldestMessage { slot, .. }) = top;
        if !self.answers.is_empty() && self.answers.leave_heap(slot) {
            self.oldest.pop();
            return true;
        }
        let recent = &self.topics[slot as usize];
        let Some(first) = recent.get(0) else {
            self.remove_oldest_topic(recent.dropped());
            return true;
        };

        let place = first.place();
        let actual = OldestMessage::new(place, slot);
        if actual != top {
            *self.oldest.peek_mut().expect("it has a top") = actual;
            return true;
        }

        if !is_due(first) {
            return false;
        }
        if recent.len() == 1 {
            self.remove_oldest_topic(place);
        } else {
            self.change(slot, |recent| recent.drop_upto(place));
        }
        true
    }

    /// Removes the topic at the top of the heap, and records that it has lost its messages up to `dropped`.
    fn remove_oldest_topic(&mut self, dropped: LogPlace) {
        let Some(Reverse(OldestMessage { slot, .. })) = self.oldest.pop() else { return };
        let recent = self.topics.remove(slot as usize);
        if let Ok(entry) = self.slots.find_entry(self.hasher.hash_one(recent.name()), |other| *other == slot) {
            entry.remove();
        }
        self.bytes -= recent.bytes();
        self.dropped.add(Losses::key(recent.name()), dropped);
    }
}
