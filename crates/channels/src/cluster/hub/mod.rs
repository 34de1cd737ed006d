//! An adapter for nodes in the same process, for tests with several nodes. It delivers an envelope on the thread that
//! sends it, so broadcasts keep their order, as [`Adapter`] requires.

mod leases;
mod shared_log;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use self::leases::{HubLeases, HubOwners};
use self::shared_log::{HubEntries, HubLog};
use super::adapter::{Adapter, AdapterError};
use super::inbound::Inbound;
use super::leases::Leases;
use super::shared_log::SharedLog;
use crate::history::LogLimits;

/// An in-memory broker that connects endpoints in the same process.
///
/// ```
/// use wingbeat_channels::pubsub::Hub;
/// use wingbeat_channels::{Config, Endpoint};
///
/// let hub = Hub::new();
/// let one = Endpoint::new(Config::new()).with_adapter(hub.node("one"));
/// let other = Endpoint::new(Config::new()).with_adapter(hub.node("other"));
/// ```
///
/// Give each endpoint its own [`node`](Self::node) as its adapter.
#[derive(Clone, Debug, Default)]
pub struct Hub {
    nodes: Arc<RwLock<HubInbounds>>,
    log: Arc<HubEntries>,
    owners: Arc<Mutex<HubOwners>>,
}

#[derive(Default)]
struct HubInbounds(BTreeMap<String, Inbound>);

impl fmt::Debug for HubInbounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Hub {
    /// Creates a hub with no nodes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the adapter for a node called `name`. The adapter is connected from the time its endpoint starts until
    /// it's shut down.
    #[must_use]
    pub fn node(&self, name: &str) -> HubNode {
        HubNode { hub: self.clone(), name: name.into(), is_connected: Arc::default() }
    }

    /// Simulates a broker that has lost its leases. The hub forgets all leases and their topics and starts a new
    /// [epoch](Leases::begin). The nodes stay connected, and the shared log keeps its entries.
    pub fn lose_leases(&self) {
        self.owners.lock().begin_epoch();
    }
}

/// The adapter that connects one node to a [`Hub`].
#[derive(Clone, Debug)]
pub struct HubNode {
    hub: Hub,
    name: Arc<str>,
    /// Whether this node is connected. The hub's map of nodes cannot show that, because another node may have the same
    /// name.
    is_connected: Arc<AtomicBool>,
}

impl HubNode {
    /// Delivers an envelope to all nodes for which `is_for` returns `true`.
    fn send_to_nodes(&self, is_for: impl Fn(&str) -> bool, envelope: &[u8]) -> Result<(), AdapterError> {
        let nodes = self.hub.nodes.read();
        if !self.is_connected.load(Ordering::Relaxed) {
            return Err(AdapterError::Closed);
        }
        for (_, inbound) in nodes.0.iter().filter(|(name, _)| is_for(name)) {
            // Ignore the error, because the receiving node logs it.
            let _ = inbound.deliver(envelope);
        }
        Ok(())
    }
}

impl Adapter for HubNode {
    fn node_name(&self) -> &str {
        &self.name
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        let mut nodes = self.hub.nodes.write();
        if nodes.0.contains_key(&*self.name) {
            return Err(AdapterError::NodeTaken(self.name.to_string()));
        }
        nodes.0.insert(self.name.to_string(), inbound);
        self.is_connected.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn broadcast(&self, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send_to_nodes(|name| *name != *self.name, &envelope)
    }

    fn direct_broadcast(&self, node: &str, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send_to_nodes(|name| name == node, &envelope)
    }

    fn shutdown(&self) {
        let mut nodes = self.hub.nodes.write();
        if self.is_connected.swap(false, Ordering::Relaxed) {
            nodes.0.remove(&*self.name);
            self.hub.log.wake();
        }
    }

    /// The hub's log applies the limit of size, but not the limit of age.
    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        let entries = self.hub.log.clone();
        let is_connected = self.is_connected.clone();
        Some(Arc::new(HubLog { entries, is_connected, max_bytes: limits.max_bytes.into() }))
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        let owners = self.hub.owners.clone();
        let node = self.name.clone();
        let is_connected = self.is_connected.clone();
        Some(Arc::new(HubLeases { owners, node, duration, is_connected }))
    }
}
