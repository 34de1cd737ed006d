//! Throttles warnings that peers could cause without end.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::clock;

/// The time between two log lines.
const LOG_EVERY: Duration = Duration::from_secs(1);

/// Lets one line a second into the log. It holds the time of the last line, and the number of those left out since.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle(Mutex<(Option<Instant>, u64)>);

impl LogThrottle {
    /// Returns the number of lines that were left out since the last one, or `None` if this one must be left out, too.
    pub(crate) fn admit(&self) -> Option<u64> {
        let (mut log, now) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), clock::now());
        if log.0.is_some_and(|last| now < last + LOG_EVERY) {
            log.1 += 1;
            return None;
        }
        Some(std::mem::replace(&mut *log, (Some(now), 0)).1)
    }
}
