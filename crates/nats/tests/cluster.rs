//! Runs the tests that all adapters share with a real NATS server: broadcasts between nodes, the log of topics with
//! history, and a server that stops and starts again. Also tests the largest message that a server accepts.

use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::testing::{
    Server, a_log_keeps_its_order, a_log_outlives_a_restart, a_node_serves_alone_and_comes_back,
    histories_outlive_their_nodes,
};
use wingbeat_nats::Nats;

use crate::node::Node;

#[tokio::test]
async fn it_does_what_every_adapter_must() {
    let Some(server) = Server::nats("") else { return };
    adapter_suite(async |cluster: String, node: String| {
        Nats::connect(server.url()).with_cluster(cluster).with_node_name(node)
    })
    .await;
}

#[tokio::test]
async fn a_node_serves_alone_while_the_engine_is_away() {
    let Some(mut server) = Server::nats("") else { return };
    let url = server.url();
    a_node_serves_alone_and_comes_back(&mut server, || Nats::connect(&url)).await;
}

#[tokio::test]
async fn the_log_keeps_its_order() {
    let Some(server) = Server::nats("") else { return };
    a_log_keeps_its_order(|| Nats::connect(server.url())).await;
}

#[tokio::test]
async fn the_log_outlives_a_restart() {
    let Some(mut server) = Server::nats("") else { return };
    let url = server.url();
    a_log_outlives_a_restart(&mut server, || Nats::connect(&url)).await;
}

#[tokio::test]
async fn messages_are_no_larger_than_the_server_accepts() {
    let Some(server) = Server::nats("max_payload: 8192") else { return };
    let connect = |bytes| Node::start(Nats::connect(server.url()).with_max_envelope_bytes(bytes));
    let (one, other) = (connect(4_096), connect(4_096));
    let mut subscription = other.handle.subscribe("room:1");
    // The broadcasts are queued faster than they are sent, so the adapter packs several into one NATS message.
    for n in 0..100 {
        let payload = json!({ "n": n, "text": "x".repeat(3_000) });
        one.handle.broadcast("room:1", "said", payload).expect("a broadcast");
    }
    for n in 0..100 {
        let received = timeout(Duration::from_secs(30), subscription.recv()).await;
        let broadcast = received.expect("a broadcast in time").expect("not ended").expect("no lag");
        let payload: serde_json::Value = broadcast.payload().parse().expect("JSON");
        assert_eq!(payload["n"], n);
    }
    assert_eq!(connect(4_097).adapter.max_envelope_bytes(), 4_096, "4 KiB are for the headers");
}

#[tokio::test]
async fn a_new_node_has_the_histories_of_the_old_ones_under_load() {
    let Some(server) = Server::nats("") else { return };
    histories_outlive_their_nodes(|| Nats::connect(server.url())).await;
}
