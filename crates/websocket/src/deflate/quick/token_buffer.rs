//! The tokens of one block.

use alloc::boxed::Box;

use super::token::Token;

/// The maximum number of tokens in a block. Each block gets codes that suit its part of the message.
const MAX_TOKENS: usize = 16 << 10;
/// Up to this many literals are copied in one step of fixed size.
const SHORT_RUN: usize = 16;
/// The space that is kept for one more match or the last bytes of the message, and for the end of the block.
const RESERVE: usize = 16;

#[derive(Debug)]
pub(super) struct TokenBuffer {
    tokens: Box<[Token; MAX_TOKENS]>,
    len: usize,
}

impl TokenBuffer {
    pub(super) fn new() -> Self {
        Self { tokens: Box::new([Token::default(); _]), len: 0 }
    }

    /// How many more literals the block should take.
    pub(super) fn space(&self) -> usize {
        (MAX_TOKENS - RESERVE).saturating_sub(self.len)
    }

    /// Appends the first `count` of these `bytes`.
    #[inline(always)]
    pub(super) fn push_literals(&mut self, bytes: &[u8], count: usize) {
        let space = &mut self.tokens[self.len..];
        self.len += count;
        // Copying too many is quicker than a loop whose end is hard to predict. Later tokens overwrite the excess.
        if count <= SHORT_RUN
            && let Some(bytes) = bytes.first_chunk::<SHORT_RUN>()
            && let Some(space) = space.first_chunk_mut()
        {
            *space = bytes.map(Token::literal);
            return;
        }
        for (token, &byte) in space[..count].iter_mut().zip(bytes) {
            *token = Token::literal(byte);
        }
    }

    pub(super) fn push_match(&mut self, length: usize, distance: usize) {
        self.tokens[self.len..][..2].copy_from_slice(&[Token::length(length), Token::distance(distance)]);
        self.len += 2;
    }

    /// Removes the match that was pushed last.
    pub(super) fn pop_match(&mut self) {
        self.len -= 2;
    }

    /// Ends the block, and returns its tokens. The next token begins a new block.
    pub(super) fn take_block(&mut self) -> &[Token] {
        let len = core::mem::take(&mut self.len);
        self.tokens[len] = Token::end_of_block();
        &self.tokens[..=len]
    }
}
