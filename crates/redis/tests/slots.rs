//! Runs the tests that all adapters share with a Redis Cluster, and tests its failovers, a slot that moves, and TLS.

use std::path::Path;

use redis::TlsCertificates;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::testing::{HeldPort, Server, a_log_keeps_its_order};
use wingbeat_redis::{Redis, Routing};
use wingbeat_testkit::{Folder, eventually_async};

use crate::leases::Owner;
use crate::node::{Node, certify, certify_as, host_and_port, run, says};

pub(crate) const KEY: &str = "wingbeat:{default}:log:state";

/// The permissions of docs/guide/redis.md.
const USER: &str = "user shop on >secret ~wingbeat:{shop}:* resetchannels &wingbeat:{shop}:* +@all -@admin -@dangerous";

/// Starts a server of a Cluster, and returns it with the port on which the others reach it.
fn member(config: &str) -> Option<(Server, u16)> {
    let port = HeldPort::take();
    let bus = port.address().port();
    let cluster = format!("cluster-enabled yes\ncluster-port {bus}\ncluster-node-timeout 2000");
    Some((Server::redis(&format!("{cluster}\nrepl-diskless-sync-delay 0\n{USER}\n{config}"))?.holding([port]), bus))
}

/// Kills a server, and lets the others notice that within two seconds.
pub(crate) fn kill(server: &mut Server, others: [&Server; 3]) {
    server.kill();
    others.into_iter().for_each(|other| set_node_timeout(other, 2_000));
}

fn set_node_timeout(server: &Server, millis: u32) {
    run::<()>(server, &format!("CONFIG SET cluster-node-timeout {millis}")).expect("it is allowed");
}

pub(crate) fn id(server: &Server) -> String {
    run(server, "CLUSTER MYID").expect("an id")
}

/// Starts a Cluster. The first three servers are primaries, and the first has the slot of [`KEY`]. Any others are its
/// replicas.
pub(crate) async fn cluster<const N: usize>() -> Option<[Server; N]> {
    let members: Vec<_> = (0..N).map(|_| member("")).collect::<Option<_>>()?;
    for (index, (server, _)) in members.iter().enumerate() {
        run::<()>(server, &format!("CLUSTER SET-CONFIG-EPOCH {}", index + 1)).expect("an epoch");
    }
    for ((server, _), slots) in members.iter().zip(["2 16383", "0 0", "1 1"]) {
        run::<()>(server, &format!("CLUSTER ADDSLOTSRANGE {slots}")).expect("slots");
    }
    for (index, (server, _)) in members.iter().enumerate() {
        for (other, bus) in &members[..index] {
            run::<()>(server, &format!("CLUSTER MEET {} {bus}", host_and_port(other))).expect("they meet");
        }
    }
    let servers: Vec<_> = members.into_iter().map(|(server, _)| server).collect();
    for replica in &servers[3..] {
        let command = format!("CLUSTER REPLICATE {}", id(&servers[0]));
        eventually_async("a replica knows its primary", async || run::<()>(replica, &command).ok()).await;
        says(replica, "INFO replication", "master_link_status:up").await;
        for server in &servers {
            says(server, &format!("CLUSTER REPLICAS {}", id(&servers[0])), &id(replica)).await;
        }
    }
    for server in &servers {
        says(server, "CLUSTER INFO", "cluster_state:ok").await;
    }
    // The short node timeout was only needed to make the servers meet sooner. From now on it is long, so that no server
    // takes a slow server for a dead one.
    servers.iter().for_each(|server| set_node_timeout(server, 60_000));
    servers.try_into().ok()
}

#[tokio::test]
async fn it_does_what_every_adapter_must_under_load() {
    let Some([_owner, seed, _third]) = cluster().await else { return };
    let connect = || Redis::connect(seed.url());
    adapter_suite(async |cluster: String, node: String| connect().with_cluster(cluster).with_node_name(node)).await;
    a_log_keeps_its_order(|| connect().with_cluster("shop").with_user("shop", "secret")).await;
}

