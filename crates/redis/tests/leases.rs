//! Tests the stored form of leases, their permissions, and a Redis that loses them. The suite that all adapters share
//! tests the other rules of leases.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use wingbeat_channels::pubsub::{Adapter as _, Claim, Leases};
use wingbeat_channels::testing::epoch_suite;
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;
use wingbeat_testkit::eventually_async;

use crate::access::RIGHTS;
use crate::node::{Node, host_and_port, primary_and_replica, run, says};

const KEY: &str = "wingbeat:{default}:leases";

const TOPIC: &str = "room:1";

/// A node whose lease 1 owns [`TOPIC`].
pub(crate) struct Owner {
    leases: Arc<dyn Leases>,
    epoch: u64,
    generation: u64,
    _node: Node,
}

impl Owner {
    pub(crate) async fn start(adapter: Redis) -> Self {
        let node = Node::start(adapter.with_node_name("node a"));
        let leases = node.adapter.leases(Duration::from_mins(10)).expect("it has leases");
        let epoch = leases.begin(1).await.expect("a lease");
        Self { generation: take(&*leases, 1, TOPIC).await, leases, epoch, _node: node }
    }

    /// Checks that lease 1 has ended, and that the next lease gets a new epoch and a greater generation.
    async fn expect_new_epoch(&self) {
        let claim = eventually_async("Redis answers", async || self.leases.claim(1, "room:2").await.ok()).await;
        assert_eq!(claim, Claim::NoLease);
        assert!(!self.leases.renew(1).await.expect("an answer"));
        assert_ne!(self.leases.begin(2).await.expect("a lease"), self.epoch);
        assert!(take(&*self.leases, 2, TOPIC).await > self.generation);
    }

    pub(crate) async fn expect_same_epoch(&self) {
        assert!(eventually_async("Redis answers", async || self.leases.renew(1).await.ok()).await);
        assert_eq!(self.leases.begin(2).await.expect("a lease"), self.epoch);
        assert_eq!(self.leases.claim(2, TOPIC).await.expect("an answer"), Claim::Held { node: "node a".into() });
    }
}

async fn take(leases: &dyn Leases, lease: u64, topic: &str) -> u64 {
    match leases.claim(lease, topic).await {
        Ok(Claim::Granted { generation }) => generation,
        claim => panic!("expected to get {topic}, got {claim:?}"),
    }
}

fn fields(server: &Server) -> HashMap<String, String> {
    run(server, &format!("HGETALL {KEY}")).expect("a hash")
}

#[tokio::test]
async fn the_hash_keeps_its_form() {
    let Some(server) = Server::redis("") else { return };
    let _without_rooms = Node::start(Redis::connect(server.url()));
    assert_eq!(run::<u64>(&server, "DBSIZE"), Ok(0));
    let Owner { epoch, generation, .. } = Owner::start(Redis::connect(server.url())).await;
    assert_eq!(run::<Vec<String>>(&server, "KEYS *").expect("keys"), [KEY]);
    let fields = fields(&server);
    let deadline: u64 = fields["lease:0000000000000001"].replace(" node a", "").parse().expect("a time");
    assert!((epoch..=generation).contains(&(deadline - 600_000_000)), "{fields:?}");
    let expected = [
        ("epoch", epoch.to_string()),
        ("generation", generation.to_string()),
        ("cursor", fields["cursor"].parse::<u64>().expect("a cursor of HSCAN").to_string()),
        ("lease:0000000000000001", format!("{deadline} node a")),
        ("lease:0000000000000001:generation", generation.to_string()),
        ("topic:room:1", format!("0000000000000001 {generation}")),
    ];
    assert_eq!(fields, expected.map(|(field, value)| (field.to_owned(), value)).into());
}

#[tokio::test]
async fn generations_grow_if_the_clock_was_set_back() {
    let Some(server) = Server::redis("") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    let ahead = owner.generation + 3_600_000_000;
    run::<()>(&server, &format!("HSET {KEY} generation {ahead}")).expect("it is allowed");
    assert_eq!(take(&*owner.leases, 1, TOPIC).await, ahead + 1);
}

