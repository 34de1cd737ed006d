//! Splits sections (the changes of replicas) into parts that fit into one message of the adapter. The receiver merges
//! the parts one by one, so each part must be correct without the later ones. This file does no IO.

use super::super::clock::Replica;
use super::super::delta::{Section, SentPresence};
use super::message::{REMOVED_BYTES, VALUE_BYTES, WireMeta, section_bytes};

/// Splits [`Section`]s (the changes of replicas) into parts of at most `max_bytes`. Merging the parts in order has the
/// same result as merging the sections. There is at least one part, even if it is empty. A presence that is too long
/// for a part is left out, so other nodes never see it. Also returns how many presences were left out.
///
/// The leaves of a section come before its joins, and clock values ascend. So the receiver of a part already knows
/// every leave up to the part's last clock value.
pub(super) fn split<M: WireMeta>(sections: Vec<Section<M>>, max_bytes: usize) -> (Vec<Vec<Section<M>>>, usize) {
    let mut parts = PartSplitter { done: Vec::new(), open: Vec::new(), bytes: 0, max_bytes, left_out: 0 };
    for Section { replica, from, to, removed, values } in sections {
        parts.begin(&replica, from);
        for clock in removed {
            parts.add_leave(&replica, from, clock);
        }
        for value in values {
            parts.add_join(&replica, value);
        }
        parts.last().to = to;
    }
    parts.cut();
    (parts.done, parts.left_out)
}

/// Fills one part after the other.
struct PartSplitter<M> {
    /// The finished parts.
    done: Vec<Vec<Section<M>>>,
    /// The sections of the current part.
    open: Vec<Section<M>>,
    /// The size of the current part.
    bytes: usize,
    max_bytes: usize,
    /// The number of presences that are too long for any part.
    left_out: usize,
}

impl<M: WireMeta> PartSplitter<M> {
    /// Adds the leave of the presence that joined at `clock`, for a section that begins after the clock value `from`.
    fn add_leave(&mut self, replica: &Replica, from: u64, clock: u64) {
        if self.is_full(REMOVED_BYTES) {
            self.cut();
            self.begin(replica, from);
        }
        self.last().removed.push(clock);
        self.bytes += REMOVED_BYTES;
    }

    fn add_join(&mut self, replica: &Replica, value: SentPresence<M>) {
        let bytes = VALUE_BYTES + value.topic.len() + value.key.len() + value.meta.bytes().len();
        if section_bytes(replica) + bytes > self.max_bytes {
            self.left_out += 1;
            return;
        }
        if self.is_full(bytes) {
            // Extend the full part's range of clock values up to just before this presence. The added values have
            // nothing to send: each counts a leave, or the join of a presence that has left since.
            self.last().to = value.clock - 1;
            self.cut();
            self.begin(replica, value.clock - 1);
        }
        self.bytes += bytes;
        let last = self.last();
        last.to = value.clock;
        last.values.push(value);
    }

    /// Adds an empty section that begins after the clock value `from`, in a new part if the current one has no space.
    fn begin(&mut self, replica: &Replica, from: u64) {
        let bytes = section_bytes(replica);
        if self.bytes + bytes > self.max_bytes && !self.open.is_empty() {
            self.cut();
        }
        self.bytes += bytes;
        self.open.push(Section { replica: replica.clone(), from, to: from, removed: Vec::new(), values: Vec::new() });
    }

    /// Whether `more` bytes do not fit into the current part. A part without joins and leaves is never full, because a
    /// new part would have no more space.
    fn is_full(&self, more: usize) -> bool {
        let has_any = self.open.iter().any(|section| !section.removed.is_empty() || !section.values.is_empty());
        has_any && self.bytes + more > self.max_bytes
    }

    fn last(&mut self) -> &mut Section<M> {
        self.open.last_mut().expect("a section was begun")
    }

    /// Finishes the current part.
    fn cut(&mut self) {
        self.done.push(std::mem::take(&mut self.open));
        self.bytes = 0;
    }
}
