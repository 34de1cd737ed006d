//! The deadlines of a worker's connections, with a precision of one tick. This file does no IO.
//!
//! A connection has one planned check at a time, for its earliest timer. Postponing a timer only changes a field of the
//! connection. When the old entry in this queue is due, the worker finds nothing to do, and adds an entry for the new
//! time. An entry may also belong to a connection that has got an earlier check since, or is gone.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The length of a tick in milliseconds. It must divide 1,000, because rate limits count ticks per second.
const TICK_MS: u64 = 20;

/// The precision of deadlines.
pub(crate) const TICK: Duration = Duration::from_millis(TICK_MS);

/// Ticks per second.
pub(crate) const TICKS_PER_SECOND: u64 = 1000 / TICK_MS;

/// A point in time, counted in ticks from the worker's start.
pub(crate) type Tick = u64;

/// No deadline. This is the largest [`PackedTick`], almost 700 years after the start.
pub(crate) const NEVER: Tick = (1 << 40) - 1;

/// A [`Tick`] in five bytes without alignment, for the fields of a connection. A plain `Tick` would make every idle
/// connection larger, and four bytes would last only 994 days.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PackedTick([u8; 5]);

impl PackedTick {
    #[inline]
    pub(crate) fn new(tick: Tick) -> Self {
        let [bytes @ .., _, _, _] = tick.min(NEVER).to_le_bytes();
        Self(bytes)
    }

    #[inline]
    pub(crate) fn get(self) -> Tick {
        let [a, b, c, d, e] = self.0;
        Tick::from_le_bytes([a, b, c, d, e, 0, 0, 0])
    }
}

impl std::fmt::Debug for PackedTick {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.get().fmt(f)
    }
}

/// When the worker has to check each connection, by its index in the slab.
pub(crate) struct DeadlineQueue {
    start: Instant,
    /// The tick in which the current turn began.
    pub(crate) now: Tick,
    /// The clock shows no later tick than `now` before this time.
    unchanged_until: Instant,
    by_tick: BTreeMap<Tick, Vec<u32>>,
}

impl DeadlineQueue {
    pub(crate) fn new(start: Instant) -> Self {
        Self { start, now: 0, unchanged_until: start, by_tick: BTreeMap::new() }
    }

    /// Sets the current tick from the clock, and returns whether it has changed. A loop calls this for each message that
    /// it sends, so the usual call only compares two times.
    #[inline]
    pub(crate) fn advance(&mut self, now: Instant) -> bool {
        if now < self.unchanged_until {
            return false;
        }
        let tick = self.tick(now);
        self.unchanged_until = self.instant(tick + 1);
        std::mem::replace(&mut self.now, tick) != tick
    }

    /// The tick that contains `now`.
    pub(crate) fn tick(&self, now: Instant) -> Tick {
        let ticks = now.saturating_duration_since(self.start).as_millis() as u64 / TICK_MS;
        ticks.min(NEVER - 1)
    }

    /// The first tick at which `time` has certainly passed.
    pub(crate) fn after(&self, time: Duration) -> Tick {
        after(self.now, time)
    }

    /// Moves all ticks later, so that `time` does not count towards any deadline.
    pub(crate) fn skip(&mut self, time: Duration) {
        if !time.is_zero() {
            self.start += time;
            self.unchanged_until = self.start;
        }
    }

    pub(crate) fn insert(&mut self, at: Tick, index: u32) {
        self.by_tick.entry(at).or_default().push(index);
    }

    /// When `tick` begins.
    pub(crate) fn instant(&self, tick: Tick) -> Instant {
        self.start + duration(tick)
    }

    /// When the next entry is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.by_tick.first_key_value().map(|(&tick, _)| self.instant(tick))
    }

    /// Removes and returns the entries of the earliest tick that is due.
    pub(crate) fn take_due(&mut self) -> Option<(Tick, Vec<u32>)> {
        let entry = self.by_tick.first_entry()?;
        if *entry.key() <= self.now { Some(entry.remove_entry()) } else { None }
    }
}

/// The first tick at which `time` has certainly passed since the tick `now`.
pub(crate) fn after(now: Tick, time: Duration) -> Tick {
    now.saturating_add(ticks(time)).min(NEVER - 1)
}

/// The number of ticks to wait so that at least `time` passes, even if the wait begins at the end of a tick.
pub(crate) fn ticks(time: Duration) -> Tick {
    let ticks = (time.as_millis() as u64).div_ceil(TICK_MS) + 1;
    ticks.min(NEVER - 1)
}

/// The time that this number of ticks takes.
pub(crate) fn duration(ticks: Tick) -> Duration {
    Duration::from_millis(ticks.saturating_mul(TICK_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_come_due_in_order_and_never_early() {
        let start = Instant::now();
        let mut deadlines = DeadlineQueue::new(start);
        let (soon, later) = (deadlines.after(Duration::from_millis(100)), deadlines.after(Duration::from_secs(60)));
        deadlines.insert(later, 7);
        deadlines.insert(soon, 3);
        deadlines.insert(soon, 4);
        assert_eq!(deadlines.next(), Some(start + duration(soon)));
        let mut due_after = |time| {
            deadlines.now = deadlines.tick(start + time);
            deadlines.take_due()
        };
        assert_eq!(due_after(Duration::from_millis(100)), None, "100 ms is not over at 100 ms");
        assert_eq!(due_after(Duration::from_millis(120)), Some((soon, vec![3, 4])));
        assert_eq!(due_after(Duration::from_millis(120)), None);
        assert_eq!(due_after(Duration::from_secs(61)), Some((later, vec![7])));
    }

    #[test]
    fn a_packed_tick_keeps_its_value_up_to_never() {
        for tick in [0, 1, u32::MAX.into(), 1 << 32, NEVER - 1, NEVER] {
            assert_eq!(PackedTick::new(tick).get(), tick);
        }
        assert_eq!(PackedTick::new(NEVER + 1).get(), NEVER);
    }

    #[test]
    fn far_deadlines_do_not_overflow() {
        let mut deadlines = DeadlineQueue::new(Instant::now());
        assert_eq!(deadlines.after(Duration::from_secs(u64::MAX / 1000)), NEVER - 1);
        deadlines.now = NEVER - 2;
        assert_eq!(deadlines.after(Duration::from_secs(60)), NEVER - 1);
    }
}
