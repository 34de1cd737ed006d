//! Tests which settings of the log's stream a node changes, and what it does when an operator changes the stream.

use std::time::{Duration, Instant};

use async_nats::jetstream::{self, Context};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter as _, LogLimits, NewEntry};
use wingbeat_engine::testing::{Server, skip};
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, PATIENCE};

use crate::node::Node;

const HOUR: Duration = Duration::from_hours(1);

pub(crate) async fn operator(server: &Server) -> Context {
    jetstream::new(async_nats::connect(server.url()).await.expect("a connection"))
}

async fn settings(operator: &Context) -> Value {
    let mut info: Value = operator.request("STREAM.INFO.wingbeat-default", &()).await.expect("an answer");
    info["config"].take()
}

/// Applies `changes` to the settings of the log's stream, and returns all its settings.
async fn edit(operator: &Context, changes: Value) -> Value {
    let mut config = settings(operator).await;
    config.as_object_mut().expect("a stream").extend(changes.as_object().cloned().expect("an object"));
    let answer: Value = operator.request("STREAM.UPDATE.wingbeat-default", &config).await.expect("an answer");
    assert_eq!(answer["error"], Value::Null);
    settings(operator).await
}

#[tokio::test]
async fn the_limits_follow_the_histories_and_other_settings_stay() {
    let Some(server) = Server::nats("") else { return };
    only_the_limits_change(&server, json!({ "max_msg_size": 2 << 20, "duplicate_window": 180e9 as u64 })).await;
}

#[tokio::test]
async fn a_setting_stays_that_the_client_of_the_adapter_does_not_know() {
    let Some(server) = Server::nats("") else { return };
    if !operator(&server).await.client().is_server_compatible(2, 10, 0) {
        return skip("needs NATS 2.10, which `cargo xtask test --all` runs it with");
    }
    only_the_limits_change(&server, json!({ "compression": "s2" })).await;
}

/// Applies `changes` as an operator. Then checks that a node that needs other limits changes only `max_age` and the
/// description.
async fn only_the_limits_change(server: &Server, changes: Value) {
    let (node, operator) = (Node::start(Nats::connect(server.url())), operator(server).await);
    node.log(HOUR).bounds().await.expect("a log");
    let mut expected = edit(&operator, changes).await;
    for max_age in [2 * HOUR, HOUR / 2] {
        node.log(max_age).bounds().await.expect("a log");
        let settings = settings(&operator).await;
        expected["max_age"] = json!(max_age.as_nanos());
        expected["description"] = settings["description"].clone();
        assert_eq!(settings, expected);
    }
}

#[tokio::test]
async fn the_limits_of_an_operator_stay() {
    let Some(server) = Server::nats("") else { return };
    let (node, operator) = (Node::start(Nats::connect(server.url())), operator(&server).await);
    for changes in [json!({ "max_bytes": 1 << 19 }), json!({ "max_age": (9 * HOUR).as_nanos() })] {
        node.log(HOUR).bounds().await.expect("a log");
        let expected = edit(&operator, changes).await;
        for max_age in [HOUR, 2 * HOUR] {
            node.log(max_age).bounds().await.expect("a log");
            assert_eq!(settings(&operator).await, expected);
        }
        operator.delete_stream("wingbeat-default").await.expect("it is deleted");
    }
}

#[tokio::test]
async fn the_log_works_if_nats_refuses_a_change() {
    let account = "accounts { shop { jetstream { max_file: 2MB }, users: [{ user: shop }] } }\nno_auth_user: shop";
    let Some(server) = Server::nats(account) else { return };
    let node = Node::start(Nats::connect(server.url()));
    node.log(HOUR).append(1, "entry".into()).await.expect("it is appended");
    let limits = LogLimits::new(HOUR, 64 << 20);
    let larger = node.adapter.log(limits).expect("it has a log");
    assert_eq!(larger.bounds().await.expect("a log").last, 1);
}

#[tokio::test]
async fn a_single_server_is_not_asked_for_more_replicas() {
    let Some(server) = Server::nats("") else { return };
    for replicas in [1, 3] {
        Node::start(Nats::connect(server.url()).with_log_replicas(replicas)).log(HOUR).bounds().await.expect("a log");
    }
    assert_eq!(settings(&operator(&server).await).await["num_replicas"], 1);
}

/// A second client takes an entry from the node's consumer, which is how a loss between two servers looks to the node.
#[tokio::test]
async fn a_delivery_that_is_lost_is_read_again() {
    let Some(server) = Server::nats("") else { return };
    let (node, operator) = (Node::start(Nats::connect(server.url())), operator(&server).await);
    let log = node.log(HOUR);
    log.append(1, "entry".into()).await.expect("it is appended");
    let mut offsets: Vec<_> = log.read(0).await.expect("entries").iter().map(|entry| entry.offset).collect();
    // These entries exceed the node's open request, so some stay in the consumer.
    let entries = (2..=300).map(|id| NewEntry::new(id, vec![0; 2_000].into())).collect();
    assert_eq!(log.append_many(entries).await.expect("an answer").len(), 299);
    let stream = operator.get_stream("wingbeat-default").await.expect("a stream");
    let name = stream.consumer_names().next().await.expect("a consumer").expect("its name");
    let consumer: jetstream::consumer::PullConsumer = stream.get_consumer(&name).await.expect("a consumer");
    let mut taken = consumer.fetch().max_messages(1).messages().await.expect("a request");
    taken.next().await.expect("an entry").expect("no error");
    let read = async {
        while let Some(&after) = offsets.last().filter(|&&after| after < 300) {
            offsets.extend(log.read(after).await.into_iter().flatten().map(|entry| entry.offset));
        }
    };
    timeout(PATIENCE, read).await.expect("entries in time");
    assert_eq!(offsets, Vec::from_iter(1..=300));
}