#[tokio::test]
async fn nodes_follow_when_the_only_server_in_their_url_dies() {
    let Some([mut owner, second, third, replica]) = cluster().await else { return };
    let [node, other] = [(); 2].map(|()| Node::start(Redis::connect(owner.url())));
    node.append(1).await;
    let room = Owner::start(Redis::connect(owner.url())).await;
    says(&replica, "INFO keyspace", "keys=5").await;
    kill(&mut owner, [&second, &third, &replica]);
    node.append(2).await;
    node.reaches(&other).await;
    assert_eq!(other.last_offset().await, 2);
    room.expect_same_epoch().await;
}

#[tokio::test]
async fn a_planned_failover_keeps_the_leases() {
    let Some([_owner, second, _third, replica]) = cluster().await else { return };
    let room = Owner::start(Redis::connect(second.url())).await;
    run::<()>(&replica, "CLUSTER FAILOVER").expect("the failover begins");
    says(&replica, "PUBSUB NUMSUB wingbeat:{default}:all", "int(1)").await;
    room.expect_same_epoch().await;
}

#[tokio::test]
async fn nodes_follow_a_slot_that_moves() {
    let Some([old, new, third]) = cluster().await else { return };
    let [node, idle] = [(); 2].map(|()| Node::start(Redis::connect(third.url())));
    node.append(1).await;
    let room = Owner::start(Redis::connect(third.url())).await;
    let slot: u16 = run(&old, &format!("CLUSTER KEYSLOT {KEY}")).expect("a slot");
    run::<()>(&new, &format!("CLUSTER SETSLOT {slot} IMPORTING {}", id(&old))).expect("it imports");
    run::<()>(&old, &format!("CLUSTER SETSLOT {slot} MIGRATING {}", id(&new))).expect("it migrates");
    let keys: Vec<String> = run(&old, &format!("CLUSTER GETKEYSINSLOT {slot} 100")).expect("keys");
    for key in keys {
        assert!(node.log().append(2, "entry".into()).await.is_err(), "the log waits for the rest of its keys");
        run::<()>(&old, &format!("MIGRATE {} {key} 0 5000", host_and_port(&new))).expect("a key moves");
    }
    node.reaches(&idle).await;
    for server in [&new, &old, &third] {
        run::<()>(server, &format!("CLUSTER SETSLOT {slot} NODE {}", id(&new))).expect("the slot has moved");
    }
    for id in [1, 2] {
        node.append(id).await;
    }
    assert_eq!(node.last_offset().await, 2);
    room.expect_same_epoch().await;
    // All three nodes move to the new server, even the idle node, which uses no key.
    says(&new, "PUBSUB NUMSUB wingbeat:{default}:all", "int(3)").await;
}

#[tokio::test]
async fn the_owner_has_the_tls_settings_of_the_url() {
    let folder = Folder::new("slots");
    let (certificate, tls) = certify(&folder);
    let Some((server, _)) = member(&format!("{tls}\ncluster-announce-ip 127.0.0.1")) else { return };
    let url = format!("rediss://{}", server.address());
    take_all_slots(&url, &certificate);
    Node::start(Redis::connect(url).with_root_certificates(certificate)).append(1).await;
}

#[tokio::test]
async fn an_owner_that_is_listed_by_address_may_prove_the_host_of_the_url() {
    let folder = Folder::new("slots-by-name");
    let (certificate, tls) = certify_as(&folder, "localhost");
    let Some((server, _)) = member(&format!("{tls}\ncluster-announce-ip 127.0.0.1")) else { return };
    let url = format!("rediss://{}", server.address().replace("127.0.0.1", "localhost"));
    take_all_slots(&url, &certificate);
    let connect = || Redis::connect(&url).with_root_certificates(&certificate).with_routing(Routing::ByTopic);
    let node = Node::start(connect());
    node.append(1).await;
    assert_eq!(node.log().read(0).await.expect("a connection").len(), 1);
    node.reaches(&Node::start(connect())).await;
}

fn take_all_slots(url: &str, certificate: &Path) {
    // The Redis library needs an installed provider for its own connections.
    let _ = (**wingbeat_tls::provider().unwrap()).clone().install_default();
    let tls = TlsCertificates { client_tls: None, root_cert: std::fs::read(certificate).ok() };
    let mut connection =
        redis::Client::build_with_tls(url, tls).and_then(|client| client.get_connection()).expect("TLS");
    redis::cmd("CLUSTER").arg("ADDSLOTSRANGE").arg(0).arg(16_383).exec(&mut connection).expect("slots");
}
