//! The bits that stand for a symbol (§3.2.1).

use super::bits::{BitWriter, Bits};
use super::token::Token;

/// The code of one symbol, and the number of extra bits that follow it.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(4))]
pub(super) struct Code {
    /// The code with its first bit in the lowest place.
    reversed: u16,
    length: u8,
    /// The length with the extra bits.
    pub(super) total_bits: u8,
}

impl Code {
    /// The code that is the number `value` of `length` bits. Unlike all other numbers, it begins with its highest bit
    /// (§3.1.1).
    pub(super) const fn new(value: u16, length: u8, extra_bits: u8) -> Self {
        Self { reversed: value.reverse_bits() >> (16 - length), length, total_bits: length + extra_bits }
    }
}

/// Writes `tokens` with the `codes` of their symbols.
pub(super) fn write_tokens(tokens: &[Token], codes: &[Code], writer: &mut BitWriter<'_>) {
    let bits = |token: Token| {
        let code = codes[token.symbol()];
        Bits::new(u32::from(code.reversed) | token.extra() << code.length, code.total_bits)
    };
    // A token has at most 15 + 13 bits, so two fit into one piece.
    let pair = |first, second| bits(first).then(bits(second));
    let (batches, rest) = tokens.as_chunks();
    writer.write_pairs(batches.iter().map(|&[a, b, c, d]| [pair(a, b), pair(c, d)]));
    writer.write(rest.iter().copied().map(bits));
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn the_longest_tokens_are_written_whole_after_any_number_of_bits() {
        let codes = [Code::new(0x7FFF, 15, 13)];
        for before in 0..8 {
            let mut output = Vec::new();
            let mut writer = BitWriter::new(&mut output);
            writer.reserve(usize::from(before) + 3 * 28);
            writer.write([Bits::new(0, before)]);
            write_tokens(&[Token::new(0, 0x1FFF); 3], &codes, &mut writer);
            writer.write_aligned(&[]);
            let expected: u128 = ((1 << (3 * 28)) - 1) << before;
            assert_eq!(output, expected.to_le_bytes()[..usize::from(before + 3 * 28).div_ceil(8)]);
        }
    }
}
