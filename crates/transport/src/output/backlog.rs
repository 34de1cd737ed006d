//! The part of the output queue that a connection keeps because its socket accepts no more data. Some of its messages
//! may be dropped, but only while none of their bytes is written: after half a frame, the peer could not decode the
//! next one.
//!
//! The queue is a list of *segments*. A segment refers to bytes in the *cork*, the turn's shared write buffer, or in
//! the worker's `OutputStore`. A segment with a `DropTag` is one message that may be dropped.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::budget::output::{Charge, StoredFrame};
use crate::output::SHARED_FROM_BYTES;
use crate::output::policy::{DroppedMessages, OutputLimits, WhenShed};
use crate::output::store::{ChunkSlice, OpenChunks, OutputStore, QueuedBytes};

#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) segments: VecDeque<Segment>,
    pub(super) bytes: usize,
    pub(super) messages: usize,
    pub(super) burst_limits: Option<OutputLimits>,
    /// The bytes of answers that were queued for a slow peer, less the bytes that the socket has accepted since.
    pub(super) unread_answer_bytes: usize,
    /// At least the size of the queued updates (see `connection/updates.rs`). Writes do not reduce it.
    pub(super) update_bytes: usize,
    /// The worker's output budget was short at the connection's last output or input.
    pub(super) is_budget_short: bool,
    /// The last tick in which the socket accepted some output. If it has accepted none yet, the tick in which it first
    /// refused output.
    pub(super) progressed_at: Option<u64>,
    /// The tick in which the socket first refused output.
    pub(super) blocked_at: Option<u64>,
    /// The chunks of the store into which this connection's output is copied.
    open: OpenChunks,
    /// The size of the received input that the connection cannot handle yet, and keeps while this output waits. It
    /// counts in the worker's output budget.
    pub(super) input_bytes: usize,
    /// Counts in the worker's output budget the memory that this queue takes besides the queued bytes: its lists, and
    /// `input_bytes`.
    charge: Option<Charge>,
    /// The number of `segments` at the front that are known not to refer to the turn's shared write buffer. `keep` need
    /// not check them again.
    stored_segments: usize,
    /// The number and size of the queued messages that may be dropped, for each message group (see `Shedding`). There
    /// are few groups, usually one.
    droppable: Vec<Droppable>,
}

/// The number and size of one group's queued messages that may be dropped.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Droppable {
    group: u32,
    pub(super) messages: usize,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) data: SegmentData,
    /// The number of messages whose last byte is in this part of the queue.
    messages: u32,
    /// If this is set, the segment is one message that may be dropped, and none of it is written yet.
    tag: Option<DropTag>,
}

/// The group of a queued message that may be dropped, and the rule for dropping it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DropTag {
    group: u32,
    order: DropOrder,
    /// The key of [`WhenShed::LatestByKey`], else 0.
    key: u64,
}

/// Which queued messages are dropped first when a new message needs space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DropOrder {
    OldestFirst,
    NewestFirst,
    /// As `OldestFirst`. In addition, a new message replaces the one with the same key.
    OldestFirstByKey,
}

impl DropTag {
    pub(super) fn new(group: u32, when_shed: WhenShed) -> Self {
        let (order, key) = match when_shed {
            WhenShed::DropOldest => (DropOrder::OldestFirst, 0),
            WhenShed::DropNewest => (DropOrder::NewestFirst, 0),
            WhenShed::LatestByKey(key) => (DropOrder::OldestFirstByKey, key),
        };
        Self { group, order, key }
    }
}

#[derive(Debug)]
pub(super) enum SegmentData {
    Corked(Range<u32>),
    Stored(ChunkSlice),
}

impl SegmentData {
    pub(super) fn bytes<'a>(&'a self, cork: &'a [u8]) -> QueuedBytes<'a> {
        match self {
            Self::Corked(range) => QueuedBytes::Plain(&cork[range.start as usize..range.end as usize]),
            Self::Stored(piece) => piece.bytes(),
        }
    }

    /// The frame, if it is large enough for a long-poll session to share it.
    pub(super) fn large_frame(&self) -> Option<&Arc<StoredFrame>> {
        match self {
            Self::Stored(piece) if piece.range.len() >= SHARED_FROM_BYTES => piece.whole_frame(),
            _ => None,
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Corked(range) => range.len(),
            Self::Stored(piece) => piece.range.len(),
        }
    }

