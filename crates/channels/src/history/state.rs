//! The part of the log that a node has read: the recent messages of all topics with history, and their order. Offsets
//! are counted here, so [`LogState::begin_entry`] must be called for every entry of the log, even for one that cannot
//! be read. This file does no IO.
//!
//! An *entry* of the log has an *offset*, a *mark* (a random identifier), and any number of messages. A *place* is an
//! offset and the index of a message in that entry. A *position* is a place together with the mark of its entry;
//! clients send one to say what they have got. A client that may have missed messages is told of a *gap*.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wingbeat_phoenix::{Topic, TopicPattern, events};

use super::marks::{Marks, PositionCheck};
use super::memory::{HistoryMemory, KeptRecord, Losses};
use super::moment::Moment;
use super::options::History;
use super::replayed::ReplayCache;
use super::request::{HistoryRequest, Recovery};
use super::revocations::{Revocation, RevocationSource, Revocations};
use super::shared_log::checkpoints::{CheckpointKeeper, KeptContent, LogShare, ReadContext};
use super::shared_log::control::ControlMessage;
use super::shared_log::runs::MarkRuns;
use super::summary::{HistorySummary, KeptMessages};
use crate::delivery::{Broadcast, BroadcastContext, LogPlace, Position};

/// The most missed messages that a replay fetches in one step, and the size in bytes after which it fetches no more.
const MESSAGES_PER_STEP: usize = 64;
const BYTES_PER_STEP: usize = 64 << 10;

/// Identifies one of the histories of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryId(usize);

/// Which topics have a history; the first pattern that matches counts.
#[derive(Clone, Debug)]
pub(crate) struct Patterns {
    histories: Box<[(TopicPattern, History)]>,
    summaries: Box<[HistorySummary]>,
}

impl Patterns {
    pub(crate) fn new(histories: Vec<(TopicPattern, History)>) -> Self {
        Self { summaries: HistorySummary::of_all(&histories), histories: histories.into() }
    }

    pub(crate) fn summaries(&self) -> &[HistorySummary] {
        &self.summaries
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (HistoryId, &HistorySummary)> {
        (0..).map(HistoryId).zip(&self.summaries)
    }

    /// The longest time for which a history keeps messages.
    pub(crate) fn max_age(&self) -> Duration {
        self.histories.iter().map(|(_, history)| history.max_age).max().unwrap_or_default()
    }

    /// The history that stands for the revocations, if the node has them.
    pub(super) fn revocations(&self) -> Option<HistoryId> {
        self.histories.iter().position(|(_, history)| history.has_revocations).map(HistoryId)
    }

    /// The pattern of a history, as text.
    pub(super) fn text(&self, HistoryId(index): HistoryId) -> &str {
        &self.summaries[index].pattern
    }

    /// Which history `topic` has, if it has one.
    pub(crate) fn find(&self, topic: &str) -> Option<HistoryId> {
        self.histories.iter().position(|(pattern, _)| pattern.matches(topic)).map(HistoryId)
    }

    /// The history that keeps broadcasts of `event` to `topic`, if there is one. No history keeps a `disconnect`.
    pub(crate) fn find_keeping(&self, topic: &str, event: &str) -> Option<HistoryId> {
        let HistoryId(index) = self.find(topic)?;
        let (_, history) = &self.histories[index];
        let is_kept = !history.without_events.contains(&event) && event != events::DISCONNECT;
        is_kept.then_some(HistoryId(index))
    }
}

/// The log as far as this node has read it.
#[derive(Debug)]
pub(crate) struct LogState {
    pub(super) marks: Marks,
    /// The kept messages of each history, by [`HistoryId`].
    memories: Box<[HistoryMemory]>,
    /// The place in the log of the newest message, or of the newest entry if that entry has no messages.
    last: LogPlace,
    pub(super) replayed: ReplayCache,
    pub(super) checkpoints: CheckpointKeeper,
    pub(super) revocations: Revocations,
    /// The index of the history whose messages go to `revocations`. Its memory stays empty.
    pub(super) of_revocations: Option<usize>,
}

impl LogState {
    /// An empty state. `marks` says how far the log has advanced; all entries up to there count as dropped.
    pub(crate) fn new(
        patterns: &Patterns,
        marks: Marks,
        share: LogShare,
        context: Arc<BroadcastContext>,
        epoch: Instant,
    ) -> Self {
        let last = LogPlace::end_of(marks.last());
        let memory = |(_, limits): &(TopicPattern, History)| {
            // Revocations are kept in `Self::revocations`, so the memory of their history gets no space.
            let limits = if limits.has_revocations { limits.with_max_messages(0).with_max_bytes(0) } else { *limits };
            HistoryMemory::new(limits, last, epoch)
        };
        let of_revocations = patterns.revocations().map(|HistoryId(index)| index);
        let lasting = of_revocations.map_or(Duration::ZERO, |index| patterns.summaries[index].max_age());
        Self {
            marks,
            memories: patterns.histories.iter().map(memory).collect(),
            last,
            replayed: ReplayCache::new(context),
            checkpoints: CheckpointKeeper::new(&patterns.summaries, last.offset, share, epoch),
            revocations: Revocations::new(lasting),
            of_revocations,
        }
    }

