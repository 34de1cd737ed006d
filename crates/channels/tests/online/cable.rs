//! The connection of a node to a hub, which a test can cut.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use wingbeat_channels::pubsub::{Adapter, AdapterError, BoxFuture, Hub, HubNode, Inbound, Leases};

#[derive(Clone)]
pub(super) struct Cable {
    node: HubNode,
    pub(super) state: Arc<State>,
}

#[derive(Default)]
pub(super) struct State {
    inbound: OnceLock<Inbound>,
    /// Set alone, only the connection for messages counts as down, and the leases work.
    pub(super) is_cut: AtomicBool,
    /// The node seems connected, but all that it sends is lost, and a flush waits.
    pub(super) is_mute: AtomicBool,
    /// How long a flush takes.
    pub(super) round_trip: OnceLock<Duration>,
}

impl Cable {
    pub(super) fn new(hub: &Hub, node: usize) -> Self {
        Self { node: hub.node(&node.to_string()), state: Arc::default() }
    }

    pub(super) fn cut(&self) {
        self.state.is_cut.store(true, Relaxed);
        self.node.shutdown();
    }

    pub(super) fn mend(&self) {
        self.state.is_cut.store(false, Relaxed);
        self.node.start(self.state.inbound.get().unwrap().clone()).unwrap();
    }
}

impl Adapter for Cable {
    fn node_name(&self) -> &str {
        self.node.node_name()
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.node.start(self.state.inbound.get_or_init(|| inbound).clone())
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        if self.state.is_mute.load(Relaxed) { Ok(()) } else { self.node.broadcast(topic, envelope) }
    }

    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        if self.state.is_mute.load(Relaxed) { Ok(()) } else { self.node.direct_broadcast(node, topic, envelope) }
    }

    fn shutdown(&self) {
        self.node.shutdown();
    }

    /// This limit is so small that updates and copies of the list of online users need several envelopes.
    fn max_envelope_bytes(&self) -> usize {
        700
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        self.node.leases(duration)
    }

    fn is_connected(&self) -> bool {
        !self.state.is_cut.load(Relaxed)
    }

    fn flush(&self) -> BoxFuture<'_, ()> {
        if let Some(round_trip) = self.state.round_trip.get() {
            return Box::pin(tokio::time::sleep(*round_trip));
        }
        if self.state.is_mute.load(Relaxed) { Box::pin(std::future::pending()) } else { self.node.flush() }
    }
}
