//! The topics of a history that have pieces of [answers](crate::history::answer). Pages need an answer from its first
//! piece on, so other limits apply to such a topic:
//!
//! - It has no limit on the number of messages, but may take only a [part](TOPIC_SHARE) of the history's memory.
//! - It expires as a whole, with its newest piece. Later messages stay, and the topic is an ordinary one again.
//! - A higher answer that continues no other removes the earlier pieces. That causes no gap, because no page needs
//!   them.
//! - A full history [evicts](super::eviction) finished answers first.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use fnv::FnvHashMap;

use super::{HistoryMemory, KeptRecord, OldestMessage, TopicHistory};
use crate::delivery::LogPlace;
use crate::history::answer::{AnswerReport, AnswerState, Piece};

/// A topic with an answer may take the history's memory limit divided by this number. By default, that is 32 MiB. An
/// hour of output in the format of the AI SDK takes about 17 MiB, at 50 tokens a second.
const TOPIC_SHARE: usize = 2;

/// The memory of an [`AnswerTopic`] with the longest reason, and of its items in the indexes, in bytes.
const ANSWER_BYTES: usize = 640;

/// The state of each topic that has pieces. It lies outside the topics, so that ordinary topics take no memory for it.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// The key is the topic's slot.
    topics: FnvHashMap<u32, AnswerTopic>,
    pub(super) finished: AnswerIndex,
    pub(super) unfinished: AnswerIndex,
}

/// The slots of some topics, in two orders.
#[derive(Debug, Default)]
pub(super) struct AnswerIndex {
    by_newest: BTreeSet<(LogPlace, u32)>,
    by_start: BTreeSet<(LogPlace, u32)>,
}

#[derive(Debug)]
pub(super) struct AnswerTopic {
    pub(super) state: AnswerState,
    pub(super) newest: NewestPiece,
    /// Whether the node has seen the first piece that pages need.
    has_seen_start: bool,
    keys: IndexKeys,
    /// The topic's item leaves the heap of the ordinary topics when it comes to the top.
    is_in_heap: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NewestPiece {
    pub(super) place: LogPlace,
    pub(super) arrival: Duration,
    pub(super) sent_at: SystemTime,
}

/// Where a topic is listed in the indexes. The default lists it nowhere.
#[derive(Clone, Copy, Debug, Default)]
struct IndexKeys {
    is_finished: bool,
    /// The place of the newest piece.
    newest: Option<LogPlace>,
    /// The place of the oldest message.
    start: Option<LogPlace>,
}

impl AnswerIndex {
    /// The place of the newest piece in the topic that has been quiet the longest, and the slot of that topic.
    pub(super) fn quietest(&self) -> Option<(LogPlace, u32)> {
        self.by_newest.first().copied()
    }

    /// The place of the oldest message, and the slot of its topic.
    pub(super) fn oldest(&self) -> Option<(LogPlace, u32)> {
        self.by_start.first().copied()
    }

    fn insert(&mut self, slot: u32, keys: IndexKeys) {
        self.by_newest.extend(keys.newest.map(|newest| (newest, slot)));
        self.by_start.extend(keys.start.map(|start| (start, slot)));
    }

    fn remove(&mut self, slot: u32, keys: IndexKeys) {
        if let Some(newest) = keys.newest {
            self.by_newest.remove(&(newest, slot));
        }
        if let Some(start) = keys.start {
            self.by_start.remove(&(start, slot));
        }
    }
}

impl NewestPiece {
    pub(super) fn of(record: &KeptRecord) -> Self {
        Self { place: record.place(), arrival: record.arrival(), sent_at: record.sent_at() }
    }
}

impl Answers {
    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.topics.len() * ANSWER_BYTES
    }

    pub(super) fn get(&self, slot: u32) -> Option<&AnswerTopic> {
        self.topics.get(&slot)
    }

    /// The offset of the oldest message in these topics.
    pub(super) fn oldest_offset(&self) -> Option<u64> {
        let starts = [self.finished.oldest(), self.unfinished.oldest()];
        starts.into_iter().flatten().map(|(place, _)| place.offset).min()
    }

    /// As [`AnswerIndex::quietest`], for all topics.
    fn quietest(&self) -> Option<(LogPlace, u32)> {
        [self.finished.quietest(), self.unfinished.quietest()].into_iter().flatten().min()
    }

    fn index(&mut self, keys: IndexKeys) -> &mut AnswerIndex {
        if keys.is_finished { &mut self.finished } else { &mut self.unfinished }
    }

    /// Call this when the item of `slot` is at the top of the heap. Returns whether it must leave the heap.
    pub(super) fn leave_heap(&mut self, slot: u32) -> bool {
        let Some(topic) = self.topics.get_mut(&slot) else { return false };
        topic.is_in_heap = false;
        true
    }

