//! What remains of the revocations that have expired, so that their tokens never work again.
//!
//! A *summary* has the time of its newest revocation, and a Bloom filter of their keys. A token counts as expired if it
//! was issued before that time and the filter has its key. The filter spares most other users, which matters for tokens
//! without a time of issue: a new one would be no help. A full filter leaves only the time, and is still safe.
//!
//! Each key belongs to one of [`SUMMARIES`] summaries, which keeps each of them small enough for any entry of the
//! shared log. Nodes of different releases must agree on the hash, and on the sizes in this file.

use sha2::{Digest as _, Sha256};

use super::revocation::{Revocation, RevocationKey};

pub(crate) const SUMMARIES: usize = 16;
pub(crate) const FILTER_BYTES: usize = 512;
const BITS_PER_KEY: usize = 4;

/// Some expired revocations; see the [module](self).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpiredSummary {
    /// Which of the [`SUMMARIES`] this is.
    pub(crate) index: usize,
    pub(crate) newest: Revocation,
    pub(crate) filter: [u8; FILTER_BYTES],
}

/// The summaries of all expired revocations.
#[derive(Debug, Default)]
pub(crate) struct ExpiredRevocations([Option<Box<ExpiredSummary>>; SUMMARIES]);

/// Where a key is recorded: in which summary, and in which bits of its filter.
#[derive(Debug, PartialEq, Eq)]
struct KeyBits {
    index: usize,
    bits: [usize; BITS_PER_KEY],
}

impl KeyBits {
    fn of(key: &RevocationKey) -> Self {
        let hash = Sha256::digest(key.to_stored().as_bytes());
        let bit = |n: usize| usize::from(u16::from_be_bytes([hash[2 * n + 1], hash[2 * n + 2]])) % (8 * FILTER_BYTES);
        Self { index: usize::from(hash[0]) % SUMMARIES, bits: std::array::from_fn(bit) }
    }

    /// The position of each bit's byte in the filter, and the bit's mask.
    fn masks(&self) -> impl Iterator<Item = (usize, u8)> {
        self.bits.into_iter().map(|bit| (bit / 8, 1 << (bit % 8)))
    }
}

impl ExpiredRevocations {
    /// Adds an expired revocation, or a summary in its stored form. Returns the index of the summary that has changed.
    pub(crate) fn add(&mut self, key: &RevocationKey, revocation: Revocation) -> Option<usize> {
        if let Some(summary) = ExpiredSummary::read(key, revocation) {
            return self.add_masks(summary.index, revocation, summary.filter.into_iter().enumerate());
        }
        let bits = KeyBits::of(key);
        self.add_masks(bits.index, revocation, bits.masks())
    }

    fn add_masks(
        &mut self,
        index: usize,
        newest: Revocation,
        masks: impl Iterator<Item = (usize, u8)>,
    ) -> Option<usize> {
        let mut has_changed = self.0[index].as_ref().is_none_or(|summary| summary.newest < newest);
        let summary =
            self.0[index].get_or_insert_with(|| Box::new(ExpiredSummary { index, newest, filter: [0; FILTER_BYTES] }));
        summary.newest = summary.newest.max(newest);
        for (at, mask) in masks {
            has_changed |= summary.filter[at] & mask != mask;
            summary.filter[at] |= mask;
        }
        has_changed.then_some(index)
    }

    /// The summary with this index, in the form in which it is stored.
    pub(crate) fn stored(&self, index: usize) -> Option<(RevocationKey, Revocation)> {
        self.0[index].as_ref().map(|summary| (summary.to_key(), summary.newest))
    }

    /// All summaries, in the form in which they are stored.
    #[cfg(any(test, feature = "state-file"))]
    pub(crate) fn all_stored(&self) -> impl Iterator<Item = (RevocationKey, Revocation)> {
        (0..SUMMARIES).filter_map(|index| self.stored(index))
    }

    fn is_empty(&self) -> bool {
        self.0.iter().all(Option::is_none)
    }

    /// If a revocation of `key` may have expired, returns one that is at least as late.
    pub(crate) fn find(&self, key: &RevocationKey) -> Option<Revocation> {
        if self.is_empty() {
            return None;
        }
        let bits = KeyBits::of(key);
        let summary = self.0[bits.index].as_ref()?;
        bits.masks().all(|(at, mask)| summary.filter[at] & mask != 0).then_some(summary.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(user: usize) -> RevocationKey {
        RevocationKey::new(&user.to_string(), None)
    }

    fn expire(users: impl Iterator<Item = usize>) -> ExpiredRevocations {
        let mut expired = ExpiredRevocations::default();
        for user in users {
            expired.add(&key(user), Revocation { at_ms: user as u64 });
        }
        expired
    }

    #[test]
    fn no_revocation_is_forgotten_and_few_other_users_are_taken_for_revoked() {
        for (count, max_mistaken) in [(100, 0), (1_000, 1), (5_000, 100)] {
            let expired = expire(0..count);
            for user in 0..count {
                assert!(expired.find(&key(user)) >= Some(Revocation { at_ms: user as u64 }));
            }
            let mistaken = (count..count + 10_000).filter(|user| expired.find(&key(*user)).is_some()).count();
            assert!(mistaken <= max_mistaken, "{mistaken} after {count}");
        }
    }

    #[test]
    fn summaries_add_up_in_any_order() {
        let mut merged = expire((0..200).rev().step_by(2));
        for (key, revocation) in expire((0..200).step_by(2)).all_stored() {
            merged.add(&key, revocation);
            assert_eq!(merged.add(&key, revocation), None);
        }
        assert!(merged.all_stored().eq(expire(0..200).all_stored()));
    }

    #[test]
    fn the_hash_of_a_key_never_changes() {
        assert_eq!(KeyBits::of(&key(7)), KeyBits { index: 9, bits: [617, 3_044, 3_210, 3_654] });
    }
}
