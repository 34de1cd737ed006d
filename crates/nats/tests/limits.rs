//! Tests that a node fits into the limits of a NATS server and of its account, with only the permissions of the guide.

use std::time::Duration;

use serde_json::json;
use wingbeat_channels::pubsub::{Adapter as _, AdapterError, Claim, LogLimits, NewEntry};
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, eventually_async};

use crate::access::RIGHTS;
use crate::node::Node;
use crate::stream::operator;

const HOUR: Duration = Duration::from_secs(3_600);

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

#[tokio::test]
async fn nodes_find_the_space_of_the_stream_and_reserve_half_until_they_choose() {
    let folder = Folder::new("space");
    let of_server = format!("jetstream {{ max_file_store: 40MB, store_dir: {:?} }}\n", folder.join("store"));
    for config in [
        account("jetstream { max_file: 40MB, max_bytes_required: true }"),
        account("jetstream { disk_max_stream_bytes: 42MB }"),
        of_server + &account("jetstream: enabled"),
    ] {
        let Some(server) = Server::nats(&config) else { return };
        let node = start(&server);
        let logs = [384, 100].map(|mib| node.adapter.log(LogLimits::new(HOUR, mib << 20)).expect("it has a log"));
        for log in &logs {
            log.set_limits(None);
            assert_eq!(log.capacity().await.expect("an answer").broker_bytes, Some((32 << 20) - 4), "{config}");
            assert_eq!(reserved_bytes(&server, "wingbeat-shop").await, (20 << 20) - 1);
        }
        logs[0].set_limits(Some(LogLimits::new(HOUR, 24 << 20)));
        logs[0].append(1, "entry".into()).await.expect("it is appended");
        assert_eq!(reserved_bytes(&server, "wingbeat-shop").await, 30 << 20);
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
    assert!(log.append_new(4, vec![0; 200 << 10].into()).await.expect("space"));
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