    fn advance(&mut self, by: usize) {
        match self {
            Self::Corked(range) => range.start += by as u32,
            Self::Stored(piece) => piece.range.start += by,
        }
    }
}

/// By how many bytes and messages a queue would exceed its limits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Excess {
    pub(super) bytes: usize,
    pub(super) messages: usize,
}

impl Excess {
    pub(super) const NONE: Self = Self { bytes: 0, messages: 0 };
}

impl Backlog {
    pub(super) fn push(&mut self, data: SegmentData, messages: u32, tag: Option<DropTag>) {
        self.bytes += data.len();
        self.messages += messages as usize;
        if let Some(tag) = tag {
            self.count(tag.group, data.len());
        }
        self.segments.push_back(Segment { data, messages, tag });
    }

    /// The memory of this queue in bytes. Bytes that it shares with other connections count in full.
    pub(super) fn held(&self) -> usize {
        self.bytes + self.list_bytes()
    }

    /// The part of the worker's budget that this queue takes. Shared memory is divided among those who wait for it.
    pub(super) fn charged_bytes(&self) -> usize {
        let charged = |segment: &Segment| match &segment.data {
            SegmentData::Stored(piece) => piece.charged_bytes(),
            SegmentData::Corked(_) => 0,
        };
        self.segments.iter().map(charged).sum::<usize>() + self.list_bytes() + self.input_bytes
    }

    fn list_bytes(&self) -> usize {
        self.segments.capacity() * size_of::<Segment>() + self.droppable.capacity() * size_of::<Droppable>()
    }

    /// Updates the memory that `store` counts for this queue besides the queued bytes: its lists, and the input that
    /// the connection keeps.
    pub(super) fn update_charge(&mut self, store: &OutputStore) {
        let bytes = self.list_bytes() + self.input_bytes;
        self.charge.get_or_insert_with(|| store.ledger.charge(0)).set(bytes);
    }

    /// The number and size of the queued messages of `group` that may be dropped.
    pub(super) fn droppable_of(&self, group: u32) -> Droppable {
        self.droppable.iter().find(|droppable| droppable.group == group).copied().unwrap_or_default()
    }

    /// The size of the queued messages that may be dropped, in all groups except 0. Group 0 stands for messages without
    /// a group.
    pub(super) fn grouped_bytes(&self) -> usize {
        self.droppable.iter().filter(|droppable| droppable.group != 0).map(|droppable| droppable.bytes).sum()
    }

    /// Whether the queue has enough droppable messages, of all groups together, to free the bytes and messages in
    /// `excess`.
    pub(super) fn may_free(&self, excess: Excess) -> bool {
        let mut bytes = 0;
        let mut messages = 0;
        for droppable in &self.droppable {
            bytes += droppable.bytes;
            messages += droppable.messages;
        }
        bytes >= excess.bytes && messages >= excess.messages
    }

    /// The size of the queued message that a new one with `tag` replaces, if there is one.
    pub(super) fn stale_bytes(&self, tag: DropTag) -> Option<usize> {
        let is_stale = |segment: &&Segment| tag.order == DropOrder::OldestFirstByKey && segment.tag == Some(tag);
        Some(self.segments.iter().find(is_stale)?.data.len())
    }

    /// Drops messages of any group until this many bytes and messages are gone: first the oldest messages, then the
    /// newest of groups with [`WhenShed::DropNewest`]. If there are too few, returns `false` and drops nothing.
    pub(super) fn drop_any(&mut self, excess: Excess, dropped: &mut Vec<DroppedMessages>) -> bool {
        if !self.may_free(excess) {
            return false;
        }
        let mut freed = 0;
        let mut count = 0;
        let goes_last = |segment: &Segment| segment.tag.is_some_and(|tag| tag.order == DropOrder::NewestFirst);
        let goes_first = |segment: &Segment| segment.tag.is_some() && !goes_last(segment);
        while freed < excess.bytes || count < excess.messages {
            let found = self.segments.iter().position(goes_first);
            let found = found.or_else(|| self.segments.iter().rposition(goes_last));
            let Some(Segment { data, tag: Some(tag), .. }) = found.and_then(|index| self.remove(index)) else { break };
            freed += data.len();
            count += 1;
            dropped.push(DroppedMessages { group: tag.group, messages: 1 });
        }
        true
    }