    /// The position of the newest message that the node has read.
    pub(crate) fn last(&self) -> Position {
        self.marks.position(self.last)
    }

    /// Begins the next entry. Returns its position, with the message index 0.
    pub(crate) fn begin_entry(&mut self, mark: u32) -> Position {
        self.marks.push(mark);
        self.last = LogPlace { offset: self.marks.last(), index: 0 };
        self.last()
    }

    /// Adds the next message, with its age.
    pub(crate) fn add(
        &mut self,
        history: Option<HistoryId>,
        broadcast: &Broadcast,
        age: Duration,
        place: LogPlace,
        now: Moment,
    ) {
        self.last = place;
        match history {
            Some(HistoryId(index)) if Some(index) == self.of_revocations => {
                let id = &broadcast.topic()[Revocation::TOPIC_PREFIX.len()..];
                let sent_at = broadcast.stamp().map_or(now.wall, |stamp| stamp.sent_at);
                let revocation = Revocation::read(broadcast.payload(), sent_at);
                self.revocations.merge(id, revocation, RevocationSource::Message(place.offset), now);
            }
            Some(HistoryId(index)) => self.memories[index].add(broadcast, age, now.instant),
            None => {}
        }
    }

    /// Call this instead of [`add`](Self::add) for a message between nodes. `control message` is `None` if this release
    /// cannot decode it.
    pub(super) fn add_control_message(
        &mut self,
        control: Option<ControlMessage>,
        patterns: &Patterns,
        reading: ReadContext,
    ) {
        self.last = reading.place;
        let Self { marks, memories, checkpoints, revocations, of_revocations, .. } = self;
        let Some(control) = control else { return };
        // The log of a single node has no `MarkRuns`, but it has no control messages either.
        let Some(runs) = marks.runs() else { return };
        let revocations = if of_revocations.is_some() { Some(revocations) } else { None };
        match control {
            ControlMessage::Histories(holdings) => checkpoints.handle_histories(&holdings, reading),
            ControlMessage::Bid { id, seen, of } => checkpoints.handle_bid(id, seen, of, memories, reading),
            ControlMessage::Part(part) => checkpoints.handle_part(&part, memories, revocations, runs, reading),
            ControlMessage::Strays { broadcasts, patterns: bypassed_patterns, .. } => {
                for (memory, history) in memories.iter_mut().zip(patterns.summaries()) {
                    if bypassed_patterns.iter().any(|pattern| history.overlaps(pattern)) {
                        memory.bypassed.raise_floor(reading.place);
                    }
                    for (topic, _) in broadcasts.iter().filter(|(topic, event)| history.keeps(topic, event)) {
                        memory.bypassed.add(Losses::key(topic), reading.place);
                    }
                    memory.shrink();
                }
            }
        }
    }

    /// The next part of this node's checkpoint, see [`CheckpointKeeper::poll_part`].
    pub(super) fn poll_part(&mut self, max_bytes: usize, now: Option<Instant>) -> Option<ControlMessage> {
        let revocations = self.of_revocations.map(|index| (index, &self.revocations));
        self.checkpoints.poll_part(&self.memories, revocations, self.marks.runs()?, max_bytes, now)
    }

    /// Drops what has expired, and describes the rest of each history.
    pub(super) fn contents(&mut self, now: Moment) -> Vec<KeptContent> {
        self.revocations.expire(now);
        let no_runs = MarkRuns::default();
        let runs = self.marks.runs().map_or(&no_runs, |runs| runs);
        let describe = |(index, memory): (usize, &mut HistoryMemory)| {
            memory.expire(now.instant);
            let has_revocations = Some(index) == self.of_revocations;
            // A checkpoint of revocations has no `MarkRuns`, because no client has a position in them.
            let (bytes, oldest, runs) = if has_revocations {
                (self.revocations.bytes(), self.revocations.oldest_offset(), &no_runs)
            } else {
                (memory.bytes(), memory.oldest_offset(), runs)
            };
            let bytes = bytes as u64 + self.checkpoints.overhead_bytes(index, runs);
            KeptContent { bytes, expired_bytes: memory.expired_bytes() as u64, oldest, has_revocations }
        };
        self.memories.iter_mut().enumerate().map(describe).collect()
    }

