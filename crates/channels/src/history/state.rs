//! The part of the log that a node has read: the recent messages of all topics with history, and their order. Offsets
//! are counted here, so [`LogState::begin_entry`] must be called for every entry of the log, even for one that cannot
//! be read. This file does no IO.
//!
//! An *entry* of the log has an *offset*, a *mark* (a random identifier), and any number of messages. A *place* is an
//! offset and the index of a message in that entry. A *position* is a place together with the mark of its entry;
//! clients send one to say what they have got. A client that may have missed messages is told of a *gap*.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_phoenix::{Topic, events};

use super::answer::AnswerReport;
use super::marks::{Marks, PositionCheck};
use super::memory::{Eviction, HistoryMemory, KeptRecord, Losses};
use super::moment::Moment;
use super::options::History;
use super::replayed::ReplayCache;
use super::request::{HistoryRequest, Recovery};
use super::shared_log::checkpoints::{CheckpointKeeper, KeptContent, LogShare, ReadContext};
use super::shared_log::control::ControlMessage;
use super::shared_log::copies::{RevocationCopies, RevocationSource};
use super::shared_log::runs::MarkRuns;
use super::summary::{HistorySummary, KeptMessages};
use crate::access::Revocation;
use crate::delivery::{Broadcast, BroadcastContext, LogPlace, Position};

/// The most missed messages that a replay fetches in one step, and the size in bytes after which it fetches no more.
const MESSAGES_PER_STEP: usize = 64;
const BYTES_PER_STEP: usize = 64 << 10;

/// Identifies one of the histories of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryId(usize);

impl HistoryId {
    /// The index of the history among the [`Patterns`].
    pub(super) fn index(self) -> usize {
        self.0
    }
}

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

    /// Whether the node keeps revocations in the shared log. Their history comes first, so that no other matches them.
    pub(crate) fn keep_revocations(&self) -> bool {
        self.summaries.first().is_some_and(|history| Revocation::is_history(&history.pattern))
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

    /// As [`find_keeping`](Self::find_keeping), but `None` for a revocation, which no client gets.
    pub(super) fn find_keeping_for_clients(&self, topic: &str, event: &str) -> Option<HistoryId> {
        self.find_keeping(topic, event).filter(|id| !Revocation::is_history(self.text(*id)))
    }
}

/// The log as far as this node has read it.
#[derive(Debug)]
pub(crate) struct LogState {
    pub(super) marks: Marks,
    /// The messages of each history, by [`HistoryId`]. The history of revocations has none.
    pub(super) kept: Box<[Option<HistoryMemory>]>,
    /// Set if the node keeps revocations in the shared log.
    pub(super) copies: Option<RevocationCopies>,
    /// The place in the log of the newest message, or of the newest entry if that entry has no messages.
    last: LogPlace,
    pub(super) replayed: ReplayCache,
    pub(super) checkpoints: CheckpointKeeper,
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
        let to_memory = |(summary, (_, history)): (&HistorySummary, &(TopicPattern, History))| {
            (!Revocation::is_history(&summary.pattern)).then(|| HistoryMemory::new(*history, last, epoch))
        };
        Self {
            marks,
            kept: patterns.summaries.iter().zip(&patterns.histories).map(to_memory).collect(),
            copies: None,
            last,
            replayed: ReplayCache::new(context),
            checkpoints: CheckpointKeeper::new(&patterns.summaries, last.offset, share, epoch),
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
    ) -> Option<Eviction> {
        self.last = place;
        let HistoryId(index) = history?;
        if let Some(memory) = &mut self.kept[index] {
            return memory.add(broadcast, age, now.instant);
        }
        let sent_at = broadcast.stamp().map_or(now.wall, |stamp| stamp.sent_at);
        let (key, revocation) = Revocation::read(broadcast.topic(), broadcast.payload(), sent_at)?;
        self.copies.as_mut()?.merge(&key, revocation, RevocationSource::Message(place.offset), now);
        None
    }

