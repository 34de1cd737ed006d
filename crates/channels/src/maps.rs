//! Keeps hash maps from holding on to the memory of a past peak.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash};

/// Frees the spare capacity of a map that has become much smaller.
pub(crate) fn shrink<K: Eq + Hash, V, S: BuildHasher>(table: &mut HashMap<K, V, S>) {
    if table.capacity() > 4 * table.len() + 64 {
        table.shrink_to_fit();
    }
}
