//! The methods of a [`HistoryMemory`] for the writer and the loader of a checkpoint.

use std::time::{Duration, Instant};

use wingbeat_phoenix::PayloadRef;

use super::answers::NewestPiece;
use super::{HistoryMemory, KeptRecord, TopicHistory};
use crate::delivery::{LogPlace, Position, Stamp};
use crate::history::answer::{PIECE_EVENT, Piece};

impl HistoryMemory {
    /// The first topic whose index is `slot` or higher, with that index. A topic keeps its index while it has messages.
    pub(in crate::history) fn topic_from(&self, slot: usize) -> Option<(usize, &TopicHistory)> {
        (slot..self.topics.capacity()).find_map(|slot| Some((slot, self.topics.get(slot)?)))
    }

    /// The state of the answer in `slot`, as records of pieces that no client gets. Empty for an ordinary topic.
    pub(in crate::history) fn state_records(&self, slot: usize) -> Vec<KeptRecord> {
        let Some(answer) = self.answers.get(slot as u32) else { return Vec::new() };
        let NewestPiece { place, sent_at, .. } = answer.newest;
        let stamp = Stamp { position: Position { mark: 0, place }, author: None, sent_at };
        let to_record =
            |piece: &Piece| KeptRecord::from_parts(PIECE_EVENT, PayloadRef::Json(&piece.to_payload()), None, stamp);
        answer.state.to_pieces().iter().map(to_record).collect()
    }

    /// An empty `HistoryMemory` into which a checkpoint loads the messages that are older than those that this node has
    /// read from the log itself.
    pub(in crate::history) fn for_older_messages(&self) -> Self {
        Self::new(self.limits, LogPlace::default(), self.epoch)
    }

    /// Adds a message of a checkpoint. The messages of each topic must come in order.
    pub(in crate::history) fn add_older(&mut self, topic: &str, mut record: KeptRecord, age: Duration, now: Instant) {
        record.set_arrival(self.clock(now).saturating_sub(age));
        self.push(topic, record);
    }

    /// Applies one of the [`state_records`](Self::state_records) in a checkpoint.
    pub(in crate::history) fn add_older_state(
        &mut self,
        topic: &str,
        mut record: KeptRecord,
        age: Duration,
        now: Instant,
    ) {
        record.set_arrival(self.clock(now).saturating_sub(age));
        if let Some(piece) = record.piece() {
            self.apply_piece(topic, piece, NewestPiece::of(&record));
        }
    }

    /// Takes over the content of `older`, which a checkpoint has filled. It replaces the messages, and the records of
    /// dropped messages, from before the [first entry](Self::start) that this node has read itself.
    pub(in crate::history) fn continue_from(&mut self, older: Self, now: Instant) {
        let start = self.start;
        // Any topic may have lost messages after `start`, so no client could use the older ones.
        if self.dropped.floor() > start {
            return;
        }
        let older = Self { start, is_reading_old: self.is_reading_old, ..older };
        let Self { topics, answers, dropped, bypassed, .. } = std::mem::replace(self, older);

        // `self` now has the content of the checkpoint. Add the losses that this node has recorded itself.
        self.bypassed.raise_floor(bypassed.floor());
        for (key, place) in bypassed.topics() {
            self.bypassed.add(key, place);
        }
        for (slot, recent) in &mut self.topics {
            let place = dropped.of(recent.name());
            if place > start {
                self.bytes -= recent.bytes();
                recent.drop_upto(place);
                self.bytes += recent.bytes();
                self.answers.handle_change(slot as u32, recent);
            }
        }
        for (key, place) in dropped.topics() {
            if place > start {
                self.dropped.add(key, place);
            }
        }

        // Add the messages that this node has read itself.
        for (slot, mut recent) in topics {
            if recent.dropped() > start {
                self.drop_upto(recent.name(), recent.dropped());
                if let Some(answer) = answers.get(slot as u32) {
                    for piece in answer.state.to_pieces() {
                        self.apply_piece(recent.name(), piece, answer.newest);
                    }
                }
            }
            for record in recent.take_records().into_iter().filter(|record| record.place() > start) {
                self.push(recent.name(), record);
            }
        }
        self.shrink();
        self.expire(now);
    }
}
