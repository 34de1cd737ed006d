//! Tests that a node fits into the limits of a NATS server and of its account, with only the permissions of the guide.

use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::stream::Config;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use serde_json::json;
use wingbeat_channels::pubsub::{Adapter as _, AdapterError, Claim, LogLimits, NewEntry, SharedLog};
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, eventually_async};

use crate::access::RIGHTS;
use crate::node::Node;
use crate::servers::cluster;
use crate::stream::operator;

const HOUR: Duration = Duration::from_hours(1);

/// An account with these settings. It has the user of the guide, and an operator who needs no login.
fn account(settings: &str) -> String {
    let account = RIGHTS.replace("authorization {", &format!("shop {{ {settings}"));
    format!("accounts {{ {} }}\nno_auth_user: operator", account.replace("[{", "[{ user: operator }, {"))
}

fn start(server: &Server) -> Node {
    Node::start(Nats::connect(server.url()).with_cluster("shop").with_user("shop", "secret"))
}

async fn reserved_bytes(server: &Server, stream: &str) -> i64 {
    operator(server).await.get_stream(stream).await.expect("a stream").cached_info().config.max_bytes
}

/// Like [`account`], but the user may read the limits.
fn readable_account(settings: &str) -> String {
    account(settings).replace("publish: [", "publish: [ \"$JS.API.INFO\"")
}

/// Opens the log as a node does that starts and needs 480 MiB in NATS. Then chooses the default share.
async fn open(node: &Node) -> Arc<dyn SharedLog> {
    let needed = 384 << 20;
    let log = node.adapter.log(LogLimits::new(HOUR, needed)).expect("it has a log");
    log.set_limits(None);
    eventually_async("the stream has a leader", async || log.bounds().await.is_ok()).await;
    let capacity = log.capacity().await.expect("an answer");
    let share = capacity.broker_bytes.map(|bytes| bytes / 2).or(capacity.log_bytes).unwrap_or(needed);
    log.set_limits(Some(LogLimits::new(HOUR, share.min(needed))));
    eventually_async("the limits are set", async || log.bounds().await.is_ok()).await;
    log
}

#[tokio::test]
async fn nodes_reserve_half_of_a_limit_or_of_a_grant_and_keep_it_through_restarts() {
    let folder = Folder::new("space");
    let of_server = format!("jetstream {{ max_file_store: 40MB, store_dir: {:?} }}\n", folder.join("store"));
    for (config, expected) in [
        (readable_account("jetstream { max_file: 40MB, max_bytes_required: true }"), (20 << 20) - 5),
        (readable_account("jetstream { disk_max_stream_bytes: 40MB }"), (20 << 20) - 5),
        (readable_account("jetstream { max_file: 1GB }"), 480 << 20),
        (of_server + &readable_account("jetstream: enabled"), 15 << 20),
        (account("jetstream { max_file: 40MB, max_bytes_required: true }"), 15 << 20),
        (account("jetstream { disk_max_stream_bytes: 40MB }"), 15 << 20),
        (account("jetstream { max_file: 500MB }"), 480 << 20),
    ] {
        let Some(server) = Server::nats(&config) else { return };
        for _ in 0..2 {
            let nodes = [(); 3].map(|()| start(&server));
            join_all(nodes.iter().map(open)).await;
            assert_eq!(reserved_bytes(&server, "wingbeat-shop").await, expected, "{config}");
        }
    }
}

#[tokio::test]
async fn a_chosen_size_may_exceed_half_and_a_smaller_one_waits_for_the_trim() {
    let Some(server) = Server::nats(&readable_account("jetstream { max_file: 40MB }")) else { return };
    let node = start(&server);
    let log = open(&node).await;
    log.set_limits(Some(LogLimits::new(HOUR, 24 << 20)));
    for id in 1..=3 {
        log.append(id, vec![0; 200_000].into()).await.expect("it is appended");
    }
    log.set_limits(Some(LogLimits::new(HOUR, 400_000)));
    for (first, expected) in [(1, 30 << 20), (3, 500_000)] {
        log.trim(first).await.expect("an answer");
        assert_eq!(log.bounds().await.expect("a log").first, first);
        assert_eq!(reserved_bytes(&server, "wingbeat-shop").await, expected);
    }
}

#[tokio::test]
async fn a_stream_that_cannot_grow_as_needed_grows_less_and_its_age_still_follows() {
    let Some(server) = Server::nats(&account("jetstream { max_file: 40MB }")) else { return };
    let node = start(&server);
    node.log(HOUR).bounds().await.expect("a log");
    for max_age in [2 * HOUR, 3 * HOUR] {
        let log = node.adapter.log(LogLimits::new(max_age, 384 << 20)).expect("it has a log");
        assert_eq!(log.capacity().await.expect("an answer").log_bytes, Some(12 << 20));
        let stream = operator(&server).await.get_stream("wingbeat-shop").await.expect("a stream");
        assert_eq!(stream.cached_info().config.max_age, max_age);
    }
}

