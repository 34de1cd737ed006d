//! Chooses short codes for the frequent symbols of an alphabet (§3.2.2).

use super::code::Code;

/// The longest code of any alphabet, in bits (§3.2.7).
pub(super) const MAX_CODE_BITS: u8 = 15;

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
}

impl<const N: usize> Tree<N> {
    /// The tree for symbols that occur `counts` times, fewer than 2^16 in all. No code exceeds `max_bits`.
    pub(super) fn new(counts: &[u32], max_bits: u8) -> Self {
        let mut tree = Self { leaves: [Leaf::default(); N], leaf_count: 0 };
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
        let mut length_counts = [0_u32; MAX_CODE_BITS as usize + 1];
        for leaf in self.leaves() {
            length_counts[usize::from(leaf.length)] += 1;
        }
        let mut next_values = [0_u32; MAX_CODE_BITS as usize + 1];
        for length in 1..usize::from(MAX_CODE_BITS) {
            next_values[length + 1] = (next_values[length] + length_counts[length]) << 1;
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
        for (index, (key, leaf)) in keys.iter_mut().zip(self.leaves()).enumerate() {
            *key = u32::from(leaf.count) << 16 | index as u32;
        }
        keys.sort_unstable();

        let mut weights = [0; N];
        let weights = &mut weights[..self.leaf_count];
        for (weight, key) in weights.iter_mut().zip(&*keys) {
            *weight = (key >> 16) as u16;
        }
        let mut depths = leaf_depths::<N>(weights);
        // The lightest leaf is the deepest. Halving the weights makes the tree flatter, until all of them are 1.
        while depths[0] > max_bits {
            for weight in &mut *weights {
                *weight = weight.div_ceil(2);
            }
            depths = leaf_depths::<N>(weights);
        }
        for (&key, depth) in keys.iter().zip(depths) {
            self.leaves[usize::from(key as u16)].length = depth;
        }
    }
}

/// The depth of each leaf in a Huffman tree, for 2 to `N` ascending `weights`.
///
/// Each new node joins the two lightest leaves or nodes that have no parent yet. The nodes are created in ascending
/// order, too, so the lightest is always the next leaf or the next node.
fn leaf_depths<const N: usize>(weights: &[u16]) -> [u8; N] {
    const NONE_LEFT: u16 = u16::MAX;
    let root = weights.len() - 2;
    let mut node_weights = [NONE_LEFT; N];
    let mut node_parents = [0; N];
    let mut leaf_parents = [0; N];
    let mut leaf = 0;
    let mut node = 0;
    for parent in 0..=root {
        let mut sum = 0;
        for _ in 0..2 {
            let leaf_weight = weights.get(leaf).copied().unwrap_or(NONE_LEFT);
            let takes_node = node_weights[node] < leaf_weight;
            sum += node_weights[node].min(leaf_weight);
            // Both get this parent, which saves a branch. The one that is not taken gets its own later.
            node_parents[node] = parent as u16;
            if let Some(leaf_parent) = leaf_parents.get_mut(leaf) {
                *leaf_parent = parent as u16;
            }
            node += usize::from(takes_node);
            leaf += usize::from(!takes_node);
        }
        node_weights[parent] = sum;
    }

    let mut node_depths = [0; N];
    for node in (0..root).rev() {
        node_depths[node] = node_depths[usize::from(node_parents[node])] + 1;
    }
    let mut depths = [0; N];
    for (depth, &parent) in depths.iter_mut().zip(&leaf_parents[..weights.len()]) {
        *depth = node_depths[usize::from(parent)] + 1;
    }
    depths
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
