//! Timestamps of recordings. Files store them as seconds in a float, which is exact to the microsecond in this century.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::Entry;

/// A point in time: microseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(u64);

impl Timestamp {
    /// A timestamp from microseconds since 1970.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// A timestamp from seconds since 1970, rounded to microseconds. Negative values become 0.
    #[must_use]
    pub fn from_seconds(seconds: f64) -> Self {
        Self((seconds * 1e6).round() as u64)
    }

    /// Interprets a number from a file as seconds, milliseconds, microseconds or nanoseconds since 1970, depending on
    /// its size. Numbers from 1e11 on are not taken as seconds, because that would be the year 5138 or later.
    pub(crate) fn of_number(number: f64) -> Self {
        const YEAR_5138: f64 = 1e11;
        Self::from_seconds(match number {
            ..YEAR_5138 => number,
            ..1e14 => number / 1e3,
            ..1e17 => number / 1e6,
            _ => number / 1e9,
        })
    }

    /// The current time of the system clock.
    #[must_use]
    pub fn now() -> Self {
        SystemTime::now().into()
    }

    /// Microseconds since 1970.
    #[must_use]
    pub const fn micros(self) -> u64 {
        self.0
    }

    /// Seconds since 1970.
    #[must_use]
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1e6
    }

    /// The time since `earlier`; zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        Self(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64)
    }
}

impl Entry {
    /// Sorts entries by time. The entries of one connection keep their order even if their times go backward, as they
    /// can in a browser's HAR or after the clock was set.
    pub(crate) fn sorted_by_time(entries: Vec<Self>) -> Vec<Self> {
        let mut latest = HashMap::<u64, Timestamp>::new();
        let with_key = |entry: Self| {
            let latest = latest.entry(entry.connection()).or_default();
            *latest = entry.at().max(*latest);
            (*latest, entry)
        };
        let mut keyed: Vec<_> = entries.into_iter().map(with_key).collect();
        keyed.sort_by_key(|(at, _)| *at);
        keyed.into_iter().map(|(_, entry)| entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_exact_to_the_microsecond() {
        for micros in [0, 1, 1_797_000_000_000_001, 4_102_444_799_999_999] {
            let time = Timestamp::from_micros(micros);
            assert_eq!(Timestamp::from_seconds(time.seconds()), time);
        }
        assert_eq!(Timestamp::from_seconds(-1.0), Timestamp::default());
    }

    #[test]
    fn numbers_of_files_are_told_apart_by_their_size() {
        let time = Timestamp::from_micros(1_766_439_000_250_000);
        for number in [1_766_439_000.25, 1_766_439_000_250.0, 1_766_439_000_250_000.0, 1_766_439_000_250_000_000.0] {
            assert_eq!(Timestamp::of_number(number), time, "{number}");
        }
        assert_eq!(Timestamp::of_number(f64::NAN), Timestamp::default());
    }
}
