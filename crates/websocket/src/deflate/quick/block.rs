//! Writes a block in the smallest of its three forms (§3.2.3).

use super::bits::{BitWriter, Bits};
use super::code::{self, Code};
use super::header::Header;
use super::huffman::{Leaf, MAX_CODE_BITS, Tree};
use super::token::{self, DISTANCES, EXTRA_BITS, LITERALS_AND_LENGTHS, SYMBOLS, Token};

/// The form of a block (BTYPE).
#[derive(Clone, Copy)]
enum BlockType {
    Stored = 0b00,
    FixedCodes = 0b01,
    DynamicCodes = 0b10,
}

/// The table of §3.2.6.
static FIXED_CODES: [Code; SYMBOLS] = {
    let mut codes = [Code::new(0, 1, 0); SYMBOLS];
    let mut symbol = 0;
    while symbol < SYMBOLS {
        let (first_symbol, first_value, length) = match symbol {
            0..=143 => (0, 0b0011_0000, 8),
            144..=255 => (144, 0b1_1001_0000, 9),
            256..=279 => (256, 0b000_0000, 7),
            280..=287 => (280, 0b1100_0000, 8),
            _ => (LITERALS_AND_LENGTHS, 0b0_0000, 5),
        };
        codes[symbol] = Code::new((first_value + symbol - first_symbol) as u16, length, EXTRA_BITS[symbol]);
        symbol += 1;
    }
    codes
};

/// Writes the block whose `tokens` stand for these `bytes` of the message.
pub(super) fn write(tokens: &[Token], bytes: &[u8], writer: &mut BitWriter<'_>) {
    let trees = Trees::new(tokens);
    let header = Header::new(trees.literals_and_lengths.leaves(), trees.distances.leaves());
    let dynamic_bits = header.bit_count() + trees.bit_count(|symbol, leaf| leaf.length + EXTRA_BITS[symbol]);
    let fixed_bits = trees.bit_count(|symbol, _| FIXED_CODES[symbol].total_bits);

    if let Ok(length) = u16::try_from(bytes.len())
        && 8 * (4 + bytes.len()) < dynamic_bits.min(fixed_bits)
    {
        // §3.2.4
        begin(BlockType::Stored, 0, writer);
        writer.write_aligned(&length.to_le_bytes());
        writer.write_aligned(&(!length).to_le_bytes());
        writer.write_aligned(bytes);
    } else if fixed_bits <= dynamic_bits {
        begin(BlockType::FixedCodes, fixed_bits, writer);
        code::write_tokens(tokens, &FIXED_CODES, writer);
    } else {
        begin(BlockType::DynamicCodes, dynamic_bits, writer);
        header.write(writer);
        code::write_tokens(tokens, &trees.codes(), writer);
    }
}

/// Ends a message with an empty stored block, without its last four bytes (RFC 7692 §7.2.1).
pub(super) fn write_end_of_message(mut writer: BitWriter<'_>) {
    begin(BlockType::Stored, 0, &mut writer);
    writer.write_aligned(&[]);
}

/// Writes the first three bits of a block, and makes space for `bit_count` more.
fn begin(block_type: BlockType, bit_count: usize, writer: &mut BitWriter<'_>) {
    const NOT_FINAL: Bits = Bits::new(0, 1);
    writer.reserve(3 + bit_count);
    writer.write([NOT_FINAL.then(Bits::new(block_type as u32, 2))]);
}

/// The dynamic codes of a block: one tree for each alphabet.
struct Trees {
    literals_and_lengths: Tree<LITERALS_AND_LENGTHS>,
    distances: Tree<DISTANCES>,
}

impl Trees {
    fn new(tokens: &[Token]) -> Self {
        let counts = token::counts::<SYMBOLS>(tokens);
        Self {
            literals_and_lengths: Tree::new(&counts[..LITERALS_AND_LENGTHS], MAX_CODE_BITS),
            distances: Tree::new(&counts[LITERALS_AND_LENGTHS..], MAX_CODE_BITS),
        }
    }

    /// The size of the block's tokens, if each takes the `bits` of its symbol and leaf.
    fn bit_count(&self, bits: impl Fn(usize, &Leaf) -> u8) -> usize {
        self.literals_and_lengths.bit_count(|leaf| bits(usize::from(leaf.symbol), leaf))
            + self.distances.bit_count(|leaf| bits(LITERALS_AND_LENGTHS + usize::from(leaf.symbol), leaf))
    }

    fn codes(&self) -> [Code; SYMBOLS] {
        let mut codes = [Code::default(); SYMBOLS];
        self.literals_and_lengths.assign_codes(&EXTRA_BITS, &mut codes);
        self.distances.assign_codes(&EXTRA_BITS[LITERALS_AND_LENGTHS..], &mut codes[LITERALS_AND_LENGTHS..]);
        codes
    }
}
