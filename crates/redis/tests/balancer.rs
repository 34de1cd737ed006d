//! Tests with a primary and its replica behind one address, as with a service of Kubernetes that selects both.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::{Config, Endpoint, History, not_found};
use wingbeat_engine::hooks::{DistantLink, HeldPort};
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;
use wingbeat_testkit::PATIENCE;

use crate::node::{Node, primary_and_replica, run, says};

/// Returns the URL of a proxy that passes each connection to the next of `servers`, in a circle.
fn balancer(servers: &[&Server]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("redis://{}", listener.local_addr().expect("it listens"));
    let addresses = Vec::from_iter(servers.iter().map(|server| server.address()));
    thread::spawn(move || {
        for (node, address) in listener.incoming().zip(addresses.iter().cycle()) {
            let node = node?;
            let server = TcpStream::connect(address)?;
            for (mut from, mut to) in [(node.try_clone()?, server.try_clone()?), (server, node)] {
                to.set_nodelay(true)?;
                thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut to);
                    to.shutdown(Shutdown::Both)
                });
            }
        }
        io::Result::Ok(())
    });
    url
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
    let url = balancer(&[&primary, &replica]);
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
                let broadcast = timeout(PATIENCE, subscription.recv()).await.expect("it arrives").expect("no lag");
                assert_eq!(broadcast.event(), event);
            }
        }
    }
}

#[tokio::test]
async fn each_connection_finds_the_primary_among_many_replicas() {
    let Some([primary, replica]) = primary_and_replica("").await else { return };
    let _closed = cut_off(&replica);
    let url = balancer(&[&replica, &replica, &replica, &primary]);
    for (id, urls) in (1..).zip([format!("{url}/1"), format!("{url}/2,{}", replica.url())]) {
        let node = Node::start(Redis::connect(urls));
        node.append(id).await;
        assert_eq!(node.log().read(0).await.expect("a connection").len(), 1);
        Node::start(Redis::connect(primary.url())).reaches(&node).await;
    }
}

/// In a failover, both servers can be primaries for a moment.
#[tokio::test]
async fn a_node_leaves_a_former_primary_on_which_it_only_subscribes() {
    let (Some(one), Some(other)) = (Server::redis(""), Server::redis("")) else { return };
    let node = Node::start(Redis::connect(balancer(&[&one, &other])));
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
    let distant = DistantLink::start(&replica, Duration::from_millis(20));
    let promoted = balancer(&[[&replica; 2].as_slice(), &[&primary; 20]].concat());
    let node = Node::start(Redis::connect(format!("{},{promoted}", distant.url())));
    node.append(1).await;
    assert!(distant.count("HELLO") < 32, "{} greetings of the replica", distant.count("HELLO"));
}
