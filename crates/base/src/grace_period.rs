//! The rule for the grace period that follows a timeout of a client.
//!
//! A process can stand still: after SIGSTOP, in a debugger, in a frozen page, or while a callback blocks. Then its timers
//! fire before it has read what arrived meanwhile, and a request may not be written yet. So a grace period follows each
//! timeout, in which the process reads and writes. It lasts as long as the process was late, from 10 ms to 5 s.

use core::time::Duration;

/// The shortest grace period. It is enough for the runtime to poll its TCP sockets, and to run the tasks that pass the
/// input to the caller.
pub const MIN_GRACE: Duration = Duration::from_millis(10);
/// The longest grace period. It is enough for a round trip, in case the request was only written after the process had
/// been paused.
const MAX_GRACE: Duration = Duration::from_secs(5);
/// If the process wakes this late from a grace period, it was paused again, and gets another grace period.
const PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of grace periods of one timeout. A process that is always late must still detect a dead server.
const MAX_PERIODS: u8 = 3;

/// Returns the length of the next grace period of a timeout that has had `periods` of them, or `None` if the time is
/// over. The process has woken up `late` after the deadline or the last period. `min` is usually [`MIN_GRACE`].
#[inline]
#[must_use]
pub fn next(periods: u8, late: Duration, min: Duration) -> Option<Duration> {
    let is_first = periods == 0;
    let was_paused_again = late >= PAUSE;
    if is_first || (was_paused_again && periods < MAX_PERIODS) { Some(late.clamp(min, MAX_GRACE)) } else { None }
}
