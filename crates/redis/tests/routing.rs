//! Tests routing by topic with real Redis servers: one server, and the shards of a Redis Cluster.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::TopicKey;
use wingbeat_engine::testing::{
    Server, a_node_receives_only_its_topics, topics_are_subscribed_again, topics_keep_their_order_with_other_broadcasts,
};
use wingbeat_redis::{Redis, Routing};
use wingbeat_testkit::{PATIENCE, eventually_async};

use crate::access::RIGHTS;
use crate::leases::Owner;
use crate::node::{Node, run, says};
use crate::slots::{KEY, cluster, id, kill};

fn by_topic(url: &str) -> Redis {
    Redis::connect(url).with_routing(Routing::ByTopic)
}

/// The channel of the topic that `Node::reaches` uses.
fn sharded_channel() -> String {
    channel_of("room:1")
}

fn channel_of(topic: &str) -> String {
    let key = TopicKey::of(topic).to_string();
    format!("wingbeat:default:{{{}}}:{key}", &key[..2])
}

/// Gives the slot of `name`, which has no keys, to the first of the primaries.
fn move_slot(name: &str, primaries: [&Server; 3]) {
    let slot: u16 = run(primaries[0], &format!("CLUSTER KEYSLOT {name}")).expect("a slot");
    let owner = id(primaries[0]);
    // The new owner raises its epoch first. Otherwise a heartbeat of the old owner, with a greater epoch, would take
    // the slot back.
    run::<String>(primaries[0], "CLUSTER BUMPEPOCH").expect("its claim is the newest");
    for server in primaries {
        run::<()>(server, &format!("CLUSTER SETSLOT {slot} NODE {owner}")).expect("the slot has moved");
    }
}

/// The ids of the connections on which nodes get the broadcasts to all nodes. They change when a node reconnects.
fn subscribers(primary: &Server) -> BTreeSet<String> {
    let clients: String = run(primary, "CLIENT LIST TYPE pubsub").expect("clients");
    let lines = clients.lines().filter(|line| line.contains(" sub=2 "));
    lines.map(|line| line[..line.find(' ').expect("an id")].to_owned()).collect()
}

async fn nodes_leave(server: &Server) {
    let has_left = async || (!run::<String>(server, "CLIENT LIST").ok()?.contains(" resp=3")).then_some(());
    eventually_async("the nodes close their connections", has_left).await;
}

/// Starts a Cluster whose first server the nodes need only for their topics. The last server is its replica.
async fn cluster_with_the_log_on_the_second() -> Option<[Server; 4]> {
    let [shard, primary, third, replica] = cluster().await?;
    move_slot(KEY, [&primary, &shard, &third]);
    let slot: u16 = run(&primary, &format!("CLUSTER KEYSLOT {KEY}")).expect("a slot");
    eventually_async("the replica knows of the move", async || {
        let nodes: String = run(&replica, "CLUSTER NODES").ok()?;
        nodes.lines().any(|line| line.starts_with(&id(&primary)) && line.ends_with(&format!(" {slot}"))).then_some(())
    })
    .await;
    Some([shard, primary, third, replica])
}

#[tokio::test]
async fn it_does_what_every_adapter_must_under_load() {
    let Some(server) = Server::redis("") else { return };
    adapter_suite(async |cluster: String, node: String| {
        by_topic(&server.url()).with_cluster(cluster).with_node_name(node)
    })
    .await;
    topics_keep_their_order_with_other_broadcasts(|| by_topic(&server.url())).await;
}

#[tokio::test]
async fn a_node_receives_only_its_topics_with_the_rights_of_the_guide() {
    let Some(server) = Server::redis(RIGHTS) else { return };
    let connect = || Redis::connect(server.url()).with_cluster("shop").with_user("shop", "secret");
    a_node_receives_only_its_topics(|routing| connect().with_routing(routing)).await;
}

#[tokio::test]
async fn topics_are_subscribed_again_after_a_restart() {
    let Some(mut server) = Server::redis("") else { return };
    let url = server.url();
    topics_are_subscribed_again(&mut server, || by_topic(&url)).await;
}

