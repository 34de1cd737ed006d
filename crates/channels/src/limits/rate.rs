//! Rates, and the clock of the token buckets that enforce them. Users write rates in environment variables, in a form
//! such as `20/s:100`.

use std::fmt;
use std::str::FromStr;

use tokio::time::Instant;
use wingbeat_base::bucket::{Refill, nanos};

/// A rate limit, made up of an average rate and a burst size.
///
/// ```
/// use wingbeat_channels::Rate;
///
/// let rate = Rate::per_second(20).with_burst(100);
/// assert_eq!(rate, "20/s:100".parse().unwrap());
/// assert_eq!(Rate::per_minute(30), "30/min".parse().unwrap());
/// ```
///
/// The burst size is how many actions are allowed back to back after a quiet period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    count: u32,
    is_per_minute: bool,
    burst: u32,
}

impl Rate {
    /// Allows `count` actions per second, with a burst of the same size. Zero is treated as 1.
    #[must_use]
    pub const fn per_second(count: u32) -> Self {
        Self::new(count, false)
    }

    /// Allows `count` actions per minute, with a burst of the same size. Zero is treated as 1.
    #[must_use]
    pub const fn per_minute(count: u32) -> Self {
        Self::new(count, true)
    }

    const fn new(count: u32, is_per_minute: bool) -> Self {
        let count = if count == 0 { 1 } else { count };
        Self { count, is_per_minute, burst: count }
    }

    /// Sets how many actions are allowed back to back after a quiet period. Zero is treated as 1.
    #[must_use]
    pub const fn with_burst(self, burst: u32) -> Self {
        Self { burst: if burst == 0 { 1 } else { burst }, ..self }
    }

    /// The refill interval and the capacity of a token bucket with this rate. Times are nanoseconds, as [`now`] returns
    /// them.
    #[inline]
    pub(crate) fn refill(self) -> Refill {
        let period_nanos = if self.is_per_minute { 60_000_000_000 } else { 1_000_000_000 };
        let interval_nanos = (period_nanos / u64::from(self.count)).max(1);
        Refill::new(interval_nanos, self.burst)
    }
}

/// Writes the rate in the form that `parse` reads, such as `20/s:100`.
impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let per = if self.is_per_minute { "min" } else { "s" };
        write!(f, "{}/{per}:{}", self.count, self.burst)
    }
}

/// The error returned when a string can't be parsed as a [`Rate`].
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a rate: a number above 0, /s or /min, and optionally a burst, such as 20/s, 20/s:100 or 30/min:60")]
pub struct RateError;

wingbeat_base::debug_as_sentence!(RateError);

impl FromStr for Rate {
    type Err = RateError;

    fn from_str(text: &str) -> Result<Self, RateError> {
        let positive = |text: &str| text.parse().ok().filter(|count: &u32| *count > 0).ok_or(RateError);
        let (count, rest) = text.split_once('/').ok_or(RateError)?;
        let (per, burst) = match rest.split_once(':') {
            Some((per, burst)) => (per, Some(burst)),
            None => (rest, None),
        };
        let rate = match per {
            "s" => Self::per_second(positive(count)?),
            "min" => Self::per_minute(positive(count)?),
            _ => return Err(RateError),
        };
        Ok(match burst {
            Some(burst) => rate.with_burst(positive(burst)?),
            None => rate,
        })
    }
}

/// The clock of the token buckets: nanoseconds since their mount has started. So a bucket need not store an instant.
pub(crate) fn now(started_at: Instant) -> u64 {
    nanos(started_at.elapsed())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use wingbeat_base::bucket::Bucket;

    use super::*;

    /// Tries `tries` times to take a token at the time `now`, and returns how many tries succeed.
    fn taken(bucket: &mut Bucket, rate: Rate, now: u64, tries: u32) -> u32 {
        (0..tries).map(|_| u32::from(bucket.take(rate.refill(), 1, now).is_ok())).sum()
    }

    #[test]
    fn a_rate_has_its_burst_and_its_interval() {
        let (mut bucket, rate) = (Bucket::default(), Rate::per_second(10).with_burst(3));
        assert_eq!(taken(&mut bucket, rate, 0, 10), 3);
        assert_eq!(bucket.take(rate.refill(), 1, 0), Err(Duration::from_millis(100)));
    }

    #[test]
    fn a_minute_and_extremes() {
        let mut bucket = Bucket::default();
        assert_eq!(taken(&mut bucket, Rate::per_minute(2), 0, 5), 2);
        assert_eq!(bucket.take(Rate::per_minute(2).refill(), 1, 0), Err(Duration::from_secs(30)));
        let mut bucket = Bucket::default();
        assert_eq!(taken(&mut bucket, Rate::per_second(0).with_burst(0), 0, 5), 1);
        let mut bucket = Bucket::default();
        assert_eq!(taken(&mut bucket, Rate::per_second(u32::MAX).with_burst(u32::MAX), u64::MAX - 1, 1000), 1000);
    }

    #[test]
    fn rates_are_read_as_they_are_written() {
        for text in ["20/s:100", "1/min:1", "4294967295/s:1"] {
            assert_eq!(text.parse::<Rate>().map(|rate| rate.to_string()).as_deref(), Ok(text));
        }
        assert_eq!("7/s".parse(), Ok(Rate::per_second(7)));
        for text in ["", "7", "/s", "0/s", "7/h", "7/s:", "7/s:0", "7/s:x", "-7/s", "7/s:1:1", " 7/s"] {
            assert_eq!(text.parse::<Rate>(), Err(RateError), "{text:?}");
        }
    }
}
