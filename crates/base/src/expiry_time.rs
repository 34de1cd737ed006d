//! The clock by which credentials expire: tokio's clock, plus the time in which the machine has slept.
//!
//! The monotonic clock stands still in a sleep, and so do tokio's timers. No portable call reports a sleep, but the
//! wall clock jumps ahead. One thread of the process watches for such jumps, and then wakes all tasks that wait for an
//! expiry. A wall clock that is set back makes no credentials last longer.
//!
//! A monotonic and a wall deadline, of which the earlier counts, would not do. A sleep after a step back would count on
//! neither clock, and the correction of that step would end credentials early. Each message would also read two clocks,
//! and each idle worker would have to wake up to look for a sleep.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout_at;

use crate::alarms::AlarmTime;

/// The time between two comparisons of the clocks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A smaller difference between the clocks may come from their resolution.
const MIN_STEP: Duration = Duration::from_millis(500);

/// How much of a jump ahead may count as the correction of earlier steps back. Credentials that were accepted after
/// these steps can last this much too long, and so can all if the jump is a sleep after all.
const MAX_CORRECTION: Duration = Duration::from_secs(60);

/// The sum of all sleeps so far.
static SLEPT_MILLIS: AtomicU64 = AtomicU64::new(0);

/// Reports that `SLEPT_MILLIS` has grown.
static WOKEN: Notify = Notify::const_new();

/// Its first use starts the thread.
static WATCH: LazyLock<Mutex<SleepWatch>> = LazyLock::new(|| {
    // If the system has no thread left, each `ExpiryTime::now` still notices a sleep.
    let _ = thread::Builder::new().name("wingbeat-clock".into()).spawn(|| {
        loop {
            thread::sleep(CHECK_INTERVAL);
            compare_clocks();
        }
    });
    Mutex::new(SleepWatch { latest: ClockReading::now(), set_back: Duration::ZERO })
});

/// A point in time on a clock that also counts the sleeps of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiryTime(tokio::time::Instant);

impl ExpiryTime {
    /// The current time. It first looks for a sleep, which must not count against a deadline that is set afterwards.
    #[must_use]
    pub fn now() -> Self {
        compare_clocks();
        Self(tokio::time::Instant::now() + slept())
    }

    /// The time `duration` after this one; `None` if the clock never gets there.
    #[must_use]
    pub fn checked_add(self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    /// How long it takes until this time; zero if it has passed.
    #[must_use]
    pub fn remaining(self) -> Duration {
        self.on_tokio_clock().saturating_duration_since(tokio::time::Instant::now())
    }

    /// When tokio's clock reaches this time, unless the machine sleeps again.
    #[inline]
    fn on_tokio_clock(self) -> tokio::time::Instant {
        self.0.checked_sub(slept()).unwrap_or_else(tokio::time::Instant::now)
    }
}

impl std::ops::Add<Duration> for ExpiryTime {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl std::ops::Sub<Duration> for ExpiryTime {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl AlarmTime for ExpiryTime {
    #[inline]
    fn has_passed(self) -> bool {
        self.on_tokio_clock() <= tokio::time::Instant::now()
    }

    async fn wait(self) {
        loop {
            // Create this future before reading the sum of the sleeps, so that no sleep goes unnoticed.
            let woken = WOKEN.notified();
            if timeout_at(self.on_tokio_clock(), woken).await.is_err() {
                return;
            }
        }
    }
}

#[inline]
fn slept() -> Duration {
    Duration::from_millis(SLEPT_MILLIS.load(Ordering::Relaxed))
}

fn compare_clocks() {
    let mut watch = WATCH.lock();
    if let Some(sleep) = watch.handle_reading(ClockReading::now()) {
        SLEPT_MILLIS.fetch_add(sleep.as_millis() as u64, Ordering::Relaxed);
        drop(watch);
        WOKEN.notify_waiters();
    }
}

/// Finds the sleeps in a series of readings.
struct SleepWatch {
    latest: ClockReading,
    /// How far the wall clock was set back, and not corrected since.
    set_back: Duration,
}

impl SleepWatch {
    /// Returns the sleep since the reading before.
    fn handle_reading(&mut self, now: ClockReading) -> Option<Duration> {
        let earlier = std::mem::replace(&mut self.latest, now);
        let expected_from = earlier.wall + (now.before - earlier.after);
        let expected_until = earlier.wall + (now.after - earlier.before);
        if let Some(back) = step(now.wall, expected_from) {
            self.set_back = (self.set_back + back).min(MAX_CORRECTION);
        }
        let ahead = step(expected_until, now.wall)?;
        // A jump that goes further than all steps back is no correction.
        if ahead >= self.set_back + MIN_STEP {
            self.set_back = Duration::ZERO;
            return Some(ahead);
        }
        self.set_back = self.set_back.saturating_sub(ahead);
        None
    }
}

fn step(from: SystemTime, to: SystemTime) -> Option<Duration> {
    to.duration_since(from).ok().filter(|step| *step >= MIN_STEP)
}

/// The wall clock between two readings of the monotonic clock, so that a delayed thread does not look like a sleep.
#[derive(Clone, Copy)]
struct ClockReading {
    before: Instant,
    wall: SystemTime,
    after: Instant,
}

impl ClockReading {
    fn now() -> Self {
        Self { before: Instant::now(), wall: SystemTime::now(), after: Instant::now() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_jump_ahead_is_a_sleep() {
        let start = Instant::now();
        let reading = |seconds: [u64; 3]| {
            let [before, wall, after] = seconds.map(Duration::from_secs);
            ClockReading { before: start + before, wall: SystemTime::UNIX_EPOCH + wall, after: start + after }
        };
        for (name, earlier, later, sleep) in [
            ("a sleep", [0, 100, 0], [1, 161, 1], Some(60)),
            ("a stopped process", [0, 100, 0], [60, 160, 60], None),
            ("a clock that is set back", [0, 100, 0], [1, 40, 1], None),
            ("a delay in the earlier reading", [0, 100, 9], [10, 110, 10], None),
            ("a delay in the later reading", [0, 100, 0], [1, 110, 10], None),
        ] {
            let mut watch = SleepWatch { latest: reading(earlier), set_back: Duration::ZERO };
            assert_eq!(watch.handle_reading(reading(later)), sleep.map(Duration::from_secs), "{name}");
        }
        for (name, walls, slept) in [
            ("corrected steps", [950, 1000, 950, 1000], 0),
            ("a correction in two parts, and a sleep", [950, 970, 1000, 1010], 10),
            ("a step back, and two sleeps", [950, 1950, 1960, 1960], 1010),
            ("a long step back, and a sleep", [100, 900, 900, 900], 800),
        ] {
            let mut watch = SleepWatch { latest: reading([0, 1000, 0]), set_back: Duration::ZERO };
            let sleeps = walls.into_iter().filter_map(|wall| watch.handle_reading(reading([0, wall, 0])));
            assert_eq!(sleeps.sum::<Duration>().as_secs(), slept, "{name}");
        }
    }
}
