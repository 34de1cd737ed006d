//! Chooses short codes for the frequent symbols of an alphabet (§3.2.2).

use super::code::Code;

/// The longest code of any alphabet, in bits (§3.2.7).
pub(super) const MAX_CODE_BITS: u8 = 15;

/// How many codes have each length.
type LengthCounts = [u16; MAX_CODE_BITS as usize + 1];

/// A symbol that has a code.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Leaf {
    pub(super) symbol: u16,
    /// How often the symbol occurs.
    pub(super) count: u16,
    /// The length of its code, in bits.
    pub(super) length: u8,
}

/// A Huffman tree for an alphabet of `N` symbols. It lists only those that occur, because a small message has few.
pub(super) struct Tree<const N: usize> {
    leaves: [Leaf; N],
    leaf_count: usize,
    length_counts: LengthCounts,
}

impl<const N: usize> Tree<N> {
    /// The tree for symbols that occur `counts` times, fewer than 2^16 in all. No code exceeds `max_bits`.
    pub(super) fn new(counts: &[u32], max_bits: u8) -> Self {
        let mut tree = Self { leaves: [Leaf::default(); N], leaf_count: 0, length_counts: [0; _] };
        tree.list_symbols(counts);
        if tree.leaf_count < 2 {
            tree.complete();
        }
        tree.set_lengths(max_bits);
        tree
    }

    /// The leaves, in the order of their symbols.
    pub(super) fn leaves(&self) -> &[Leaf] {
        &self.leaves[..self.leaf_count]
    }

    /// The size of all symbols that occur, if each takes `bits`.
    pub(super) fn bit_count(&self, bits: impl Fn(&Leaf) -> u8) -> usize {
        self.leaves().iter().map(|leaf| usize::from(leaf.count) * usize::from(bits(leaf))).sum()
    }

    /// Sets the code of each leaf's symbol, by the three steps of §3.2.2.
    pub(super) fn assign_codes(&self, extra_bits: &[u8], codes: &mut [Code]) {
        let mut next_values = [0_u32; MAX_CODE_BITS as usize + 1];
        for length in 1..usize::from(MAX_CODE_BITS) {
            next_values[length + 1] = (next_values[length] + u32::from(self.length_counts[length])) << 1;
        }
        for leaf in self.leaves() {
            let symbol = usize::from(leaf.symbol);
            let value = &mut next_values[usize::from(leaf.length)];
            codes[symbol] = Code::new(*value as u16, leaf.length, extra_bits[symbol]);
            *value += 1;
        }
    }

    fn list_symbols(&mut self, counts: &[u32]) {
        const GROUP: usize = 16;
        let mut leaf_count = 0;
        for (group, counts) in counts.chunks(GROUP).enumerate() {
            if counts.iter().sum::<u32>() == 0 {
                continue;
            }
            for (index, &count) in counts.iter().enumerate() {
                // The next symbol overwrites one that does not occur. A branch would be hard to predict.
                self.leaves[leaf_count] =
                    Leaf { symbol: (group * GROUP + index) as u16, count: count as u16, length: 0 };
                leaf_count += usize::from(count > 0);
            }
        }
        self.leaf_count = leaf_count;
    }

    /// Adds symbols that do not occur until there are two. With fewer, the code would be incomplete, which some
    /// decoders reject.
    fn complete(&mut self) {
        let unused = |symbol| Leaf { symbol, count: 0, length: 0 };
        let pair = match *self.leaves() {
            [only] if only.symbol == 0 => [only, unused(1)],
            [only] => [unused(0), only],
            _ => [unused(0), unused(1)],
        };
        self.leaves[..2].copy_from_slice(&pair);
        self.leaf_count = 2;
    }

    fn set_lengths(&mut self, max_bits: u8) {
        // A key has a leaf's weight in the high half and its index in the low half, so that sorting is quick.
        let mut keys = [0; N];
        let keys = &mut keys[..self.leaf_count];
        sort_by_count(self.leaves(), keys);

        let mut weights = [0; N];
        let weights = &mut weights[..self.leaf_count];
        for (weight, key) in weights.iter_mut().zip(&*keys) {
            *weight = (key >> 16) as u16;
        }
        self.length_counts = loop {
            if let Some(length_counts) = count_lengths::<N>(weights, max_bits) {
                break length_counts;
            }
            // Halving the weights makes the tree flatter, until all of them are 1.
            for weight in &mut *weights {
                *weight = weight.div_ceil(2);
            }
        };
        let mut heaviest_first = keys.iter().rev();
        for (length, &count) in (0..).zip(&self.length_counts) {
            for &key in heaviest_first.by_ref().take(count.into()) {
                self.leaves[usize::from(key as u16)].length = length;
            }
        }
    }
}

