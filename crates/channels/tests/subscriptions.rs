//! Tests subscriptions of tasks, and broadcasts from outside of channels. Each row of
//! `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_p1`.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _};
use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::{
    Broadcast, BroadcastError, Config, Endpoint, EndpointHandle, Lagged, Payload, Subscription, not_found,
};
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::Drain;

use crate::support::serve;

/// An endpoint that was not started. Broadcasts between tasks work anyway.
fn endpoint() -> EndpointHandle {
    Endpoint::new(Config::new()).handle()
}

fn said(broadcast: &Broadcast) -> (&str, &str, u64) {
    let payload: serde_json::Value = broadcast.payload().parse().expect("JSON");
    (broadcast.topic(), broadcast.event(), payload["n"].as_u64().expect("a number"))
}

/// The numbers of all waiting broadcasts.
fn numbers(subscription: &mut Subscription) -> Vec<u64> {
    std::iter::from_fn(|| subscription.try_recv().expect("nothing is lost"))
        .map(|broadcast| said(&broadcast).2)
        .collect()
}

fn say(handle: &EndpointHandle, topic: &str, n: u64) {
    handle.broadcast(topic, "said", json!({ "n": n })).unwrap();
}

async fn topics(handle: &EndpointHandle) -> Vec<(String, usize)> {
    handle.list().await.into_iter().map(|count| (count.topic.to_string(), count.subscriptions)).collect()
}

#[tokio::test]
async fn ch_p1_p3_after_unsubscribing_nothing_arrives_and_nothing_is_left() {
    let handle = endpoint();
    let mut one = handle.subscribe("news:1");
    let mut other = handle.subscribe("news:2");
    say(&handle, "news:1", 1);
    say(&handle, "news:2", 2);
    say(&handle, "news:3", 3);
    assert_eq!(said(&one.recv().await.unwrap().unwrap()), ("news:1", "said", 1));
    assert!(numbers(&mut one).is_empty());
    assert_eq!(numbers(&mut other), [2]);
    assert_eq!(topics(&handle).await, [("news:1".into(), 1), ("news:2".into(), 1)]);
    drop(one);
    assert_eq!(topics(&handle).await, [("news:2".into(), 1)]);
    // When a task ends, its subscription ends, too.
    tokio::spawn(async move { other.recv().await }).abort();
    while !topics(&handle).await.is_empty() {
        tokio::task::yield_now().await;
    }
    say(&handle, "news:2", 4);
}

#[tokio::test]
async fn ch_p2_two_subscriptions_hear_everything_twice() {
    let handle = endpoint();
    let (mut first, mut second) = (handle.subscribe("news:1"), handle.subscribe("news:1"));
    say(&handle, "news:1", 1);
    assert_eq!((numbers(&mut first), numbers(&mut second)), (vec![1], vec![1]));
    assert_eq!(topics(&handle).await, [("news:1".into(), 2)]);
    drop(first);
    say(&handle, "news:1", 2);
    assert_eq!(numbers(&mut second), [2]);
}

#[tokio::test]
async fn ch_p1_a_broadcast_wakes_a_waiting_task() {
    let handle = endpoint();
    let mut subscription = handle.subscribe("news:1");
    let waiting = tokio::spawn(async move { said(&subscription.recv().await.unwrap().unwrap()).2 });
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished());
    say(&handle, "news:1", 7);
    assert_eq!(waiting.await.unwrap(), 7);
    // As a stream, and with a binary payload.
    let mut subscription = handle.subscribe("news:1");
    handle.broadcast("news:1", "bytes", Payload::Binary(Bytes::from_static(b"\x00\x01"))).unwrap();
    let next = subscription.next().await.unwrap().unwrap();
    assert_eq!(next.payload().as_binary().map(|bytes| &bytes[..]), Some(&b"\x00\x01"[..]));
    assert!(subscription.next().now_or_never().is_none());
}

#[test]
fn a_slow_subscription_gets_the_number_of_lost_broadcasts() {
    let handle = endpoint();
    let mut subscription = handle.subscribe("news:1");
    for n in 0..1_030 {
        say(&handle, "news:1", n);
    }
    assert_eq!(subscription.try_recv().unwrap_err(), Lagged(6));
    assert_eq!(numbers(&mut subscription), (6..1_030).collect::<Vec<_>>());
    // The queue of a subscription also has a limit in bytes. But a single broadcast always fits, however large it is.
    for size in [10 << 20, 10 << 20, 20 << 20] {
        handle.broadcast("news:1", "big", Payload::Binary(vec![0; size].into())).unwrap();
    }
    assert_eq!(subscription.try_recv().unwrap_err(), Lagged(2));
    let big = subscription.try_recv().unwrap().expect("the newest");
    assert_eq!(big.payload().as_binary().map(Bytes::len), Some(20 << 20));
    assert!(subscription.try_recv().unwrap().is_none());
}

#[test]
fn ch_p6_everybody_but_the_sender() {
    let handle = endpoint();
    let (mut me, mut other) = (handle.subscribe("news:1"), handle.subscribe("news:1"));
    handle.broadcast_from(&me, "news:1", "said", json!({ "n": 1 })).unwrap();
    handle.local_broadcast_from(&me, "news:1", "said", json!({ "n": 2 })).unwrap();
    assert_eq!((numbers(&mut me), numbers(&mut other)), (vec![], vec![1, 2]));
}

