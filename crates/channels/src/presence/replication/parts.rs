//! Splits sections (the changes of replicas) into parts that fit into one message of the adapter. The receiver merges
//! the parts one by one, so each part must be correct without the later ones. This file does no IO.

use super::super::delta::Section;
use super::message::{REMOVED_BYTES, VALUE_BYTES, WireMeta, section_bytes};

/// Splits [`Section`]s (the changes of replicas) into parts of at most `max_bytes`. Merging the parts in order has the
/// same result as merging the sections. There is at least one part, even if it is empty. A presence that is too long
/// for a part is left out, so other nodes never see it. Also returns how many presences were left out.
///
/// The leaves of a section come before its joins, and clock values ascend. So the receiver of a part already knows
/// every leave up to the part's last clock value.
pub(super) fn split<M: WireMeta>(sections: Vec<Section<M>>, max_bytes: usize) -> (Vec<Vec<Section<M>>>, usize) {
    let mut parts = PartSplitter { done: Vec::new(), open: Vec::new(), bytes: 0, max_bytes };
    let mut left_out = 0;
    for section in sections {
        let Section { replica, from, to, removed, values } = section;
        let empty =
            |from| Section { replica: replica.clone(), from, to: from, removed: Vec::new(), values: Vec::new() };
        parts.begin(empty(from));
        for clock in removed {
            if parts.is_full(REMOVED_BYTES) {
                parts.cut();
                parts.begin(empty(from));
            }
            parts.last().removed.push(clock);
            parts.bytes += REMOVED_BYTES;
        }
        for value in values {
            let bytes = VALUE_BYTES + value.topic.len() + value.key.len() + value.meta.bytes().len();
            if section_bytes(&replica) + bytes > max_bytes {
                left_out += 1;
                continue;
            }
            if parts.is_full(bytes) {
                // Extend the full part's range of clock values up to just before this presence. The added values have
                // nothing to send: each counts a leave, or the join of a presence that has left since.
                parts.last().to = value.clock - 1;
                parts.cut();
                parts.begin(empty(value.clock - 1));
            }
            parts.bytes += bytes;
            let last = parts.last();
            last.to = value.clock;
            last.values.push(value);
        }
        parts.last().to = to;
    }
    parts.cut();
    (parts.done, left_out)
}

struct PartSplitter<M> {
    done: Vec<Vec<Section<M>>>,
    open: Vec<Section<M>>,
    bytes: usize,
    max_bytes: usize,
}

impl<M> PartSplitter<M> {
    fn begin(&mut self, section: Section<M>) {
        let bytes = section_bytes(&section.replica);
        if self.bytes + bytes > self.max_bytes && !self.open.is_empty() {
            self.cut();
        }
        self.bytes += bytes;
        self.open.push(section);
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

    fn cut(&mut self) {
        self.done.push(std::mem::take(&mut self.open));
        self.bytes = 0;
    }
}
