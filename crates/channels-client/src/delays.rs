//! How long to wait before the next attempt to connect or join, with jitter. Deterministic: random numbers are an
//! argument. This file does no IO.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use wingbeat_base::backoff::{self, FIRST, MAX};

/// The delays before each attempt to reconnect or rejoin.
///
/// The last delay in a list repeats for all later attempts. The count resets once a connection or a join has lasted
/// 5 s.
///
/// Jitter spreads clients out over time, so that they don't all reconnect together after a server restart. For a list
/// of delays, the default jitter is 0.5, which turns a delay of 1 s into 0.5 to 1.5 s.
#[derive(Clone)]
pub struct Delays {
    source: DelaySource,
    jitter: f64,
}

#[derive(Clone)]
enum DelaySource {
    /// The default backoff, which has its own jitter.
    Backoff,
    Table(Cow<'static, [Duration]>),
    Attempt(Arc<dyn Fn(u32) -> Duration + Send + Sync>),
}

const fn ms<const N: usize>(table: [u64; N]) -> [Duration; N] {
    let mut durations = [Duration::ZERO; N];
    let mut at = 0;
    while at < N {
        durations[at] = Duration::from_millis(table[at]);
        at += 1;
    }
    durations
}

static REJOIN: [Duration; 4] = ms([1000, 2000, 5000, 10_000]);

impl Delays {
    /// Returns the default delays before reconnecting, the same in all Wingbeat clients. Each delay is random within a
    /// range: first up to 0.5 s, then 0.5 to 1 s. The range doubles with each further attempt, until it is 4 to 8 s.
    #[must_use]
    pub const fn reconnect() -> Self {
        Self { source: DelaySource::Backoff, jitter: 0.0 }
    }

    /// Returns the default delays before rejoining a channel: 1, 2, 5, and then 10 s.
    #[must_use]
    pub const fn rejoin() -> Self {
        Self { source: DelaySource::Table(Cow::Borrowed(&REJOIN)), jitter: 0.5 }
    }

    /// Uses the given delays. An empty list means no delay.
    #[must_use]
    pub fn new(delays: impl Into<Vec<Duration>>) -> Self {
        Self { source: DelaySource::Table(Cow::Owned(delays.into())), jitter: 0.5 }
    }

    /// Creates delays from a function that takes the attempt number, starting at 1, and returns how long to wait.
    ///
    /// These delays have no jitter unless you call [`with_jitter`](Self::with_jitter).
    #[must_use]
    pub fn from_fn(delay: impl Fn(u32) -> Duration + Send + Sync + 'static) -> Self {
        Self { source: DelaySource::Attempt(Arc::new(delay)), jitter: 0.0 }
    }

    /// Sets the jitter as a fraction of the delay, from 0 (none) to 1 (from no delay to twice the delay). Values
    /// outside this range are clamped.
    ///
    /// The delays of [`reconnect`](Self::reconnect) are already random within a range. For them, the jitter applies to
    /// the middle of each range instead.
    #[must_use]
    pub fn with_jitter(self, jitter: f64) -> Self {
        let source = match self.source {
            DelaySource::Backoff => Self::from_fn(|attempt| backoff::delay(FIRST, MAX, attempt, 0.5)).source,
            source => source,
        };
        Self { source, jitter: jitter.clamp(0.0, 1.0) }
    }

    /// Returns the delay before `attempt`, which counts from 1. `random` is a number from 0 to 1.
    #[must_use]
    pub fn delay(&self, attempt: u32, random: f64) -> Duration {
        let delay = match &self.source {
            DelaySource::Backoff => return backoff::delay(FIRST, MAX, attempt, random),
            DelaySource::Attempt(delay) => delay(attempt),
            DelaySource::Table(delays) => {
                // The last delay repeats.
                let index = attempt.saturating_sub(1) as usize;
                delays.get(index).or(delays.last()).copied().unwrap_or(Duration::ZERO)
            }
        };
        let factor = 1.0 - self.jitter + 2.0 * self.jitter * random;
        // Delays too large for this conversion from `f64` get no jitter.
        Duration::try_from_secs_f64(delay.as_secs_f64() * factor).unwrap_or(delay)
    }
}

impl fmt::Debug for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            DelaySource::Backoff => f.debug_struct("Backoff").field("first", &FIRST).field("max", &MAX).finish(),
            DelaySource::Table(delays) => write!(f, "{delays:?} ± {}", self.jitter),
            DelaySource::Attempt(_) => write!(f, "a function ± {}", self.jitter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(delays: &Delays, random: f64) -> Vec<u128> {
        (1..=12).map(|attempt| delays.delay(attempt, random).as_millis()).collect()
    }

    #[test]
    fn cl_j1_j3_the_default_delays_grow_and_have_jitter() {
        let reconnect = Delays::reconnect();
        assert_eq!(millis(&reconnect, 0.0)[..6], [0, 500, 1000, 2000, 4000, 4000]);
        assert_eq!(millis(&reconnect, 1.0)[..6], [500, 1000, 2000, 4000, 8000, 8000]);
        assert_eq!(millis(&reconnect.with_jitter(0.0), 1.0)[..6], [250, 750, 1500, 3000, 6000, 6000]);
        assert_eq!([0.0, 1.0].map(|random| millis(&Delays::rejoin(), random)[0]), [500, 1500]);
        assert_eq!(millis(&Delays::rejoin(), 0.5)[..5], [1000, 2000, 5000, 10_000, 10_000]);
        assert_eq!(
            Delays::from_fn(|attempt| Duration::from_secs(attempt.into())).delay(7, 0.9),
            Duration::from_secs(7)
        );
        assert_eq!(Delays::new([]).delay(3, 0.5), Duration::ZERO);
        assert_eq!(Delays::new([Duration::MAX]).delay(1, 0.9), Duration::MAX);
    }
}
