//! What remains of the revocations that are no longer kept, so that their tokens never work again.
//!
//! A *summary* has a time, and a Bloom filter of keys. A token counts as expired if it was issued before that time and
//! the filter has its key. Each key belongs to one of [`SUMMARIES`] summaries. Nodes of different releases must agree
//! on the hash, and on the sizes in this file.
//!
//! This release adds no key to a filter, because filters reject the tokens of other users, too. It only reads those
//! that are stored. When it evicts revocations, it raises the *cutoff*: all tokens that were issued before that time
//! count as expired. The cutoff is stored as summaries whose filters are full, which all releases understand.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use super::revocation::{Revocation, RevocationKey};
use super::scope::Scope;

const SUMMARIES: usize = 16;
const FILTER_BYTES: usize = 512;
const BITS_PER_KEY: usize = 4;
const FULL: Filter = [0xff; FILTER_BYTES];

/// A summary is stored as a revocation, with a key that has this start, the summary's index, a colon, and the filter
/// in base64.
const KEY_START: &str = "\0expired:";

type Filter = [u8; FILTER_BYTES];

/// The cutoff, and the stored summaries; see the [module](self).
#[derive(Debug, Default)]
pub(super) struct Summaries {
    pub(super) cutoff: Option<Revocation>,
    filtered: [Option<Box<(Filter, Revocation)>>; SUMMARIES],
}

impl Summaries {
    /// Adds a summary in its stored form. Returns whether it has anything new.
    pub(super) fn add(&mut self, key: &RevocationKey, newest: Revocation) -> bool {
        let Some((index, added)) = read(key) else { return false };
        if added == FULL {
            return self.raise_cutoff(newest);
        }
        let former = self.filtered[index].clone();
        let (filter, time) = &mut **self.filtered[index].get_or_insert_with(|| Box::new((added, newest)));
        *time = newest.max(*time);
        for (byte, bits) in filter.iter_mut().zip(added) {
            *byte |= bits;
        }
        former != self.filtered[index]
    }

    /// Returns whether `cutoff` is later than the present one.
    pub(super) fn raise_cutoff(&mut self, cutoff: Revocation) -> bool {
        let is_later = self.cutoff < Some(cutoff);
        self.cutoff = self.cutoff.max(Some(cutoff));
        is_later
    }

    /// If a revocation of `key` may be in a summary, returns one that is at least as late.
    pub(super) fn find(&self, key: &RevocationKey) -> Option<Revocation> {
        if self.filtered.iter().all(Option::is_none) {
            return None;
        }
        let (index, bits) = bits_of(key);
        let (filter, newest) = &**self.filtered[index].as_ref()?;
        bits.iter().all(|bit| filter[bit / 8] & (1 << (bit % 8)) != 0).then_some(*newest)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cutoff.is_none() && self.filtered.iter().all(Option::is_none)
    }

    /// All summaries, including those of the cutoff, in their stored form.
    pub(super) fn to_stored(&self) -> Vec<(RevocationKey, Revocation)> {
        let mut stored = Vec::new();
        for (index, filtered) in self.filtered.iter().enumerate() {
            if let Some((filter, newest)) = filtered.as_deref() {
                stored.push((to_key(index, filter), *newest));
            }
            if let Some(cutoff) = self.cutoff {
                stored.push((to_key(index, &FULL), cutoff));
            }
        }
        stored
    }
}

impl RevocationKey {
    /// Whether this is the key under which a [summary](self) is stored.
    pub(crate) fn is_summary(&self) -> bool {
        read(self).is_some()
    }
}

fn to_key(index: usize, filter: &Filter) -> RevocationKey {
    RevocationKey::new(&format!("{KEY_START}{index}:{}", STANDARD.encode(filter)), None)
}

/// The index and the filter of a stored summary; `None` for any other key.
fn read(key: &RevocationKey) -> Option<(usize, Filter)> {
    if key.scope != Scope::Everywhere {
        return None;
    }
    let (index, filter) = key.user.strip_prefix(KEY_START)?.split_once(':')?;
    let index = index.parse().ok().filter(|index| *index < SUMMARIES)?;
    Some((index, STANDARD.decode(filter).ok()?.try_into().ok()?))
}

/// Where a key is recorded: in which summary, and in which bits of its filter.
fn bits_of(key: &RevocationKey) -> (usize, [usize; BITS_PER_KEY]) {
    let hash = Sha256::digest(key.to_stored().as_bytes());
    let bit = |n: usize| usize::from(u16::from_be_bytes([hash[2 * n + 1], hash[2 * n + 2]])) % (8 * FILTER_BYTES);
    (usize::from(hash[0]) % SUMMARIES, std::array::from_fn(bit))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The key of a summary that has only `key`.
    pub(in crate::access) fn summary_of(key: &RevocationKey) -> RevocationKey {
        let (index, bits) = bits_of(key);
        let mut filter = [0; FILTER_BYTES];
        bits.iter().for_each(|bit| filter[bit / 8] |= 1 << (bit % 8));
        to_key(index, &filter)
    }

    fn key(user: u64) -> RevocationKey {
        RevocationKey::new(&user.to_string(), None)
    }

    #[test]
    fn stored_summaries_add_up_in_any_order() {
        let [rising, falling] = [Vec::from_iter(0..200), Vec::from_iter((0..200).rev())].map(|users| {
            let mut summaries = Summaries::default();
            for user in users {
                assert!(summaries.add(&summary_of(&key(user)), Revocation { at_ms: user }));
                assert!(!summaries.add(&summary_of(&key(user)), Revocation { at_ms: user }));
            }
            summaries
        });
        assert_eq!(rising.to_stored(), falling.to_stored());
        assert!((0..200).all(|user| rising.find(&key(user)) >= Some(Revocation { at_ms: user })));
        assert!((200..1_000).all(|user| rising.find(&key(user)).is_none()));
    }

    #[test]
    fn the_hash_of_a_key_never_changes() {
        assert_eq!(bits_of(&key(7)), (9, [617, 3_044, 3_210, 3_654]));
    }

    #[test]
    fn the_cutoff_is_stored_as_all_summaries_with_full_filters() {
        let mut summaries = Summaries::default();
        summaries.raise_cutoff(Revocation { at_ms: 2_000 });
        let stored = summaries.to_stored();
        assert_eq!(stored.len(), SUMMARIES);
        let (key, cutoff) = &stored[12];
        assert_eq!(key.to_stored(), format!("\0expired:12:{}8=", "/".repeat(682)));
        assert!(!key.is_storable());
        for (part, replacement) in [(":12:", ":16:"), (":12:", ":"), ("////", ""), ("=", "")] {
            assert!(!RevocationKey::new(&key.user.replacen(part, replacement, 1), None).is_summary());
        }

        let mut other = Summaries::default();
        other.add(key, *cutoff);
        assert_eq!(other.to_stored(), stored);
    }
}
