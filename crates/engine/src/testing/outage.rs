//! A test with a broker that stops and starts again: meanwhile each node serves its own clients, and reports that other
//! nodes miss its broadcasts.

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter, AdapterError, BroadcastError};
use wingbeat_channels::{EndpointHandle, Subscription};

use super::{AdapterNode, Server, TIMEOUT};

const TOPIC: &str = "outage:1";

fn broadcast(handle: &EndpointHandle, n: u32) -> Result<(), BroadcastError> {
    handle.broadcast(TOPIC, "said", json!({ "n": n }))
}

pub(super) async fn recv(subscription: &mut Subscription) -> u64 {
    let broadcast =
        timeout(TIMEOUT, subscription.recv()).await.expect("a broadcast in time").expect("not ended").expect("no lag");
    let payload: serde_json::Value = broadcast.payload().parse().expect("JSON");
    payload["n"].as_u64().expect("a number")
}

/// Kills the broker of two nodes, starts it again, and checks which broadcasts the nodes receive.
///
/// # Panics
/// If a node stops serving, does not report that other nodes miss its broadcasts, or does not reconnect.
pub async fn a_node_serves_alone_and_comes_back<A: Adapter>(server: &mut Server, connect: impl Fn() -> A) {
    let one = AdapterNode::start(connect());
    let other = AdapterNode::start(connect());
    let mut subscriptions = [one.subscribe(TOPIC).await, other.subscribe(TOPIC).await];
    broadcast(&one.handle, 1).expect("a broadcast");
    for subscription in &mut subscriptions {
        assert_eq!(recv(subscription).await, 1);
    }
    server.kill();
    for node in [&one, &other] {
        node.connected(false).await;
    }
    let refused = broadcast(&one.handle, 2);
    assert!(matches!(refused, Err(BroadcastError::Adapter(AdapterError::Engine(_)))), "{refused:?}");
    assert_eq!(recv(&mut subscriptions[0]).await, 2, "its own node hears the broadcast");
    timeout(TIMEOUT, one.adapter.flush()).await.expect("nothing can be flushed, so nothing is waited for");
    // A node that starts without a broker also serves.
    let late = AdapterNode::start(connect());
    assert!(!late.adapter.is_connected());
    broadcast(&late.handle, 3).expect_err("nobody else can hear it");

    server.start();
    for node in [&one, &other, &late] {
        node.connected(true).await;
    }
    broadcast(&late.handle, 4).expect("a broadcast");
    broadcast(&late.handle, 5).expect("a broadcast");
    for subscription in &mut subscriptions {
        assert_eq!([recv(subscription).await, recv(subscription).await], [4, 5]);
    }
    // A node that shuts down still sends what it has accepted.
    broadcast(&one.handle, 6).expect("a broadcast");
    one.adapter.shutdown();
    assert_eq!(recv(&mut subscriptions[1]).await, 6);
    one.connected(false).await;
}
