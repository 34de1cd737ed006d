//! The input of an HTTP/2 stream that has arrived, but that nobody has read yet. Over HTTP/1.1, the kernel keeps it.

use std::collections::VecDeque;

use super::input::InputCharge;

/// The largest DATA frame that every HTTP/2 endpoint accepts (RFC 9113 §4.2).
const PIECE_BYTES: usize = 16 << 10;

/// A queue of bytes. Its memory does not depend on the sizes of the frames that have brought them.
#[derive(Debug, Default)]
pub(crate) struct InputBacklog {
    pieces: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The backlog's charge in the input budget. `None` until the backlog is large enough to be charged.
    charge: Option<InputCharge>,
}

impl InputBacklog {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn push(&mut self, mut input: &[u8]) {
        self.bytes += input.len();
        if let Some(last) = self.pieces.back_mut() {
            let (fitting, rest) = input.split_at(input.len().min(PIECE_BYTES - last.len()));
            input = rest;
            // Grow to a power of two, so that the capacity never exceeds `PIECE_BYTES`, as `Vec`'s own doubling could.
            last.reserve_exact((last.len() + fitting.len()).next_power_of_two() - last.len());
            last.extend_from_slice(fitting);
        }
        self.pieces.extend(input.chunks(PIECE_BYTES).map(<[u8]>::to_vec));
    }

    /// Takes the oldest bytes: at least one, and no more than `max_bytes` or than fit into one DATA frame.
    pub(crate) fn take(&mut self, max_bytes: usize) -> Option<Vec<u8>> {
        if max_bytes == 0 {
            return None;
        }
        let mut piece = self.pieces.pop_front()?;
        if piece.len() > max_bytes {
            self.pieces.push_front(piece.split_off(max_bytes));
        }
        self.bytes -= piece.len();
        Some(piece)
    }

    /// Charges the backlog to the input budget, together with `other_bytes` of the same stream that wait elsewhere.
    /// This replaces the previous charge. The budget may refuse the stream, now or later: see `is_refused`.
    ///
    /// `add_holder` registers the stream with the budget. It is called only for the first charge above zero.
    pub(crate) fn charge(&mut self, other_bytes: usize, add_holder: impl FnOnce() -> InputCharge) {
        // Round up to whole pieces, so that small frames rarely change the charge, which takes the budget's lock.
        let bytes =
            (self.bytes + other_bytes).saturating_sub(InputCharge::UNCOUNTED_BYTES).next_multiple_of(PIECE_BYTES);
        if bytes != self.charge.as_ref().map_or(0, InputCharge::bytes) {
            self.charge.get_or_insert_with(|| add_holder().for_backlog()).set(bytes);
        }
    }

    /// Whether the budget has refused the stream for lack of memory. The owner must then drop the backlog.
    pub(crate) fn is_refused(&self) -> bool {
        self.charge.as_ref().is_some_and(InputCharge::is_ended)
    }
}
