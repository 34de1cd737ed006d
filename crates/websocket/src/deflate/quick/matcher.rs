//! Finds the bytes that repeat earlier ones (§4).
//!
//! The matcher takes the first match that it finds, and extends it backwards. If the match then covers the previous one,
//! it replaces it. This is common in a list of JSON objects: a key matches the nearest object, but the key together
//! with its value matches an earlier one.

use core::ops::Range;

use super::positions::{Positions, READ_BYTES};
use super::token::{MAX_LENGTH, Token};
use super::token_buffer::TokenBuffer;
use crate::message::MessageKind;

/// Turns a message into tokens, one block at a time.
#[derive(Debug)]
pub(super) struct Matcher {
    positions: Positions,
    tokens: TokenBuffer,
    /// The shortest match in the current message, in bytes.
    min_length: usize,
}

/// The bytes in `range` equal those `distance` bytes before them.
struct Match {
    range: Range<usize>,
    distance: usize,
}

impl Matcher {
    pub(super) fn new() -> Self {
        Self { positions: Positions::new(), tokens: TokenBuffer::new(), min_length: 0 }
    }

    /// Call this before the first block of a message.
    pub(super) fn begin(&mut self, message_bytes: usize, kind: MessageKind, window_bytes: u32) {
        self.min_length = match kind {
            // Shorter matches save little in text, and would hide longer ones.
            MessageKind::Text => 6,
            // Many numbers have four bytes.
            MessageKind::Binary => 4,
        };
        self.positions.clear(message_bytes, self.min_length, window_bytes);
    }

    /// Returns the tokens of the block that begins at `start`, and where it ends. A message's first block begins at 0,
    /// and each later one where the previous one ended.
    // As a function of its own, this loop keeps more of its values in registers.
    #[inline(never)]
    pub(super) fn tokenize(&mut self, message: &[u8], start: usize) -> (&[Token], usize) {
        let searchable = message.len().saturating_sub(READ_BYTES - 1);
        // The last match of this block, or an empty range before the first.
        let mut last = start..start;
        loop {
            let limit = searchable.min(last.end + self.tokens.space());
            let Some(Match { range, distance }) = self.find(message, last.end..limit) else {
                let end = if limit == searchable { message.len() } else { limit };
                self.tokens.push_literals(&message[last.end..], end - last.end);
                return (self.tokens.take_block(), end);
            };
            if range.start <= last.start && !last.is_empty() {
                self.tokens.pop_match();
                last = last.start..range.end;
            } else {
                let start = range.start.max(last.end);
                self.tokens.push_literals(&message[last.end..], start - last.end);
                last = start..range.end;
            }
            self.tokens.push_match(last.end - last.start, distance);
        }
    }

    /// The first match at one of the `candidates`, extended in both directions.
    #[inline(always)]
    fn find(&mut self, message: &[u8], mut candidates: Range<usize>) -> Option<Match> {
        loop {
            let (at, distance) = self.positions.search(message, candidates.clone())?;
            candidates.start = at + 1;
            if !(1..=at).contains(&distance) {
                continue;
            }
            let after = common_prefix(&message[at - distance..], &message[at..]);
            if after < self.min_length {
                continue;
            }
            let end = at + after;
            let before = common_suffix(&message[..at - distance], &message[..at], MAX_LENGTH - after);
            // Remembering each position of the match would cost more time than it saves bytes.
            let hashes = [at + 1, end - 1].map(|at| (at, self.positions.hash(&message[at..])));
            for (at, hash) in hashes {
                if let Some(hash) = hash {
                    self.positions.insert(at, hash);
                }
            }
            return Some(Match { range: at - before..end, distance });
        }
    }
}

/// The length of the common prefix, up to [`MAX_LENGTH`]. `earlier` must be at least as long as `later`.
fn common_prefix(earlier: &[u8], later: &[u8]) -> usize {
    let most = later.len().min(MAX_LENGTH);
    let earlier = &earlier[..most];
    let later = &later[..most];
    let mut length = 0;
    for (left, right) in earlier.as_chunks().0.iter().zip(later.as_chunks().0) {
        let difference = u128::from_le_bytes(*left) ^ u128::from_le_bytes(*right);
        if difference != 0 {
            return length + difference.trailing_zeros() as usize / 8;
        }
        length += size_of::<u128>();
    }
    length + earlier[length..].iter().zip(&later[length..]).take_while(|(left, right)| left == right).count()
}

/// The length of the common suffix, up to `most`. It compares only whole chunks, so it may stop short near the start of
/// the message.
fn common_suffix(earlier: &[u8], later: &[u8], most: usize) -> usize {
    let mut length = 0;
    for (left, right) in earlier.as_rchunks().1.iter().rev().zip(later.as_rchunks().1.iter().rev()) {
        // Without LZCNT, this is faster than counting the leading zeros of little-endian numbers.
        let difference = u64::from_be_bytes(*left) ^ u64::from_be_bytes(*right);
        length += difference.trailing_zeros() as usize / 8;
        if difference != 0 || length >= most {
            break;
        }
    }
    length.min(most)
}
