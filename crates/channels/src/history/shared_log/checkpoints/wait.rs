//! How long a new node that lacks messages waits for a checkpoint before it answers clients.
//!
//! The node asks once, in its first announcement. The other nodes then have [`ANSWER_TIMEOUT`] to begin a checkpoint.
//!
//! | event                                             | the 2 s of `ANSWER_TIMEOUT`                               |
//! |---------------------------------------------------|-----------------------------------------------------------|
//! | no checkpoint is under way                        | run                                                       |
//! | a checkpoint begins that the node can use         | start again, and pause                                    |
//! | another checkpoint is under way                   | pause, because only one is written at a time              |
//! | the checkpoint ends, and the node still lacks     | go on                                                     |
//! | the writer stops                                  | go on after [`STALL`](super::STALL), when another may bid |
//!
//! The wait ends when the node lacks nothing, when the 2 s are used up, or after [`MAX_WAIT`] in all. Its end cancels
//! nothing: the node still loads a checkpoint that is under way or begins later. Until then, a client whose position
//! is older than the node's messages is told of a gap.

use std::time::{Duration, Instant};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_WAIT: Duration = Duration::from_secs(30);

/// A new node's wait for a checkpoint; see the [module](self). In each method, `idle_since` is the time from which no
/// checkpoint is under way. It lies in the future while one is.
#[derive(Debug)]
pub(super) enum CheckpointWait {
    /// The node has had no chance to ask yet.
    Unasked,
    /// The node had its chance `at` this time. `used` is how much of [`ANSWER_TIMEOUT`] had passed when it read the
    /// newest part or winning bid.
    Asked { at: Instant, used: Duration },
}

impl CheckpointWait {
    /// Returns whether this is the node's one chance to ask.
    pub(super) fn take_chance(&mut self, now: Instant) -> bool {
        let is_first = matches!(self, Self::Unasked);
        if is_first {
            *self = Self::Asked { at: now, used: Duration::ZERO };
        }
        is_first
    }

    /// The node has read a part or a winning bid.
    pub(super) fn handle_progress(&mut self, idle_since: Instant, now: Instant) {
        if let Self::Asked { at, used } = self {
            *used += now.saturating_duration_since(idle_since.max(*at));
        }
    }

    pub(super) fn handle_usable_checkpoint(&mut self) {
        if let Self::Asked { used, .. } = self {
            *used = Duration::ZERO;
        }
    }

    /// When a wait that has begun at `since` ends, unless the node reads a further part or winning bid.
    pub(super) fn ends_at(&self, since: Instant, idle_since: Instant) -> Instant {
        let time_left = match self {
            Self::Unasked => ANSWER_TIMEOUT,
            Self::Asked { used, .. } => ANSWER_TIMEOUT.saturating_sub(*used),
        };
        (idle_since.max(since) + time_left).min(since + MAX_WAIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_idle_time_counts_and_a_usable_checkpoint_starts_it_again() {
        let since = Instant::now();
        let at = |millis| since + Duration::from_millis(millis);
        let mut wait = CheckpointWait::Unasked;
        assert!(wait.take_chance(since));
        assert!(!wait.take_chance(at(100)));
        assert_eq!(wait.ends_at(since, since), at(2_000));

        // Another checkpoint begins after 1.5 s. Its writer stalls 15 s later, unless the last part comes.
        wait.handle_progress(since, at(1_500));
        assert_eq!(wait.ends_at(since, at(16_500)), at(17_000));
        wait.handle_progress(at(16_500), at(5_000));
        assert_eq!(wait.ends_at(since, at(5_000)), at(5_500));

        wait.handle_progress(at(5_000), at(5_200));
        wait.handle_usable_checkpoint();
        assert_eq!(wait.ends_at(since, at(20_200)), at(22_200));
        assert_eq!(wait.ends_at(since, at(40_000)), at(30_000));
    }
}
