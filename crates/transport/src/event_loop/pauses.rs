//! Finds the times in which a worker did not run: its process was stopped, its virtual machine was moved, or a callback
//! blocked it. These pauses must not count towards the deadlines of connections, because in that time the server has
//! neither sent its output nor read the peers' input.

use std::time::{Duration, Instant};

use crate::clock::MAX_RESPITE;

/// A busy worker may wake this late, or take this long for a turn. Only a longer delay shows that the worker was
/// stopped or blocked.
const MAX_DELAY: Duration = Duration::from_millis(200);

/// Detects times in which a worker was stopped or blocked. `begin_turn` and `end_turn` return how much time must not
/// count towards the deadlines of connections.
#[derive(Clone, Copy)]
pub(crate) struct Pauses {
    /// When the last turn ended.
    ended: Instant,
    /// When the next turn should begin at the latest; `None` if the worker sleeps without a deadline.
    expected: Option<Instant>,
}

impl Pauses {
    pub(crate) fn new(now: Instant) -> Self {
        Self { ended: now, expected: None }
    }

    /// Records that the worker goes to sleep until `alarm` at the latest; `None` for no deadline.
    pub(crate) fn note_sleep(&mut self, alarm: Option<Instant>) {
        self.expected = alarm.map(|alarm| alarm.max(self.ended));
    }

    /// Call this when a turn begins. If the worker has woken late, returns the time that must not count towards
    /// deadlines. That time is up to [`MAX_RESPITE`] longer than the delay, so that the worker can read the input that
    /// arrived meanwhile before a deadline expires.
    pub(crate) fn begin_turn(&self, now: Instant) -> Duration {
        let late = self.expected.map_or(Duration::ZERO, |expected| now.saturating_duration_since(expected));
        if late <= MAX_DELAY {
            return Duration::ZERO;
        }
        let with_respite = late + late.min(MAX_RESPITE);
        // Always let `MAX_DELAY` of the time since the last turn count towards the deadlines. Otherwise they would
        // never expire on a worker that is always late.
        let since_last_turn = now.saturating_duration_since(self.ended);
        with_respite.min(since_last_turn - MAX_DELAY)
    }

    /// Call this when the turn that began at `begun` ends. Returns how much of its time must not count towards
    /// deadlines.
    pub(crate) fn end_turn(&mut self, begun: Instant, now: Instant) -> Duration {
        *self = Self { ended: now, expected: Some(now) };
        now.saturating_duration_since(begun).saturating_sub(MAX_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_time_beyond_a_small_delay_is_skipped() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        for (alarm, woken, skipped) in [
            (Some(60_000), 10, 0),
            (Some(60_000), 60_200, 0),
            (Some(60_000), 60_300, 600),
            (Some(60_000), 100_000, 41_000),
            (Some(100), 5_000, 4_800),
            (None, 100_000, 0),
        ] {
            let mut pauses = Pauses::new(start);
            pauses.note_sleep(alarm.map(at));
            assert_eq!(pauses.begin_turn(at(woken)).as_millis(), skipped, "alarm at {alarm:?}, woken at {woken}");
        }
        let mut pauses = Pauses::new(start);
        assert_eq!(pauses.end_turn(start, at(200)), Duration::ZERO);
        assert_eq!(pauses.end_turn(at(200), at(5_000)).as_millis(), 4_600, "a pause in a turn");
        assert_eq!(pauses.begin_turn(at(6_000)).as_millis(), 800, "a pause between two turns");
    }
}