#[tokio::test]
async fn all_replicas_together_reserve_at_most_half_of_the_account() {
    let limit = "jetstream { max_file: 120MB }";
    for (config, other_bytes, deploys, expected) in [
        (readable_account(limit), 0, [3, 3], (20 << 20) - 5..=20 << 20),
        (readable_account(limit), 0, [1, 3], (20 << 20) - 5..=20 << 20),
        // In these cases, the size depends on what the version of NATS reports and checks.
        (readable_account(limit), 28 << 20, [3, 3], 4 << 20..=6 << 20),
        (account(limit), 0, [3, 3], 4 << 20..=15 << 20),
    ] {
        let Some(servers) = cluster(|_| config.clone()) else { return };
        let operator = operator(&servers[0]).await;
        let other = Config { name: "other".into(), max_bytes: other_bytes, num_replicas: 3, ..Config::default() };
        eventually_async("the cluster is ready", async || operator.create_stream(other.clone()).await.is_ok()).await;
        for replicas in deploys {
            let nats = Nats::connect(servers[0].url()).with_cluster("shop").with_user("shop", "secret");
            open(&Node::start(nats.with_log_replicas(replicas))).await;
        }
        let stream = operator.get_stream("wingbeat-shop").await.expect("a stream");
        let Config { max_bytes, num_replicas, .. } = stream.cached_info().config;
        assert!(expected.contains(&max_bytes) && num_replicas == 3, "{num_replicas} x {max_bytes}, not {expected:?}");
    }
}

#[tokio::test]
async fn a_node_asks_for_no_more_than_it_needs_and_a_restart_changes_nothing() {
    for limit in ["40MB", "2GB"] {
        let Some(server) = Server::nats(&readable_account(&format!("jetstream {{ max_file: {limit} }}"))) else {
            return;
        };
        let operator = operator(&server).await;
        let mut updates = operator.client().subscribe("$JS.API.STREAM.UPDATE.*").await.expect("a subscription");
        operator.get_stream("none").await.expect_err("an answer, so NATS has the subscription");
        for _ in 0..2 {
            open(&start(&server)).await;
        }
        operator.client().publish("$JS.API.STREAM.UPDATE.end", "".into()).await.expect("it is sent");
        assert_eq!(updates.next().await.expect("a request").subject.as_str(), "$JS.API.STREAM.UPDATE.end");
    }
}

#[tokio::test]
async fn what_exceeds_the_max_payload_of_the_account_fails_at_once_and_alone() {
    let Some(server) = Server::nats(&account("jetstream: enabled, limits { max_payload: 64KB }")) else { return };
    let node = start(&server);
    assert_eq!(node.adapter.max_envelope_bytes(), 60 << 10);
    node.handle.broadcast("t", "e", json!({ "text": "x".repeat(60 << 10) })).expect_err("it is too large");
    let log = node.log(HOUR);
    let largest = log.capacity().await.expect("an answer").entry_bytes.expect("a limit");
    let entries = [largest, 64 << 10].map(|bytes| NewEntry::new(bytes as u64, vec![0; bytes].into()));
    assert_eq!(log.append_many(entries.to_vec()).await.expect("the first fits"), [true]);
    assert!(matches!(log.append_many(entries[1..].to_vec()).await, Err(AdapterError::TooLarge(_))));
}

#[tokio::test]
async fn the_log_works_with_a_short_duplicate_window() {
    let folder = Folder::new("window");
    let config =
        format!("jetstream {{ limits {{ duplicate_window: \"60s\" }}, store_dir: {:?} }}", folder.join("store"));
    let Some(server) = Server::nats(&config) else { return };
    Node::start(Nats::connect(server.url())).log(HOUR).append(1, "entry".into()).await.expect("it is appended");
}

#[tokio::test]
async fn an_account_that_others_have_filled_still_reads_and_trims() {
    let Some(server) = Server::nats(&account("jetstream { max_file: 4MB }")) else { return };
    let node = start(&server);
    let log = node.log(HOUR);
    let append = |id| log.append(id, vec![0; 200 << 10].into());
    for id in 1..=3 {
        append(id).await.expect("space");
    }
    let other = operator(&server).await;
    other.create_stream("other").await.expect("a stream");
    while other.publish("other", vec![0; 100 << 10].into()).await.expect("it is sent").await.is_ok() {}
    for _ in 0..5 {
        assert!(matches!(append(4).await, Err(AdapterError::BrokerFull(_))));
    }
    // NATS 2.9 answers before it removes the refused entry.
    eventually_async("the log ends at 3", async || log.bounds().await.expect("a log").last == 3).await;
    assert_eq!(log.read(2).await.expect("entries")[0].offset, 3);
    log.trim(3).await.expect("an answer");
    let entry = NewEntry::new(4, vec![0; 200 << 10].into());
    assert_eq!(log.append_many(vec![entry]).await.expect("space"), [true]);
}

#[tokio::test]
async fn the_stream_of_leases_grows_in_an_account_that_requires_a_size() {
    const STREAM: &str = "wingbeat_leases_default";
    let Some(server) = Server::nats(&account("jetstream { max_bytes_required: true }")) else { return };
    let node = Node::start(Nats::connect(server.url()));
    let leases = node.leases(HOUR);
    leases.begin(1).await.expect("a lease");
    let operator = operator(&server).await;
    let mut config = operator.get_stream(STREAM).await.expect("a stream").cached_info().config.clone();
    config.max_bytes /= 128;
    config.max_messages /= 128;
    operator.update_stream(config).await.expect("a stream that is full sooner");
    for room in 0..50 {
        assert!(matches!(leases.claim(1, &format!("room:{room}")).await.expect("space"), Claim::Granted { .. }));
    }
    assert!(leases.renew(1).await.expect("an answer"));
    assert_eq!(reserved_bytes(&server, STREAM).await, 64 << 10);
}
