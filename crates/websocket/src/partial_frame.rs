//! A data frame of which only a part has arrived. Its payload must be taken once and in order, because each piece
//! rotates the masking key.

use crate::header::Header;
use crate::mask::Mask;

/// The rest of a data frame whose payload arrives in several pieces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartialFrame {
    remaining_bytes: usize,
    mask: Mask,
    pub(crate) fin: bool,
}

impl PartialFrame {
    /// The frame with this `header`, before any of its payload was taken. The caller has checked `payload_bytes`
    /// against the limits.
    pub(crate) const fn new(header: &Header, payload_bytes: usize) -> Self {
        Self { remaining_bytes: payload_bytes, mask: header.mask, fin: header.fin }
    }

    /// Bytes of the payload that are still missing.
    pub(crate) const fn remaining_bytes(&self) -> usize {
        self.remaining_bytes
    }

    /// Takes as much of the payload as is available at the start of `input`, and unmasks it in place. Returns this
    /// piece and the rest of the input.
    pub(crate) fn take<'a>(&mut self, input: &'a mut [u8]) -> (&'a [u8], &'a mut [u8]) {
        self.take_at_most(usize::MAX, input)
    }

    /// The same as [`take`](Self::take), but takes at most `most` bytes.
    #[inline]
    pub(crate) fn take_at_most<'a>(&mut self, most: usize, input: &'a mut [u8]) -> (&'a [u8], &'a mut [u8]) {
        let (piece, rest) = input.split_at_mut(self.remaining_bytes.min(input.len()).min(most));
        self.remaining_bytes -= piece.len();
        (self.mask.apply_piece(piece), rest)
    }
}
