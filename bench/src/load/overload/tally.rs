//! Counts the work that clients get done, and their failed attempts.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::f64::consts::PI;
use std::io;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::random_share;

/// The wait before a retry begins at a second, and doubles up to this time, which is the longest wait of phoenix.js.
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// Measures work per second within a window of time.
///
/// Clients often finish in waves. With a plain count, the rate would depend on whether a wave falls just inside the
/// window or just outside. So work has a weight that falls smoothly to zero at both ends (a Hann window).
pub(super) struct RateWindow {
    begins_at: Instant,
    length: Duration,
    per_second: Cell<f64>,
}

/// How many attempts have failed with each error.
#[derive(Default)]
pub(super) struct Failures(pub(super) RefCell<BTreeMap<String, usize>>);

impl RateWindow {
    pub(super) fn after(warm_up: Duration, length: Duration) -> Self {
        Self { begins_at: Instant::now() + warm_up, length, per_second: Cell::new(0.0) }
    }

    /// Counts work that is finished now.
    pub(super) fn count(&self, amount: f64) {
        let position = self.begins_at.elapsed().div_duration_f64(self.length);
        if position < 1.0 {
            let weight = 2.0 * (PI * position).sin().powi(2);
            self.per_second.update(|rate| rate + amount * weight / self.length.as_secs_f64());
        }
    }

    pub(super) fn per_second(&self) -> f64 {
        self.per_second.get()
    }
}

impl Failures {
    pub(super) fn count(&self, error: &io::Error) {
        *self.0.borrow_mut().entry(error.to_string()).or_default() += 1;
    }

    /// Repeats `attempt` until it succeeds.
    pub(super) async fn retry<T>(&self, mut attempt: impl AsyncFnMut() -> io::Result<T>) -> T {
        let mut backoff = Duration::from_secs(1);
        loop {
            match attempt().await {
                Ok(result) => return result,
                Err(error) => self.count(&error),
            }
            sleep(backoff.mul_f64(0.5 + random_share(Instant::now()))).await;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_rate_does_not_depend_on_where_the_waves_fall() {
        // A plain count would find three or four waves, and so a rate of 90 or 120.
        for warm_up in 10..16 {
            let window = RateWindow::after(Duration::from_secs(warm_up), Duration::from_secs(20));
            for _ in 0..10 {
                window.count(600.0);
                tokio::time::advance(Duration::from_secs(6)).await;
            }
            assert!((98.0..102.0).contains(&window.per_second()), "{} after {warm_up} s", window.per_second());
        }
    }
}
