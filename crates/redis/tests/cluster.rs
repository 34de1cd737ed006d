//! Runs the tests that all adapters share with a real Redis server: broadcasts between nodes, the log of topics with
//! history, and a server that stops and starts again. Also tests a large broadcast.

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::testing::{
    Server, a_log_appends_together_and_trims, a_log_keeps_its_order, a_log_outlives_a_restart,
    a_node_serves_alone_and_comes_back, histories_outlive_their_nodes,
};
use wingbeat_redis::Redis;
use wingbeat_testkit::PATIENCE;

use crate::node::Node;

#[tokio::test]
async fn ch_p13_p14_it_does_what_every_adapter_must() {
    let Some(server) = Server::redis("") else { return };
    adapter_suite(async |cluster: String, node: String| {
        Redis::connect(server.url()).with_cluster(cluster).with_node_name(node)
    })
    .await;
}

#[tokio::test]
async fn a_node_serves_alone_while_the_engine_is_away() {
    let Some(mut server) = Server::redis("") else { return };
    let url = server.url();
    a_node_serves_alone_and_comes_back(&mut server, || Redis::connect(&url)).await;
}

#[tokio::test]
async fn the_log_keeps_its_order() {
    let Some(server) = Server::redis("") else { return };
    a_log_keeps_its_order(|| Redis::connect(server.url())).await;
}

#[tokio::test]
async fn the_log_outlives_a_restart() {
    let Some(mut server) = Server::redis("") else { return };
    let url = server.url();
    a_log_outlives_a_restart(&mut server, || Redis::connect(&url)).await;
}

/// Valkey 9.1 garbles the answers of a connection that publishes 16 KiB or more to a channel that it subscribes to.
#[tokio::test]
async fn a_node_hears_others_after_a_large_broadcast_of_its_own() {
    let Some(server) = Server::redis("") else { return };
    let nodes = [(); 2].map(|()| Node::start(Redis::connect(server.url())));
    for (sender, receiver, bytes) in [(0, 1, 32 << 10), (1, 0, 1)] {
        let mut subscription = nodes[receiver].handle.subscribe("room:1");
        nodes[sender].handle.broadcast("room:1", "said", json!({ "text": "x".repeat(bytes) })).expect("a broadcast");
        timeout(PATIENCE, subscription.recv()).await.expect("a broadcast in time").expect("not ended").expect("no lag");
        assert_eq!(nodes[sender].log().bounds().await.expect("an answer").last, 0);
    }
}

#[tokio::test]
async fn a_new_node_has_the_histories_of_the_old_ones_under_load() {
    let Some(server) = Server::redis("") else { return };
    histories_outlive_their_nodes(|| Redis::connect(server.url())).await;
}

#[tokio::test]
async fn the_log_appends_together_and_trims() {
    let Some(server) = Server::redis("") else { return };
    a_log_appends_together_and_trims(Redis::connect(server.url())).await;
}
