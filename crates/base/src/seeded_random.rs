//! Random numbers that can be repeated, for simulations and for jitter in code without IO.

use core::ops::Range;
use core::time::Duration;

/// A random number generator (SplitMix64). The same seed gives the same numbers in every release. Not for secrets.
///
/// The inspector's `--seed` and the recorded seeds of the simulations depend on that. `fastrand` can't be used instead,
/// because its minor releases change the numbers of a seed.
#[derive(Clone, Debug)]
pub struct SeededRandom(u64);

impl SeededRandom {
    /// Creates a generator. Any seed is good, also 0.
    #[inline]
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the next number.
    #[inline]
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number from 0 (inclusive) to 1 (exclusive).
    #[inline]
    pub fn fraction(&mut self) -> f64 {
        to_fraction(self.next_u64())
    }

    /// Returns a number in `range`, which must not be empty.
    pub fn within(&mut self, range: Range<u64>) -> u64 {
        range.start + self.next_u64() % (range.end - range.start)
    }

    /// Returns true in `percent` of 100 calls.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.within(0..100) < percent
    }

    /// Returns a time from 0 to `most`, in whole microseconds.
    pub fn upto(&mut self, most: Duration) -> Duration {
        Duration::from_micros(self.within(0..most.as_micros() as u64 + 1))
    }

    /// Returns an index below `count`, which must not be 0.
    pub fn index(&mut self, count: usize) -> usize {
        self.within(0..count as u64) as usize
    }
}

/// Converts random bits to a number from 0 to 1. It uses the upper 53 bits, which is as many as an `f64` holds exactly.
#[inline]
pub(crate) fn to_fraction(bits: u64) -> f64 {
    (bits >> 11) as f64 / (1_u64 << 53) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn randomness_is_spread_evenly() {
        let mut random = SeededRandom::new(7);
        let mut tenths = [0; 10];
        for _ in 0..10_000 {
            tenths[(random.fraction() * 10.0) as usize] += 1;
        }
        assert!(tenths.iter().all(|count| (900..1100).contains(count)), "{tenths:?}");
    }

    /// Users of the inspector keep their seeds, to repeat a test.
    #[test]
    fn a_seed_gives_the_same_numbers_in_every_release() {
        let mut random = SeededRandom::new(0);
        assert_eq!([random.next_u64(), random.next_u64()], [0xE220_A839_7B1D_CDAF, 0x6E78_9E6A_A1B9_65F4]);
    }
}