#[tokio::test]
async fn topics_spread_over_the_shards_of_a_cluster_under_load() {
    let Some([first, second, third]) = cluster().await else { return };
    for group in 0..=255 {
        match group % 3 {
            0 => move_slot(&format!("{group:02x}"), [&second, &first, &third]),
            1 => move_slot(&format!("{group:02x}"), [&third, &first, &second]),
            _ => {}
        }
    }
    let connect = || by_topic(&second.url());
    adapter_suite(async |cluster: String, node: String| connect().with_cluster(cluster).with_node_name(node)).await;

    let connect = || connect().with_cluster("shop").with_user("shop", "secret");
    assert!(!Node::start(connect()).adapter.is_connected(), "the channels of topics need a permission of their own");
    for server in [&first, &second, &third] {
        run::<()>(server, "ACL SETUSER shop &wingbeat:shop:*").expect("a permission");
    }
    a_node_receives_only_its_topics(|routing| connect().with_routing(routing)).await;

    let node = Node::start(by_topic(&first.url()));
    let counts = || {
        let channels =
            |server| run::<Vec<String>>(server, "PUBSUB SHARDCHANNELS wingbeat:default:*").expect("channels");
        [&first, &second, &third].map(|server| channels(server).len())
    };
    node.adapter.flush().await;
    let before = counts();
    let subscriptions = Vec::from_iter((0..300).map(|number| node.handle.subscribe(format!("room:{number}"))));
    node.adapter.flush().await;
    assert!(counts().iter().all(|count| *count > 70), "{:?}", counts());
    drop(subscriptions);
    node.adapter.flush().await;
    assert!(counts() == before && node.adapter.is_connected(), "{:?}", counts());
}

#[tokio::test]
async fn a_topic_follows_its_slot_without_a_reconnect() {
    let Some([old, new, third]) = cluster().await else { return };
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
    let _member = node.handle.subscribe("room:1");
    other.reaches(&node).await;
    let before = subscribers(&old);
    move_slot(&sharded_channel(), [&new, &old, &third]);
    says(&new, &format!("PUBSUB SHARDNUMSUB {}", sharded_channel()), "int(1)").await;
    other.reaches(&node).await;
    assert_eq!((before.len(), subscribers(&old)), (2, before));
}

#[tokio::test]
async fn topics_follow_the_failover_of_their_shard() {
    let Some([mut shard, primary, third, replica]) = cluster_with_the_log_on_the_second().await else { return };
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
    let _member = node.handle.subscribe("room:1");
    other.reaches(&node).await;
    kill(&mut shard, [&primary, &third, &replica]);
    says(&replica, &format!("PUBSUB SHARDNUMSUB {}", sharded_channel()), "int(1)").await;
    other.reaches(&node).await;
}

#[tokio::test]
async fn a_shard_that_is_down_affects_only_its_topics() {
    for comeback in ["restart", "failover"] {
        let Some([mut shard, primary, third, replica]) = cluster_with_the_log_on_the_second().await else { return };
        move_slot(&channel_of("elsewhere"), [&third, &shard, &primary]);
        let slot: u16 = run(&third, &format!("CLUSTER KEYSLOT {}", channel_of("elsewhere"))).expect("a slot");
        says(&replica, "CLUSTER NODES", &format!(" 1 {slot}")).await;
        let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
        let room = Owner::start(by_topic(&third.url())).await;
        let [mut member, mut elsewhere] = ["room:1", "elsewhere"].map(|topic| node.handle.subscribe(topic));
        node.adapter.flush().await;
        let before = subscribers(&primary);

        shard.kill();
        let say = |topic: &str, event| other.handle.broadcast(topic, event, json!({}));
        eventually_async("a broadcast is refused", async || say("room:1", "lost").err()).await;
        assert!(other.adapter.is_topic_down("room:1") && !other.adapter.is_topic_down("elsewhere"));
        say("elsewhere", "said").expect("a broadcast");
        other.handle.direct_broadcast(node.adapter.node_name(), "room:1", "direct", json!({})).expect("a broadcast");
        for (subscription, event) in [(&mut elsewhere, "said"), (&mut member, "direct")] {
            assert_eq!(
                timeout(PATIENCE, subscription.recv()).await.expect(event).expect("not ended").expect("no lag").event(),
                event
            );
        }
        let joined = node.adapter.subscribe("joined meanwhile").expect("a round");
        timeout(PATIENCE, joined).await.expect("a join does not wait for the shard").expect("no refusal");
        room.expect_same_epoch().await;
        let late = Node::start(by_topic(&third.url()));
        assert!(late.adapter.is_connected(), "a node starts while the shard is down");

        let back = if comeback == "restart" {
            shard.start();
            &shard
        } else {
            run::<()>(&replica, "CLUSTER FAILOVER TAKEOVER").expect("a failover");
            &replica
        };
        for topic in ["room:1", "joined meanwhile"] {
            says(back, &format!("PUBSUB SHARDNUMSUB {}", channel_of(topic)), "int(1)").await;
        }
        other.reaches(&node).await;
        assert!(before.len() == 3 && subscribers(&primary).is_superset(&before), "a node has reconnected");
    }
}

