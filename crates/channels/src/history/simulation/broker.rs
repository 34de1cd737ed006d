//! A simulated broker with a log, which fails at random. It keeps the rules of [`SharedLog`](crate::pubsub::SharedLog):
//! offsets have no gaps, an entry with a known id is not appended again, and a read fails rather than continue one log
//! with the entries of another.

use std::collections::HashSet;

use bytes::Bytes;

use super::*;
use crate::envelope::Envelope;
use crate::history::shared_log::checkpoints::ENTRY_OVERHEAD;
use crate::history::shared_log::control::{CheckpointPart, ControlMessage};
use crate::history::{LogBounds, LogEntry};

#[derive(Clone, Default)]
pub(super) struct HistoryBroker {
    entries: Vec<Bytes>,
    ids: HashSet<u64>,
    /// The number of old entries that the broker has dropped.
    dropped: u64,
    is_away: bool,
    /// How often all connections were cut.
    cuts: u32,
    /// How often the log was emptied while the connections stayed.
    flushes: u32,
    pub(super) capacity: LogCapacity,
    /// The size of the log at which the broker is full.
    pub(super) free_bytes: Option<usize>,
    /// Whether a full broker refuses even the entries that free space, as NATS does.
    pub(super) refuses_control: bool,
    /// Whether each call with a control message fails, so that the log looks like that of an older release.
    pub(super) loses_control: bool,
}

/// The broker's counts of cut connections and emptied logs at a node's last read. A read fails if they have changed.
#[derive(Default)]
pub(super) struct ReadSession {
    cuts: u32,
    flushes: u32,
}

impl HistoryBroker {
    /// Appends the first of `entries` and some further ones. Returns which were new, unless the answer is lost.
    pub(super) fn append_many(
        &mut self,
        entries: &[NewEntry],
        limits: Option<LogLimits>,
        world: &mut HistoryWorld,
    ) -> Option<Vec<bool>> {
        if self.is_away || (self.loses_control && entries[0].frees_space) {
            return None;
        }
        let taken = &entries[..=world.random.index(entries.len())];
        let are_new = taken.iter().map(|it| self.append(it.id, &it.entry, limits, world)).collect();
        (!world.has_faults || world.random.chance(80)).then_some(are_new)
    }

    pub(super) fn is_full_for(&self, entry: &NewEntry) -> bool {
        (self.refuses_control || !entry.frees_space) && self.free_bytes.is_some_and(|bytes| self.bytes() > bytes)
    }

    /// Appends an entry, and drops the oldest ones beyond `limits`. Returns whether the entry is new.
    pub(super) fn append(
        &mut self,
        id: u64,
        bytes: &Bytes,
        limits: Option<LogLimits>,
        world: &mut HistoryWorld,
    ) -> bool {
        let is_new = self.ids.insert(id) || world.has(HistoryFault::ForgetsIds);
        if is_new {
            self.entries.push(bytes.clone());
            let EntryContent { mark, messages } = EntryContent::decode(bytes).expect("a node wrote it");
            world.reach.loss_reports += u64::from(messages.iter().any(LogMessage::is_loss_report));
            let number = |message: &LogMessage| {
                let envelope = Envelope::decode(&message.envelope, usize::MAX).expect("a node wrote it");
                let control =
                    ControlMessage::payload_of(&envelope).and_then(|payload| ControlMessage::decode(payload.clone()));
                world.reach.checkpoints +=
                    u64::from(matches!(control, Some(ControlMessage::Part(CheckpointPart { is_last: true, .. }))));
                world.reach.checkpoint_bytes +=
                    if matches!(control, Some(ControlMessage::Part(_))) { bytes.len() as u64 } else { 0 };
                envelope.event().parse::<u64>().ok()
            };
            let numbers =
                Vec::from_iter(messages.iter().filter(|message| !message.is_loss_report()).filter_map(number));
            world.truth.add(mark, self.entries.len() as u64, (1..).zip(numbers).collect());
            if let Some(LogLimits { max_bytes, keep_from, .. }) = limits {
                let keep_from = keep_from.filter(|_| !world.has(HistoryFault::SparesNothing));
                let most = keep_from.map_or(u64::MAX, |offset| self.dropped.max(offset - 1));
                self.keep_bytes(max_bytes);
                self.dropped = self.dropped.min(most);
            }
            self.capacity.log_bytes.into_iter().for_each(|bytes| self.keep_bytes(bytes));
        }
        is_new
    }

