//! Tests the stored form of leases, their permissions, and a NATS that loses them. The suite that all adapters share
//! tests the other rules of leases.

use std::assert_matches;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use async_nats::jetstream::stream::{Config, DiscardPolicy, StorageType, Stream};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use wingbeat_channels::pubsub::{Claim, Leases};
use wingbeat_channels::testing::epoch_suite;
use wingbeat_engine::testing::{Server, skip};
use wingbeat_nats::Nats;
use wingbeat_testkit::{Fault, FaultyProxy, Folder, eventually_async};

use crate::access::RIGHTS;
use crate::node::Node;
use crate::servers::cluster;
use crate::stream::operator;

const STREAM: &str = "wingbeat_leases_default";

const TOPIC: &str = "abc";

/// The duration of a lease that does not end during a test.
const LONG: Duration = Duration::from_mins(10);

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
        let epoch = eventually_async("JetStream is ready", async || leases.begin(1).await.ok()).await;
        Self { generation: take(&*leases, 1, TOPIC).await, leases, epoch, node }
    }

    /// Checks that lease 1 has ended, and that the next lease gets a new epoch and a greater generation.
    async fn expect_new_epoch(&self) {
        assert!(!eventually_async("NATS answers", async || self.leases.renew(1).await.ok()).await);
        assert_ne!(self.leases.begin(2).await.expect("a lease"), self.epoch);
        assert_eq!(self.leases.claim(1, TOPIC).await.expect("an answer"), Claim::NoLease);
        assert!(take(&*self.leases, 2, TOPIC).await > self.generation);
    }

    async fn expect_same_epoch(&self) {
        assert!(eventually_async("NATS answers", async || self.leases.renew(1).await.ok()).await);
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

/// The number of records whose subjects end with this filter.
async fn records_of(server: &Server, filter: &str) -> usize {
    let request = json!({ "subjects_filter": format!("wingbeat.default.leases.{filter}") });
    let info: Value = operator(server).await.request(format!("STREAM.INFO.{STREAM}"), &request).await.expect("info");
    info["state"]["subjects"].as_object().map_or(0, serde_json::Map::len)
}

/// Returns a `jetstream` block with this `limit`. The block replaces all of the server's JetStream settings, so it must
/// name a folder, too.
fn jetstream(folder: &Folder, limit: &str) -> String {
    format!("jetstream {{ store_dir: {:?}\n{limit}\n}}", folder.join("store"))
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a folder");
    for entry in fs::read_dir(from).expect("a folder").map(|entry| entry.expect("an entry")) {
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("a copy");
        }
    }
}