#[tokio::test]
async fn a_flush_or_a_restart_without_the_data_starts_an_epoch() {
    let Some(mut server) = Server::redis("") else { return };
    let url = server.url();
    let connect =
        async |cluster: String, node: String| Redis::connect(url.clone()).with_cluster(cluster).with_node_name(node);
    epoch_suite(connect, async |_| run(&server, "FLUSHALL").expect("it is allowed")).await;
    epoch_suite(connect, async |_| {
        server.kill();
        server.remove_files();
        server.start();
    })
    .await;
}

#[tokio::test]
async fn an_eviction_starts_an_epoch() {
    let Some(server) = Server::redis("maxmemory-policy allkeys-random") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    run::<()>(&server, "CONFIG SET maxmemory 1").expect("it is allowed");
    says(&server, "DBSIZE", "int(0)").await;
    run::<()>(&server, "CONFIG SET maxmemory 0").expect("it is allowed");
    owner.expect_new_epoch().await;
}

#[tokio::test]
async fn a_restart_with_the_data_keeps_the_leases() {
    let Some(mut server) = Server::redis("") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    server.kill();
    server.start();
    owner.expect_same_epoch().await;
}

#[tokio::test]
async fn a_planned_failover_keeps_the_leases() {
    let Some(servers) = primary_and_replica("").await else { return };
    let owner = Owner::start(Redis::connect(format!("{},{}", servers[0].url(), servers[1].url()))).await;
    for (old, new) in [(0, 1), (1, 0)] {
        eventually_async("a failover starts", async || run::<()>(&servers[old], "FAILOVER").ok()).await;
        says(&servers[new], "ROLE", "master").await;
        says(&servers[old], "INFO replication", "no-failover").await;
        owner.expect_same_epoch().await;
    }
}

#[tokio::test]
async fn a_lost_claim_ends_its_lease_and_no_other() {
    for claims_first in [false, true] {
        let Some(mut server) = Server::redis("appendonly no") else { return };
        let owner = Owner::start(Redis::connect(server.url())).await;
        let leases = &*owner.leases;
        leases.begin(2).await.expect("a lease");
        take(leases, 2, "kept").await;
        run::<()>(&server, "SAVE").expect("a snapshot");
        let lost = take(leases, 1, "lost").await;
        assert!(leases.renew(2).await.expect("an answer"));
        server.kill();
        server.start();
        assert!(eventually_async("Redis answers", async || leases.renew(2).await.ok()).await);
        assert!(take(leases, 2, "lost").await > lost);
        if claims_first {
            assert_eq!(leases.claim(1, "next").await.expect("an answer"), Claim::NoLease);
        }
        assert!(!leases.renew(1).await.expect("an answer"));
        assert!(take(leases, 2, TOPIC).await > owner.generation);
    }
}

#[tokio::test]
async fn after_a_restart_claims_wait_until_other_nodes_have_had_time_to_renew() {
    let Some(mut server) = Server::redis("") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    server.kill();
    let killed_at = std::time::Instant::now();
    server.start();
    assert!(eventually_async("Redis answers", async || owner.leases.renew(1).await.ok()).await);
    take(&*owner.leases, 1, "room:2").await;
    assert!(killed_at.elapsed() >= Duration::from_secs(2), "{:?}", killed_at.elapsed());
}

#[tokio::test]
async fn leases_work_in_a_full_redis() {
    let Some(server) = Server::redis("maxmemory 1\nmaxmemory-policy noeviction") else { return };
    assert_eq!(run::<()>(&server, "SET key value").expect_err("it is full").code(), Some("OOM"));
    let owner = Owner::start(Redis::connect(server.url())).await;
    owner.expect_same_epoch().await;
    owner.leases.release(TOPIC, owner.generation).await.expect("an answer");
    take(&*owner.leases, 2, TOPIC).await;
    owner.leases.end(2).await.expect("an answer");
}

