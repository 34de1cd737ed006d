//! How a server closes its connections before it ends.

use std::time::Duration;

use wingbeat_websocket::CloseCode;

use crate::id::WorkerId;

/// Options for a graceful shutdown: the close code, the pace and the timeout.
///
/// Pass them to [`Running::drain`](crate::Running::drain) or
/// [`Running::drain_at_signal`](crate::Running::drain_at_signal).
#[derive(Clone, Debug)]
pub struct Drain {
    pub(crate) code: CloseCode,
    pub(crate) reason: String,
    pub(crate) batch: usize,
    pub(crate) interval: Duration,
    pub(crate) within: Duration,
    pub(crate) spread: Duration,
}

impl Default for Drain {
    fn default() -> Self {
        Self {
            code: CloseCode::SERVICE_RESTART,
            reason: String::new(),
            batch: 100,
            interval: Duration::from_millis(100),
            within: Duration::from_secs(30),
            spread: Duration::ZERO,
        }
    }
}

impl Drain {
    /// Returns the [timeout](Self::with_within) for the whole drain.
    #[must_use]
    pub fn within(&self) -> Duration {
        self.within
    }

    /// The longest time that the spread and the drain after it take together.
    pub(crate) fn total_time(&self) -> Duration {
        self.spread.saturating_add(self.within)
    }

    /// How many of `total` connections to close at once, if the [`Drainer`] lets the server enlarge its batches so that
    /// the drain ends in time.
    pub(crate) fn grown_batch(&self, total: usize) -> usize {
        /// The time in which the batches should be done. Docker kills a process 10 s after SIGTERM, and the last tasks
        /// need time, too.
        const USUAL_TIME: Duration = Duration::from_secs(5);
        /// The factor by which a batch may grow to meet `USUAL_TIME`. With the default batches, it gives the pace of
        /// Phoenix: 5,000 connections a second.
        const USUAL_GROWTH: usize = 5;

        let batch_to_end_in = |time: Duration| {
            let rounds = time.div_duration_f64(self.interval) as usize;
            total.div_ceil(rounds.max(1))
        };
        let usual = batch_to_end_in(USUAL_TIME).clamp(self.batch, self.batch.saturating_mul(USUAL_GROWTH));
        // The batches must in any case be done after half of the drain's time, because a worker then closes all
        // remaining connections at once.
        usual.max(batch_to_end_in(self.within / 2))
    }

    setters! {
        /// Sets the close code and a reason of at most 123 bytes.
        ///
        /// Default: 1012 (service restart), which tells clients to reconnect, and no reason.
        fn with_code(code: CloseCode, reason: &str);
        /// Sets how many connections the server closes in each batch, across all workers, and the average time between
        /// batches.
        ///
        /// Default: 100 connections every 100 ms. Batches keep clients from all reconnecting at the same time. Each
        /// pause lasts a random time between 0.5 and 1.5 times `interval`.
        fn with_batches(batch: usize, interval: Duration);
        /// Sets the timeout for the whole drain. Default: 30 s.
        ///
        /// - After half of this time, the server closes all remaining connections, including those whose receive loops
        ///   are still working through earlier messages.
        /// - After three quarters, it ends the handlers of clients that haven't answered the Close.
        /// - At the timeout, it drops any connections that are left, cancels unfinished callbacks, and logs how many
        ///   there were.
        ///
        /// An endpoint with an adapter can take up to 1 s longer to [send its last broadcasts](crate::Running::drain).
        fn with_within(within: Duration);
        /// Closes the connections evenly over `spread` before the usual drain begins. Default: zero.
        ///
        /// Use this option if your other servers can't absorb all the reconnecting clients within a few seconds. During
        /// that time, the server accepts no new connections, but serves the open ones. It stops at most the
        /// [timeout](Self::with_within) after `spread` has passed, including the wait for its last broadcasts.
        fn with_spread(spread: Duration);
    }
}

/// Decides how the connections of a mount are closed when the server [drains](crate::Running::drain). Mounts that share
/// one value form a group, whose connections are closed together.
pub trait Drainer: Send + Sync + std::fmt::Debug {
    /// Returns how to close the group's connections. Each worker calls this once, when the drain begins. `asked` is the
    /// value that was passed to `drain`. The returned [`within`](Drain::within) applies only if it is shorter than
    /// that of `asked`. `None` closes all connections of the group at once, with 1001.
    fn plan(&self, asked: &Drain) -> Option<Drain>;

    /// Returns whether the server enlarges the batches so that all connections are closed in the first half of the
    /// drain.
    fn has_growing_batches(&self) -> bool {
        false
    }

    /// A worker has closed a batch of the connections.
    #[allow(unused_variables)]
    fn handle_round(&self, round: &DrainRound) {}
}

/// A batch of connections that a worker closed during a drain, as reported to a channel endpoint's observer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DrainRound {
    /// The worker that closed the batch.
    pub worker: WorkerId,
    /// The number of connections in the batch.
    pub count: usize,
    /// The number of the mount's connections on the worker when the drain began. If the worker has closed more than
    /// that so far, this is the number of closed connections.
    pub total: usize,
    /// The batch's number, starting at 1.
    pub index: usize,
    /// How many batches are expected.
    pub rounds: usize,
    /// The average time between two batches.
    pub interval: Duration,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_so_that_a_drain_usually_takes_five_seconds_at_most() {
        for (total, seconds, batch) in
            [(1_500, 30, 100), (1_500, 2, 150), (10_000, 30, 200), (50_000, 30, 500), (150_000, 30, 1_000)]
        {
            assert_eq!(Drain::default().with_within(Duration::from_secs(seconds)).grown_batch(total), batch, "{total}");
        }
    }
}