    /// Drops the oldest messages of `group` until this many bytes and messages are gone. Returns the number of dropped
    /// messages.
    pub(super) fn drop_oldest_of(&mut self, group: u32, excess: Excess) -> u64 {
        let mut freed = 0;
        let mut count = 0;
        while freed < excess.bytes || count < excess.messages {
            let Some(segment) = self.remove_where(|tag| tag.group == group) else { break };
            freed += segment.data.len();
            count += 1;
        }
        count as u64
    }

    /// Drops the oldest message with exactly this `tag`.
    pub(super) fn drop_tagged(&mut self, tag: DropTag) {
        self.remove_where(|other| other == tag);
    }

    /// Removes the oldest message that may be dropped and whose tag matches.
    fn remove_where(&mut self, is_match: impl Fn(DropTag) -> bool) -> Option<Segment> {
        let index = self.segments.iter().position(|segment| segment.tag.is_some_and(&is_match))?;
        self.remove(index)
    }

    /// Removes a segment of which nothing is written.
    fn remove(&mut self, index: usize) -> Option<Segment> {
        let segment = self.segments.remove(index)?;
        if index < self.stored_segments {
            self.stored_segments -= 1;
        }
        self.bytes -= segment.data.len();
        self.messages -= segment.messages as usize;
        if let Some(tag) = segment.tag {
            self.uncount(tag.group, segment.data.len());
        }
        Some(segment)
    }

    /// Counts one more message of `group` that may be dropped.
    fn count(&mut self, group: u32, bytes: usize) {
        let place = self.droppable.iter().position(|droppable| droppable.group == group).unwrap_or_else(|| {
            self.droppable.push(Droppable { group, ..Droppable::default() });
            self.droppable.len() - 1
        });
        let droppable = &mut self.droppable[place];
        droppable.messages += 1;
        droppable.bytes += bytes;
    }

    /// Stops counting a message of `group`, because it is gone or partly written.
    fn uncount(&mut self, group: u32, bytes: usize) {
        let Some(place) = self.droppable.iter().position(|droppable| droppable.group == group) else { return };
        let droppable = &mut self.droppable[place];
        droppable.messages -= 1;
        droppable.bytes -= bytes;
        if droppable.messages == 0 {
            self.droppable.swap_remove(place);
        }
    }

    /// Removes `written` bytes from the front. A message that is partly written can no longer be dropped.
    pub(super) fn advance(&mut self, mut written: usize) {
        self.bytes -= written;
        while let Some(segment) = self.segments.front_mut() {
            let length = segment.data.len();
            if written > 0
                && let Some(tag) = segment.tag.take()
            {
                self.uncount(tag.group, length);
            }
            // Borrow the segment again, because `uncount` has needed all of `self`.
            let Some(segment) = self.segments.front_mut() else { return };
            if written < length {
                segment.data.advance(written);
                return;
            }
            written -= length;
            self.messages -= segment.messages as usize;
            self.segments.pop_front();
            self.stored_segments = self.stored_segments.saturating_sub(1);
        }
    }

    /// Copies the queued bytes that still lie in `cork`, the turn's shared write buffer, into `store`, so that the
    /// buffer can be cleared.
    pub(super) fn keep(&mut self, cork: &[u8], store: &mut OutputStore) {
        let mut unchecked = self.segments.iter().skip(self.stored_segments);
        if let Some(first) = unchecked.position(|segment| matches!(segment.data, SegmentData::Corked(_))) {
            for segment in self.segments.split_off(self.stored_segments + first) {
                let SegmentData::Corked(range) = segment.data else {
                    self.segments.push_back(segment);
                    continue;
                };
                let mut range = range.start as usize..range.end as usize;
                while !range.is_empty() {
                    let piece = store.copy(cork, range.clone(), &mut self.open);
                    range.start += piece.range.len();
                    // A range may be split into several pieces. Its messages are counted with the last one.
                    self.append(piece, if range.is_empty() { segment.messages } else { 0 });
                }
            }
        }
        self.stored_segments = self.segments.len();
        self.update_charge(store);
    }

    /// Appends `piece` to the queue, and merges it into the last entry of `segments` if possible. `self.bytes` must
    /// already include the piece.
    fn append(&mut self, piece: ChunkSlice, messages: u32) {
        if let Some(Segment { data: SegmentData::Stored(last), messages: before, tag: None }) = self.segments.back_mut()
            && last.join(&piece)
        {
            *before += messages;
        } else {
            self.segments.push_back(Segment { data: SegmentData::Stored(piece), messages, tag: None });
        }
    }
}