    fn memories(&mut self) -> impl Iterator<Item = &mut HistoryMemory> {
        self.kept.iter_mut().flatten()
    }

    /// Takes over the revocations and the broker's capacity from the state of the log that the node has read before.
    pub(super) fn inherit(&mut self, former: Self) {
        self.checkpoints.share = former.checkpoints.share;
        self.copies = former.copies;
        if let Some(copies) = &mut self.copies {
            copies.handle_restart();
        }
    }

    /// Call this before the node reads the old entries of the log.
    pub(super) fn begin_old_entries(&mut self) {
        for memory in self.memories() {
            memory.is_reading_old = true;
        }
    }

    /// Call this when the node has read the old entries of the log.
    pub(super) fn end_old_entries(&mut self) {
        for (index, kept) in self.kept.iter_mut().enumerate() {
            let Some(memory) = kept else { continue };
            memory.is_reading_old = false;
            if memory.lacks_start_of_answer() {
                self.checkpoints.handle_long_answer(index);
            }
        }
    }

    /// Schedules new copies of the revocations that need them. Returns whether other entries must wait for these; see
    /// [`CheckpointKeeper::renew`].
    pub(super) fn renew_revocations(&mut self, nodes: usize, batch_bytes: usize, now: Instant) -> bool {
        let Some(copies) = &mut self.copies else { return false };
        self.checkpoints.renew(copies, nodes as u64, batch_bytes as u64, now)
    }

    /// Call this instead of [`add`](Self::add) for a message between nodes. `control` is `None` if this release
    /// cannot decode it.
    pub(super) fn add_control_message(
        &mut self,
        control: Option<ControlMessage>,
        patterns: &Patterns,
        reading: ReadContext,
    ) {
        self.last = reading.place;
        let Self { marks, kept, copies, checkpoints, .. } = self;
        let Some(control) = control else { return };
        // The log of a single node has no `MarkRuns`, but it has no control messages either.
        let Some(runs) = marks.runs() else { return };
        match control {
            ControlMessage::Histories(holdings) => checkpoints.handle_histories(&holdings, reading),
            ControlMessage::Bid { id, seen, of } => checkpoints.handle_bid(id, seen, of, kept, reading),
            ControlMessage::Part(part) => checkpoints.handle_part(&part, kept, copies.as_mut(), runs, reading),
            ControlMessage::Strays { broadcasts, patterns: affected, .. } => {
                self.add_strays(&broadcasts, &affected, patterns, reading.place);
            }
        }
    }

    /// Records that the log lacks broadcasts before `place`: those with these topics and events, and any to a topic
    /// that matches one of the `affected` patterns.
    pub(super) fn add_strays(
        &mut self,
        broadcasts: &[(String, String)],
        affected: &[String],
        patterns: &Patterns,
        place: LogPlace,
    ) {
        for (kept, history) in self.kept.iter_mut().zip(patterns.summaries()) {
            let Some(memory) = kept else { continue };
            if affected.iter().any(|pattern| history.overlaps(pattern)) {
                memory.bypassed.raise_floor(place);
            }
            for (topic, _) in broadcasts.iter().filter(|(topic, event)| history.keeps(topic, event)) {
                memory.bypassed.add(Losses::key(topic), place);
            }
            memory.shrink();
        }
    }

    /// The next part of this node's checkpoint, see [`CheckpointKeeper::poll_part`].
    pub(super) fn poll_part(&mut self, max_bytes: usize, now: Option<Instant>) -> Option<ControlMessage> {
        self.checkpoints.poll_part(&self.kept, self.copies.as_ref(), self.marks.runs()?, max_bytes, now)
    }

