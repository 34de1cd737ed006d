//! Slows the reading from the broker down while a worker's inbox is full. After a pause, a node reads its backlog faster
//! than its workers deliver it. The backlog should then wait in the broker, instead of being dropped.
//!
//! The whole thread waits, because the broker's client would otherwise go on reading into its own buffer.

use std::time::{Duration, Instant};

use wingbeat_base::bucket::{Refill, SharedBucket, nanos};

const STEP: Duration = Duration::from_millis(1);

/// The thread may wait for a second at once, and then for a tenth of the time. With more, a stuck worker would make the
/// connection look dead.
const STEPS: Refill = Refill::new(10 * STEP.as_nanos() as u64, 1000);

/// A token bucket that limits how long one connection may wait for the workers. Each token allows one `STEP`.
pub(crate) struct Patience {
    steps: SharedBucket,
    begun: Instant,
}

impl Patience {
    pub(crate) fn new() -> Self {
        Self { steps: SharedBucket::new(0), begun: Instant::now() }
    }

    pub(crate) fn wait_while(&self, mut is_full: impl FnMut() -> bool) {
        while is_full() && self.steps.take(STEPS, 1, nanos(self.begun.elapsed())) {
            let slept_at = Instant::now();
            std::thread::sleep(STEP);
            // On a busy machine, a sleep takes several steps.
            let late_steps = (slept_at.elapsed().as_nanos() / STEP.as_nanos()).saturating_sub(1);
            for _ in 0..late_steps {
                self.steps.take(STEPS, 1, nanos(self.begun.elapsed()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_thread_waits_until_there_is_space_but_not_for_ever() {
        let mut answers = [true, false, true].into_iter();
        Patience::new().wait_while(|| answers.next().expect("an answer"));
        assert_eq!(answers.len(), 1);
        let patience = Patience::new();
        patience.wait_while(|| true);
        assert!(patience.begun.elapsed() >= Duration::from_secs(1));
    }
}
