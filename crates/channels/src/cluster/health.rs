//! The one answer to whether a node is ready, and whether its broker works. The probes, the metrics and
//! [`EndpointHandle`](crate::EndpointHandle) all get it from here.

use std::sync::{Arc, Weak};

use super::outbound::Cluster;

/// A part of a node that depends on the broker.
pub(crate) trait Health: Send + Sync + 'static {
    /// Whether the part has once had all that it needs to serve clients. The result must never return to `false`: all
    /// nodes lose their broker at the same time, so a load balancer would have no node left.
    fn has_been_ready(&self) -> bool;

    /// Whether the broker refuses the part now, or does not answer it.
    fn is_refused(&self) -> bool {
        false
    }
}

impl Cluster {
    /// Makes the node's health depend on `part`, for as long as it exists. Call this before the node can be ready.
    pub(crate) fn watch_health(&self, part: &Arc<impl Health>) {
        self.health.lock().push(Arc::downgrade(part) as Weak<dyn Health>);
    }

    /// Whether each part has been ready.
    pub(crate) fn is_ready(&self) -> bool {
        self.health.lock().iter().filter_map(Weak::upgrade).all(|part| part.has_been_ready())
    }

    /// Whether the adapter is connected, and the broker refuses no part.
    pub(crate) fn is_broker_available(&self) -> bool {
        let is_refused = self.health.lock().iter().filter_map(Weak::upgrade).any(|part| part.is_refused());
        self.adapter().is_connected() && !is_refused
    }
}
