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
/// hour of output in the format of the AI SDK takes about 21 MiB.
const TOPIC_SHARE: usize = 2;

/// The memory of an [`AnswerTopic`] with the longest reason, and of its items in the indexes, in bytes.
const ANSWER_BYTES: usize = 640;

/// The state of each topic that has pieces. It lies outside the topics, so that ordinary topics take no memory for it.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// The key is the topic's slot.
    topics: FnvHashMap<u32, AnswerTopic>,
    /// The arrival of each topic's newest piece, with the topic's slot.
    by_arrival: BTreeSet<(Duration, u32)>,
    /// The topics that have messages, in the order of their eviction.
    by_start: BTreeSet<AnswerStart>,
}

#[derive(Debug)]
pub(super) struct AnswerTopic {
    pub(super) state: AnswerState,
    pub(super) newest: NewestPiece,
    /// Whether the node has seen the first piece that pages need.
    has_seen_start: bool,
    /// The topic's item in [`Answers::by_start`].
    start: Option<AnswerStart>,
    /// The topic's item leaves the heap of the ordinary topics when it comes to the top.
    is_in_heap: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NewestPiece {
    pub(super) place: LogPlace,
    pub(super) arrival: Duration,
    pub(super) sent_at: SystemTime,
}

/// The oldest message of a topic with an answer. Those of finished answers sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AnswerStart {
    pub(super) is_unfinished: bool,
    pub(super) place: LogPlace,
    pub(super) slot: u32,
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
        let first_unfinished = AnswerStart { is_unfinished: true, place: LogPlace::default(), slot: 0 };
        let oldest = [self.by_start.first(), self.by_start.range(first_unfinished..).next()];
        oldest.into_iter().flatten().map(|start| start.place.offset).min()
    }

    pub(super) fn next_to_evict(&self) -> Option<AnswerStart> {
        self.by_start.first().copied()
    }

    /// The slot of the topic whose newest piece is the oldest.
    pub(super) fn quietest(&self) -> Option<u32> {
        self.by_arrival.first().map(|(_, slot)| *slot)
    }

    /// Call this when the item of `slot` is at the top of the heap. Returns whether it must leave the heap.
    pub(super) fn leave_heap(&mut self, slot: u32) -> bool {
        let Some(topic) = self.topics.get_mut(&slot) else { return false };
        topic.is_in_heap = false;
        true
    }

    /// Call this after each change of the messages in `slot`.
    pub(super) fn handle_change(&mut self, slot: u32, recent: &TopicHistory) {
        let Some(topic) = self.topics.get_mut(&slot) else { return };
        let is_unfinished = !topic.state.is_finished();
        let start = recent.get(0).map(|first| AnswerStart { is_unfinished, place: first.place(), slot });
        if start == topic.start {
            return;
        }
        if let Some(former) = std::mem::replace(&mut topic.start, start) {
            self.by_start.remove(&former);
        }
        self.by_start.extend(start);
    }

    /// Returns whether the piece supersedes all earlier pieces of the topic.
    fn handle_piece(&mut self, slot: u32, piece: Piece, newest: NewestPiece) -> bool {
        let supersedes = self.get(slot).is_some_and(|topic| topic.state.is_superseded_by(&piece));
        let topic = self.topics.entry(slot).or_insert_with(|| AnswerTopic {
            state: AnswerState::default(),
            newest,
            has_seen_start: piece.is_fresh_start,
            start: None,
            is_in_heap: true,
        });
        topic.has_seen_start |= supersedes;
        topic.state.handle_piece(piece, newest.arrival);

        self.by_arrival.remove(&(topic.newest.arrival, slot));
        topic.newest = topic.newest.max(newest);
        self.by_arrival.insert((topic.newest.arrival, slot));
        supersedes
    }

    fn remove(&mut self, slot: u32) -> Option<AnswerTopic> {
        let topic = self.topics.remove(&slot)?;
        self.by_arrival.remove(&(topic.newest.arrival, slot));
        if let Some(start) = topic.start {
            self.by_start.remove(&start);
        }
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
        while let Some(&(arrival, slot)) = self.answers.by_arrival.first()
            && arrival < time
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
