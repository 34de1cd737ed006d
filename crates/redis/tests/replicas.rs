//! Tests with a primary and its replica, which change their roles while the nodes stay connected.

use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;

use crate::node::{Node, primary_and_replica, run, says, with_hello};

async fn fail_over([old, new]: &[Server; 2]) {
    run::<()>(old, "FAILOVER").expect("a failover starts");
    says(new, "ROLE", "master").await;
    says(old, "INFO replication", "no-failover").await;
}

fn connect([one, other]: &[Server; 2]) -> Node {
    Node::start(Redis::connect(format!("{},{}", one.url(), other.url())))
}

#[tokio::test]
async fn a_node_that_writes_no_key_follows_a_failover() {
    let Some(servers) = primary_and_replica("").await else { return };
    let node = connect(&servers);
    fail_over(&servers).await;
    node.reaches(&connect(&servers)).await;
}

#[tokio::test]
async fn the_log_goes_on_after_a_failover() {
    let Some(servers) = primary_and_replica("").await else { return };
    let node = connect(&servers);
    node.append(1).await;
    fail_over(&servers).await;
    for id in [1, 2] {
        node.append(id).await;
    }
    assert_eq!(node.last_offset().await, 2);
}

#[tokio::test]
async fn readonly_leads_to_the_primary_if_a_proxy_hides_the_role() {
    let Some(servers) = primary_and_replica("").await else { return };
    let urls = format!("{},{}", servers[1].url(), with_hello(&servers[0], "role", "master"));
    let node = Node::start(Redis::connect(urls));
    node.append(1).await;
    fail_over(&servers).await;
    node.append(2).await;
}
