//! Whether a node is ready and alive, with the conditions that an application adds.

use std::fmt;

use parking_lot::Mutex;
use wingbeat_transport::workers::Workers;

use super::EndpointHandle;

/// The methods for health checks.
impl EndpointHandle {
    /// Returns `true` if this node is ready to receive clients from a load balancer.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// use axum::{extract::State, http::StatusCode};
    ///
    /// async fn ready(State(endpoint): State<EndpointHandle>) -> StatusCode {
    ///     if endpoint.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
    /// }
    /// ```
    ///
    /// Every node waits for your [ready checks](crate::Endpoint::with_ready_check). A node with an adapter also waits
    /// until it has:
    ///
    /// - connected to the broker and received the other nodes' presences
    /// - read the recent messages of topics with [history](crate::Endpoint::with_history)
    /// - acquired its first lease, if it has rooms
    /// - acquired a lease and a copy of what other nodes have reported, if it has [online reports](crate::online)
    ///
    /// The node then stays ready until it [drains](crate::Running::drain), even if its
    /// [broker becomes unavailable](Self::is_broker_available). The only exception is that a node isn't ready while
    /// [`is_alive`](Self::is_alive) returns `false`.
    pub fn is_ready(&self) -> bool {
        let has_started = self.pubsub().cluster().is_none_or(|cluster| cluster.is_ready());
        let is_shutting_down = self.workers().is_some_and(Workers::is_shutting_down);
        has_started && self.ready_checks().have_succeeded() && !is_shutting_down && self.is_alive()
    }

    /// Returns `true` if all workers are making progress, and `false` while a callback or task has been blocking a
    /// worker for 5 seconds or more.
    ///
    /// Use this method in a liveness probe, because only a restart can end a deadlock. Unlike
    /// [`is_ready`](Self::is_ready), it returns `true` during startup and during a drain.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        !self.workers().is_some_and(Workers::is_any_stuck)
    }

    /// Waits until this node has received the recent messages of topics with [history](crate::Endpoint::with_history)
    /// and the other nodes' presences. Returns immediately if the node has no shared log.
    pub async fn ready(&self) {
        if self.pubsub().ready().await {
            self.services.presence.greeted().await;
        }
    }

    /// Returns `true` if broadcasts can currently reach other nodes, or if the endpoint has no adapter.
    ///
    /// Returns `false` while the adapter is disconnected. It also returns `false` while the broker rejects the shared
    /// log for [histories](crate::Endpoint::with_history), or the lease for rooms or online reports.
    ///
    /// Use this method for alerts. Don't use it for a load balancer's health check, because all nodes lose their broker
    /// at the same time.
    pub fn is_broker_available(&self) -> bool {
        self.pubsub().cluster().is_none_or(|cluster| cluster.is_broker_available())
    }

    pub(crate) fn ready_checks(&self) -> &ReadyChecks {
        &self.services.ready_checks
    }
}

/// The checks that have not succeeded yet.
#[derive(Default)]
pub(crate) struct ReadyChecks(Mutex<Vec<Box<dyn Fn() -> bool + Send>>>);

impl ReadyChecks {
    pub(crate) fn add(&self, check: impl Fn() -> bool + Send + 'static) {
        self.0.lock().push(Box::new(check));
    }

    /// Whether each check has succeeded, now or in an earlier call.
    fn have_succeeded(&self) -> bool {
        let mut checks = self.0.lock();
        checks.retain(|check| !check());
        checks.is_empty()
    }
}

impl fmt::Debug for ReadyChecks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadyChecks").finish_non_exhaustive()
    }
}
