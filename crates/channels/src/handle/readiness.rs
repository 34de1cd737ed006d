//! Whether a node is ready and alive, with the conditions that an application adds.

use std::fmt;

use parking_lot::Mutex;
use wingbeat_transport::workers::Workers;

use super::EndpointHandle;

/// The methods for health checks.
impl EndpointHandle {
    /// Whether a load balancer may send clients to this node. A node with an adapter becomes ready when it has:
    ///
    /// - connected to the broker, and learned the presences of the other nodes,
    /// - read the recent messages of topics with [history](crate::Endpoint::with_history), and
    /// - got its first lease, if it has rooms.
    ///
    /// With [online reports](crate::online), the node also needs a lease, and a copy of what other nodes have reported.
    /// Every node also waits for the [checks of the application](crate::Endpoint::with_ready_check).
    ///
    /// The node then stays ready until it [drains](crate::Running::drain), even while its [broker is
    /// unavailable](Self::is_broker_available). The only exception is the time in which it is not
    /// [alive](Self::is_alive).
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// use axum::{extract::State, http::StatusCode};
    ///
    /// async fn ready(State(endpoint): State<EndpointHandle>) -> StatusCode {
    ///     if endpoint.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
    /// }
    /// ```
    pub fn is_ready(&self) -> bool {
        let has_started = self.pubsub().cluster().is_none_or(|cluster| cluster.is_ready());
        let is_shutting_down = self.workers().is_some_and(Workers::is_shutting_down);
        has_started && self.ready_checks().have_succeeded() && !is_shutting_down && self.is_alive()
    }

    /// Whether all workers make progress. This is `false` while a callback or a task has blocked a worker for 5 s or
    /// more. Use it in a probe for liveness, because only a restart ends a deadlock. Unlike
    /// [`is_ready`](Self::is_ready), it is `true` during the start and the drain.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        !self.workers().is_some_and(Workers::is_any_stuck)
    }

    /// Waits until this node knows the recent messages of topics with [history](crate::Endpoint::with_history), and the
    /// presences of other nodes. Returns at once if it has no shared log.
    pub async fn ready(&self) {
        if self.pubsub().ready().await {
            self.services.presence.greeted().await;
        }
    }

    /// Whether broadcasts can reach other nodes at the moment. This is `false` while the adapter is disconnected. It is
    /// also `false` while the broker refuses the shared log of [histories](crate::Endpoint::with_history), or the lease
    /// for rooms or online reports. Without an adapter, it is `true`.
    ///
    /// Use it for alerts, not for a load balancer: all nodes lose their broker at the same time.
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