/// Runs `writes`, and then restores the server's earlier files, so that the writes are lost as in a power failure.
async fn lose(server: &mut Server, test: &str, writes: impl Future) {
    let folder = Folder::new(test);
    server.stop();
    copy(server.folder(), &folder.join("files"));
    server.start();
    writes.await;
    server.kill();
    server.remove_files();
    copy(&folder.join("files"), server.folder());
    server.start();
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
    // Rooms have stored generations that are the time of the topic's record. To be in order with those, a generation
    // must be later than the record of its claim, and earlier than the record of its release.
    let micros = async || {
        let time = SystemTime::from(read(topic).await.time).duration_since(SystemTime::UNIX_EPOCH);
        time.expect("a time").as_micros()
    };
    assert!(micros().await < generation.into());
    assert_eq!(records(&server).await, 4);
    leases.release(TOPIC, generation).await.expect("an answer");
    assert_eq!(read(topic).await.payload, r#"{"lease":0}"#);
    assert!(micros().await > generation.into());
}

#[tokio::test]
async fn nats_passes_the_suite_for_epochs() {
    let Some(server) = Server::nats("") else { return };
    let operator = operator(&server).await;
    let connect =
        async |cluster: String, node: String| Nats::connect(server.url()).with_cluster(cluster).with_node_name(node);
    let name = |cluster| format!("wingbeat_leases_{cluster}");
    epoch_suite(connect, async |cluster| {
        operator.delete_stream(name(cluster)).await.expect("it is allowed");
    })
    .await;
    epoch_suite(connect, async |cluster| {
        operator.get_stream(name(cluster)).await.expect("a stream").purge().await.expect("it is allowed");
    })
    .await;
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

/// NATS before 2.9.15 crashes at a read that arrives while another node creates the stream.
#[tokio::test]
async fn after_the_loss_of_the_stream_a_node_reads_nothing_before_the_first_record() {
    for loss in ["restart", "delete"] {
        let Some(mut server) = Server::nats("") else { return };
        if operator(&server).await.client().is_server_compatible(2, 9, 15) {
            return skip("needs a NATS before 2.9.15, which crashes at such a read");
        }
        let owner = Owner::start(Nats::connect(server.url())).await;
        if loss == "restart" {
            server.kill();
            server.remove_files();
            server.start();
            owner.node.reaches(&Node::start(Nats::connect(server.url()))).await;
        } else {
            operator(&server).await.delete_stream(STREAM).await.expect(loss);
            owner.leases.end(6).await.expect("the node learns of the loss");
        }
        let watcher = operator(&server).await.client();
        let mut reads = watcher.subscribe(format!("$JS.API.STREAM.MSG.GET.{STREAM}")).await.expect("a subscription");
        watcher.request("nobody", "".into()).await.expect_err("NATS has the subscription, and no responder");
        eventually_async("NATS answers", async || owner.leases.end(7).await.ok()).await;
        owner.expect_new_epoch().await;
        // The new lease is the first thing that a node looks for after it has written the epoch.
        let first = reads.next().await.expect("a read").payload;
        assert_eq!(first, r#"{"last_by_subj":"wingbeat.default.leases.lease.0000000000000002"}"#, "{loss}");
    }
}

#[tokio::test]
async fn a_restart_keeps_the_leases_without_a_memory_store() {
    let folder = Folder::new("no-memory-store");
    let Some(mut server) = Server::nats(&jetstream(&folder, "max_memory_store: 0")) else { return };
    let owner = Owner::start(Nats::connect(server.url())).await;
    for stop in [Server::stop, Server::kill] {
        let restart = tokio::task::spawn_blocking(move || {
            stop(&mut server);
            server.start();
            server
        });
        while !restart.is_finished() {
            assert!(owner.leases.renew(1).await.unwrap_or(true), "a server that stops has ended the lease");
            tokio::task::yield_now().await;
        }
        server = restart.await.expect("a restart");
        owner.expect_same_epoch().await;
    }
}

#[tokio::test]
async fn a_stream_in_memory_works_and_a_restart_starts_an_epoch() {
    for limit in ["", "max_file_store: 0"] {
        let folder = Folder::new("in-memory");
        let Some(mut server) = Server::nats(&jetstream(&folder, limit)) else { return };
        if limit.is_empty() {
            let of_an_earlier_release = Config {
                name: STREAM.into(),
                subjects: vec!["wingbeat.default.leases.>".into()],
                max_messages_per_subject: 1,
                discard: DiscardPolicy::New,
                storage: StorageType::Memory,
                ..Config::default()
            };
            operator(&server).await.create_stream(of_an_earlier_release).await.expect("a stream");
        }
        let owner = Owner::start(Nats::connect(server.url())).await;
        owner.expect_same_epoch().await;
        server.kill();
        server.start();
        owner.expect_new_epoch().await;
    }
}

#[tokio::test]
async fn a_lost_claim_ends_its_lease_and_no_other() {
    for next in ["renewal", "claim", "release"] {
        let Some(mut server) = Server::nats("") else { return };
        let owner = Owner::start(Nats::connect(server.url())).await;
        let other = Node::start(Nats::connect(server.url()).with_node_name("b"));
        let (leases, others) = (&owner.leases, other.leases(LONG));
        others.begin(2).await.expect("a lease");
        let mut lost = Claim::NoLease;
        let claim =
            async { lost = eventually_async("NATS answers", async || leases.claim(1, "lost").await.ok()).await };
        lose(&mut server, "lost-claim", claim).await;
        let Claim::Granted { generation } = lost else { panic!("expected a grant, got {lost:?}") };

        // The other node's claim reuses the sequence number of the lost record, and its further claims add later
        // records.
        let claim = eventually_async("NATS answers", async || others.claim(2, "lost").await.ok()).await;
        assert_matches!(claim, Claim::Granted { generation: new } if new > generation);
        join_all((0..10).map(async |number| take(&*others, 2, &format!("later:{number}")).await)).await;
        match next {
            "claim" => {
                let claim = eventually_async("NATS answers", async || leases.claim(1, "next").await.ok()).await;
                assert_eq!(claim, Claim::NoLease);
            }
            "release" => {
                // The node checks for lost writes only after `TRUST_WRITE` (1.5 s). A real power failure takes longer
                // than that.
                sleep(Duration::from_millis(1_500)).await;
                eventually_async("NATS answers", async || leases.release("lost", generation).await.ok()).await;
            }
            _ => {}
        }
        assert!(!eventually_async("NATS answers", async || leases.renew(1).await.ok()).await, "after a {next}");
        assert!(others.renew(2).await.expect("an answer"));
        assert_eq!(leases.begin(3).await.expect("a lease"), owner.epoch);
        assert_eq!(leases.claim(3, "lost").await.expect("an answer"), Claim::Held { node: "b".into() });
    }
}

#[tokio::test]
async fn a_renewal_whose_caller_has_gone_is_no_loss() {
    let Some(server) = Server::nats("") else { return };
    let owner = Owner::start(Nats::connect(server.url())).await;
    server.signal("STOP");
    timeout(Duration::from_millis(200), owner.leases.renew(1)).await.expect_err("no answer");
    server.signal("CONT");
    owner.expect_same_epoch().await;
}

/// Imitates the load of a real node, which keeps 256 claims or 64 releases in flight, and renews its lease every
/// second.
#[tokio::test]
async fn a_crowd_of_rooms_takes_few_requests_and_delays_no_renewal_in_time() {
    const ROOMS: usize = 2_000;
    let Some(server) = Server::nats("") else { return };
    let (killed, operator) = (Owner::start(Nats::connect(server.url())).await, operator(&server).await);
    let node = Node::start(Nats::connect(server.url()));
    let leases = node.leases(LONG);
    leases.begin(2).await.expect("a lease");
    let watcher = async_nats::connect(server.url()).await.expect("a connection");
    let mut requests = watcher.subscribe(">").await.expect("a subscription");
    watcher.flush().await.expect("NATS has it");
    // Checks the number of writes and reads for each room. The numbers are rounded, because renewals and the shared
    // writes of the lease add a few requests.
    let mut expect = async |step: &str, writes_and_reads: [usize; 2]| {
        watcher.publish("end", "".into()).await.expect("it is sent");
        let mut counts = [0, 0];
        while let Some(request) = requests.next().await.filter(|request| *request.subject != *"end") {
            counts[0] += usize::from(request.subject.starts_with("wingbeat.default.leases."));
            counts[1] += usize::from(request.subject.starts_with("$JS.API."));
        }
        assert_eq!(counts.map(|count| (count + ROOMS / 2) / ROOMS), writes_and_reads, "{step}: {counts:?}");
    };
    let topics = Vec::from_iter((0..ROOMS).map(|number| format!("room:{number}")));
    let take_all = async |leases: &dyn Leases, lease| {
        let claims = futures_util::stream::iter(&topics).map(|topic| take(leases, lease, topic));
        claims.buffered(256).collect::<Vec<_>>().await
    };
    let crowd = async {
        take_all(&*killed.leases, 1).await;
        expect("free rooms", [1, 0]).await;
        killed.leases.end(1).await.expect("an answer");
        let generations = take_all(&*leases, 2).await;
        expect("rooms of an ended lease", [1, 1]).await;
        let rooms = futures_util::stream::iter(topics.iter().zip(generations));
        let releases = rooms.map(|(topic, generation)| leases.release(topic, generation)).buffered(64);
        releases.for_each(async |released| released.expect("an answer")).await;
        expect("releases", [1, 0]).await;
    };
    let renew = async |leases: &dyn Leases, lease| {
        loop {
            let sent_at = Instant::now();
            assert!(leases.renew(lease).await.expect("an answer"));
            // A room survives 6 s without a renewal. On a busy machine, the requests that are queued before a renewal
            // can take 2 s.
            assert!(sent_at.elapsed() < Duration::from_secs(5), "a renewal has taken {:?}", sent_at.elapsed());
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = crowd => {}
        _ = renew(&*leases, 2) => {}
    }

    let (sweeper, since) = (node.leases(Duration::from_secs(10)), Instant::now());
    sweeper.begin(3).await.expect("a lease");
    let swept = async {
        while operator.get_stream(STREAM).await.expect("a stream").cached_info().state.messages > 10 {
            assert!(since.elapsed() < Duration::from_mins(2), "the sweep does not end");
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = swept => {}
        _ = renew(&*sweeper, 3) => {}
    }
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
async fn a_node_removes_the_records_of_its_releases() {
    let Some(server) = Server::nats("") else { return };
    let node = Node::start(Nats::connect(server.url()));
    let leases = node.leases(Duration::from_secs(5));
    leases.begin(1).await.expect("a lease");
    // The first renewal starts a sweep. That sweep covers only the records so far, so it cannot remove the records that
    // this test writes next.
    assert!(leases.renew(1).await.expect("an answer"));
    for topic in ["released", "taken again"] {
        leases.release(topic, take(&*leases, 1, topic).await).await.expect("an answer");
    }
    take(&*leases, 1, "taken again").await;
    eventually_async("the record is removed", async || {
        assert!(leases.renew(1).await.expect("an answer"));
        (records_of(&server, "topic.*").await == 1).then_some(())
    })
    .await;
    leases.begin(2).await.expect("a lease");
    assert!(matches!(leases.claim(2, "taken again").await, Ok(Claim::Held { .. })));
}

/// One removal after the other would take 40 s, which is longer than a test waits.
#[tokio::test]
async fn a_distant_node_keeps_up_with_its_releases() {
    let Some(server) = Server::nats("") else { return };
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(Duration::from_millis(200)));
    let node = Node::start(Nats::connect(link.reroute(&server.url())));
    let leases = node.leases(Duration::from_secs(10));
    eventually_async("JetStream is ready", async || leases.begin(1).await.ok()).await;
    // This starts the sweep, which cannot remove the later records.
    assert!(leases.renew(1).await.expect("an answer"));
    // On a busy machine, a request to a distant NATS can time out.
    let release = async |topic: String| {
        let claim = eventually_async("NATS answers", async || leases.claim(1, &topic).await.ok()).await;
        let Claim::Granted { generation } = claim else { panic!("expected to get {topic}, got {claim:?}") };
        eventually_async("NATS answers", async || leases.release(&topic, generation).await.ok()).await;
    };
    join_all((0..100).map(|number| release(number.to_string()))).await;
    eventually_async("the records are removed", async || {
        assert!(leases.renew(1).await.expect("an answer"));
        (records_of(&server, "topic.*").await == 0).then_some(())
    })
    .await;
}

#[tokio::test]
async fn killed_nodes_leave_no_records() {
    let Some(server) = Server::nats("") else { return };
    let owner = Owner::start(Nats::connect(server.url())).await;
    owner.leases.release("released", take(&*owner.leases, 1, "released").await).await.expect("an answer");
    owner.leases.begin(3).await.expect("a lease");
    join_all((0..20).map(async |number| take(&*owner.leases, 3, &format!("left:{number}")).await)).await;
    // Beginning lease 3 again shortens it to 1 µs. So the lease cannot expire before it has claimed its topics, but is
    // expired from now on.
    owner.node.leases(Duration::from_micros(1)).begin(3).await.expect("a lease");
    let mut lease = 10;
    eventually_async("the records are removed", async || {
        // The first renewal of a node starts a sweep.
        let leases = owner.node.leases(Duration::from_secs(1));
        lease += 1;
        leases.begin(lease).await.expect("a lease");
        leases.renew(lease).await.expect("an answer");
        let left = [records_of(&server, "topic.*").await, records_of(&server, "lease.0000000000000003").await];
        (left == [1, 0]).then_some(())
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

#[tokio::test]
async fn the_leases_have_a_connection_of_their_own_if_nats_allows_it() {
    for max_connections in [1, 2] {
        let Some(server) = Server::nats(&format!("max_connections: {max_connections}")) else { return };
        let owner = Owner::start(Nats::connect(server.url())).await;
        owner.expect_same_epoch().await;
        assert!(async_nats::connect(server.url()).await.is_err(), "the node has {max_connections} connections");
    }
}
