//! Chooses the errors of an outage that reach the log. The first error is often only "connection closed", and a later
//! one says why the outage lasts.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Add;
use core::time::Duration;

/// The number of causes that are remembered. Beyond it, the oldest is forgotten.
const MAX_CAUSES: usize = 32;

/// The causes of one outage. Replace it with a new one when the outage ends.
///
/// `Instant` is a parameter because a browser has its own type for it.
#[derive(Debug)]
pub struct OutageCauses<Instant>(Vec<SeenCause<Instant>>);

#[derive(Debug)]
struct SeenCause<Instant> {
    /// The error without its digits, because ports, ids and durations differ between attempts.
    text: String,
    since: Instant,
    is_logged: bool,
}

impl<Instant> Default for OutageCauses<Instant> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<Instant: Copy + Ord + Add<Duration, Output = Instant>> OutageCauses<Instant> {
    /// How long a later cause must last to be logged. A broker that restarts gives several errors for a shorter time.
    pub const LASTING: Duration = Duration::from_secs(5);

    /// Returns whether to log `error` now. Each cause is logged once: the first one at once, and each other one if it
    /// still occurs [`LASTING`](Self::LASTING) after it first did.
    pub fn admit(&mut self, error: &str, now: Instant) -> bool {
        let text = error.replace(|letter: char| letter.is_ascii_digit(), "");
        if let Some(cause) = self.0.iter_mut().find(|cause| cause.text == text) {
            let has_lasted = now >= cause.since + Self::LASTING;
            if cause.is_logged || !has_lasted {
                return false;
            }
            cause.is_logged = true;
            return true;
        }
        if self.0.len() == MAX_CAUSES {
            self.0.remove(0);
        }
        let is_first = self.0.is_empty();
        self.0.push(SeenCause { text, since: now, is_logged: is_first });
        is_first
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::OutageCauses;

    #[test]
    fn the_first_cause_is_logged_at_once_and_each_other_one_when_it_has_lasted() {
        let (mut causes, start) = (OutageCauses::default(), Instant::now());
        for (seconds, error, is_logged) in [
            (0, "closed", true),
            (1, "starting up", false),
            (2, "99 connections", false),
            (3, "no answer", false),
            (6, "100 connections", false),
            (7, "101 connections", true),
            (8, "no answer", true),
            (60, "99 connections", false),
            (60, "closed", false),
        ] {
            assert_eq!(causes.admit(error, start + Duration::from_secs(seconds)), is_logged, "{error} at {seconds}");
        }
    }

    #[test]
    fn errors_that_always_differ_fill_neither_the_log_nor_the_memory() {
        let (mut causes, start) = (OutageCauses::default(), Instant::now());
        let logged = (0..100).filter(|n| causes.admit(&"x".repeat(*n), start + OutageCauses::LASTING * *n as u32));
        assert_eq!((logged.count(), causes.0.len()), (1, MAX_CAUSES));
    }
}
