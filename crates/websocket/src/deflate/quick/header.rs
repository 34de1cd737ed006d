//! The header of a block with dynamic codes, which lists the lengths of these codes (§3.2.7).

use super::bits::{BitWriter, Bits};
use super::code::{self, Code};
use super::huffman::{Leaf, Tree};
use super::token::{self, END_OF_BLOCK, SYMBOLS, Token};

/// The list has an alphabet of its own. Its symbols 0 to 15 are lengths, and 17 and 18 are runs of zeros. This encoder
/// does not use 16, which repeats a length.
const ALPHABET: usize = 19;
const SHORT_RUN: usize = 17;
const LONG_RUN: usize = 18;
const EXTRA_BITS: [u8; ALPHABET] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 3, 7];
/// The longest code of that alphabet, in bits.
const MAX_CODE_BITS: u8 = 7;
/// The order in which the header gives the lengths of that alphabet's codes.
const ORDER: [usize; ALPHABET] = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

/// Everything that precedes the tokens of a block with dynamic codes, after its first three bits.
pub(super) struct Header {
    /// How many literals and lengths the list covers (HLIT + 257).
    literals_and_lengths: u32,
    /// How many distances it covers (HDIST + 1).
    distances: u32,
    list: LengthList,
    /// The codes of the list's own alphabet.
    tree: Tree<ALPHABET>,
    /// Their lengths in [`ORDER`], and how many of these the header gives (HCLEN + 4).
    ordered_lengths: [u8; ALPHABET],
    given_lengths: usize,
}

impl Header {
    /// The header for codes with these leaves.
    pub(super) fn new(literals_and_lengths: &[Leaf], distances: &[Leaf]) -> Self {
        let mut list = LengthList { tokens: [Token::default(); _], len: 0 };
        let literals_and_lengths = list.append(literals_and_lengths);
        let distances = list.append(distances);

        let tree = Tree::new(&token::counts::<ALPHABET>(list.tokens()), MAX_CODE_BITS);
        let mut lengths = [0; ALPHABET];
        for leaf in tree.leaves() {
            lengths[usize::from(leaf.symbol)] = leaf.length;
        }
        let ordered_lengths = ORDER.map(|symbol| lengths[symbol]);
        let last_zeros = ordered_lengths[4..].iter().rev().take_while(|&&length| length == 0).count();
        Self { literals_and_lengths, distances, list, tree, ordered_lengths, given_lengths: ALPHABET - last_zeros }
    }

    pub(super) fn bit_count(&self) -> usize {
        let list_bits = self.tree.bit_count(|leaf| leaf.length + EXTRA_BITS[usize::from(leaf.symbol)]);
        5 + 5 + 4 + 3 * self.given_lengths + list_bits
    }

    pub(super) fn write(&self, writer: &mut BitWriter<'_>) {
        writer.write([
            Bits::new(self.literals_and_lengths - (END_OF_BLOCK as u32 + 1), 5),
            Bits::new(self.distances - 1, 5),
            Bits::new(self.given_lengths as u32 - 4, 4),
        ]);
        writer.write(self.ordered_lengths[..self.given_lengths].iter().map(|&length| Bits::new(length.into(), 3)));
        let mut codes = [Code::default(); ALPHABET];
        self.tree.assign_codes(&EXTRA_BITS, &mut codes);
        code::write_tokens(self.list.tokens(), &codes, writer);
    }
}

/// The length of each symbol's code. A symbol without a code has the length zero.
struct LengthList {
    tokens: [Token; SYMBOLS],
    len: usize,
}

impl LengthList {
    /// Appends the lengths of an alphabet, up to its last leaf. Returns the number of lengths.
    fn append(&mut self, leaves: &[Leaf]) -> u32 {
        let mut covered = 0;
        for leaf in leaves {
            while covered < usize::from(leaf.symbol) {
                let (token, zeros) = match (usize::from(leaf.symbol) - covered).min(138) {
                    zeros @ 11.. => (Token::new(LONG_RUN, zeros - 11), zeros),
                    zeros @ 3.. => (Token::new(SHORT_RUN, zeros - 3), zeros),
                    _ => (Token::new(0, 0), 1),
                };
                self.push(token);
                covered += zeros;
            }
            self.push(Token::new(leaf.length.into(), 0));
            covered += 1;
        }
        covered as u32
    }

    fn push(&mut self, token: Token) {
        self.tokens[self.len] = token;
        self.len += 1;
    }

    fn tokens(&self) -> &[Token] {
        &self.tokens[..self.len]
    }
}
