//! The symbols that stand for literals, lengths and distances (§3.2.5).

/// The symbols 0 to 255 are literals, and those after this one are lengths.
pub(super) const END_OF_BLOCK: usize = 256;
/// The size of the alphabet of literals and lengths. The last two symbols never occur, but have fixed codes (§3.2.6).
pub(super) const LITERALS_AND_LENGTHS: usize = 288;
/// The size of the alphabet of distances, also with two symbols that never occur.
pub(super) const DISTANCES: usize = 32;
/// The size of both alphabets. Here the distances follow the lengths, so that one table serves all tokens.
pub(super) const SYMBOLS: usize = LITERALS_AND_LENGTHS + DISTANCES;

/// The longest match, in bytes. It has a symbol of its own.
pub(super) const MAX_LENGTH: usize = 258;
const MAX_LENGTH_SYMBOL: usize = 285;

/// The number of extra bits that follow each symbol.
pub(super) static EXTRA_BITS: [u8; SYMBOLS] = {
    let mut bits = [0; SYMBOLS];
    let mut symbol = 0;
    while symbol < SYMBOLS {
        bits[symbol] = match symbol {
            265..MAX_LENGTH_SYMBOL => (symbol - 261) / 4,
            LITERALS_AND_LENGTHS.. => (symbol - LITERALS_AND_LENGTHS).saturating_sub(2) / 2,
            _ => 0,
        } as u8;
        symbol += 1;
    }
    bits
};

/// The token of each length. Lengths below 3 never occur.
static LENGTHS: [Token; MAX_LENGTH + 1] = {
    let mut tokens = [Token::new(MAX_LENGTH_SYMBOL, 0); MAX_LENGTH + 1];
    let mut length = 3;
    while length < MAX_LENGTH {
        // Four symbols share each number of extra bits.
        let offset = length - 3;
        let extra_bits = (offset | 4).ilog2() as usize - 2;
        let symbol = END_OF_BLOCK + 1 + 4 * extra_bits + (offset >> extra_bits);
        tokens[length] = Token::new(symbol, offset % (1 << extra_bits));
        length += 1;
    }
    tokens
};

/// The symbols of the distances 1 to 256, and then those of all distances in steps of 128, as in zlib. Instead of extra
/// bits, each token has the number of distances that come before those of its symbol.
static DISTANCE_SYMBOLS: [Token; 512] = {
    let mut tokens = [Token(0); 512];
    let mut index = 0;
    while index < tokens.len() {
        // Two symbols share each number of extra bits.
        let offset = if index < 256 { index } else { (index - 256) * 128 };
        let extra_bits = (offset | 2).ilog2() as usize - 1;
        let symbol = LITERALS_AND_LENGTHS + 2 * extra_bits + (offset >> extra_bits);
        tokens[index] = Token::new(symbol, offset >> extra_bits << extra_bits);
        index += 1;
    }
    tokens
};

/// A symbol in the low half, and the value of its extra bits in the high half. A literal is one token, and a match is
/// two. So all tokens are written alike, without a branch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Token(u32);

impl Token {
    pub(super) const fn new(symbol: usize, extra: usize) -> Self {
        Self((extra << 16 | symbol) as u32)
    }

    pub(super) const fn end_of_block() -> Self {
        Self::new(END_OF_BLOCK, 0)
    }

    pub(super) const fn literal(byte: u8) -> Self {
        Self::new(byte as usize, 0)
    }

    /// The length of a match, from 3 to 258.
    pub(super) const fn length(bytes: usize) -> Self {
        LENGTHS[bytes]
    }

    /// The distance of a match, from 1 to 32,768.
    pub(super) const fn distance(bytes: usize) -> Self {
        let offset = bytes - 1;
        let base = DISTANCE_SYMBOLS[if offset < 256 { offset } else { 256 + offset / 128 }];
        Self::new(base.symbol(), offset - base.extra() as usize)
    }

    pub(super) const fn symbol(self) -> usize {
        self.0 as u16 as usize
    }

    pub(super) const fn extra(self) -> u32 {
        self.0 >> 16
    }
}

/// How often each of `N` symbols occurs in `tokens`.
pub(super) fn counts<const N: usize>(tokens: &[Token]) -> [u32; N] {
    let mut counts = [0; N];
    let (batches, rest) = tokens.as_chunks::<8>();
    for batch in batches {
        for symbol in batch.map(Token::symbol) {
            counts[symbol] += 1;
        }
    }
    for token in rest {
        counts[token.symbol()] += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(token: Token) -> (usize, u8, u32) {
        (token.symbol(), EXTRA_BITS[token.symbol()], token.extra())
    }

    #[test]
    fn lengths_have_the_symbols_and_extra_bits_of_the_rfc() {
        for (length, expected) in [
            (3, (257, 0, 0)),
            (10, (264, 0, 0)),
            (11, (265, 1, 0)),
            (18, (268, 1, 1)),
            (19, (269, 2, 0)),
            (130, (280, 4, 15)),
            (227, (284, 5, 0)),
            (257, (284, 5, 30)),
            (258, (285, 0, 0)),
        ] {
            assert_eq!(described(Token::length(length)), expected, "{length}");
        }
    }

    #[test]
    fn distances_have_the_symbols_and_extra_bits_of_the_rfc() {
        for (distance, (symbol, bits, extra)) in [
            (1, (0, 0, 0)),
            (4, (3, 0, 0)),
            (5, (4, 1, 0)),
            (12, (6, 2, 3)),
            (256, (15, 6, 63)),
            (257, (16, 7, 0)),
            (513, (18, 8, 0)),
            (24_577, (29, 13, 0)),
            (32_768, (29, 13, 8191)),
        ] {
            assert_eq!(
                described(Token::distance(distance)),
                (LITERALS_AND_LENGTHS + symbol, bits, extra),
                "{distance}"
            );
        }
    }
}