    /// Drops what has expired, and describes the rest of each history.
    pub(super) fn contents(&mut self, now: Moment) -> Vec<KeptContent> {
        let no_runs = MarkRuns::default();
        let runs = self.marks.runs().map_or(&no_runs, |runs| runs);
        if let Some(copies) = &mut self.copies {
            copies.fit(self.checkpoints.revocation_space(), now);
        }
        let copies = self.copies.as_ref();
        let describe = |(index, kept): (usize, &mut Option<HistoryMemory>)| match kept {
            Some(memory) => {
                memory.expire(now.instant);
                KeptContent {
                    is_of_revocations: false,
                    bytes: memory.bytes() as u64 + self.checkpoints.overhead_bytes(index, runs),
                    expired_bytes: memory.expired_bytes() as u64,
                    oldest: memory.oldest_offset(),
                    has_answers: memory.has_answers(),
                }
            }
            None => KeptContent {
                is_of_revocations: true,
                // Their checkpoint has no `MarkRuns`, because no client has a position in them.
                bytes: copies.map_or(0, RevocationCopies::bytes) as u64
                    + self.checkpoints.overhead_bytes(index, &no_runs),
                expired_bytes: 0,
                oldest: copies.and_then(RevocationCopies::oldest_offset),
                has_answers: false,
            },
        };
        self.kept.iter_mut().enumerate().map(describe).collect()
    }

    /// Drops the oldest messages of the largest history until all checkpoints fit into the log's share of the broker.
    /// Returns how many it has dropped.
    pub(super) fn shorten(&mut self) -> u64 {
        let segment = self.checkpoints.small_segment().unwrap_or(usize::MAX);
        let revocation_bytes = self.copies.as_ref().map_or(0, RevocationCopies::bytes);
        let max_bytes = segment - revocation_bytes.min(self.checkpoints.revocation_space().all_bytes);
        let count = self.kept.len();
        for memory in self.memories() {
            memory.limit_losses(max_bytes / count);
        }

        let mut dropped = 0;
        while self.bytes() - revocation_bytes > max_bytes {
            let Some(largest) = self.memories().max_by_key(|memory| memory.bytes()) else { break };
            let messages = largest.shorten();
            if messages == 0 {
                break;
            }
            dropped += messages;
        }
        dropped
    }

    /// Call this instead of [`add`](Self::add) if messages up to `place` cannot be read. They may belong to any topic,
    /// so every client that was away has a gap. The revocations stay.
    pub(crate) fn skip(&mut self, place: LogPlace) {
        self.last = place;
        for memory in self.memories() {
            memory.clear(place);
        }
    }

    /// The approximate size of all kept messages and revocations, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let message_bytes: usize = self.kept.iter().flatten().map(HistoryMemory::bytes).sum();
        message_bytes + self.copies.as_ref().map_or(0, RevocationCopies::bytes)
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
        let is_known = self.knows(delivered);
        let memory = self.kept[index].as_mut()?;
        memory.expire(now);
        is_known.then(|| request.answer(memory, &self.marks, topic, delivered, hears))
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
        if !self.knows(delivered) {
            return None;
        }
        let records = self.kept[index].as_mut()?.between(topic, after, delivered.place)?;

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
        let Some(memory) = self.kept[index].as_mut() else { return Vec::new() };
        memory.expire(now);
        memory.all(topic, self.last).map(|record| self.replayed.broadcast(topic, record)).collect()
    }

    /// The state of the answer in `topic`; `None` if the topic has no pieces.
    pub(super) fn answer_report(
        &mut self,
        HistoryId(index): HistoryId,
        topic: &str,
        now: Instant,
    ) -> Option<AnswerReport> {
        let memory = self.kept[index].as_mut()?;
        memory.expire(now);
        memory.answer_report(topic, now)
    }

    /// Describes the kept messages of `topic`, without copying them.
    pub(super) fn describe(
        &mut self,
        HistoryId(index): HistoryId,
        patterns: &Patterns,
        topic: &str,
        now: Instant,
    ) -> KeptMessages {
        let summary = &patterns.summaries[index];
        let Some(memory) = self.kept[index].as_mut() else { return summary.describe(&mut std::iter::empty()) };
        memory.expire(now);
        summary.describe(&mut memory.all(topic, self.last))
    }
}
