//! Runs the tests that all adapters share through a Sentinel, and tests its failovers, logins and TLS.

use std::sync::LazyLock;

use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::testing::{
    HeldPort, Server, a_log_keeps_its_order, a_log_outlives_a_restart, a_node_serves_alone_and_comes_back,
};
use wingbeat_redis::Redis;
use wingbeat_testkit::{Folder, eventually_async};

use crate::leases::Owner;
use crate::node::{Node, certify, certify_as, host_and_port, primary_and_replica, run, says};

/// Starts a Sentinel that knows `primary` as `shop`.
fn sentinel(primary: &Server, config: &str) -> Server {
    let config = format!("sentinel monitor shop {} 1\n{config}", host_and_port(primary));
    Server::sentinel(&config).expect("it is the same program")
}

fn connect(sentinel: &Server) -> Redis {
    /// The port of the first Sentinel, which is down.
    static CLOSED: LazyLock<HeldPort> = LazyLock::new(HeldPort::take);

    Redis::connect(format!("redis://{},{}?sentinel=shop", CLOSED.address(), sentinel.url()))
}

#[tokio::test]
async fn it_does_what_every_adapter_must_under_load() {
    let Some(primary) = Server::redis("") else { return };
    let sentinel = sentinel(&primary, "");
    adapter_suite(async |cluster: String, node: String| connect(&sentinel).with_cluster(cluster).with_node_name(node))
        .await;
    a_log_keeps_its_order(|| connect(&sentinel)).await;
}

#[tokio::test]
async fn nodes_and_log_outlive_a_restart() {
    let Some(mut primary) = Server::redis("") else { return };
    let sentinel = sentinel(&primary, "");
    a_node_serves_alone_and_comes_back(&mut primary, || connect(&sentinel)).await;
    a_log_outlives_a_restart(&mut primary, || connect(&sentinel)).await;
}

#[tokio::test]
async fn nodes_follow_when_the_primary_dies() {
    let Some([mut primary, replica]) = primary_and_replica("").await else { return };
    let sentinel = sentinel(&primary, "sentinel failover-timeout shop 5000");
    let (node, other) = (Node::start(connect(&sentinel)), Node::start(connect(&sentinel)));
    let room = Owner::start(connect(&sentinel)).await;
    node.append(1).await;
    says(&replica, "XLEN wingbeat:{default}:log:entries", "1").await;
    says(&sentinel, "SENTINEL REPLICAS shop", "\"ok\"").await;
    primary.kill();
    // The short timeout is set only after the kill. Before that, the Sentinel could take a slow primary for a dead one.
    run::<()>(&sentinel, "SENTINEL SET shop down-after-milliseconds 2000").expect("it is allowed");
    node.append(2).await;
    node.reaches(&other).await;
    assert_eq!(other.last_offset().await, 2);
    room.expect_same_epoch().await;
}

#[tokio::test]
async fn a_planned_failover_keeps_the_leases() {
    let Some([primary, replica]) = primary_and_replica("").await else { return };
    let sentinel = sentinel(&primary, "");
    let room = Owner::start(connect(&sentinel)).await;
    says(&replica, "HKEYS wingbeat:{default}:leases", "room:1").await;
    eventually_async("a failover starts", async || run::<()>(&sentinel, "SENTINEL FAILOVER shop").ok()).await;
    says(&replica, "PUBSUB NUMSUB wingbeat:{default}:all", "int(1)").await;
    room.expect_same_epoch().await;
}

/// The old primary refuses to become a replica, like one that the Sentinel cannot reach.
#[tokio::test]
async fn a_node_leaves_a_primary_that_does_not_know_of_the_failover() {
    let Some([primary, replica]) = primary_and_replica("user default on nopass ~* &* +@all -slaveof -replicaof").await
    else {
        return;
    };
    let sentinel = sentinel(&primary, "");
    let node = Node::start(connect(&sentinel));
    assert!(node.adapter.is_connected());
    eventually_async("a failover starts", async || run::<()>(&sentinel, "SENTINEL FAILOVER shop").ok()).await;
    says(&replica, "ROLE", "master").await;
    node.reaches(&Node::start(Redis::connect(replica.url()))).await;
}

#[tokio::test]
async fn a_sentinel_has_no_password_or_that_of_redis() {
    // The permissions of docs/guide/redis.md.
    let user =
        "user shop on >secret ~wingbeat:{shop}:* resetchannels &wingbeat:{shop}:* +@all -@admin -@dangerous +info";
    let Some(primary) = Server::redis(&format!("requirepass other\n{user}")) else { return };
    for login in ["", "user default off\nuser shop on >secret &* +@all"] {
        let sentinel = sentinel(&primary, &format!("sentinel auth-pass shop other\n{login}"));
        let connect = |password| {
            let url = format!("redis://shop:{password}@{}/3?sentinel=shop", sentinel.address());
            Node::start(Redis::connect(url).with_cluster("shop"))
        };
        connect("secret").log().append(1, "entry".into()).await.expect("it is appended");
        assert!(!connect("wrong").adapter.is_connected());
    }
    let direct = Node::start(Redis::connect(format!("redis://:other@{}/3", primary.address())).with_cluster("shop"));
    assert_eq!(direct.last_offset().await, 1, "the log is in the database of the URL");
}

#[tokio::test]
async fn the_primary_has_the_tls_settings_of_the_sentinel() {
    let folder = Folder::new("sentinel");
    let (certificate, tls) = certify(&folder);
    let Some(primary) = Server::redis(&tls) else { return };
    let sentinel = sentinel(&primary, &tls);
    let adapter = Redis::connect(format!("rediss://{}?sentinel=shop", sentinel.address()));
    Node::start(adapter.with_root_certificates(certificate)).append(1).await;
}

#[tokio::test]
async fn a_primary_proves_its_address_or_the_host_of_the_url() {
    let folders = ["sentinel-by-name", "listed-primary"].map(Folder::new);
    let (of_sentinel, sentinel_tls) = certify_as(&folders[0], "localhost");
    for (name, is_accepted) in [("127.0.0.1", true), ("localhost", true), ("other.test", false), ("127.0.0.2", false)] {
        let (of_primary, tls) = certify_as(&folders[1], name);
        let Some(primary) = Server::redis(&tls) else { return };
        let sentinel = sentinel(&primary, &sentinel_tls);
        let both = [&of_sentinel, &of_primary].map(|path| std::fs::read_to_string(path).expect("a file")).concat();
        let url = format!("rediss://{}?sentinel=shop", sentinel.address().replace("127.0.0.1", "localhost"));
        let node = Node::start(Redis::connect(url).with_root_certificates(folders[0].write("both.pem", &both)));
        assert_eq!(node.adapter.is_connected(), is_accepted, "{name}");
    }
}
