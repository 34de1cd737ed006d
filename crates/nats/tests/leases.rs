//! Tests the stored form of leases, their permissions, and a NATS that loses them. The suite for all adapters has their
//! other rules.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_nats::jetstream::stream::{Config, Stream};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use wingbeat_channels::pubsub::{Claim, Leases};
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;

use crate::access::RIGHTS;
use crate::node::{Node, eventually};
use crate::servers::cluster;
use crate::stream::operator;

const STREAM: &str = "wingbeat_leases_default";

const TOPIC: &str = "abc";

/// The duration of a lease that does not end during a test.
const LONG: Duration = Duration::from_secs(600);

/// A node whose lease 1 owns [`TOPIC`].
struct Owner {
    leases: Arc<dyn Leases>,
    epoch: u64,
    generation: u64,
    node: Node,
}

impl Owner {
    async fn start(adapter: Nats) -> Self {
        let node = Node::start(adapter.with_node_name("a"));
        let leases = node.leases(LONG);
        let epoch = eventually("JetStream is ready", async || leases.begin(1).await.ok()).await;
        Self { generation: take(&*leases, 1, TOPIC).await, leases, epoch, node }
    }

    /// Checks that the lease has ended with its epoch, and that the generations of the next one are greater.
    async fn expect_new_epoch(&self) {
        assert!(!eventually("NATS answers", async || self.leases.renew(1).await.ok()).await);
        assert_ne!(self.leases.begin(2).await.expect("a lease"), self.epoch);
        assert_eq!(self.leases.claim(1, TOPIC).await.expect("an answer"), Claim::NoLease);
        assert!(take(&*self.leases, 2, TOPIC).await > self.generation);
    }

    async fn expect_same_epoch(&self) {
        assert!(eventually("NATS answers", async || self.leases.renew(1).await.ok()).await);
        assert_eq!(self.leases.begin(2).await.expect("a lease"), self.epoch);
        assert_eq!(self.leases.claim(2, TOPIC).await.expect("an answer"), Claim::Held { node: "a".into() });
    }
}

async fn take(leases: &dyn Leases, lease: u64, topic: &str) -> u64 {
    match leases.claim(lease, topic).await {
        Ok(Claim::Granted { generation }) => generation,
        claim => panic!("expected to get {topic}, got {claim:?}"),
    }
}

async fn stream(server: &Server) -> Stream {
    operator(server).await.get_stream(STREAM).await.expect("a stream")
}

async fn records(server: &Server) -> u64 {
    stream(server).await.cached_info().state.messages
}

