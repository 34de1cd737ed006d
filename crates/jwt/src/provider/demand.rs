//! Decides whether a token with an unknown key may cause a fetch of the provider's keys. The fetches need a rate limit,
//! because anybody can send such tokens.

use std::time::{Duration, Instant};

/// The least time between two fetches that tokens with unknown keys cause, after `BURST` such fetches in a row.
pub(super) const PERIOD: Duration = Duration::from_secs(5);

/// How many fetches for unknown keys may follow each other at once.
const BURST: u32 = 3;

pub(super) struct FetchLimiter {
    /// The number of the newest fetch that has begun, counted from 1.
    begun: u64,
    /// Whether a fetch has been requested, but has not begun yet.
    is_asked: bool,
    /// The time from which `BURST` fetches in a row are allowed again.
    rested_at: Instant,
}

#[derive(Debug, PartialEq)]
pub(super) enum FetchDecision {
    /// A fetch is running or about to begin, and the caller can wait for its result.
    Share,
    Fetch,
    /// The rate limit allows no fetch now. Holds the time until it allows one.
    TooSoon(Duration),
}

impl FetchLimiter {
    /// Creates a limiter in which the first fetch counts as requested, because the thread that fetches keys begins that
    /// fetch by itself.
    pub(super) fn new(now: Instant) -> Self {
        Self { begun: 0, is_asked: true, rested_at: now }
    }

    /// Returns the number of the first fetch that begins after this call.
    pub(super) fn next(&self) -> u64 {
        self.begun + 1
    }

    /// Records that a fetch begins, and returns its number.
    pub(super) fn handle_begin(&mut self) -> u64 {
        self.begun = self.next();
        self.is_asked = false;
        self.begun
    }

    /// Decides how a caller gets keys that are newer than those of the fetch with the number `seen`: by a fetch that is
    /// under way, by a new fetch, or not yet.
    pub(super) fn ask(&mut self, seen: u64, now: Instant) -> FetchDecision {
        if self.is_asked || self.begun > seen {
            return FetchDecision::Share;
        }
        let wait = self.rested_at.saturating_duration_since(now).saturating_sub(PERIOD * (BURST - 1));
        if !wait.is_zero() {
            return FetchDecision::TooSoon(wait);
        }
        self.is_asked = true;
        self.rested_at = self.rested_at.max(now) + PERIOD;
        FetchDecision::Fetch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_causes_three_fetches_and_then_one_in_each_period() {
        let start = Instant::now();
        let mut demand = FetchLimiter::new(start);
        let mut seen = demand.handle_begin();
        // Even after an hour without fetches, no more than `BURST` fetches are allowed in a row.
        let start = start + Duration::from_secs(3600);
        let mut fetched_at = Vec::new();
        for millis in (0..16_000).step_by(100) {
            match demand.ask(seen, start + Duration::from_millis(millis)) {
                FetchDecision::Fetch => {
                    seen = demand.handle_begin();
                    fetched_at.push(millis);
                }
                refused => assert_eq!(refused, FetchDecision::TooSoon(Duration::from_millis(5000 - millis % 5000))),
            }
        }
        assert_eq!(fetched_at, [0, 100, 200, 5000, 10_000, 15_000]);
    }
}
