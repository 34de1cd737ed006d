//! Reads a checkpoint for one history of this node. The loader takes only the messages that are older than the first
//! log entry that the node has read itself. It changes the node's history only if the checkpoint is complete.
//!
//! A *checkpoint* is a copy of a history that a node has written into the shared log, in several *parts*. Its content
//! is a sequence of *items* (see `format.rs`), and an item may be split across parts.

use std::time::Instant;

use bytes::BytesMut;

use super::format::CheckpointItem;
use crate::access::Revocation;
use crate::delivery::LogPlace;
use crate::history::memory::{HistoryMemory, KeptRecord};
use crate::history::moment::Moment;
use crate::history::shared_log::copies::{RevocationCopies, RevocationSource};
use crate::history::shared_log::runs::{MarkRun, MarkRuns};
use crate::history::summary::HistorySummary;

/// Collects the old messages of one history from the parts of a checkpoint; see the [module](self).
#[derive(Debug)]
pub(in crate::history) struct CheckpointLoader {
    /// The node has read the messages after this place from the log itself.
    start: LogPlace,
    /// The messages up to `start` that were loaded so far. `None` for revocations: a [`RevocationLoader`] reads them,
    /// and this loader finds out whether their checkpoint is whole.
    older: Option<HistoryMemory>,
    runs: Vec<MarkRun>,
    /// The start of an item that continues in the next part.
    input: BytesMut,
    /// The topic that the checkpoint has named last. The messages that follow belong to it.
    topic: String,
    has_ended: bool,
}

/// The checkpoint is malformed.
#[derive(Debug)]
pub(crate) struct MalformedCheckpoint;

impl CheckpointLoader {
    pub(in crate::history) fn new(kept: Option<&HistoryMemory>, start: LogPlace) -> Self {
        let older = kept.map(HistoryMemory::for_older_messages);
        Self { start, older, runs: Vec::new(), input: BytesMut::new(), topic: String::new(), has_ended: false }
    }

    /// Reads the next part. The checkpoint may be of a history that has more topics or events than `history`.
    pub(in crate::history) fn handle_part(
        &mut self,
        part: &[u8],
        history: &HistorySummary,
        now: Moment,
    ) -> Result<(), MalformedCheckpoint> {
        self.input.extend_from_slice(part);
        while let Some(item) = CheckpointItem::split_off(&mut self.input) {
            self.handle_item(CheckpointItem::decode(&item).ok_or(MalformedCheckpoint)?, history, now)?;
        }
        Ok(())
    }

    /// Adds the content of the checkpoint to `kept` and `runs`. Call this after the last part.
    pub(in crate::history) fn finish(
        self,
        kept: Option<&mut HistoryMemory>,
        runs: &mut MarkRuns,
        now: Instant,
    ) -> Result<(), MalformedCheckpoint> {
        if !self.has_ended {
            return Err(MalformedCheckpoint);
        }
        if let Some(memory) = kept
            && let Some(older) = self.older
        {
            memory.continue_from(older, now);
        }
        runs.add_older(self.runs);
        Ok(())
    }

    /// Applies one item of the checkpoint. If the item says that messages were dropped, that counts only up to `start`.
    /// This node has read the later log entries itself, and its limits may be higher than those of the node that wrote
    /// the checkpoint.
    fn handle_item(
        &mut self,
        item: CheckpointItem<'_>,
        history: &HistorySummary,
        now: Moment,
    ) -> Result<(), MalformedCheckpoint> {
        match item {
            CheckpointItem::Run(run) if run.first_offset <= self.start.offset => self.runs.push(run),
            CheckpointItem::End { .. } => self.has_ended = true,
            CheckpointItem::Message(stored) if self.older.is_none() => {
                KeptRecord::decode(stored).ok_or(MalformedCheckpoint)?;
            }
            _ => {}
        }
        let Some(older) = &mut self.older else { return Ok(()) };
        match item {
            CheckpointItem::Topic { name, dropped } => {
                name.clone_into(&mut self.topic);
                if dropped > LogPlace::default() && history.has_topic(name) {
                    older.drop_upto(name, dropped.min(self.start));
                }
            }
            CheckpointItem::Message(stored) | CheckpointItem::State(stored) => {
                let record = KeptRecord::decode(stored).ok_or(MalformedCheckpoint)?;
                let is_kept = history.keeps(&self.topic, record.event());
                let age = now.wall.duration_since(record.sent_at()).unwrap_or_default();
                if is_kept && matches!(item, CheckpointItem::State(_)) {
                    older.add_older_state(&self.topic, record, age, now.instant);
                } else if is_kept && record.place() <= self.start {
                    older.add_older(&self.topic, record, age, now.instant);
                }
            }
            CheckpointItem::Dropped { key, place } => older.dropped.add(key, place.min(self.start)),
            CheckpointItem::Bypassed { key, place } => older.bypassed.add(key, place.min(self.start)),
            CheckpointItem::End { dropped, bypassed } => {
                older.dropped.raise_floor(dropped.min(self.start));
                older.bypassed.raise_floor(bypassed.min(self.start));
            }
            CheckpointItem::Run(_) | CheckpointItem::Unknown => {}
        }
        older.shrink();
        Ok(())
    }
}

