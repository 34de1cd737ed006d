//! The memory of all output that waits in one worker. Bytes that several connections wait for are stored and counted
//! once.
//!
//! Output that a socket has not accepted is copied from the cork, the turn's shared write buffer, into *chunks*. The
//! receivers of a broadcast have the same range of the cork, so they get the same part of a chunk. A large frame is not
//! copied: it becomes a chunk of its own. A chunk is freed when no connection refers to it any more.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashMap;
use std::ops::Range;
use std::rc::{Rc, Weak};

use bytes::Bytes;

/// The size of the chunks into which unwritten output is copied. A connection's messages in one chunk all count as
/// queued until the last of them is written.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

/// The memory of a chunk besides its bytes, roughly.
const CHUNK_OVERHEAD_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct OutputStore {
    ledger: Rc<StoreLedger>,
    /// The chunk that the next copies are appended to. Its bytes are in `open_bytes` until it is full.
    open: Option<Rc<StoreChunk>>,
    open_bytes: Vec<u8>,
    /// The parts of the turn's shared write buffer that were already copied into this store, each with its start in
    /// that buffer. They are sorted by start, and do not overlap.
    copies: Vec<(usize, ChunkSlice)>,
}

#[derive(Debug, Default)]
struct StoreLedger {
    /// The memory that the store uses, in bytes: the sum of all [`Charge`]s.
    bytes: Cell<usize>,
    /// The stored frames that several connections may share, by the memory address of their bytes, so that each frame
    /// is counted once.
    frames: RefCell<HashMap<*const u8, Weak<StoreChunk>>>,
}

/// Memory that counts as used in the store until this value is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    ledger: Rc<StoreLedger>,
    bytes: usize,
}

#[derive(Debug)]
struct StoreChunk {
    /// Unset while the chunk is still being filled. Its bytes are in the store's `open_bytes` until then.
    bytes: OnceCell<Bytes>,
    charge: Charge,
    is_frame: bool,
}

/// A range of one block of stored output, a [`StoreChunk`]. The block stays allocated while this value exists.
#[derive(Clone, Debug)]
pub(super) struct ChunkSlice {
    chunk: Rc<StoreChunk>,
    pub(super) range: Range<usize>,
}

impl OutputStore {
    /// The memory in use, in bytes.
    #[inline]
    pub(crate) fn used_bytes(&self) -> usize {
        self.ledger.bytes.get()
    }

    /// Forgets which parts of the turn's shared write buffer were copied. Call this when that buffer is cleared. A call
    /// at another time is harmless, but the same bytes may then be copied again.
    #[inline]
    pub(crate) fn forget_cork(&mut self) {
        if !self.copies.is_empty() {
            self.copies.clear();
        }
    }

    pub(super) fn charge(&self, bytes: usize) -> Charge {
        let mut charge = Charge { ledger: self.ledger.clone(), bytes: 0 };
        charge.set(bytes);
        charge
    }

    pub(super) fn bytes<'a>(&'a self, piece: &'a ChunkSlice) -> &'a [u8] {
        &piece.chunk.bytes.get().map_or(&self.open_bytes[..], |bytes| bytes)[piece.range.clone()]
    }

    /// Stores a frame that other connections may wait for, too.
    pub(super) fn share(&mut self, frame: &Bytes) -> ChunkSlice {
        let mut frames = self.ledger.frames.borrow_mut();
        let known = frames.entry(frame.as_ptr()).or_default();
        let chunk = known.upgrade().unwrap_or_else(|| {
            let chunk = self.chunk(frame.clone().into(), frame.len(), true);
            *known = Rc::downgrade(&chunk);
            chunk
        });
        ChunkSlice { chunk, range: 0..frame.len() }
    }

    /// Stores bytes that only one connection waits for.
    pub(super) fn adopt(&mut self, bytes: Vec<u8>) -> ChunkSlice {
        let (range, capacity) = (0..bytes.len(), bytes.capacity());
        ChunkSlice { chunk: self.chunk(Bytes::from(bytes).into(), capacity, false), range }
    }

    /// Stores as much of the beginning of `cork[range]` as fits into one [`ChunkSlice`], at least one byte. The bytes
    /// are copied only if the store has no copy of them yet, from another connection.
    pub(super) fn copy(&mut self, cork: &[u8], range: Range<usize>) -> ChunkSlice {
        let place = self.copies.partition_point(|(start, copy)| start + copy.range.len() <= range.start);
        let end = match self.copies.get(place) {
            Some((start, copy)) if *start <= range.start => {
                let from = copy.range.start + (range.start - start);
                return ChunkSlice { chunk: copy.chunk.clone(), range: from..copy.range.end.min(from + range.len()) };
            }
            Some((start, _)) => range.end.min(*start),
            None => range.end,
        };
        let piece = self.append(&cork[range.start..end]);
        self.copies.insert(place, (range.start, piece.clone()));
        piece
    }

