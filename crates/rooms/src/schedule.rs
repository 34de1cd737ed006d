//! When a room ticks, is saved and is unloaded. Time is an argument. This file does no IO.

use std::time::{Duration, Instant};

/// The delay after a failed save. It doubles with each further failure, up to [`MAX_RETRY`].
const FIRST_RETRY: Duration = Duration::from_millis(250);
const MAX_RETRY: Duration = Duration::from_secs(8);

/// The deadlines of one room.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// The times of the last tick and of the next tick.
    ticks: Option<(Instant, Instant)>,
    /// When the next save is due. `None` if the room has no unsaved changes.
    save_at: Option<Instant>,
    failed_saves: u32,
    /// When the room is unloaded. `None` while members, tasks or the timer keep it in memory.
    unload_at: Option<Instant>,
}

impl Schedule {
    pub(crate) fn new(tick: Option<Duration>, now: Instant) -> Self {
        Self { ticks: tick.map(|interval| (now, now + interval)), ..Self::default() }
    }

    /// The next deadline. The time of the unload does not count while saves fail, because a room is unloaded only after
    /// its changes are saved.
    pub(crate) fn next(&self) -> Option<Instant> {
        let unload_at = if self.is_failing() { None } else { self.unload_at };
        [self.ticks.map(|(_, next)| next), self.save_at, unload_at].into_iter().flatten().min()
    }

    /// If a tick is due, returns the time since the last tick. Ticks stay on multiples of `interval`, and missed ticks
    /// are skipped.
    pub(crate) fn take_tick(&mut self, interval: Duration, now: Instant) -> Option<Duration> {
        let (last, due) = self.ticks.filter(|(_, due)| *due <= now)?;
        let late = Duration::from_nanos(((now - due).as_nanos() % interval.as_nanos()) as u64);
        self.ticks = Some((now, now + interval - late));
        Some(now - last)
    }

    pub(crate) fn is_changed(&self) -> bool {
        self.save_at.is_some()
    }

    /// Whether the last save has failed.
    pub(crate) fn is_failing(&self) -> bool {
        self.failed_saves > 0
    }

    /// The room must be saved at `at`, or earlier.
    pub(crate) fn save_by(&mut self, at: Instant) {
        self.save_at = Some(self.save_at.map_or(at, |earlier| earlier.min(at)));
    }

    pub(crate) fn is_save_due(&self, now: Instant) -> bool {
        self.save_at.is_some_and(|at| at <= now || (!self.is_failing() && self.is_unload_due(now)))
    }

    pub(crate) fn note_saved(&mut self) {
        self.save_at = None;
        self.failed_saves = 0;
    }

    /// Records a failed save, and returns the delay until the next attempt.
    pub(crate) fn note_failed_save(&mut self, now: Instant) -> Duration {
        let delay = FIRST_RETRY.saturating_mul(2_u32.saturating_pow(self.failed_saves)).min(MAX_RETRY);
        self.save_at = Some(now + delay);
        self.failed_saves = self.failed_saves.saturating_add(1);
        delay
    }

    pub(crate) fn set_unload(&mut self, at: Option<Instant>) {
        self.unload_at = at;
    }

    pub(crate) fn has_unload(&self) -> bool {
        self.unload_at.is_some()
    }

    pub(crate) fn is_unload_due(&self, now: Instant) -> bool {
        self.unload_at.is_some_and(|at| at <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn ticks_keep_their_rhythm_and_missed_ones_are_left_out() {
        let start = Instant::now();
        let mut schedule = Schedule::new(Some(100 * MS), start);
        for (now, elapsed, next) in
            [(99, None, 100), (103, Some(103), 200), (200, Some(97), 300), (750, Some(550), 800)]
        {
            assert_eq!(schedule.take_tick(100 * MS, start + now * MS), elapsed.map(|elapsed| elapsed * MS));
            assert_eq!(schedule.next(), Some(start + next * MS));
        }
    }

    #[test]
    fn a_failed_save_delays_the_next_one_and_the_unload() {
        let now = Instant::now();
        let mut schedule = Schedule::new(None, now);
        schedule.save_by(now + 1000 * MS);
        schedule.set_unload(Some(now));
        assert!(schedule.is_save_due(now));
        for delay in [250, 500, 1000, 2000, 4000, 8000, 8000] {
            assert_eq!(schedule.note_failed_save(now), delay * MS);
            assert_eq!((schedule.next(), schedule.is_save_due(now)), (Some(now + delay * MS), false));
        }
        schedule.note_saved();
        assert_eq!(schedule.next(), Some(now));
    }
}
