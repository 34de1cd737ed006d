//! The hash table in which the matcher looks up earlier positions (§4).
//!
//! Unlike zlib, it keeps only the last position of each hash.

use alloc::boxed::Box;
use core::ops::Range;

/// The table reads this many bytes at each position, so it cannot hold the last positions of a message.
pub(super) const READ_BYTES: usize = size_of::<u64>();
/// With this many slots, the table fits into a processor's L1 cache.
const MAX_SLOTS: usize = 1 << 13;
/// A search hashes this many positions before it stores any of them.
const BATCH: usize = 4;

#[derive(Debug)]
pub(super) struct Positions {
    /// Each slot is the sum of a position and of further bits of its hash. So for equal hashes, the difference of two
    /// slots is their distance. For other hashes it is almost always too large, which rules them out without reading the
    /// message.
    slots: Box<[u32; MAX_SLOTS]>,
    /// The number of slots in use, minus one. A small message uses few, which are quick to clear.
    mask: usize,
    /// The hash of some bytes is their product with this number (Fibonacci hashing).
    multiplier: u64,
    max_distance: u32,
}

impl Positions {
    pub(super) fn new() -> Self {
        Self { slots: Box::new([0; _]), mask: 0, multiplier: 0, max_distance: 0 }
    }

    /// Forgets all positions, before a message of this size. From now on, a hash covers `hashed_bytes`.
    pub(super) fn clear(&mut self, message_bytes: usize, hashed_bytes: usize, max_distance: u32) {
        let used = message_bytes.min(MAX_SLOTS).next_power_of_two();
        self.slots[..used].fill(0);
        self.mask = used - 1;
        // The shift moves the other bytes that are read out of the product.
        self.multiplier = 0x9E37_79B9_7F4A_7C15 << (8 * (READ_BYTES - hashed_bytes));
        self.max_distance = max_distance;
    }

    /// Inserts the `candidates` in order, and stops at the first whose bytes have probably occurred before. Returns that
    /// position and the distance from [`insert`](Self::insert).
    #[inline(always)]
    pub(super) fn search(&mut self, message: &[u8], candidates: Range<usize>) -> Option<(usize, usize)> {
        let mut at = candidates.start;
        let mut rest = message.get(at..candidates.end + READ_BYTES - 1)?;
        while let Some(bytes) = rest.first_chunk::<{ BATCH + READ_BYTES - 1 }>() {
            let hashes: [_; BATCH] = core::array::from_fn(|offset| self.hash(&bytes[offset..]));
            for hash in hashes {
                if let Some(distance) = self.insert(at, hash?) {
                    return Some((at, distance));
                }
                at += 1;
            }
            rest = &rest[BATCH..];
        }
        for bytes in rest.windows(READ_BYTES) {
            if let Some(distance) = self.insert(at, self.hash(bytes)?) {
                return Some((at, distance));
            }
            at += 1;
        }
        None
    }

    /// The hash of the first bytes, if there are at least [`READ_BYTES`].
    pub(super) fn hash(&self, bytes: &[u8]) -> Option<u64> {
        Some(u64::from_le_bytes(*bytes.first_chunk()?).wrapping_mul(self.multiplier))
    }

    /// Remembers that bytes with this `hash` begin at this position. If they have probably occurred within the window,
    /// returns their distance. The caller must compare the bytes, and check that the distance is within the message.
    pub(super) fn insert(&mut self, at: usize, hash: u64) -> Option<usize> {
        const INDEX_SHIFT: u32 = u64::BITS - MAX_SLOTS.ilog2();
        let index = (hash >> INDEX_SHIFT) as usize & self.mask;
        let new = ((hash >> (INDEX_SHIFT - u32::BITS)) as u32).wrapping_add(at as u32);
        let distance = new.wrapping_sub(core::mem::replace(&mut self.slots[index], new));
        (distance <= self.max_distance).then_some(distance as usize)
    }
}
