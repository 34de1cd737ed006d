//! The times of the reports. A backend ignores a report that is older than the last one of its user, so the times keep
//! growing while the wall clock is a little behind. This file does no IO.

use std::time::{Duration, SystemTime};

use super::output::OnlineLogLine;

/// If the wall clock is further behind the newest report, the times follow it back. Otherwise one wrong clock could
/// date all later reports years ahead.
const MAX_STEP_BACK: Duration = Duration::from_secs(60);

/// The time of the next report, given that of the newest one. Both are in microseconds since 1970.
pub(super) fn next_micros(newest: Option<u64>, wall: SystemTime, log_lines: &mut Vec<OnlineLogLine>) -> u64 {
    let wall = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
    let Some(newest) = newest else { return wall };
    let step = Duration::from_micros(newest.saturating_sub(wall));
    // Compare whole seconds, because each report adds a microsecond to the step.
    if step.as_secs() > MAX_STEP_BACK.as_secs() {
        log_lines.push(OnlineLogLine::ClockBehind { seconds: step.as_secs() });
        return wall;
    }
    wall.max(newest + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_step_of_more_than_a_minute_goes_back_and_is_logged() {
        const NEWEST: u64 = 100_000_007;
        for (wall, next, logged) in
            [(101, 101_000_000, 0), (100, NEWEST + 1, 0), (40, NEWEST + 1, 0), (39, 39_000_000, 1)]
        {
            let mut log_lines = Vec::new();
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(wall);
            assert_eq!(next_micros(Some(NEWEST), time, &mut log_lines), next);
            assert_eq!(log_lines.len(), logged, "{wall}");
        }
    }
}