    /// Copies as much of `bytes` as fits into the [`StoreChunk`] that is being filled.
    fn append(&mut self, bytes: &[u8]) -> ChunkSlice {
        let chunk = match self.open.take() {
            Some(unused) if Rc::strong_count(&unused) == 1 => {
                self.open_bytes.clear();
                unused
            }
            Some(open) if self.open_bytes.len() < CHUNK_BYTES => open,
            full => {
                let filled = std::mem::replace(&mut self.open_bytes, Vec::with_capacity(CHUNK_BYTES));
                if let Some(full) = full {
                    full.bytes.get_or_init(|| filled.into());
                }
                self.chunk(OnceCell::new(), CHUNK_BYTES, false)
            }
        };
        let start = self.open_bytes.len();
        self.open_bytes.extend_from_slice(&bytes[..bytes.len().min(CHUNK_BYTES - start)]);
        self.open = Some(chunk.clone());
        ChunkSlice { chunk, range: start..self.open_bytes.len() }
    }

    fn chunk(&self, bytes: OnceCell<Bytes>, capacity: usize, is_frame: bool) -> Rc<StoreChunk> {
        Rc::new(StoreChunk { bytes, charge: self.charge(capacity + CHUNK_OVERHEAD_BYTES), is_frame })
    }
}

impl ChunkSlice {
    /// Extends this piece by `next`, if `next` directly follows it in the same chunk. Returns whether the pieces were
    /// joined.
    pub(super) fn join(&mut self, next: &Self) -> bool {
        let follows = Rc::ptr_eq(&self.chunk, &next.chunk) && self.range.end == next.range.start;
        if follows {
            self.range.end = next.range.end;
        }
        follows
    }
}

impl Charge {
    pub(super) fn set(&mut self, bytes: usize) {
        let sum = &self.ledger.bytes;
        sum.set(sum.get() - std::mem::replace(&mut self.bytes, bytes) + bytes);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Drop for StoreChunk {
    fn drop(&mut self) {
        if let Some(frame) = self.bytes.get().filter(|_| self.is_frame) {
            self.charge.ledger.frames.borrow_mut().remove(&frame.as_ptr());
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn copy_all(store: &mut OutputStore, cork: &[u8], mut range: Range<usize>) -> Vec<ChunkSlice> {
        let mut pieces = Vec::new();
        while !range.is_empty() {
            pieces.push(store.copy(cork, range.clone()));
            range.start += pieces[pieces.len() - 1].range.len();
        }
        pieces
    }

    #[test]
    fn a_frame_counts_once_and_until_its_last_receiver_has_it() {
        let (mut store, frame) = (OutputStore::default(), Bytes::from(vec![1; 100_000]));
        let mut pieces: Vec<_> = (0..10).map(|_| store.share(&frame.clone())).collect();
        pieces.truncate(1);
        assert_eq!(store.used_bytes(), 100_000 + CHUNK_OVERHEAD_BYTES);
        pieces.clear();
        assert_eq!((store.used_bytes(), store.ledger.frames.borrow().len()), (0, 0));
    }

    proptest! {
        #[test]
        fn ranges_of_corks_keep_their_bytes_and_are_copied_once(
            turns in prop::collection::vec(prop::collection::vec((0..150_000_usize, 1..50_000_usize), 1..12), 1..4),
        ) {
            let (mut store, mut kept, mut distinct) = (OutputStore::default(), Vec::new(), 0);
            for (turn, ranges) in turns.into_iter().enumerate() {
                let cork: Vec<u8> = (0..200_000).map(|at| (at % 251 + turn) as u8).collect();
                let mut is_wanted = vec![false; cork.len()];
                for (start, length) in ranges {
                    let range = start..start + length;
                    is_wanted[range.clone()].fill(true);
                    kept.push((copy_all(&mut store, &cork, range.clone()), cork[range].to_vec()));
                }
                distinct += is_wanted.iter().filter(|is_wanted| **is_wanted).count();
                store.forget_cork();
            }
            for (pieces, expected) in &kept {
                prop_assert!(pieces.iter().map(|piece| store.bytes(piece)).collect::<Vec<_>>().concat() == *expected);
            }
            prop_assert_eq!(store.used_bytes(), distinct.div_ceil(CHUNK_BYTES) * (CHUNK_BYTES + CHUNK_OVERHEAD_BYTES));
            kept.clear();
            prop_assert_eq!(store.used_bytes(), CHUNK_BYTES + CHUNK_OVERHEAD_BYTES, "the open chunk");
        }
    }
}