/// Reads the revocations in a checkpoint. Each one counts at once, even if the checkpoint is never completed.
#[derive(Debug, Default)]
pub(super) struct RevocationLoader {
    /// The start of an item that continues in the next part.
    input: BytesMut,
    topic: String,
}

impl RevocationLoader {
    /// Reads the next part of the checkpoint that began at the offset `bid_offset`.
    pub(super) fn handle_part(&mut self, part: &[u8], bid_offset: u64, copies: &mut RevocationCopies, now: Moment) {
        self.input.extend_from_slice(part);
        while let Some(item) = CheckpointItem::split_off(&mut self.input) {
            match CheckpointItem::decode(&item) {
                Some(CheckpointItem::Topic { name, .. }) => name.clone_into(&mut self.topic),
                Some(CheckpointItem::Message(stored)) => {
                    if Revocation::reserves(&self.topic)
                        && let Some(record) = KeptRecord::decode(stored)
                        && let Some(payload) = record.payload()
                        && let Some((key, revocation)) = Revocation::read(&self.topic, &payload, record.sent_at())
                    {
                        copies.merge(&key, revocation, RevocationSource::Checkpoint(bid_offset), now);
                    }
                }
                Some(_) => {}
                // The malformed item may have named another topic, so ignore messages until the next topic is named.
                None => self.topic.clear(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::{Duration, SystemTime};

    use proptest::prelude::*;
    use wingbeat_phoenix::Payload;
    use wingbeat_phoenix::hooks::TopicPattern;

    use super::super::writer::CheckpointWriter;
    use super::*;
    use crate::delivery::{Broadcast, Position, Stamp};
    use crate::history::History;

    const TOPICS: [&str; 3] = ["a:1", "a:2", "b:1"];

    fn add(memory: &mut HistoryMemory, topic: usize, offset: u64, now: Moment) {
        let position = Position { mark: 7, place: LogPlace { offset, index: 1 } };
        let stamp = Stamp { position, author: None, sent_at: now.wall };
        let broadcast = Broadcast::stamped(Arc::default(), TOPICS[topic].into(), "e", Payload::empty(), None, stamp);
        memory.add(&broadcast, Duration::ZERO, now.instant);
    }

    fn missed(memory: &HistoryMemory, topic: &str, after: u64) -> Option<Vec<u64>> {
        let records = memory.between(topic, LogPlace::end_of(after), LogPlace::end_of(u64::MAX))?;
        Some(records.map(|record| record.place().offset).collect())
    }

    proptest! {
        #[test]
        fn a_checkpoint_gives_a_late_node_the_same_answers_and_a_damaged_one_breaks_nothing(
            topics in prop::collection::vec(0..TOPICS.len(), 1..30),
            start: prop::sample::Index,
            part_bytes in 1..200_usize,
            damage: (prop::sample::Index, u8),
        ) {
            let now = Moment { instant: Instant::now(), wall: SystemTime::UNIX_EPOCH };
            let (history, start) = (History::new().with_max_messages(3), start.index(topics.len()) as u64);
            let summary = &HistorySummary::of_all(&[(TopicPattern::parse("a:*").unwrap(), history)])[0];
            let read_after = |start, keeps: fn(usize) -> bool| {
                let mut memory = HistoryMemory::new(history, LogPlace::end_of(start), now.instant);
                let messages = (1..).zip(&topics).filter(|(offset, topic)| *offset > start && keeps(**topic));
                messages.for_each(|(offset, topic)| add(&mut memory, *topic, offset, now));
                memory
            };
            let (early, mut writer) = (read_after(0, |_| true), CheckpointWriter::new(1, LogPlace::end_of(u64::MAX), 0));
            let parts = Vec::from_iter(std::iter::from_fn(|| writer.take_part(&early, &MarkRuns::default(), part_bytes)));
            prop_assert_eq!(parts.iter().position(|part| part.is_last), Some(parts.len() - 1));
            let load = |parts: &mut dyn Iterator<Item = &[u8]>| {
                let mut late = read_after(start, |topic| topic < 2);
                let mut loader = CheckpointLoader::new(Some(&late), LogPlace::end_of(start));
                for part in parts {
                    loader.handle_part(part, summary, now)?;
                }
                loader.finish(Some(&mut late), &mut MarkRuns::default(), now.instant).map(|()| late)
            };

            let late = load(&mut parts.iter().map(|part| &part.bytes[..])).unwrap();
            for (topic, after) in TOPICS[..2].iter().flat_map(|topic| (0..30).map(move |after| (topic, after))) {
                prop_assert_eq!(missed(&late, topic, after), missed(&early, topic, after));
            }
            prop_assert_eq!(missed(&late, "b:1", 0), Some(Vec::new()));

            let mut bytes = Vec::from_iter(parts.iter().flat_map(|part| part.bytes.iter().copied()));
            let at = damage.0.index(bytes.len());
            prop_assert!(load(&mut [&bytes[..at]].into_iter()).is_err());
            bytes[at] = damage.1;
            let _ = load(&mut [&bytes[..]].into_iter());
        }
    }
}
