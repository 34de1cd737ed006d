//! Decides whether a worker polls for work before it sleeps.
//!
//! Waking a sleeping worker takes tens of microseconds, which delay the answer to each message. A worker that keeps
//! polling answers at once, but keeps a core busy. So it polls only for a short time, and only if work has recently
//! arrived within that time.

use std::time::Duration;

/// The upper limit of `credit`, a score that decides whether the worker polls before it sleeps. The score grows with
/// each short wait for work and is halved by each long wait. With this limit, a few long waits are enough to stop the
/// polling.
const MAX_CREDIT: u8 = 16;
/// The worker polls before it sleeps only while `credit`, a score of its recent short waits, is at least this high.
const MIN_CREDIT: u8 = 4;

/// Decides from past waiting times whether to poll.
#[derive(Debug)]
pub(crate) struct Spin {
    limit: Duration,
    credit: u8,
}

impl Spin {
    /// Allows polling for at most `limit`; zero turns it off.
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, credit: 0 }
    }

    /// Whether polling is enabled.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        !self.limit.is_zero()
    }

    /// How long to poll now; `None` to sleep at once.
    #[inline]
    pub(crate) fn limit(&self) -> Option<Duration> {
        (self.is_on() && self.credit >= MIN_CREDIT).then_some(self.limit)
    }

    /// Records how long the worker has waited for work, whether it slept or polled.
    pub(crate) fn note_wait(&mut self, waited: Duration) {
        self.credit = if waited <= self.limit { (self.credit + 1).min(MAX_CREDIT) } else { self.credit / 2 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_micros(50);

    #[test]
    fn without_a_limit_nobody_looks() {
        let mut spin = Spin::new(Duration::ZERO);
        (0..100).for_each(|_| spin.note_wait(Duration::ZERO));
        assert_eq!(spin.limit(), None);
    }

    #[test]
    fn it_looks_where_it_pays_and_stops_where_it_does_not() {
        let mut spin = Spin::new(LIMIT);
        assert_eq!(spin.limit(), None, "nothing is known yet");
        (0..4).for_each(|_| spin.note_wait(LIMIT));
        assert_eq!(spin.limit(), Some(LIMIT));
        (0..1000).for_each(|_| spin.note_wait(Duration::from_micros(1)));
        let vain = (0..).take_while(|_| {
            spin.note_wait(Duration::from_millis(1));
            spin.limit().is_some()
        });
        assert_eq!(vain.count(), 2, "a busy past is soon forgotten");
    }
}
