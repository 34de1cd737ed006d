//! Reports what happens on sockets and channels: to the log, to metrics and to observers.
//!
//! If neither the log nor an observer needs an event, the event is not even timed: the log level is checked, which is
//! cheap, before the clock is read. Only counters are always updated. An update is one atomic addition, usually in
//! memory that belongs to the worker, so that workers do not wait for each other. Events without a worker, such as a
//! connecting client or a broadcast, use counters that all threads share.

#[cfg_attr(not(feature = "metrics"), path = "no_durations.rs")]
mod durations;
pub(crate) mod filter;
mod level;
#[cfg_attr(not(feature = "metrics"), path = "no_metrics.rs")]
mod metrics;
mod observer;
mod peer;
pub(crate) mod story;
mod tally;
mod watch;

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};

#[cfg(feature = "metrics")]
pub(crate) use self::metrics::TOKEN_CUTOFF;
pub use self::metrics::note_broker_delay;
pub(crate) use self::metrics::{count_api_call, start_api_calls};
use durations::RecorderDetector;
pub(crate) use durations::{Histogram, RouteHistograms, Stopwatch};
pub(crate) use level::{enabled, log_at};
pub use observer::{ObservedConnect, ObservedJoin, ObservedLimit, ObservedPush, ObservedTerminate, Observer, Verdict};
pub(crate) use peer::{NamedClient, PeerIp, client_span, logged_id};
pub use tally::ChannelStats;
pub(crate) use tally::Tally;
pub(crate) use watch::{ConnectWatch, Watch, WatchedChannel};
use wingbeat_base::LogThrottle;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::Closed;
use wingbeat_transport::observer::Redaction;
use wingbeat_transport::workers::{ConnectionId, Turn, WorkerId, Workers};

/// The counters and observers of an endpoint.
#[derive(Default)]
pub(crate) struct Telemetry {
    observers: OnceLock<Box<[Arc<dyn Observer>]>>,
    /// Masks secrets in the log.
    pub(crate) redaction: Redaction,
    /// Whether the application has installed a metrics recorder. Only then are the durations of callbacks recorded in
    /// histograms.
    pub(crate) recorder: RecorderDetector,
    /// Limits the warnings about pushes that cannot be deserialized as the channel's `In` type.
    pub(crate) wrong_payloads: LogThrottle,
    /// Limits the warnings about failed broadcasts: while the broker is unreachable, each push of a client can cause
    /// such a warning.
    failed_broadcasts: LogThrottle,
    /// The counters of each worker. Not set before the endpoint has workers.
    tallies: OnceLock<Box<[Tally]>>,
    /// The counters for events without a worker.
    shared_tally: Tally,
    #[cfg(feature = "metrics")]
    published: parking_lot::Mutex<metrics::PublishedMetrics>,
}

impl Telemetry {
    pub(crate) fn new(redaction: Redaction) -> Self {
        Self { redaction, ..Self::default() }
    }

    /// Logs the error of a broadcast whose caller does not handle it, at most once a second.
    pub(crate) fn log_failed_broadcast(&self, topic: &Topic, event: &str, error: &dyn Display) {
        if let Some(suppressed) = self.failed_broadcasts.admit() {
            tracing::warn!(
                topic = topic.as_str(),
                event,
                error = error.to_string(),
                suppressed,
                "a broadcast did not reach all subscribers"
            );
        }
    }

    /// Sets the observers.
    pub(crate) fn set_observers(&self, observers: Vec<Arc<dyn Observer>>) {
        if !observers.is_empty() && self.observers.set(observers.into()).is_err() {
            unreachable!("an endpoint starts once");
        }
    }

    /// Creates the counters of the workers. Returns `false` if they exist already.
    pub(crate) fn start(&self, workers: &Workers) -> bool {
        let new = || workers.ids().map(|_| Tally::default()).collect();
        let is_first = self.tallies.get().is_none() && self.tallies.set(new()).is_ok();
        #[cfg(feature = "metrics")]
        if is_first {
            metrics::describe();
        }
        is_first
    }

    /// Installs two hooks on the worker that runs `turn`. They count the messages that it drops for slow clients, and
    /// publish the counters as metrics.
    pub(crate) fn watch(self: Arc<Self>, turn: &mut Turn) {
        let worker = turn.worker();
        #[cfg(feature = "metrics")]
        turn.at_publish({
            let telemetry = self.clone();
            move || telemetry.publish()
        });
        turn.at_drop(move |count| self.tally(worker).dropped.add(count));
    }

    /// The counters of `worker`.
    #[inline]
    pub(crate) fn tally(&self, worker: WorkerId) -> &Tally {
        self.tallies.get().and_then(|tallies| tallies.get(worker.index())).unwrap_or(&self.shared_tally)
    }

    /// The counters for events without a worker.
    pub(crate) fn shared_tally(&self) -> &Tally {
        &self.shared_tally
    }

    pub(crate) fn stats(&self) -> ChannelStats {
        let mut stats = self.shared_tally.read();
        if let Some(tallies) = self.tallies.get() {
            for tally in tallies {
                stats.add(&tally.read());
            }
        }
        stats
    }

    pub(crate) fn is_observed(&self) -> bool {
        self.observers.get().is_some()
    }

    /// Calls the observers, if there are any.
    #[inline]
    pub(crate) fn notify_observers(&self, notify: impl Fn(&dyn Observer)) {
        if let Some(observers) = self.observers.get() {
            for observer in observers {
                if catch_unwind(AssertUnwindSafe(|| notify(&**observer))).is_err() {
                    tracing::error!("an observer panicked");
                }
            }
        }
    }

    pub(crate) fn note_broadcast(&self, topic: &Topic, event: &str, payload: &Payload) {
        self.shared_tally.broadcasts.increment();
        self.notify_observers(|observer| observer.handle_broadcast(topic, event, payload));
    }

    /// Counts that a client has exceeded a rate limit, and reports it to the observers.
    pub(crate) fn note_limit(&self, limit: &ObservedLimit<'_>) {
        let tally = limit.connection.map_or(&self.shared_tally, |connection| self.tally(connection.worker()));
        let count = if limit.is_dry { &tally.would_limit } else { &tally.rate_limited };
        count.increment();
        self.notify_observers(|observer| observer.handle_limit(limit));
    }

    /// Counts that a client has disconnected, and reports it to the observers.
    pub(crate) fn note_disconnect(&self, connection: ConnectionId, closed: &Closed) {
        self.tally(connection.worker()).disconnects.increment();
        self.notify_observers(|observer| observer.handle_disconnect(connection, closed));
    }
}

impl std::fmt::Debug for Telemetry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Telemetry").field("is_observed", &self.is_observed()).finish_non_exhaustive()
    }
}
