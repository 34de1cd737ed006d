//! Writes the checkpoint of one history, a part at a time, so that the node neither copies the history nor locks it for
//! long.
//!
//! The history changes between two parts. New messages are not part of the checkpoint. A message that the history drops
//! meanwhile may be missing, so the checkpoint ends with a list of what the history has dropped by then.
//!
//! A *checkpoint* is a copy of a history in the shared log, for nodes that start later. It begins with a *bid*: the
//! entry with which a node has won the right to write it.

use bytes::BytesMut;

use super::format::{CheckpointItem, RUN_BYTES};
use crate::access::RevocationKey;
use crate::delivery::LogPlace;
use crate::history::memory::HistoryMemory;
use crate::history::shared_log::control::CheckpointPart;
use crate::history::shared_log::copies::RevocationCopies;
use crate::history::shared_log::runs::MarkRuns;

/// The [`MarkRuns`] in a checkpoint, which validate old positions, may take the history's memory limit divided by this
/// number.
const RUNS_SHARE: u64 = 16;

/// A checkpoint may always contain this many [`MarkRuns`] (ranges of log entries from one node), however small its
/// history is.
const MIN_RUNS: usize = 256;

/// The size of the bid and the end of a checkpoint, with their entries, in bytes.
const FRAME_BYTES: usize = 1 << 10;

/// The bytes that a checkpoint takes beside the content of a history with the memory limit `max_bytes`.
pub(super) fn overhead_bytes(runs: &MarkRuns, max_bytes: u64) -> u64 {
    (FRAME_BYTES + runs.newest().len().min(max_runs(max_bytes)) * RUN_BYTES) as u64
}

fn max_runs(max_bytes: u64) -> usize {
    MIN_RUNS.max(usize::try_from(max_bytes / RUNS_SHARE).unwrap_or(usize::MAX) / RUN_BYTES)
}

/// Encodes the checkpoint of one history, a part at a time; see the [module](self).
#[derive(Debug, Default)]
pub(in crate::history) struct CheckpointWriter {
    id: u64,
    /// The checkpoint has the messages up to this place in the log.
    upto: LogPlace,
    max_runs: usize,
    /// Where to continue: the index of the next topic in the `HistoryMemory`, and the place in the log of that topic's
    /// last written message. `None` once the whole checkpoint is encoded.
    next: Option<(usize, LogPlace)>,
    /// In a checkpoint of revocations, the last key that was written.
    last_key: Option<RevocationKey>,
    output: BytesMut,
    parts: u32,
    /// The size of all parts so far.
    pub(super) taken_bytes: u64,
}

impl CheckpointWriter {
    /// Begins the checkpoint `id`, with the messages up to `upto`. `max_bytes` is the memory limit of the history.
    pub(in crate::history) fn new(id: u64, upto: LogPlace, max_bytes: u64) -> Self {
        let next = Some((0, LogPlace::default()));
        Self { id, upto, max_runs: max_runs(max_bytes), next, ..Self::default() }
    }

    /// The next part, with up to `max_bytes` of the checkpoint. `None` after the last one.
    pub(in crate::history) fn take_part(
        &mut self,
        memory: &HistoryMemory,
        runs: &MarkRuns,
        max_bytes: usize,
    ) -> Option<CheckpointPart> {
        while let Some((slot, after)) = self.next
            && self.output.len() < max_bytes
        {
            self.next = self.write_topic(memory, slot, after, max_bytes);
            if self.next.is_none() {
                self.write_end(memory, runs);
            }
        }
        self.split_part(max_bytes)
    }

    /// As [`take_part`](Self::take_part), for the history of revocations. Such a checkpoint also has those that came
    /// after its bid, because the map has forgotten what they replaced.
    pub(super) fn take_revocations(
        &mut self,
        revocations: &RevocationCopies,
        max_bytes: usize,
    ) -> Option<CheckpointPart> {
        let nothing = LogPlace::default();
        let mut unwritten = revocations.after(self.last_key.as_ref());
        while self.next.is_some() && self.output.len() < max_bytes {
            if let Some((key, revocation)) = unwritten.next() {
                CheckpointItem::Topic { name: &key.stored_topic(), dropped: nothing }.encode(&mut self.output);
                CheckpointItem::Message(revocation.to_record().stored()).encode(&mut self.output);
                self.last_key = Some(key.clone());
            } else {
                CheckpointItem::End { dropped: nothing, bypassed: nothing }.encode(&mut self.output);
                self.next = None;
            }
        }
        self.split_part(max_bytes)
    }

    /// Takes up to `max_bytes` of the encoded output as the next part; `None` if there is no output.
    fn split_part(&mut self, max_bytes: usize) -> Option<CheckpointPart> {
        let bytes = self.output.split_to(max_bytes.min(self.output.len())).freeze();
        let number = self.parts;
        let is_last = self.next.is_none() && self.output.is_empty();
        self.parts += 1;
        self.taken_bytes += bytes.len() as u64;
        (!bytes.is_empty()).then_some(CheckpointPart { id: self.id, number, is_last, bytes })
    }

    /// Writes the next topic, until the output has `max_bytes`. Returns where to continue; `None` if there is no topic.
    fn write_topic(
        &mut self,
        memory: &HistoryMemory,
        slot: usize,
        after: LogPlace,
        max_bytes: usize,
    ) -> Option<(usize, LogPlace)> {
        let (found, recent) = memory.topic_from(slot)?;
        // If the topic in `slot` has been removed meanwhile, write the next topic from its start.
        let after = if found == slot { after } else { LogPlace::default() };
        let mut records = recent.between(after, self.upto).peekable();
        if records.peek().is_some() || recent.dropped() > after {
            CheckpointItem::Topic { name: recent.name(), dropped: recent.dropped() }.encode(&mut self.output);
        }
        if recent.dropped() > after {
            for record in memory.state_records(found) {
                CheckpointItem::State(record.stored()).encode(&mut self.output);
            }
        }
        for record in records {
            CheckpointItem::Message(record.stored()).encode(&mut self.output);
            if self.output.len() >= max_bytes {
                return Some((found, record.place()));
            }
        }
        Some((found + 1, LogPlace::default()))
    }

    fn write_end(&mut self, memory: &HistoryMemory, runs: &MarkRuns) {
        let dropped = memory.dropped.topics().map(|(key, place)| CheckpointItem::Dropped { key, place });
        let runs = runs.newest().take(self.max_runs).map(CheckpointItem::Run);
        let bypassed = memory.bypassed.topics().map(|(key, place)| CheckpointItem::Bypassed { key, place });
        let end = CheckpointItem::End { dropped: memory.dropped.floor(), bypassed: memory.bypassed.floor() };
        for item in dropped.chain(bypassed).chain(runs) {
            item.encode(&mut self.output);
        }
        end.encode(&mut self.output);
    }
}
