//! The backoff of checkpoints that fail: their writer does not finish them, or the log drops them too early. A node
//! counts the attempts of all nodes, so more nodes do not cause more attempts.

use std::time::{Duration, Instant};

/// The delay after the first failure. It doubles with each further one, up to about four minutes.
const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DOUBLINGS: u32 = 8;

/// The latest attempts to write a checkpoint of one history; see the [module](self).
#[derive(Debug, Default)]
pub(super) struct CheckpointAttempts {
    /// How many attempts in a row had failed when the latest one began.
    failures: u32,
    pub(super) is_unfinished: bool,
    retry_at: Option<Instant>,
}

impl CheckpointAttempts {
    pub(super) fn may_retry(&self, now: Instant) -> bool {
        self.retry_at.is_none_or(|at| at <= now)
    }

    /// A node has won a bid, which has the age `age`. `is_repair` means that the log has dropped the last checkpoint.
    pub(super) fn handle_bid(&mut self, is_repair: bool, age: Duration, now: Instant) {
        self.failures = if is_repair || self.is_unfinished { MAX_DOUBLINGS.min(self.failures + 1) } else { 0 };
        self.is_unfinished = true;
        self.retry_at = Some(now + self.delay().saturating_sub(age));
    }

    pub(super) fn handle_complete(&mut self, now: Instant) {
        self.is_unfinished = false;
        self.retry_at = Some(now + self.delay());
    }

    /// Allows one attempt at once.
    pub(super) fn skip_delay(&mut self) {
        self.retry_at = None;
    }

    fn delay(&self) -> Duration {
        FIRST_DELAY * (1 << self.failures)
    }
}
