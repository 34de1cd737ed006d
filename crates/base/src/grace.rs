//! Timeouts on tokio's clock that let the process read waiting input before they fail: a [grace
//! period](crate::grace_period) follows each deadline.

use std::boxed::Box;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

use crate::grace_period::{self, MIN_GRACE};

/// Tracks the grace period of one deadline: the extra time after the deadline in which the process reads waiting input.
/// A method that gets a different deadline ignores the stored period.
#[derive(Debug, Default)]
pub struct Grace(Option<GracePeriod>);

#[derive(Clone, Copy, Debug)]
struct GracePeriod {
    deadline: Instant,
    end: Instant,
    number: u8,
}

/// A deadline and its grace period have passed.
#[derive(Debug)]
pub struct TimedOut;

impl Grace {
    /// When to call [`is_over`](Self::is_over) next.
    #[inline]
    pub fn end(&self, deadline: Instant) -> Instant {
        self.period(deadline).map_or(deadline, |period| period.end)
    }

    /// Whether `deadline` and its grace period have passed. The first call after the deadline starts the period.
    #[inline]
    pub fn is_over(&mut self, deadline: Instant, now: Instant) -> bool {
        let Some(late) = now.checked_duration_since(self.end(deadline)) else { return false };
        let number = self.period(deadline).map_or(0, |period| period.number);
        let Some(length) = grace_period::next(number, late, MIN_GRACE) else { return true };
        self.0 = Some(GracePeriod { deadline, end: now + length, number: number + 1 });
        false
    }

    #[inline]
    fn period(&self, deadline: Instant) -> Option<GracePeriod> {
        self.0.filter(|period| period.deadline == deadline)
    }

    /// Waits until `deadline` and its grace period have passed, or forever if there is no deadline. Cancel-safe.
    pub async fn until(&mut self, deadline: Option<Instant>) {
        let Some(deadline) = deadline else { return std::future::pending().await };
        while !self.is_over(deadline, Instant::now()) {
            sleep_until(self.end(deadline)).await;
        }
    }

    /// Runs `work` until `deadline` and its grace period have passed. Cancel-safe if `work` is.
    pub async fn timeout_at<T>(&mut self, deadline: Instant, work: impl Future<Output = T>) -> Result<T, TimedOut> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            () = self.until(Some(deadline)) => Err(TimedOut),
        }
    }
}

/// The same as tokio's `timeout`, with a grace period.
pub fn timeout<F: Future>(limit: Duration, work: F) -> Timeout<F> {
    timeout_at(deadline_after(Instant::now(), limit), work)
}

/// The same as tokio's `timeout_at`, with a grace period.
pub fn timeout_at<F: Future>(deadline: Instant, work: F) -> Timeout<F> {
    Timeout { work: Box::pin(work), timer: Box::pin(sleep_until(deadline)), deadline, grace: Grace::default() }
}

/// The future of [`timeout`]. It is a struct because an `async fn` would hold several copies of the inner future, and
/// nested timeouts would overflow the stack.
pub struct Timeout<F> {
    work: Pin<Box<F>>,
    timer: Pin<Box<Sleep>>,
    deadline: Instant,
    grace: Grace,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, TimedOut>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { work, timer, deadline, grace } = self.get_mut();
        if let Poll::Ready(done) = work.as_mut().poll(cx) {
            return Poll::Ready(Ok(done));
        }
        while !grace.is_over(*deadline, Instant::now()) {
            if timer.deadline() != grace.end(*deadline) {
                timer.as_mut().reset(grace.end(*deadline));
            }
            ready!(timer.as_mut().poll(cx));
        }
        Poll::Ready(Err(TimedOut))
    }
}

/// Runs `work`, and fails if there is no activity for `limit`. `latest` returns the time of the last activity.
pub async fn idle_timeout<T>(
    limit: Duration,
    latest: impl Fn() -> Instant,
    work: impl Future<Output = T>,
) -> Result<T, TimedOut> {
    let mut work = pin!(work);
    let mut since = Instant::now();
    loop {
        match timeout_at(deadline_after(since, limit), &mut work).await {
            Err(TimedOut) if latest() > since => since = latest(),
            done => return done,
        }
    }
}

/// `from + wait`, without an overflow for very long durations.
#[inline]
pub fn deadline_after(from: Instant, wait: Duration) -> Instant {
    const LIFETIME: Duration = Duration::from_hours(100 * 365 * 24);
    from + wait.min(LIFETIME)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grace_period_lasts_as_long_as_the_process_was_late() {
        let ms = Duration::from_millis;
        // Each case has how late each wake-up is, and the expected lengths of the grace periods, in milliseconds.
        for (lates, periods) in [
            (&[0, 0][..], &[10][..]),
            (&[700, 2], &[700]),
            (&[60_000, 99], &[5_000]),
            (&[1, 3_000, 1], &[10, 3_000]),
            (&[200, 200, 200, 200], &[200, 200, 200]),
        ] {
            let (mut grace, deadline) = (Grace::default(), Instant::now() + ms(1));
            assert!(!grace.is_over(deadline, deadline - ms(1)));
            for (index, late) in lates.iter().enumerate() {
                let now = grace.end(deadline) + ms(*late);
                let period = (!grace.is_over(deadline, now)).then(|| grace.end(deadline) - now);
                assert_eq!(period, periods.get(index).copied().map(ms), "{lates:?}");
            }
            let next = grace.end(deadline) + ms(1_000);
            assert!(!grace.is_over(next, next), "another deadline has its own period");
        }
    }
}
