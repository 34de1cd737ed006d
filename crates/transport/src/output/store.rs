//! The memory of all output that waits in one worker. Bytes that several connections wait for are stored and counted
//! once.
//!
//! Output that a socket has not accepted is copied from the cork, the turn's shared write buffer, into *chunks*. Each
//! connection fills chunks of its own, so that ending it frees their memory. The receivers of a broadcast have the same
//! range of the cork: the first of them copies it, and the others refer to that copy. A large frame is not copied.

use std::cell::{Ref, RefCell};
use std::ops::{Deref, Range};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;

use crate::budget::output::{Charge, OVERHEAD_BYTES, OutputLedger, StoredFrame};

/// A chunk grows up to this size. A connection's messages in one chunk all count as queued until the last of them is
/// written.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

#[derive(Debug, Default)]
pub(crate) struct OutputStore {
    pub(crate) ledger: Arc<OutputLedger>,
    /// The parts of the turn's shared write buffer that were already copied into this store, each with its start in
    /// that buffer. They are sorted by start, and do not overlap.
    copies: Vec<(usize, ChunkSlice)>,
    /// The parts of that buffer that are known to have several receivers, in the same order.
    broadcasts: Vec<Range<usize>>,
}

/// The chunks that one connection is filling. Broadcasts have their own, because their other receivers would keep the
/// connection's private messages in memory.
#[derive(Debug, Default)]
pub(super) struct OpenChunks {
    private: Weak<RefCell<CopiedChunk>>,
    broadcasts: Weak<RefCell<CopiedChunk>>,
}

#[derive(Debug)]
struct CopiedChunk {
    bytes: Vec<u8>,
    charge: Charge,
}

#[derive(Clone, Debug)]
enum StoreChunk {
    Copied(Rc<RefCell<CopiedChunk>>),
    Frame(Arc<StoredFrame>),
}

/// A range of one block of stored output. The block stays allocated while this value exists.
#[derive(Clone, Debug)]
pub(super) struct ChunkSlice {
    chunk: StoreChunk,
    pub(super) range: Range<usize>,
}

/// Queued bytes, borrowed for a write.
pub(super) enum QueuedBytes<'a> {
    Plain(&'a [u8]),
    Copied(Ref<'a, [u8]>),
}

impl OutputStore {
    pub(crate) fn new(budget_bytes: usize) -> Self {
        Self { ledger: OutputLedger::new(budget_bytes), copies: Vec::new(), broadcasts: Vec::new() }
    }

    /// The memory in use, in bytes.
    #[inline]
    pub(crate) fn used_bytes(&self) -> usize {
        self.ledger.used_bytes()
    }

    /// Forgets which parts of the turn's shared write buffer were copied. Call this when that buffer is cleared. A call
    /// at another time is harmless, but the same bytes may then be copied again.
    #[inline]
    pub(crate) fn forget_cork(&mut self) {
        self.broadcasts.clear();
        if !self.copies.is_empty() {
            self.copies.clear();
        }
    }

    /// Records that `range` of the turn's shared write buffer has several receivers. `copy` then keeps these bytes
    /// apart from private messages; see `OpenChunks`.
    pub(crate) fn note_broadcast(&mut self, range: Range<usize>) {
        match self.broadcasts.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => self.broadcasts.push(range),
        }
    }

    /// Stores a frame that other connections may wait for, too.
    pub(super) fn share(&mut self, frame: &Bytes) -> ChunkSlice {
        ChunkSlice { chunk: StoreChunk::Frame(self.ledger.share(frame)), range: 0..frame.len() }
    }

    /// Stores bytes that only one connection waits for.
    pub(super) fn adopt(&mut self, bytes: Vec<u8>) -> ChunkSlice {
        ChunkSlice { range: 0..bytes.len(), chunk: StoreChunk::Copied(self.chunk(bytes)) }
    }

    /// Stores as much of the beginning of `cork[range]` as fits into one [`ChunkSlice`], at least one byte. The bytes
    /// are copied only if the store has no copy of them yet, from another connection.
    pub(super) fn copy(&mut self, cork: &[u8], range: Range<usize>, open: &mut OpenChunks) -> ChunkSlice {
        // Use an existing copy of the first byte. Otherwise copy only up to where the next existing copy begins.
        let place = self.copies.partition_point(|(start, copy)| start + copy.range.len() <= range.start);
        let end = match self.copies.get(place) {
            Some((start, copy)) if *start <= range.start => {
                let from = copy.range.start + (range.start - start);
                return ChunkSlice { chunk: copy.chunk.clone(), range: from..copy.range.end.min(from + range.len()) };
            }
            Some((start, _)) => range.end.min(*start),
            None => range.end,
        };

        // Broadcasts and private messages go into different chunks, so also stop where one kind follows the other.
        let broadcast = self.broadcasts.get(self.broadcasts.partition_point(|broadcast| broadcast.end <= range.start));
        let (end, open) = match broadcast {
            Some(broadcast) if broadcast.start <= range.start => (end.min(broadcast.end), &mut open.broadcasts),
            Some(broadcast) => (end.min(broadcast.start), &mut open.private),
            None => (end, &mut open.private),
        };

        let piece = self.append(&cork[range.start..end], open);
        self.copies.insert(place, (range.start, piece.clone()));
        piece
    }

    /// Copies as much of `more` as fits into the chunk `open`, or into a new one if that is full or freed.
    fn append(&self, more: &[u8], open: &mut Weak<RefCell<CopiedChunk>>) -> ChunkSlice {
        let chunk = open.upgrade().filter(|chunk| chunk.borrow().bytes.len() < CHUNK_BYTES);
        let chunk = chunk.unwrap_or_else(|| self.chunk(Vec::new()));
        *open = Rc::downgrade(&chunk);
        let CopiedChunk { bytes, charge } = &mut *chunk.borrow_mut();
        let range = bytes.len()..CHUNK_BYTES.min(bytes.len() + more.len());
        if range.end > bytes.capacity() {
            // Grow by only a quarter: slow clients fill their chunks in step, so unused capacity would add up.
            bytes.reserve_exact((range.end + range.start / 4).min(CHUNK_BYTES) - range.start);
            charge.set(bytes.capacity() + OVERHEAD_BYTES);
        }
        bytes.extend_from_slice(&more[..range.len()]);
        ChunkSlice { chunk: StoreChunk::Copied(chunk.clone()), range }
    }

    fn chunk(&self, bytes: Vec<u8>) -> Rc<RefCell<CopiedChunk>> {
        Rc::new(RefCell::new(CopiedChunk { charge: self.ledger.charge(bytes.capacity() + OVERHEAD_BYTES), bytes }))
    }
}