    /// Drops the entries before the offset `first`, if the log has that entry.
    pub(super) fn trim(&mut self, first: u64) {
        if !self.is_away && first <= self.entries.len() as u64 {
            self.dropped = self.dropped.max(first - 1);
        }
    }

    /// The size of the entries that the log has now.
    pub(super) fn bytes(&self) -> usize {
        self.entries[self.dropped as usize..].iter().map(|entry| entry.len() + ENTRY_OVERHEAD).sum()
    }

    /// Drops the oldest entries beyond `max_bytes`. The newest always stays.
    pub(super) fn keep_bytes(&mut self, max_bytes: usize) {
        let mut bytes = 0;
        let kept = self.entries[self.dropped as usize..].iter().rev().take_while(|entry| {
            bytes += entry.len() + ENTRY_OVERHEAD;
            bytes <= max_bytes
        });
        self.dropped = self.dropped.max(self.entries.len().saturating_sub(kept.count().max(1)) as u64);
    }

    /// The size of all entries in the log, including those that the broker has dropped as too old.
    pub(super) fn written(&self) -> u64 {
        self.entries.iter().map(|entry| (entry.len() + ENTRY_OVERHEAD) as u64).sum()
    }

    pub(super) fn bounds(&self) -> Option<LogBounds> {
        (!self.is_away).then_some(LogBounds { first: self.dropped + 1, last: self.entries.len() as u64 })
    }

    /// A few entries after `after`; `None` for an error.
    pub(super) fn read(
        &self,
        after: u64,
        session: &mut ReadSession,
        world: &mut HistoryWorld,
    ) -> Option<Vec<LogEntry>> {
        if self.is_away || std::mem::replace(&mut session.cuts, self.cuts) != self.cuts {
            return None;
        }
        let after = after.max(self.dropped);
        let entries = (after + 1..).zip(self.entries.iter().skip(after as usize)).take(1 + world.random.index(4));
        let entries: Vec<_> = entries.map(|(offset, entry)| LogEntry { offset, entry: entry.clone() }).collect();
        // A read fails only if the new log is long enough to look like the old one. The node has to notice a shorter
        // log itself.
        let is_long_enough = self.entries.len() as u64 >= after;
        let is_replaced = is_long_enough && std::mem::replace(&mut session.flushes, self.flushes) != self.flushes;
        (!is_replaced || world.has(HistoryFault::ReadsAnyLog)).then_some(entries)
    }

    /// Fails at random.
    pub(super) fn fail(&mut self, world: &mut HistoryWorld) {
        let length = self.entries.len() as u64;
        match world.random.within(0..10) {
            0..4 => self.is_away = !self.is_away,
            4..6 => self.dropped += world.random.within(0..length + 1 - self.dropped) / 2,
            6 if length > self.dropped => {
                // Lose the entries that were not on disk yet.
                let kept = world.random.within(self.dropped..length);
                self.entries.truncate(kept as usize);
                world.truth.head = self.entries.last().map(|entry| (EntryContent::read_mark(entry), kept));
                world.reach.lost_ends += 1;
            }
            7 => return self.flush(world),
            _ => {}
        }
        self.cuts += 1;
    }

    /// Empties the log, and keeps the connections.
    pub(super) fn flush(&mut self, world: &mut HistoryWorld) {
        self.entries.clear();
        self.dropped = 0;
        self.flushes += 1;
        world.truth.head = None;
        world.reach.flushes += 1;
    }

    /// Restarts with the data of an earlier clone.
    pub(super) fn restore(&mut self, snapshot: Self, world: &mut HistoryWorld) {
        *self = Self { cuts: self.cuts + 1, ..snapshot };
        world.truth.head = self.entries.last().map(|entry| (EntryContent::read_mark(entry), self.entries.len() as u64));
    }

    pub(super) fn has_dropped(&self) -> bool {
        self.dropped > 0
    }

    pub(super) fn go_away(&mut self) {
        self.is_away = true;
    }

    pub(super) fn recover(&mut self) {
        self.is_away = false;
    }
}
