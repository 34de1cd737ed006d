//! Tests the calls of a handle before the endpoint starts, during a drain, and after it. Each has its effect or fails.

use std::assert_matches;
use std::sync::mpsc::channel;

use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::{BroadcastError, Config, Endpoint, EndpointHandle, History, TrackError, not_found};
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::Drain;

const KEPT: &str = "chat:1";

fn endpoint() -> Endpoint {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    Endpoint::new(config).with_history("chat:*", History::new().with_max_messages(100_000))
}

fn say(handle: &EndpointHandle, number: u64) -> Result<(), BroadcastError> {
    handle.broadcast(KEPT, "said", json!({ "n": number }))
}

fn kept_numbers(handle: &EndpointHandle) -> Vec<u64> {
    let payloads = handle.history(KEPT).into_iter().map(|kept| kept.payload().parse::<Value>().expect("JSON"));
    payloads.map(|payload| payload["n"].as_u64().expect("a number")).collect()
}

/// The results of all ways to send to the clients of all nodes.
async fn send_in_every_way(handle: &EndpointHandle) -> [Result<(), BroadcastError>; 5] {
    [
        say(handle, 0),
        handle.broadcast_confirmed(KEPT, "said", json!({})).await,
        handle.broadcast("news", "said", json!({})),
        handle.disconnect("users:7"),
        handle.kick("users:7", KEPT),
    ]
}

#[tokio::test]
async fn broadcasts_before_the_start_reach_the_history_in_order_and_subscriptions_once() {
    let endpoint = endpoint();
    let handle = endpoint.handle();
    let mut heard = handle.subscribe(KEPT);
    say(&handle, 0).expect("it waits for the start");
    handle.broadcast_confirmed(KEPT, "said", json!({ "n": 1 })).await.expect("it waits for the start");
    let _started = TestEndpoint::start(endpoint);
    say(&handle, 2).expect("a running endpoint");
    assert_eq!(kept_numbers(&handle), [0, 1, 2]);
    assert_eq!(std::iter::from_fn(|| heard.try_recv().expect("no lag")).count(), 3);
}

#[tokio::test]
async fn a_feed_that_races_with_the_start_loses_nothing() {
    let endpoint = endpoint();
    let handle = endpoint.handle();
    let feeder = handle.clone();
    let (begun, has_begun) = channel();
    let feed = std::thread::spawn(move || {
        for number in 0..5_000 {
            say(&feeder, number).expect("space");
            let _ = begun.send(());
        }
    });
    has_begun.recv().expect("a first broadcast");
    let mut running = endpoint.start(not_found()).expect("a loopback port");
    feed.join().expect("no panic");
    assert!(kept_numbers(&handle).into_iter().eq(0..5_000));
    running.drain(Drain::default()).await;
}

#[test]
fn the_queue_for_broadcasts_before_the_start_has_a_limit() {
    let mut config = Config::new();
    config.transport = config.transport.with_memory_bytes(64 << 20);
    let handle = Endpoint::new(config).with_history("chat:*", History::new()).handle();
    let payload = json!({ "text": "x".repeat(64 << 10) });
    let error = (0..1_000).find_map(|_| handle.broadcast(KEPT, "said", &payload).err());
    assert_matches!(error, Some(BroadcastError::NotStarted));
    handle.broadcast("news", "said", &payload).expect("a topic without history needs no space");
}

#[tokio::test]
async fn with_an_adapter_every_broadcast_before_the_start_fails() {
    let endpoint = endpoint().with_adapter(Hub::new().node("one"));
    let handle = endpoint.handle();
    let direct = handle.direct_broadcast("other", "news", "said", json!({}));
    for sent in send_in_every_way(&handle).await.into_iter().chain([direct]) {
        assert_matches!(sent, Err(BroadcastError::NotStarted));
    }
}

#[tokio::test]
async fn a_broadcast_before_the_adapter_is_added_reaches_the_shared_log() {
    let hub = Hub::new();
    let other = endpoint().with_adapter(hub.node("other"));
    let other_handle = other.handle();
    let mut heard = other_handle.subscribe(KEPT);
    let mut other = other.start(not_found()).expect("a loopback port");
    other_handle.ready().await;

    let endpoint = endpoint();
    say(&endpoint.handle(), 7).expect("it waits for the start");
    let endpoint = endpoint.with_adapter(hub.node("one"));
    let _handle = endpoint.handle();
    let mut running = endpoint.start(not_found()).expect("a loopback port");
    timeout(PATIENCE, heard.recv()).await.expect("in time").expect("not ended").expect("no lag");
    assert_eq!(kept_numbers(&other_handle), [7]);
    running.drain(Drain::default()).await;
    other.drain(Drain::default()).await;
}

#[tokio::test]
async fn no_token_passes_the_check_for_revocations_before_the_start() {
    let endpoint = endpoint();
    let handle = endpoint.handle();
    assert!(handle.check_revocation("users:7", None).await.is_err());
    let _started = TestEndpoint::start(endpoint);
    handle.check_revocation("users:7", None).await.expect("not revoked");
}

#[tokio::test]
async fn calls_work_during_a_drain_and_then_say_that_the_server_is_shutting_down() {
    for has_adapter in [false, true] {
        let endpoint = if has_adapter { endpoint().with_adapter(Hub::new().node("one")) } else { endpoint() };
        let handle = endpoint.handle();
        let mut bot = handle.track(KEPT, "bot", json!({})).expect("a presence before the start");
        let mut running = endpoint.start(not_found()).expect("a loopback port");
        handle.ready().await;
        assert_eq!(handle.presence_count(KEPT).keys, 1);

        let (results, sent_in_drain) = oneshot::channel();
        let last_task = handle.clone();
        handle.spawn(async move {
            last_task.workers().expect("started").closed().await;
            let _ = results.send(send_in_every_way(&last_task).await);
        });
        running.drain(Drain::default()).await;
        for sent in sent_in_drain.await.expect("the task has finished") {
            sent.expect("the drain waits for the task");
        }

        let local = handle.local_broadcast("news", "said", json!({}));
        let direct = has_adapter.then(|| handle.direct_broadcast("other", "news", "said", json!({})));
        for sent in send_in_every_way(&handle).await.into_iter().chain([local]).chain(direct) {
            assert_eq!(sent.expect_err("the server has ended").to_string(), "the server is shutting down");
        }
        assert!(matches!(handle.track(KEPT, "late", json!({})), Err(TrackError::ShuttingDown)));
        assert!(matches!(bot.update(json!({})), Err(TrackError::ShuttingDown)));
    }
}
