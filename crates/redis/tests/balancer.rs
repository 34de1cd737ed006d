//! Tests with a primary and its replica behind one address, as with a service of Kubernetes that selects both.

use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::{Config, Endpoint, History, not_found};
use wingbeat_engine::testing::{HeldPort, Server};
use wingbeat_redis::Redis;
use wingbeat_testkit::{Fault, FaultyProxy, PATIENCE};

use crate::node::{Node, primary_and_replica, run, says};

/// Returns a proxy that passes each connection to the next of `servers`, in a circle, and its URL.
fn balancer(servers: &[&Server]) -> (FaultyProxy, String) {
    let proxy = FaultyProxy::balance(servers.iter().map(|server| server.address()), Fault::None);
    let url = format!("redis://{}", proxy.address());
    (proxy, url)
}

/// Makes `server` the replica of a primary that it cannot reach.
fn cut_off(server: &Server) -> HeldPort {
    let closed = HeldPort::take();
    run::<()>(server, &format!("REPLICAOF 127.0.0.1 {}", closed.address().port())).expect("it is allowed");
    closed
}

#[tokio::test]
async fn ten_nodes_deliver_every_broadcast_although_the_replica_is_cut_off() {
    let Some([primary, replica]) = primary_and_replica("").await else { return };
    let (_balancer, url) = balancer(&[&primary, &replica]);
    let mut nodes = Vec::new();
    let mut running = Vec::new();
    for _ in 0..10 {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint = Endpoint::new(config).with_history("kept", History::new()).with_adapter(Redis::connect(&url));
        nodes.push(endpoint.handle());
        running.push(endpoint.start(not_found()).expect("it starts"));
    }
    for node in &nodes {
        timeout(PATIENCE, node.ready()).await.expect("each node gets ready");
    }
    let _closed = cut_off(&replica);
    for topic in ["plain", "kept"] {
        let mut subscriptions = Vec::from_iter(nodes.iter().map(|node| node.subscribe(topic)));
        for (number, node) in nodes.iter().enumerate() {
            let event = format!("from {number}");
            node.broadcast(topic, &event, json!({})).expect("a broadcast");
            for subscription in &mut subscriptions {
                let broadcast = timeout(PATIENCE, subscription.recv())
                    .await
                    .expect("it arrives")
                    .expect("not ended")
                    .expect("no lag");
                assert_eq!(broadcast.event(), event);
            }
        }
    }
}

#[tokio::test]
async fn each_connection_finds_the_primary_among_many_replicas() {
    let Some([primary, replica]) = primary_and_replica("").await else { return };
    let _closed = cut_off(&replica);
    let (_balancer, url) = balancer(&[&replica, &replica, &replica, &primary]);
    for (id, urls) in (1..).zip([format!("{url}/1"), format!("{url}/2,{}/2", replica.url())]) {
        let node = Node::start(Redis::connect(urls));
        node.append(id).await;
        assert_eq!(node.log().read(0).await.expect("a connection").len(), 1);
        Node::start(Redis::connect(format!("{}/{id}", primary.url()))).reaches(&node).await;
    }
}

/// In a failover, both servers can be primaries for a moment.
#[tokio::test]
async fn a_node_leaves_a_former_primary_on_which_it_only_subscribes() {
    let (Some(one), Some(other)) = (Server::redis(""), Server::redis("")) else { return };
    let (_balancer, url) = balancer(&[&one, &other]);
    let node = Node::start(Redis::connect(url));
    assert!(node.adapter.is_connected());
    let channels: Vec<String> = run(&one, "PUBSUB CHANNELS").expect("a list");
    let [old, new] = if channels.is_empty() { [other, one] } else { [one, other] };
    let _closed = cut_off(&old);
    says(&new, "PUBSUB NUMSUB wingbeat:{default}:all", "int(1)").await;
}

/// The last address leads to a replica for the first connections, and then to the primary.
#[tokio::test]
async fn a_promoted_server_does_not_wait_until_the_other_replicas_are_given_up_in_time() {
    let Some([primary, replica]) = primary_and_replica("").await else { return };
    let distant = FaultyProxy::spawn(replica.address(), Fault::Distance(Duration::from_millis(20)));
    let (_balancer, promoted) = balancer(&[[&replica; 2].as_slice(), &[&primary; 20]].concat());
    let node = Node::start(Redis::connect(format!("{},{promoted}", distant.reroute(&replica.url()))));
    node.append(1).await;
    assert!(distant.count("HELLO") < 32, "{} greetings of the replica", distant.count("HELLO"));
}
