//! A queue of deadlines. It has no clock; the caller passes the time.
//!
//! A grace period follows each timeout, because the process may have been paused and not yet read the reply: see
//! [`grace_period`].

use std::collections::BTreeMap;
use std::time::Duration;

use wingbeat_base::grace_period;

use crate::system::Instant;

/// Identifies a deadline, to cancel it.
pub(super) type DeadlineKey = (Instant, u64);

/// All deadlines in order, each with the value to return when it is due.
#[derive(Debug)]
pub(super) struct Timers<T> {
    /// The deadlines that end a delay, such as the delay before a reconnect or a heartbeat. They get no grace period.
    delays: BTreeMap<DeadlineKey, T>,
    /// Deadlines at which the client stops waiting for the server.
    timeouts: BTreeMap<DeadlineKey, T>,
    /// How many deadlines were added. Tells apart deadlines at the same time.
    added: u64,
    min_grace: Duration,
    /// The latest grace period: extra time for overdue timeouts, in which the process can read replies that have
    /// already arrived.
    grace: Option<RunningGrace>,
}

/// Extra time, from `begin` to `end`, before overdue timeouts fire, so that a process that was paused can first read
/// its input. All timeouts that were overdue at `begin` share this period. `number` counts the periods that these
/// timeouts have had.
#[derive(Clone, Copy, Debug)]
struct RunningGrace {
    begin: Instant,
    end: Instant,
    number: u8,
}

impl<T> Timers<T> {
    pub(super) const fn new(min_grace: Duration) -> Self {
        Self { delays: BTreeMap::new(), timeouts: BTreeMap::new(), added: 0, min_grace, grace: None }
    }

    /// Adds a deadline `wait` after `now`. Of two deadlines at the same time, the one that was added first is due
    /// first. Returns `None` if the deadline is too far away for an `Instant`: it is never due. Applications write
    /// [`Duration::MAX`] for that.
    pub(super) fn set(&mut self, now: Instant, wait: Duration, what: T) -> Option<DeadlineKey> {
        let timer = self.new_timer(now, wait)?;
        self.delays.insert(timer, what);
        Some(timer)
    }

    /// The same as [`set`](Self::set), but the deadline fires only after a grace period, in which the process can read
    /// a reply that has already arrived.
    pub(super) fn set_timeout(&mut self, now: Instant, wait: Duration, what: T) -> Option<DeadlineKey> {
        let timer = self.new_timer(now, wait)?;
        self.timeouts.insert(timer, what);
        Some(timer)
    }

    fn new_timer(&mut self, now: Instant, wait: Duration) -> Option<DeadlineKey> {
        self.added += 1;
        Some((now.checked_add(wait)?, self.added))
    }

    /// Cancels the deadline, if there is one.
    pub(super) fn cancel(&mut self, timer: &mut Option<DeadlineKey>) {
        if let Some(timer) = timer.take()
            && self.timeouts.remove(&timer).is_none()
        {
            self.delays.remove(&timer);
        }
    }

    /// Whether this timeout has passed and was returned by [`take_due`](Self::take_due).
    pub(super) fn has_fired(&self, timeout: Option<DeadlineKey>) -> bool {
        timeout.is_some_and(|timeout| !self.timeouts.contains_key(&timeout))
    }

    pub(super) fn next(&self) -> Option<Instant> {
        let delay = self.delays.keys().next().copied();
        let (at, _) = [delay, self.next_timeout()].into_iter().flatten().min()?;
        Some(at)
    }

    /// When the earliest timeout is due: at its deadline, or at the end of the latest grace period if that is later.
    fn next_timeout(&self) -> Option<DeadlineKey> {
        let (at, added) = *self.timeouts.keys().next()?;
        Some((self.grace.map_or(at, |grace| grace.end.max(at)), added))
    }

    /// Returns one value that is due at `now`. Call it again for the next one, because handling the first may cancel
    /// others.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<T> {
        self.begin_grace(now);
        let timeout = self.next_timeout().filter(|(at, _)| *at <= now);
        if let Some(delay) = self.delays.first_entry() {
            let (at, _) = *delay.key();
            let is_before_timeout = timeout.is_none_or(|timeout| *delay.key() < timeout);
            if at <= now && is_before_timeout {
                return Some(delay.remove());
            }
        }
        if timeout.is_some() { self.timeouts.pop_first().map(|(_, what)| what) } else { None }
    }

    /// If the earliest timeout is due, gives it extra time in which the process can read its input. A timeout always
    /// gets one such grace period, and further ones only if the process was paused again.
    fn begin_grace(&mut self, now: Instant) {
        let Some(late) = self.next_timeout().and_then(|(at, _)| now.checked_duration_since(at)) else { return };
        let covers_first = |grace: &RunningGrace| self.timeouts.keys().next().is_some_and(|(at, _)| *at <= grace.begin);
        let number = self.grace.filter(covers_first).map_or(0, |grace| grace.number);
        if let Some(length) = grace_period::next(number, late, self.min_grace) {
            self.grace = Some(RunningGrace { begin: now, end: now + length, number: number + 1 });
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.delays.len() + self.timeouts.len()
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_base::grace_period::MIN_GRACE;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_timeout_waits_as_long_as_the_process_was_late_and_a_delay_does_not() {
        // Each case has two lists, in milliseconds: how late the process wakes up at each deadline, and the lengths of
        // the grace periods that the timeout must get.
        for (lates, periods) in [
            (&[0, 0][..], &[10][..]),
            (&[700, 2], &[700]),
            (&[60_000, 99], &[5_000]),
            (&[1, 3_000, 1], &[10, 3_000]),
            (&[200, 200, 200, 200], &[200, 200, 200]),
        ] {
            let (mut timers, begin) = (Timers::new(MIN_GRACE), Instant::now());
            timers.set_timeout(begin, MS, "timeout");
            timers.set(begin, MS, "delay");
            for (index, late) in lates.iter().enumerate() {
                let now = timers.next().unwrap() + MS * *late;
                if index == 0 {
                    assert_eq!(timers.take_due(now), Some("delay"));
                }
                let period = periods.get(index).map(|period| now + MS * *period);
                assert_eq!((timers.take_due(now), timers.next()), (period.is_none().then_some("timeout"), period));
            }
        }
    }

    #[test]
    fn a_grace_period_does_not_count_as_lateness_of_later_timeouts() {
        let (mut timers, begin) = (Timers::new(MIN_GRACE), Instant::now());
        timers.set_timeout(begin, MS * 1_000, "first");
        timers.set_timeout(begin, MS * 3_100, "second");
        let due = [3_000, 5_000, 5_000, 5_010].map(|millis| timers.take_due(begin + MS * millis));
        assert_eq!(due, [None, Some("first"), None, Some("second")]);
    }
}