#[tokio::test]
async fn a_node_gives_nats_time_to_remove_a_deleted_stream() {
    let Some(server) = Server::nats("") else { return };
    let (node, operator) = (Node::start(Nats::connect(server.url())), operator(&server).await);
    let log = node.log(HOUR);
    log.bounds().await.expect("a log");
    let deleted_at = Instant::now();
    operator.delete_stream("wingbeat-default").await.expect("it is deleted");
    log.append(1, "entry".into()).await.expect("it is appended");
    assert!(deleted_at.elapsed() >= Duration::from_secs(1));
    assert_eq!(log.read(0).await.expect("entries").len(), 1);
}

#[tokio::test]
async fn a_stream_without_files_gets_no_more_entries_until_it_is_deleted() {
    let Some(server) = Server::nats("") else { return };
    let (node, operator) = (Node::start(Nats::connect(server.url())), operator(&server).await);
    if operator.client().is_server_compatible(2, 10, 0) {
        return skip("needs NATS 2.9, which confirms entries without files");
    }
    // A node would update a stream of its own, after which NATS reads new entries from its cache for a while.
    let config = json!({ "name": "wingbeat-default", "subjects": ["wingbeat.default.log"] });
    let _: Value = operator.request("STREAM.CREATE.wingbeat-default", &config).await.expect("a stream");
    let log = node.log(HOUR);
    log.bounds().await.expect("a log");
    std::fs::remove_dir_all(server.folder().join("jetstream/$G/streams/wingbeat-default")).expect("its folder");
    log.append(1, "lost".into()).await.expect("NATS confirms it");
    let error = log.read(0).await.expect_err("no files").to_string();
    assert!(error.contains("NATS cannot read it"), "{error}");
    assert_eq!(log.bounds().await.expect("a log").first, 1, "a node removes nothing");
    assert_eq!(log.append(2, "kept".into()).await.expect_err("no files").to_string(), error);
    // The deletion fails because the folder is missing, but NATS still forgets the stream.
    let _ = operator.delete_stream("wingbeat-default").await;
    log.bounds().await.expect("a new log");
    log.append(2, "kept".into()).await.expect("it is appended");
    assert_eq!(log.read(0).await.expect("entries")[0].entry, "kept");
}

#[tokio::test]
async fn an_append_says_whether_its_id_is_new() {
    let Some(server) = Server::nats("") else { return };
    for (id, is_new) in [(1, true), (1, false), (2, true)] {
        let node = Node::start(Nats::connect(server.url()));
        let entries = vec![NewEntry::new(id, "entry".into())];
        assert_eq!(node.log(HOUR).append_many(entries).await.expect("an answer"), [is_new]);
    }
}

#[tokio::test]
async fn the_sizes_that_an_operator_has_set_are_the_capacity() {
    let Some(server) = Server::nats("") else { return };
    let node = Node::start(Nats::connect(server.url()));
    let log = node.log(HOUR);
    let ample = log.capacity().await.expect("a log");
    assert_eq!((ample.broker_bytes, ample.log_bytes), (None, None));
    edit(&operator(&server).await, json!({ "max_bytes": 500_000, "max_msg_size": 10_512 })).await;
    let small = log.capacity().await.expect("a log");
    assert_eq!((small.broker_bytes, small.log_bytes, small.entry_bytes), (None, Some(400_000), Some(10_000)));
    log.append(1, vec![0; 10_000].into()).await.expect("it fits");
}

#[tokio::test]
async fn one_entry_with_a_private_id_is_on_its_way_at_a_time() {
    let Some(server) = Server::nats("") else { return };
    let mut entries = [1, 2, 3, 4].map(|id| NewEntry::new(id, "entry".into()));
    entries[1].has_private_id = true;
    entries[3].has_private_id = true;
    let node = Node::start(Nats::connect(server.url()));
    assert_eq!(node.log(HOUR).append_many(entries.to_vec()).await.expect("an answer"), [true; 3]);
}

#[tokio::test]
async fn requests_keep_the_servers_limit_for_batches() {
    let folder = Folder::new("batch");
    let config = format!("jetstream {{ limits {{ max_request_batch: 10 }}, store_dir: {:?} }}", folder.join("store"));
    let Some(server) = Server::nats(&config) else { return };
    let node = Node::start(Nats::connect(server.url()));
    let log = node.log(HOUR);
    log.bounds().await.expect("a log");
    log.append_many((1..=25).map(|id| NewEntry::new(id, "entry".into())).collect()).await.expect("an answer");
    for (after, count) in [(0, 10), (10, 10), (20, 5)] {
        assert_eq!(log.read(after).await.expect("entries").len(), count);
    }
}
