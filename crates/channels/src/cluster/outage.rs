//! Whether the broker refuses the shared log. The node retries without end, but warns only once of each cause.
//! This file does no IO.

use std::time::{Duration, Instant};

use wingbeat_base::OutageCauses;

/// How long calls to the shared log must fail before the broker counts as refusing it. Shorter failures are normal, for
/// example while the broker's servers elect a leader.
const PATIENCE: Duration = Duration::from_secs(1);

/// A kind of call to the log. A broker can refuse one kind and accept the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SharedLogCall {
    Append,
    Read,
}

/// Tracks whether the broker refuses the shared log, and decides when the node logs a warning about that.
#[derive(Debug, Default)]
pub(crate) struct SharedLogOutage {
    /// Since when each kind of [`SharedLogCall`] has been failing.
    failing_since: [Option<Instant>; 2],
    /// `Some` while the broker counts as refusing the log. Holds one kind of call (append or read), and the causes that
    /// the node has warned of. Until such a call succeeds, the node warns only of its errors, because a broker may word
    /// the same cause differently for the other kind.
    reported: Option<(SharedLogCall, OutageCauses)>,
}

impl SharedLogOutage {
    pub(crate) fn is_refused(&self) -> bool {
        self.reported.is_some()
    }

    /// Records that a call to the shared log has failed, and returns whether to log a warning now. A lost connection
    /// causes no warning, because the adapter logs one itself.
    pub(crate) fn handle_failure(
        &mut self,
        call: SharedLogCall,
        error: &str,
        is_connected: bool,
        now: Instant,
    ) -> bool {
        let since = &mut self.failing_since[call as usize];
        if !is_connected {
            *since = None;
            return false;
        }
        if now < *since.get_or_insert(now) + PATIENCE {
            return false;
        }

        let (reported, causes) = self.reported.get_or_insert_with(|| (call, OutageCauses::default()));
        if self.failing_since[*reported as usize].is_none() {
            *reported = call;
        }
        *reported == call && causes.admit(error, now)
    }

    /// Records that a call to the shared log has succeeded. Returns whether this ends an outage that the node has
    /// warned of.
    pub(crate) fn handle_success(&mut self, call: SharedLogCall) -> bool {
        self.failing_since[call as usize] = None;
        self.failing_since == [None; 2] && self.reported.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_refusal_is_reported_once_and_so_is_its_end() {
        let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
        let mut fail =
            |call, is_connected, seconds| outage.handle_failure(call, "full", is_connected, start + seconds * PATIENCE);
        assert_eq!([0, 5].map(|at| fail(SharedLogCall::Read, false, at)), [false; 2], "the adapter has warned");
        assert_eq!([6, 7, 8].map(|at| fail(SharedLogCall::Read, true, at)), [false, true, false]);
        assert_eq!([8, 9].map(|at| fail(SharedLogCall::Append, true, at)), [false; 2]);
        assert_eq!((outage.handle_success(SharedLogCall::Read), outage.is_refused()), (false, true));
        assert_eq!([(); 2].map(|()| outage.handle_success(SharedLogCall::Append)), [true, false]);
    }

    #[test]
    fn another_cause_is_reported_when_it_has_lasted() {
        let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
        let mut fail =
            |error, seconds| outage.handle_failure(SharedLogCall::Append, error, true, start + seconds * PATIENCE);
        assert_eq!([0, 1].map(|at| fail("no answer", at)), [false, true]);
        assert_eq!([2, 6, 7, 60].map(|at| fail("full", at)), [false, false, true, false]);
    }

    #[test]
    fn the_cause_of_the_other_call_is_reported_once_it_alone_prolongs_the_outage() {
        let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
        let fail = |outage: &mut SharedLogOutage, call, error, seconds: [u32; 3]| {
            seconds.map(|seconds| outage.handle_failure(call, error, true, start + seconds * PATIENCE))
        };
        assert_eq!(fail(&mut outage, SharedLogCall::Append, "full", [0, 1, 2]), [false, true, false]);
        assert_eq!(fail(&mut outage, SharedLogCall::Read, "forbidden", [2, 3, 20]), [false; 3]);
        assert!(!outage.handle_success(SharedLogCall::Append));
        assert_eq!(fail(&mut outage, SharedLogCall::Read, "forbidden", [21, 26, 60]), [false, true, false]);
    }
}