    /// Call this after each change of the messages or the state in `slot`.
    pub(super) fn handle_change(&mut self, slot: u32, recent: &TopicHistory) {
        let Some(topic) = self.topics.get_mut(&slot) else { return };
        let keys = IndexKeys {
            is_finished: topic.state.is_finished(),
            newest: Some(topic.newest.place),
            start: recent.get(0).map(KeptRecord::place),
        };
        let former = std::mem::replace(&mut topic.keys, keys);
        self.index(former).remove(slot, former);
        self.index(keys).insert(slot, keys);
    }

    /// Returns whether the piece supersedes all earlier pieces of the topic.
    fn handle_piece(&mut self, slot: u32, piece: Piece, newest: NewestPiece) -> bool {
        let supersedes = self.get(slot).is_some_and(|topic| topic.state.is_superseded_by(&piece));
        let topic = self.topics.entry(slot).or_insert_with(|| AnswerTopic {
            state: AnswerState::default(),
            newest,
            has_seen_start: piece.is_fresh_start,
            keys: IndexKeys::default(),
            is_in_heap: true,
        });
        topic.has_seen_start |= supersedes;
        topic.state.handle_piece(piece, newest.arrival);
        topic.newest = topic.newest.max(newest);
        supersedes
    }

    fn remove(&mut self, slot: u32) -> Option<AnswerTopic> {
        let topic = self.topics.remove(&slot)?;
        self.index(topic.keys).remove(slot, topic.keys);
        Some(topic)
    }
}

impl HistoryMemory {
    /// The state of the answer in `topic`; `None` if the topic has no pieces.
    pub(in crate::history) fn answer_report(&self, topic: &str, now: Instant) -> Option<AnswerReport> {
        Some(self.answers.get(self.slot(topic)?)?.state.report(self.clock(now)))
    }

    pub(in crate::history) fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Whether an answer may have begun before the first entry that the node has read.
    pub(in crate::history) fn lacks_start_of_answer(&self) -> bool {
        self.answers.topics.values().any(|topic| !topic.has_seen_start)
    }

    /// Adds the newest message of `topic`, which is `piece`.
    pub(super) fn push_piece(&mut self, topic: &str, piece: Piece, record: KeptRecord) {
        let slot = self.apply_piece(topic, piece, NewestPiece::of(&record));
        self.push_beside_answer(slot, record);
    }

    /// Updates the state of `topic`, and returns the topic's slot.
    pub(super) fn apply_piece(&mut self, topic: &str, piece: Piece, newest: NewestPiece) -> u32 {
        let slot = self.slot_or_insert(topic, newest.place);
        let supersedes = self.answers.handle_piece(slot, piece, newest);
        let max_messages = self.limits.max_messages;
        let expired_before = newest.arrival.saturating_sub(self.limits.max_age);
        self.change(slot, |recent| {
            if supersedes {
                recent.remove_silently(|record| record.piece().is_some());
                recent.drop_while(|record| record.arrival() < expired_before);
                recent.keep_newest(max_messages);
            }
        });
        slot
    }

    /// Adds the newest message of a topic that has an answer.
    pub(super) fn push_beside_answer(&mut self, slot: u32, record: KeptRecord) {
        self.change(slot, |recent| recent.push(record, usize::MAX));
        // Only the oldest messages go, because an open page may still be reading the newer ones.
        while self.topics[slot as usize].bytes() > self.limits.max_bytes / TOPIC_SHARE
            && let Some(oldest) = self.topics[slot as usize].get(0)
        {
            self.evict_upto(slot, oldest.place());
        }
    }

    /// Forgets each answer whose newest piece arrived before `time`.
    pub(super) fn expire_answers(&mut self, time: Duration) {
        while let Some((_, slot)) = self.answers.quietest()
            && self.answers.get(slot).is_some_and(|topic| topic.newest.arrival < time)
        {
            self.forget_answer(slot);
        }
    }

    /// Drops the state and the pieces of the topic in `slot`, which makes it an ordinary topic.
    pub(super) fn forget_answer(&mut self, slot: u32) {
        let Some(AnswerTopic { newest, is_in_heap, .. }) = self.answers.remove(slot) else { return };
        let max_messages = self.limits.max_messages;
        self.change(slot, |recent| {
            recent.drop_upto(newest.place);
            recent.keep_newest(max_messages);
        });
        // From the top of the heap, the item moves to its place, or is removed with its empty topic.
        if !is_in_heap {
            self.oldest.push(OldestMessage::new(LogPlace::default(), slot));
        }
    }
}
