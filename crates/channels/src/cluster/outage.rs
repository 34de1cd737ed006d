//! Whether the broker refuses the shared log. The node retries without end, but warns only once of each cause.
//! This file does no IO.

use std::time::{Duration, Instant};

use wingbeat_base::OutageCauses;

use super::adapter::AdapterError;

/// How long calls to the shared log must fail before the broker counts as refusing it. Shorter failures are normal, for
/// example while the node creates the log.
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
    /// Whether an election can no longer explain the reported outage.
    is_lasting: bool,
}

impl SharedLogOutage {
    pub(crate) fn is_refused(&self) -> bool {
        self.reported.is_some()
    }

    /// Whether the broker refuses the log, and is unlikely to accept it soon. Senders then get an error, instead of
    /// waiting.
    pub(crate) fn is_lasting(&self) -> bool {
        self.is_lasting
    }

    /// Records that a call to the shared log has failed, and returns whether to log a warning now. A lost connection
    /// causes no warning, because the adapter logs one itself. `max_election` is the longest time for which the broker
    /// may fail while it elects a leader.
    pub(crate) fn handle_failure(
        &mut self,
        call: SharedLogCall,
        error: &AdapterError,
        is_connected: bool,
        max_election: Duration,
        now: Instant,
    ) -> bool {
        let since = &mut self.failing_since[call as usize];
        if !is_connected {
            *since = None;
            return false;
        }
        let failing_for = now.saturating_duration_since(*since.get_or_insert(now));
        if failing_for < PATIENCE {
            return false;
        }
        if failing_for >= max_election || matches!(error, AdapterError::BrokerFull(_)) {
            self.is_lasting = true;
        }

        let (reported, causes) = self.reported.get_or_insert_with(|| (call, OutageCauses::default()));
        if self.failing_since[*reported as usize].is_none() {
            *reported = call;
        }
        *reported == call && causes.admit(&error.to_string(), now)
    }

    /// Records that a call to the shared log has succeeded. Returns whether this ends an outage that the node has
    /// warned of.
    pub(crate) fn handle_success(&mut self, call: SharedLogCall) -> bool {
        self.failing_since[call as usize] = None;
        if self.failing_since != [None; 2] {
            return false;
        }
        self.is_lasting = false;
        self.reported.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn engine(text: &str) -> AdapterError {
        AdapterError::Engine(text.into())
    }

    #[test]
    fn an_outage_is_lasting_once_no_election_explains_it() {
        for (error, max_election, lasting_from) in [
            (engine("no leader"), 30, 30),
            (engine("forbidden"), 0, 1),
            (AdapterError::BrokerFull("full".into()), 30, 1),
        ] {
            let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
            for seconds in 0..40 {
                let now = start + seconds * PATIENCE;
                outage.handle_failure(SharedLogCall::Append, &error, true, max_election * PATIENCE, now);
                assert_eq!(outage.is_lasting(), seconds >= lasting_from, "{error} after {seconds} s");
            }
            outage.handle_success(SharedLogCall::Append);
            assert!(!outage.is_lasting());
        }
    }

    #[test]
    fn a_lasting_refusal_is_reported_once_and_so_is_its_end() {
        let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
        let mut fail = |call, is_connected, seconds| {
            outage.handle_failure(call, &engine("full"), is_connected, Duration::ZERO, start + seconds * PATIENCE)
        };
        assert_eq!([0, 5].map(|at| fail(SharedLogCall::Read, false, at)), [false; 2], "the adapter has warned");
        assert_eq!([6, 7, 8].map(|at| fail(SharedLogCall::Read, true, at)), [false, true, false]);
        assert_eq!([8, 9].map(|at| fail(SharedLogCall::Append, true, at)), [false; 2]);
        assert_eq!((outage.handle_success(SharedLogCall::Read), outage.is_refused()), (false, true));
        assert_eq!([(); 2].map(|()| outage.handle_success(SharedLogCall::Append)), [true, false]);
    }

    #[test]
    fn another_cause_is_reported_when_it_has_lasted() {
        let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
        let mut fail = |error, seconds| {
            outage.handle_failure(
                SharedLogCall::Append,
                &engine(error),
                true,
                Duration::ZERO,
                start + seconds * PATIENCE,
            )
        };
        assert_eq!([0, 1].map(|at| fail("no answer", at)), [false, true]);
        assert_eq!([2, 6, 7, 60].map(|at| fail("full", at)), [false, false, true, false]);
    }

    #[test]
    fn the_cause_of_the_other_call_is_reported_once_it_alone_prolongs_the_outage() {
        let (mut outage, start) = (SharedLogOutage::default(), Instant::now());
        let fail = |outage: &mut SharedLogOutage, call, error, seconds: [u32; 3]| {
            seconds.map(|seconds| {
                outage.handle_failure(call, &engine(error), true, Duration::ZERO, start + seconds * PATIENCE)
            })
        };
        assert_eq!(fail(&mut outage, SharedLogCall::Append, "full", [0, 1, 2]), [false, true, false]);
        assert_eq!(fail(&mut outage, SharedLogCall::Read, "forbidden", [2, 3, 20]), [false; 3]);
        assert!(!outage.handle_success(SharedLogCall::Append));
        assert_eq!(fail(&mut outage, SharedLogCall::Read, "forbidden", [21, 26, 60]), [false, true, false]);
    }
}