#[tokio::test]
async fn the_records_keep_their_form() {
    let Some(server) = Server::nats("") else { return };
    let _without_rooms = Node::start(Nats::connect(server.url()));
    assert_eq!(operator(&server).await.stream_names().count().await, 0);
    let Owner { leases, epoch, generation, node: _node } = Owner::start(Nats::connect(server.url())).await;
    leases.end(0xab).await.expect("an answer");
    let stream = stream(&server).await;
    let read = async |subject: &str| {
        stream.get_last_raw_message_by_subject(&format!("wingbeat.default.leases.{subject}")).await.expect(subject)
    };
    let topic = "topic.ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    for (subject, expected) in [
        ("epoch", epoch.to_string()),
        ("lease.0000000000000001", format!(r#"{{"node":"a","epoch":{epoch},"duration_micros":600000000}}"#)),
        ("lease.00000000000000ab", "null".to_owned()),
        (topic, r#"{"lease":1}"#.to_owned()),
    ] {
        assert_eq!(read(subject).await.payload, expected);
    }
    let time = SystemTime::from(read(topic).await.time).duration_since(SystemTime::UNIX_EPOCH).expect("a time");
    assert_eq!(time.as_micros(), generation.into());
    assert_eq!(records(&server).await, 4);
}

#[tokio::test]
async fn a_deleted_or_purged_stream_starts_an_epoch() {
    for loss in ["delete", "purge", "purge all but the lease"] {
        let Some(server) = Server::nats("") else { return };
        let owner = Owner::start(Nats::connect(server.url())).await;
        assert!(owner.leases.renew(1).await.expect("an answer"));
        match loss {
            "delete" => drop(operator(&server).await.delete_stream(STREAM).await.expect(loss)),
            "purge" => drop(stream(&server).await.purge().await.expect(loss)),
            _ => drop(stream(&server).await.purge().keep(1).await.expect(loss)),
        }
        owner.expect_new_epoch().await;
    }
}

#[tokio::test]
async fn a_restart_of_a_single_server_starts_an_epoch() {
    let Some(mut server) = Server::nats("") else { return };
    let owner = Owner::start(Nats::connect(server.url())).await;
    server.kill();
    server.start();
    owner.expect_new_epoch().await;
}

#[tokio::test]
async fn three_replicas_grant_a_topic_once_and_keep_the_epoch_without_their_leader() {
    let Some(mut servers) = cluster(|_| String::new()) else { return };
    let urls = servers.each_ref().map(Server::url);
    let owner = Owner::start(Nats::connect(urls.join(",")).with_log_replicas(3)).await;
    let nodes = urls.map(|url| Node::start(Nats::connect(url)));
    let rivals = Vec::from_iter(nodes.iter().map(|node| node.leases(LONG)).zip(10..));
    for (leases, lease) in &rivals {
        assert_eq!(leases.begin(*lease).await.expect("a lease"), owner.epoch);
    }
    let mut last = 0;
    for _ in 0..50 {
        let claims = join_all(rivals.iter().map(|(leases, lease)| leases.claim(*lease, "wanted"))).await;
        let mut claims = Vec::from_iter(claims.into_iter().map(|claim| claim.expect("an answer")));
        claims.retain(|claim| !matches!(claim, Claim::Held { .. }));
        let [Claim::Granted { generation }] = claims[..] else { panic!("expected one owner, got {claims:?}") };
        assert!(generation > std::mem::replace(&mut last, generation));
        owner.leases.release("wanted", generation).await.expect("an answer");
    }
    let leader = stream(&servers[0]).await.cached_info().cluster.clone().and_then(|cluster| cluster.leader);
    servers[leader.expect("a leader")[1..].parse::<usize>().expect("its index")].kill();
    owner.expect_same_epoch().await;
}

#[tokio::test]
async fn releases_and_killed_nodes_leave_no_records() {
    let Some(server) = Server::nats("") else { return };
    let owner = Owner::start(Nats::connect(server.url())).await;
    let kept = records(&server).await;
    owner.leases.release("released", take(&*owner.leases, 1, "released").await).await.expect("an answer");
    assert_eq!(records(&server).await, kept);

    owner.leases.begin(3).await.expect("a lease");
    join_all((0..20).map(async |number| take(&*owner.leases, 3, &format!("left:{number}")).await)).await;
    // This replaces the duration, so the lease cannot end before it has its topics, and is overdue afterwards.
    owner.node.leases(Duration::from_micros(1)).begin(3).await.expect("a lease");
    eventually("the records are removed", async || {
        // The first renewal of a node starts a sweep. This duration sets only its pace: the lease keeps its own.
        assert!(owner.node.leases(Duration::from_millis(100)).renew(1).await.expect("an answer"));
        (records(&server).await == kept).then_some(())
    })
    .await;
    owner.expect_same_epoch().await;
}

#[tokio::test]
async fn the_rights_of_the_guide_are_enough() {
    let for_rooms = r#""$JS.API.STREAM.*.wingbeat_leases_shop", "$JS.API.STREAM.MSG.GET.wingbeat_leases_shop""#;
    let rights = RIGHTS.replace("publish: [", &format!("publish: [{for_rooms}"));
    let Some(server) = Server::nats(&rights) else { return };
    let owner = Owner::start(Nats::connect(server.url()).with_cluster("shop").with_user("shop", "secret")).await;
    owner.expect_same_epoch().await;
    owner.leases.release(TOPIC, owner.generation).await.expect("it is allowed");
    owner.leases.end(1).await.expect("it is allowed");
}

#[tokio::test]
async fn an_error_names_what_nats_lacks() {
    let refusal = async |server: &Server| {
        let node = Node::start(Nats::connect(server.url()));
        node.leases(LONG).begin(1).await.expect_err("no lease").to_string()
    };
    let Some(server) = Server::nats("jetstream: false") else { return };
    let error = refusal(&server).await;
    assert!(error.contains("rooms need JetStream"), "{error}");

    let Some(server) = Server::nats("") else { return };
    let config = Config { name: STREAM.into(), max_age: LONG, ..Config::default() };
    operator(&server).await.create_stream(config).await.expect("a stream");
    let error = refusal(&server).await;
    assert!(error.contains("expected no max_age"), "{error}");
}