impl ChunkSlice {
    pub(super) fn bytes(&self) -> QueuedBytes<'_> {
        let range = self.range.clone();
        match &self.chunk {
            StoreChunk::Copied(chunk) => QueuedBytes::Copied(Ref::map(chunk.borrow(), |chunk| &chunk.bytes[range])),
            StoreChunk::Frame(frame) => QueuedBytes::Plain(&frame.bytes[range]),
        }
    }

    /// The shared frame, if this piece is one, and none of it is written.
    pub(super) fn whole_frame(&self) -> Option<&Arc<StoredFrame>> {
        match &self.chunk {
            StoreChunk::Frame(frame) if self.range == (0..frame.bytes.len()) => Some(frame),
            _ => None,
        }
    }

    /// The memory of the piece's block, divided by the number of pieces that refer to the block.
    pub(super) fn charged_bytes(&self) -> usize {
        match &self.chunk {
            StoreChunk::Copied(chunk) => chunk.borrow().charge.bytes() / Rc::strong_count(chunk),
            StoreChunk::Frame(frame) => frame.charged_bytes(Arc::strong_count(frame)),
        }
    }

    /// Extends this piece by `next`, if `next` directly follows it in the same chunk. Returns whether the pieces were
    /// joined.
    pub(super) fn join(&mut self, next: &Self) -> bool {
        let StoreChunk::Copied(own) = &self.chunk else { return false };
        let StoreChunk::Copied(other) = &next.chunk else { return false };
        let follows = Rc::ptr_eq(own, other) && self.range.end == next.range.start;
        if follows {
            self.range.end = next.range.end;
        }
        follows
    }
}

impl Deref for QueuedBytes<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Plain(bytes) => bytes,
            Self::Copied(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Default)]
    struct Receiver {
        open: OpenChunks,
        pieces: Vec<ChunkSlice>,
    }

    impl Receiver {
        fn copy(&mut self, store: &mut OutputStore, cork: &[u8], mut range: Range<usize>) {
            while !range.is_empty() {
                let piece = store.copy(cork, range.clone(), &mut self.open);
                range.start += piece.range.len();
                self.pieces.push(piece);
            }
        }
    }

    #[test]
    fn ending_a_receiver_frees_its_private_messages_even_between_broadcasts() {
        let mut store = OutputStore::default();
        let mut receivers: Vec<_> = (0..10).map(|_| Receiver::default()).collect();
        let cork = [7; 5100];
        for turn in 0..200 {
            store.note_broadcast(5000..5100);
            for index in (0..10).map(|index| (index + turn) % 10) {
                receivers[index].copy(&mut store, &cork, index * 500..(index + 1) * 500);
                receivers[index].copy(&mut store, &cork, 5000..5100);
            }
            store.forget_cork();
        }
        for receiver in receivers {
            let before = store.used_bytes();
            drop(receiver);
            assert!(before - store.used_bytes() >= 200 * 500);
        }
        assert_eq!(store.used_bytes(), 0);
    }

    proptest! {
        #[test]
        fn ranges_of_corks_keep_their_bytes_and_are_copied_once_under_load(
            turns in prop::collection::vec(prop::collection::vec((0..150_000_usize, 1..50_000_usize), 1..12), 1..4),
        ) {
            let mut store = OutputStore::default();
            let mut receiver = Receiver::default();
            let mut expected = Vec::new();
            let mut distinct = 0;
            for (turn, ranges) in turns.into_iter().enumerate() {
                let cork: Vec<u8> = (0..200_000).map(|at| (at % 251 + turn) as u8).collect();
                let mut is_wanted = vec![false; cork.len()];
                store.note_broadcast(60_000..90_000);
                for (start, length) in ranges {
                    is_wanted[start..][..length].fill(true);
                    expected.extend_from_slice(&cork[start..][..length]);
                    receiver.copy(&mut store, &cork, start..start + length);
                }
                distinct += is_wanted.iter().filter(|is_wanted| **is_wanted).count();
                store.forget_cork();
            }
            prop_assert!(receiver.pieces.iter().map(|piece| piece.bytes().to_vec()).collect::<Vec<_>>().concat() == expected);
            prop_assert!((distinct..distinct + CHUNK_BYTES / 2).contains(&store.used_bytes()));
            drop(receiver);
            prop_assert_eq!(store.used_bytes(), 0);
        }
    }
}