/// Fills `keys` with the ascending keys of `leaves`. Most symbols of a small message are rare, so a counting sort places
/// them. Only the frequent ones, which share the last bucket, need comparisons.
fn sort_by_count(leaves: &[Leaf], keys: &mut [u32]) {
    const LAST: usize = 63;
    let bucket = |leaf: &Leaf| usize::from(leaf.count).min(LAST);
    let mut places = [0_u16; LAST + 1];
    for leaf in leaves {
        places[bucket(leaf)] += 1;
    }
    let mut start = 0;
    for place in &mut places {
        start += core::mem::replace(place, start);
    }
    let frequent = usize::from(places[LAST]);
    for (index, leaf) in leaves.iter().enumerate() {
        let place = &mut places[bucket(leaf)];
        keys[usize::from(*place)] = u32::from(leaf.count) << 16 | index as u32;
        *place += 1;
    }
    keys[frequent..].sort_unstable();
}

/// How many leaves have each depth in a Huffman tree, for 2 to `N` ascending `weights`. `None` if one is deeper than
/// `max_bits`.
///
/// Each new node joins the two lightest leaves or nodes that have no parent yet. The nodes are created in ascending
/// order, too, so those two are among the next two leaves and the next two nodes.
fn count_lengths<const N: usize>(weights: &[u16], max_bits: u8) -> Option<LengthCounts> {
    const NONE_LEFT: u16 = u16::MAX;
    let next_two = |weights: &[u16], at: usize| [at, at + 1].map(|at| weights.get(at).copied().unwrap_or(NONE_LEFT));
    let root = weights.len() - 2;
    let mut node_weights = [NONE_LEFT; N];
    // For each node, how many leaves are children of earlier nodes. The other children of these are nodes.
    let mut leaves_before = [0; N];
    let mut taken = 0;
    for node in 0..=root {
        leaves_before[node] = taken as u16;
        let [first_leaf, second_leaf] = next_two(weights, taken);
        let [first_node, second_node] = next_two(&node_weights, 2 * node - taken);
        node_weights[node] = first_leaf.min(second_node) + second_leaf.min(first_node);
        taken += usize::from(first_leaf <= second_node) + usize::from(second_leaf <= first_node);
    }

    // The nodes of one depth are consecutive, and so are their children.
    let mut length_counts = [0; _];
    let mut first_node = root;
    let mut leaves_left = weights.len() as u16;
    for count in &mut length_counts[1..=max_bits.into()] {
        let deeper = leaves_before[first_node];
        *count = leaves_left - deeper;
        leaves_left = deeper;
        first_node = 2 * first_node - usize::from(deeper);
    }
    (leaves_left == 0).then_some(length_counts)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn lengths(counts: &[u32], max_bits: u8) -> Vec<(u16, u8)> {
        Tree::<32>::new(counts, max_bits).leaves().iter().map(|leaf| (leaf.symbol, leaf.length)).collect()
    }

    #[test]
    fn frequent_symbols_get_short_codes_and_there_are_at_least_two() {
        for (counts, expected) in [
            (&[1, 0, 8, 2, 1][..], &[(0, 3), (2, 1), (3, 2), (4, 3)][..]),
            (&[5, 5, 5, 5], &[(0, 2), (1, 2), (2, 2), (3, 2)]),
            (&[0, 0, 7], &[(0, 1), (2, 1)]),
            (&[7, 0, 0], &[(0, 1), (1, 1)]),
            (&[0, 0, 0], &[(0, 1), (1, 1)]),
        ] {
            assert_eq!(lengths(counts, MAX_CODE_BITS), expected, "{counts:?}");
        }
    }

    #[test]
    fn the_deepest_trees_are_flattened_to_the_limit_and_stay_complete() {
        // With Fibonacci numbers as counts, each further symbol adds a level.
        let fibonacci = core::iter::successors(Some((1, 1)), |&(last, next)| Some((next, last + next)));
        let counts = Vec::from_iter(fibonacci.map(|(count, _)| count).take(20));
        for max_bits in [5, 7, MAX_CODE_BITS] {
            for symbols in 2..=counts.len() {
                let lengths = lengths(&counts[..symbols], max_bits);
                assert!(lengths.iter().all(|&(_, length)| length <= max_bits), "{lengths:?}");
                let covered: u32 = lengths.iter().map(|&(_, length)| 1 << (max_bits - length)).sum();
                assert_eq!(covered, 1 << max_bits, "{lengths:?}");
            }
        }
    }
}
