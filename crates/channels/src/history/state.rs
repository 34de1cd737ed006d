//! What a node has read of the log: the recent messages of all topics with history, and their order. Offsets are
//! counted here, so [`LogState::begin_entry`] must be called for every entry of the log, even for one that cannot be
//! read. This file does no IO.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wingbeat_phoenix::{Topic, TopicPattern, events};

use super::carrier::{CheckpointKeeper, ReadContext};
use super::marks::{Marks, PositionCheck};
use super::memory::{HistoryMemory, KeptRecord, Losses};
use super::note::Note;
use super::options::History;
use super::replayed::ReplayCache;
use super::request::{HistoryRequest, Recovery};
use super::summary::HistorySummary;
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
        let keeps = |HistoryId(index): &HistoryId| !self.histories[*index].1.without_events.contains(&event);
        self.find(topic).filter(|history| keeps(history) && event != events::DISCONNECT)
    }
}

/// The log as far as this node has read it.
#[derive(Debug)]
pub(crate) struct LogState {
    marks: Marks,
    /// The kept messages of each history, by [`HistoryId`].
    memories: Box<[HistoryMemory]>,
    /// The place in the log of the newest message, or of the newest entry if that entry has no messages.
    last: LogPlace,
    replayed: ReplayCache,
    pub(super) carrier: CheckpointKeeper,
}

impl LogState {
    /// An empty state. `marks` says how far the log has advanced; all entries up to there count as dropped.
    pub(crate) fn new(
        patterns: &Patterns,
        marks: Marks,
        min_window: u64,
        context: Arc<BroadcastContext>,
        epoch: Instant,
    ) -> Self {
        let last = LogPlace::end_of(marks.last());
        let memories = patterns.histories.iter().map(|(_, limits)| HistoryMemory::new(*limits, last, epoch)).collect();
        let carrier = CheckpointKeeper::new(&patterns.summaries, last.offset, min_window);
        Self { marks, memories, last, replayed: ReplayCache::new(context), carrier }
    }

    /// Drops the state, and returns only the marks (the random identifiers) of the entries that the node has read.
    pub(super) fn into_marks(self) -> Marks {
        self.marks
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
        now: Instant,
    ) {
        self.last = place;
        if let Some(HistoryId(index)) = history {
            self.memories[index].add(broadcast, age, now);
        }
        self.replayed.handle_message();
    }

    /// Call this instead of [`add`](Self::add) for a message between nodes. `note` is `None` if this release cannot
    /// decode it.
    pub(super) fn add_note(&mut self, note: Option<Note>, patterns: &Patterns, reading: ReadContext) {
        self.last = reading.place;
        let Self { marks, memories, carrier, .. } = self;
        match note.zip(marks.runs()) {
            Some((Note::Histories(holdings), _)) => carrier.handle_histories(&holdings, reading),
            Some((Note::Claim { id, seen, of }, _)) => carrier.handle_claim(id, seen, of, memories, reading),
            Some((Note::Part(part), runs)) => carrier.handle_part(&part, memories, runs, reading),
            Some((Note::Strays { broadcasts, patterns: of_strays, .. }, _)) => {
                for (memory, history) in memories.iter_mut().zip(patterns.summaries()) {
                    if of_strays.iter().any(|pattern| history.overlaps(pattern)) {
                        memory.bypassed_mut().raise_floor(reading.place);
                    }
                    for (topic, _) in broadcasts.iter().filter(|(topic, event)| history.keeps(topic, event)) {
                        memory.bypassed_mut().add(Losses::key(topic), reading.place);
                    }
                    memory.shrink();
                }
            }
            None => {}
        }
    }

    /// The next part of this node's checkpoint, see [`CheckpointKeeper::poll_part`].
    pub(super) fn poll_part(&mut self, max_bytes: usize, now: Option<Instant>) -> Option<Note> {
        self.carrier.poll_part(&self.memories, self.marks.runs()?, max_bytes, now)
    }

    /// Call this instead of [`add`](Self::add) if messages up to `place` cannot be read. They may belong to any topic,
    /// so every client that was away has a gap.
    pub(crate) fn skip(&mut self, place: LogPlace) {
        self.last = place;
        self.memories.iter_mut().for_each(|memory| memory.clear(place));
    }

    /// The approximate size of all kept messages, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.memories.iter().map(HistoryMemory::bytes).sum()
    }

    /// The approximate size of the messages that one history still keeps, in bytes.
    pub(crate) fn bytes_of(&mut self, HistoryId(index): HistoryId, now: Instant) -> usize {
        self.memories[index].expire(now);
        self.memories[index].bytes()
    }

    /// Whether `delivered`, the position of a worker's newest message, belongs to this log. If not, the node has
    /// started to read another log, and the worker has not learnt of that yet.
    pub(crate) fn knows(&self, delivered: Position) -> bool {
        delivered == self.last() || self.marks.check(delivered) == PositionCheck::Known
    }

    /// Decides which messages a client gets that joins `topic` on a worker that has delivered everything up to
    /// `delivered`. `None` if that is a position in another log.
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
        let records = self.memories[index].between(topic, after, delivered.place).filter(|_| self.knows(delivered))?;
        let mut bytes = 0;
        let fits = |record: &&KeptRecord| {
            bytes += record.len();
            bytes - record.len() < BYTES_PER_STEP
        };
        let records = records.filter(|record| hears(record)).take(MESSAGES_PER_STEP).take_while(fits);
        Some(records.map(|record| self.replayed.broadcast(topic, record)).collect())
    }

    /// All kept messages of `topic`, oldest first.
    pub(crate) fn recent(&mut self, HistoryId(index): HistoryId, topic: &Topic, now: Instant) -> Vec<Broadcast> {
        let memory = &mut self.memories[index];
        memory.expire(now);
        let after = memory.before_last(topic, usize::MAX, self.last);
        let records = after.and_then(|after| memory.between(topic, after.place, self.last));
        records.into_iter().flatten().map(|record| self.replayed.broadcast(topic, record)).collect()
    }

    /// Whether `position`, which a client has sent, belongs to this log.
    pub(crate) fn check(&self, position: Position) -> PositionCheck {
        self.marks.check(position)
    }
}