#[tokio::test]
async fn a_shard_that_hangs_delays_other_broadcasts_once_in_time() {
    let Some([shard, primary, third, _replica]) = cluster_with_the_log_on_the_second().await else { return };
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
    let _member = node.handle.subscribe("room:1");
    other.reaches(&node).await;
    let (before, mut direct) = (subscribers(&primary), node.handle.subscribe("direct"));
    shard.signal("STOP");
    // A wait for the frozen shard takes 2 s. Only the first round may include such a wait.
    for (limit, is_accepted) in [(4_000, true), (2_000, false), (2_000, false)] {
        let since = Instant::now();
        assert_eq!(other.handle.broadcast("room:1", "lost", json!({})).is_ok(), is_accepted);
        other.adapter.flush().await;
        assert!(other.adapter.is_topic_down("room:1"), "a flush has ended before the loss was known");
        other.handle.direct_broadcast(node.adapter.node_name(), "direct", "said", json!({})).expect("a broadcast");
        timeout(PATIENCE, direct.recv()).await.expect("a direct broadcast").expect("not ended").expect("no lag");
        assert!(since.elapsed() < Duration::from_millis(limit), "it has taken {:?}", since.elapsed());
    }
    shard.signal("CONT");
    eventually_async("the shard is back", async || !other.adapter.is_topic_down("room:1")).await;
    other.reaches(&node).await;
    assert_eq!(subscribers(&primary), before);
}

#[tokio::test]
async fn topics_follow_a_planned_failover() {
    let Some([shard, _primary, third, replica]) = cluster_with_the_log_on_the_second().await else { return };
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
    let _member = node.handle.subscribe("room:1");
    other.reaches(&node).await;
    run::<()>(&replica, "CLUSTER FAILOVER").expect("the failover begins");
    says(&replica, &format!("PUBSUB SHARDNUMSUB {}", sharded_channel()), "int(1)").await;
    other.reaches(&node).await;
    nodes_leave(&shard).await;
}

#[tokio::test]
async fn a_leave_while_its_slot_moves_causes_no_reconnect() {
    let Some([old, new, third]) = cluster().await else { return };
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
    let member = node.handle.subscribe("room:1");
    node.adapter.flush().await;
    let before = subscribers(&old);
    let slot: u16 = run(&old, &format!("CLUSTER KEYSLOT {}", sharded_channel())).expect("a slot");
    // After the pause, the server gives the slot away, and then runs the node's `SUNSUBSCRIBE`.
    let commands = format!("CLIENT PAUSE 1000\r\nCLUSTER SETSLOT {slot} NODE {}\r\n", id(&new));
    let mut operator = TcpStream::connect(old.address()).expect("a connection");
    operator.write_all(commands.as_bytes()).expect("it is sent");
    operator.read_exact(&mut [0; 5]).expect("the pause begins");
    drop(member);
    node.adapter.flush().await;
    move_slot(&sharded_channel(), [&new, &old, &third]);
    other.reaches(&node).await;
    assert_eq!((before.len(), subscribers(&old)), (2, before));
}

#[tokio::test]
async fn nodes_leave_a_server_without_slots_without_a_reconnect() {
    let Some([primary, mut emptied, third]) = cluster().await else { return };
    // A server that has become a replica would refuse the last `CLUSTER SETSLOT`.
    run::<()>(&emptied, "CONFIG SET cluster-allow-replica-migration no").expect("it stays a primary");
    move_slot(&sharded_channel(), [&emptied, &primary, &third]);
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&third.url())));
    let _member = node.handle.subscribe("room:1");
    other.reaches(&node).await;
    let before = subscribers(&primary);
    // The primary must know the epoch of the last move, to choose a greater one.
    says(&primary, "CLUSTER INFO", "cluster_current_epoch:4").await;
    // The server `emptied` loses both its slots: the slot of the topic, and slot 0, which the empty name hashes to. The
    // node `other` sends nothing meanwhile, so no `MOVED` tells it of the move.
    for name in [&sharded_channel(), ""] {
        move_slot(name, [&primary, &emptied, &third]);
    }
    nodes_leave(&emptied).await;
    emptied.kill();
    other.reaches(&node).await;
    assert_eq!((before.len(), subscribers(&primary)), (2, before));
}
