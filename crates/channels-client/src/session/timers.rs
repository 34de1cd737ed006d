//! A queue of deadlines. It has no clock; the caller passes the time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::system::Instant;

/// Identifies a deadline, to cancel it.
pub(super) type Timer = (Instant, u64);

/// All deadlines in order, each with the value to return when it is due.
#[derive(Debug)]
pub(super) struct Timers<T> {
    waiting: BTreeMap<Timer, T>,
    /// How many deadlines were added. Tells apart deadlines at the same time.
    added: u64,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), added: 0 }
    }
}

impl<T> Timers<T> {
    /// Adds a deadline `wait` after `now`. Of two deadlines at the same time, the one that was added first is due first.
    /// Returns `None` if the deadline is too far away for an `Instant`: it is never due. Applications write
    /// [`Duration::MAX`] for that.
    pub(super) fn set(&mut self, now: Instant, wait: Duration, what: T) -> Option<Timer> {
        let at = now.checked_add(wait)?;
        self.added += 1;
        let timer = (at, self.added);
        self.waiting.insert(timer, what);
        Some(timer)
    }

    /// Cancels the deadline, if there is one.
    pub(super) fn cancel(&mut self, timer: &mut Option<Timer>) {
        if let Some(timer) = timer.take() {
            self.waiting.remove(&timer);
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.waiting.first_key_value().map(|((at, _), _)| *at)
    }

    /// Returns one value that is due at `now`. Call it again for the next one, because handling the first may cancel
    /// others.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<T> {
        let first = self.waiting.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}