    /// Drops the oldest messages of the largest history until all checkpoints fit into the log's share of the broker.
    /// Returns whether that was necessary.
    pub(super) fn shorten(&mut self) -> bool {
        let segment = self.checkpoints.small_segment().unwrap_or(usize::MAX);
        let max_bytes = segment - self.revocations.bytes().min(self.checkpoints.max_revocation_bytes());
        let count = self.memories.len();
        for memory in &mut self.memories {
            memory.limit_losses(max_bytes / count);
        }

        let mut has_shortened = false;
        while self.memories.iter().map(HistoryMemory::bytes).sum::<usize>() > max_bytes {
            let Some(largest) = self.memories.iter_mut().max_by_key(|memory| memory.bytes()) else { break };
            if !largest.shorten() {
                break;
            }
            has_shortened = true;
        }
        has_shortened
    }

    /// Call this instead of [`add`](Self::add) if messages up to `place` cannot be read. They may belong to any topic,
    /// so every client that was away has a gap. The revocations stay.
    pub(crate) fn skip(&mut self, place: LogPlace) {
        self.last = place;
        for memory in &mut self.memories {
            memory.clear(place);
        }
    }

    /// The approximate size of all kept messages and revocations, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.memories.iter().map(HistoryMemory::bytes).sum::<usize>() + self.revocations.bytes()
    }

    /// Whether `delivered`, the position of a worker's newest message, belongs to this log. If not, the node has
    /// started to read another log, and the worker has not learnt of that yet.
    pub(crate) fn knows(&self, delivered: Position) -> bool {
        delivered == self.last() || self.marks.check(delivered) == PositionCheck::Known
    }

    /// Decides which messages a client gets that joins `topic` on a worker that has delivered everything up to
    /// `delivered`. `None` if that is a position in another log.
    /// `hears` says whether this client may get a message.
    pub(crate) fn answer(
        &mut self,
        HistoryId(index): HistoryId,
        topic: &str,
        request: &HistoryRequest,
        delivered: Position,
        hears: impl Fn(&KeptRecord) -> bool,
        now: Instant,
    ) -> Option<Recovery> {
        self.memories[index].expire(now);
        self.knows(delivered).then(|| request.answer(&self.memories[index], &self.marks, topic, delivered, hears))
    }

    /// The first few messages of `topic` after the place `after` and up to `delivered` for which `hears` returns
    /// `true`. `None` if some may have been dropped.
    pub(crate) fn next_missed(
        &mut self,
        HistoryId(index): HistoryId,
        topic: &Topic,
        after: LogPlace,
        delivered: Position,
        hears: impl Fn(&KeptRecord) -> bool,
    ) -> Option<Vec<Broadcast>> {
        if after >= delivered.place {
            return Some(Vec::new());
        }
        let records = self.memories[index].between(topic, after, delivered.place)?;
        if !self.knows(delivered) {
            return None;
        }

        let mut bytes = 0;
        // The message that crosses the limit is still taken, so a step is never empty because of one large message.
        let fits = |record: &&KeptRecord| {
            let has_space = bytes < BYTES_PER_STEP;
            bytes += record.len();
            has_space
        };
        let records = records.filter(|record| hears(record)).take(MESSAGES_PER_STEP).take_while(fits);
        Some(records.map(|record| self.replayed.broadcast(topic, record)).collect())
    }

    /// All kept messages of `topic`, oldest first.
    pub(crate) fn recent(&mut self, HistoryId(index): HistoryId, topic: &Topic, now: Instant) -> Vec<Broadcast> {
        let memory = &mut self.memories[index];
        memory.expire(now);
        memory.all(topic, self.last).map(|record| self.replayed.broadcast(topic, record)).collect()
    }

    /// Describes the kept messages of `topic`, without copying them.
    pub(super) fn describe(
        &mut self,
        HistoryId(index): HistoryId,
        patterns: &Patterns,
        topic: &str,
        now: Instant,
    ) -> KeptMessages {
        let memory = &mut self.memories[index];
        memory.expire(now);
        patterns.summaries[index].describe(&mut memory.all(topic, self.last))
    }
}