#[tokio::test]
async fn a_redis_that_refuses_all_writes_fails_the_renewals_and_keeps_the_leases() {
    let Some(server) = Server::redis("") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    run::<()>(&server, "CONFIG SET min-replicas-to-write 1").expect("it is set");
    let error = owner.leases.renew(1).await.expect_err("no write");
    assert!(format!("{error:?}").contains("replicas"), "{error:?}");
    run::<()>(&server, "CONFIG SET min-replicas-to-write 0").expect("it is set");
    owner.expect_same_epoch().await;
}

/// The release `c077ef25` has stored no generation with a lease, and has named the server that started the hash.
#[tokio::test]
async fn a_stored_hash_without_the_generations_of_its_leases_opens() {
    let Some(server) = Server::redis("") else { return };
    let mut operator = redis::Client::open(server.url()).and_then(|client| client.get_connection()).expect("open");
    // Times are microseconds: the hash began in 2023, and the lease ends in 2223.
    let generation = 1_700_000_000_000_002;
    let stored = [
        ("server", "0123456789abcdef0123456789abcdef01234567 0000000000000000000000000000000000000000"),
        ("epoch", "1700000000000001"),
        ("generation", "1700000000000002"),
        ("cursor", "0"),
        ("lease:00000000000000aa", "8000000000000000 stored node"),
        ("topic:stored", "00000000000000aa 1700000000000002"),
    ];
    redis::cmd("HSET").arg(KEY).arg(&stored).exec(&mut operator).expect("it is allowed");

    let owner = Owner::start(Redis::connect(server.url())).await;
    assert_eq!(owner.epoch, 1_700_000_000_000_001);
    owner.expect_same_epoch().await;
    assert_eq!(owner.leases.claim(1, "stored").await.expect("an answer"), Claim::Held { node: "stored node".into() });
    owner.leases.release("stored", generation).await.expect("an answer");
    assert!(take(&*owner.leases, 1, "stored").await > generation);
}

#[tokio::test]
async fn a_reconnect_and_a_new_replica_keep_the_epoch() {
    let Some(server) = Server::redis("repl-diskless-sync-delay 0") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    let _replica = Server::redis(&format!("replicaof {}", host_and_port(&server)));
    says(&server, "INFO replication", "state=online").await;
    assert_ne!(run::<u64>(&server, "CLIENT KILL TYPE normal"), Ok(0));
    owner.expect_same_epoch().await;
}

#[tokio::test]
async fn renewals_remove_what_a_killed_node_has_left() {
    let Some(server) = Server::redis("") else { return };
    let owner = Owner::start(Redis::connect(server.url())).await;
    let kept = fields(&server).len();
    owner.leases.begin(3).await.expect("a lease");
    for number in 0..1_000 {
        take(&*owner.leases, 3, &format!("left:{number}")).await;
    }
    let mut operator = redis::Client::open(server.url()).and_then(|client| client.get_connection()).expect("open");
    redis::cmd("HSET").arg(&[KEY, "lease:0000000000000003", "1 overdue"]).exec(&mut operator).expect("it is allowed");
    for _ in 0..10 {
        assert!(owner.leases.renew(1).await.expect("an answer"));
    }
    assert_eq!(fields(&server).len(), kept);
    owner.expect_same_epoch().await;
}

#[tokio::test]
async fn the_rights_of_the_guide_are_enough_without_info() {
    let connect = |server: &Server| Redis::connect(server.url()).with_cluster("shop").with_user("shop", "secret");
    let Some(server) = Server::redis(RIGHTS) else { return };
    let owner = Owner::start(connect(&server)).await;
    owner.expect_same_epoch().await;
    owner.leases.release(TOPIC, owner.generation).await.expect("it is allowed");
    owner.leases.end(1).await.expect("it is allowed");
}

#[tokio::test]
async fn an_adapter_that_cannot_start_has_leases_that_say_why() {
    let leases = Redis::connect("redis://127.0.0.1").with_cluster("a.b").leases(Duration::from_secs(1));
    let error = leases.expect("it has leases").begin(1).await.expect_err("a wrong name");
    assert!(error.to_string().contains("expected a cluster name"), "{error}");
}