#[test]
fn ch_a30_channels_and_subscriptions_hear_the_same() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "room:a");
    let mut subscription = server.handle.subscribe("room:a");
    // From a channel to tasks, in order.
    client.send_all(&[r#"["1","2","room:a","shout",{"n":1}]"#, r#"["1","3","room:a","from",{"n":2}]"#]);
    client.expect(&[r#"[null,null,"room:a","shout",{"n":1}]"#]);
    client.expect_silence();
    assert_eq!(numbers(&mut subscription), [1, 2]);
    // From a task to channels.
    server.handle.broadcast_from(&subscription, "room:a", "news", json!({ "n": 3 })).unwrap();
    client.expect(&[r#"[null,null,"room:a","news",{"n":3}]"#]);
    assert!(numbers(&mut subscription).is_empty());
}

#[test]
fn ch_a11_a_broadcast_that_cannot_be_sent_is_an_error_and_reaches_nobody() {
    let handle = endpoint();
    let mut subscription = handle.subscribe("news:1");
    let no_json = BTreeMap::from([((0, 0), "a tuple is no key")]);
    for sent in [
        handle.broadcast("news:1", "said", &no_json),
        handle.local_broadcast("news:1", "said", &no_json),
        handle.direct_broadcast(handle.node_name(), "news:1", "said", &no_json),
    ] {
        assert_matches!(sent, Err(BroadcastError::Payload(_)));
    }
    assert!(subscription.try_recv().unwrap().is_none());
    // A broadcast after the server has stopped returns an error.
    let server = serve();
    let handle = server.handle.clone();
    server.into_log(|running| {
        let code = wingbeat_websocket::CloseCode::GOING_AWAY;
        running.clock().finish(running.shutdown(code, PATIENCE));
    });
    let sent = handle.broadcast("room:a", "news", json!({}));
    assert_matches!(sent, Err(BroadcastError::ShuttingDown));
}

#[test]
fn ch_p9_a_node_has_a_name_without_an_adapter_too() {
    let (one, other) = (endpoint(), endpoint());
    assert_eq!(one.node_name(), one.clone().node_name());
    assert_ne!(one.node_name(), other.node_name());
    let mut subscription = one.subscribe("news:1");
    one.direct_broadcast(one.node_name(), "news:1", "said", json!({ "n": 1 })).unwrap();
    one.direct_broadcast(other.node_name(), "news:1", "said", json!({ "n": 2 })).unwrap();
    assert_eq!(numbers(&mut subscription), [1]);
}

/// Reads a subscription to its end. A lag appears as an error with its count.
async fn until_end(subscription: &mut Subscription) -> Vec<Result<u64, Lagged>> {
    let all = subscription.map(|next| next.map(|broadcast| said(&broadcast).2)).collect();
    timeout(PATIENCE, all).await.expect("the subscription ends")
}

#[tokio::test]
async fn a_drain_or_shutdown_ends_a_subscription_after_its_lag_and_its_queue() {
    for (is_service, is_drain) in [(false, true), (false, false), (true, true), (true, false)] {
        let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2));
        let handle = endpoint.handle();
        let [mut idle, mut behind] = ["idle", "busy"].map(|topic| handle.subscribe(topic));
        let mut running =
            if is_service { endpoint.into_service().unwrap().1 } else { endpoint.start(not_found()).unwrap() };
        (0..1026).for_each(|n| say(&handle, "busy", n));
        if is_drain {
            running.drain(Drain::default()).await;
        } else {
            running.shutdown(wingbeat_websocket::CloseCode::GOING_AWAY, "", PATIENCE).await;
        }
        assert_eq!(until_end(&mut idle).await, []);
        let expected = Vec::from_iter([Err(Lagged(2))].into_iter().chain((2..1026).map(Ok)));
        assert_eq!(until_end(&mut behind).await, expected);
        assert!(behind.recv().await.is_none(), "it stays ended");
        assert_eq!(until_end(&mut handle.subscribe("late")).await, []);
    }
}

#[tokio::test]
async fn a_drain_waits_for_a_task_to_finish_after_its_subscription_even_if_the_topic_stays_busy() {
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1));
    let handle = endpoint.handle();
    let mut running = endpoint.start(not_found()).unwrap();
    let (mut subscription, feeder, (finish, mut finished)) =
        (handle.subscribe("busy"), handle.clone(), tokio::sync::oneshot::channel());
    say(&handle, "busy", 0);
    handle.spawn(async move {
        while subscription.recv().await.is_some() {
            say(&feeder, "busy", 0);
            tokio::task::yield_now().await;
        }
        finish.send(()).unwrap();
    });
    let draining = running.drain(Drain::default().with_within(Duration::from_hours(1)));
    timeout(PATIENCE, draining).await.expect("the task ends");
    assert_eq!(finished.try_recv(), Ok(()));
}

#[tokio::test]
async fn a_subscription_ends_with_its_test_endpoint() {
    let endpoint = TestEndpoint::start(Endpoint::new(Config::new()));
    let mut subscription = endpoint.handle().subscribe("news:1");
    say(endpoint.handle(), "news:1", 1);
    drop(endpoint);
    assert_eq!(until_end(&mut subscription).await, [Ok(1)]);
}
