//! Tests the leases of an adapter that has a connection of its own for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use wingbeat_channels::pubsub::{Adapter, AdapterError, Hub, HubNode, Inbound, Leases};
use wingbeat_channels::{Config, Endpoint, hooks, not_found};

/// An adapter whose leases work even while its connection for messages is down.
struct TwoConnections {
    node: HubNode,
    has_messages: AtomicBool,
}

impl Adapter for TwoConnections {
    fn node_name(&self) -> &str {
        self.node.node_name()
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.node.start(inbound)
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.node.broadcast(topic, envelope)
    }

    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.node.direct_broadcast(node, topic, envelope)
    }

    fn shutdown(&self) {
        self.node.shutdown();
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        self.node.leases(duration)
    }

    fn is_connected(&self) -> bool {
        self.has_messages.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn a_node_that_others_cannot_reach_keeps_no_lease() {
    let adapter = Arc::new(TwoConnections { node: Hub::new().node("a"), has_messages: true.into() });
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint = Endpoint::new(config).with_adapter(adapter.clone());
    let handle = endpoint.handle();
    let _running = endpoint.start(not_found()).unwrap();
    let leases = hooks::leases(&handle).unwrap();
    leases.begin(1).await.unwrap();
    adapter.has_messages.store(false, Ordering::Relaxed);
    assert!(leases.renew(1).await.is_err() && leases.claim(1, "room").await.is_err() && leases.begin(2).await.is_err());
    leases.end(1).await.expect("it can still free its rooms");
}
