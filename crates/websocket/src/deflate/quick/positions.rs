//! The hash table in which the matcher looks up earlier positions (§4).
//!
//! Unlike zlib, it keeps only the last position of each hash.

use alloc::boxed::Box;
use core::ops::Range;

/// The table reads this many bytes at each position, so it cannot hold the last positions of a message.
pub(super) const READ_BYTES: usize = size_of::<u64>();
/// With this many slots, the table fits into a processor's L1 cache.
const MAX_SLOTS: usize = 1 << 13;

#[derive(Debug)]
pub(super) struct Positions {
    /// Each slot has the low 16 bits of a position in its high half. Its low half has further bits of the hash, which
    /// rule out most wrong positions without reading the message.
    slots: Box<[u32; MAX_SLOTS]>,
    /// The number of slots in use, minus one. A small message uses few, which are quick to clear.
    mask: usize,
    /// The hash of some bytes is their product with this number (Fibonacci hashing).
    multiplier: u64,
}

impl Positions {
    pub(super) fn new() -> Self {
        Self { slots: Box::new([0; _]), mask: 0, multiplier: 0 }
    }

    /// Forgets all positions, before a message of this size. From now on, a hash covers `hashed_bytes`.
    pub(super) fn clear(&mut self, message_bytes: usize, hashed_bytes: usize) {
        let used = message_bytes.min(MAX_SLOTS).next_power_of_two();
        self.slots[..used].fill(0);
        self.mask = used - 1;
        // The shift moves the other bytes that are read out of the product.
        self.multiplier = 0x9E37_79B9_7F4A_7C15 << (8 * (READ_BYTES - hashed_bytes));
    }

    /// Inserts the `candidates` in order, and stops at the first whose bytes have probably occurred before. Returns that
    /// position and the distance from [`insert`](Self::insert).
    // As a function of its own, this loop keeps all its values in registers.
    #[inline(never)]
    pub(super) fn search(&mut self, message: &[u8], candidates: Range<usize>) -> Option<(usize, usize)> {
        let searched = message.get(candidates.start..candidates.end + READ_BYTES - 1)?;
        for (at, bytes) in (candidates.start..).zip(searched.windows(READ_BYTES)) {
            if let Some(distance) = self.insert(at, bytes) {
                return Some((at, distance));
            }
        }
        None
    }

    /// Remembers that `bytes` begin at this position. If they have probably occurred before, returns their distance
    /// modulo 2^16. The caller must compare the bytes, and check that the distance is within the message.
    pub(super) fn insert(&mut self, at: usize, bytes: &[u8]) -> Option<usize> {
        let hash = u64::from_le_bytes(*bytes.first_chunk()?).wrapping_mul(self.multiplier);
        let index = (hash >> (u64::BITS - MAX_SLOTS.ilog2())) as usize & self.mask;
        let new = (at as u32) << 16 | u32::from((hash >> 32) as u16);
        let old = core::mem::replace(&mut self.slots[index], new);
        let difference = new.wrapping_sub(old);
        let has_same_hash = difference as u16 == 0;
        has_same_hash.then_some((difference >> 16) as usize)
    }
}
