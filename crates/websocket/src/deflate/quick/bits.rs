//! Packs bits into bytes, beginning with the lowest bit of each byte (§3.1.1).

use alloc::vec::Vec;

/// The writer always stores this many bytes, however many are complete, because that needs no branch.
const STORE_BYTES: usize = size_of::<u64>();
/// The most bits that fit into one store, after the seven that may be pending.
const MAX_PIECE_BITS: u32 = 56;

/// Some bits of the output. The lowest comes first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bits {
    value: u64,
    count: u32,
}

impl Bits {
    pub(super) const fn new(value: u32, count: u8) -> Self {
        Self { value: value as u64, count: count as u32 }
    }

    /// These bits, followed by `next`.
    pub(super) const fn then(self, next: Self) -> Self {
        Self { value: self.value | next.value << self.count, count: self.count + next.count }
    }
}

/// Appends bits to a vector.
pub(super) struct BitWriter<'a> {
    /// The first `complete` bytes are the output so far, and the rest is reserved space.
    output: &'a mut Vec<u8>,
    complete: usize,
    /// The bits of the next byte, fewer than eight.
    pending: Bits,
}

impl<'a> BitWriter<'a> {
    pub(super) fn new(output: &'a mut Vec<u8>) -> Self {
        Self { complete: output.len(), output, pending: Bits::default() }
    }

    /// Makes space for the next `bit_count` bits.
    pub(super) fn reserve(&mut self, bit_count: usize) {
        self.output.resize(self.complete + bit_count.div_ceil(8) + STORE_BYTES, 0);
    }

    /// Appends `pieces` of at most 56 bits each, for which there must be space.
    pub(super) fn write(&mut self, pieces: impl IntoIterator<Item = Bits>) {
        self.write_pairs(pieces.into_iter().map(|piece| [piece, Bits::default()]));
    }

    /// The same for pairs of pieces. Most pairs are short enough for one store.
    pub(super) fn write_pairs(&mut self, pairs: impl Iterator<Item = [Bits; 2]>) {
        let mut space = &mut self.output[self.complete..];
        let space_before = space.len();
        let mut pending = self.pending;
        for [first, second] in pairs {
            if first.count + second.count <= MAX_PIECE_BITS {
                pending = store(pending.then(first.then(second)), &mut space);
            } else {
                pending = store(pending.then(first), &mut space);
                pending = store(pending.then(second), &mut space);
            }
        }
        self.complete += space_before - space.len();
        self.pending = pending;
    }

    /// Fills the current byte with zeros, and appends whole bytes. The output then ends with them.
    pub(super) fn write_aligned(&mut self, bytes: &[u8]) {
        self.output.truncate(self.complete);
        if self.pending.count > 0 {
            self.output.push(self.pending.value as u8);
            self.pending = Bits::default();
        }
        self.output.extend_from_slice(bytes);
        self.complete = self.output.len();
    }
}

/// Writes fewer than 64 bits, and advances `space` past the complete bytes. Returns the bits of the incomplete one.
#[inline(always)]
fn store(Bits { value, count }: Bits, space: &mut &mut [u8]) -> Bits {
    space[..STORE_BYTES].copy_from_slice(&value.to_le_bytes());
    let bytes = count / 8 % 8;
    *space = &mut core::mem::take(space)[bytes as usize..];
    Bits { value: value >> (8 * bytes), count: count % 8 }
}
