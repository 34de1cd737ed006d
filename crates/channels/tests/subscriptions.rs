//! Tests subscriptions of tasks, and broadcasts from outside of channels. Each row of `conformance/rows/channels.tsv`
//! needs a test with its id in the name, such as `ch_p1`.

use std::future::poll_fn;
use std::task::Poll;

use bytes::Bytes;
use serde_json::json;
use wingbeat_channels::{Broadcast, BroadcastError, Config, Endpoint, EndpointHandle, Lagged, Payload, Subscription};
use wingbeat_testkit::PATIENCE;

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
    assert_eq!(said(&one.recv().await.unwrap()), ("news:1", "said", 1));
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
    let waiting = tokio::spawn(async move { said(&subscription.recv().await.unwrap()).2 });
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished());
    say(&handle, "news:1", 7);
    assert_eq!(waiting.await.unwrap(), 7);
    // With `poll_recv`, and with a binary payload.
    let mut subscription = handle.subscribe("news:1");
    handle.broadcast("news:1", "bytes", Payload::Binary(Bytes::from_static(b"\x00\x01"))).unwrap();
    let next = poll_fn(|cx| subscription.poll_recv(cx)).await.unwrap();
    assert_eq!(next.payload().as_binary().map(|bytes| &bytes[..]), Some(&b"\x00\x01"[..]));
    assert!(poll_fn(|cx| Poll::Ready(subscription.poll_recv(cx).is_pending())).await);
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
    for sent in [
        handle.broadcast("news:1", "said", json!("no object")),
        handle.local_broadcast("news:1", "said", json!([1])),
        handle.direct_broadcast(handle.node_name(), "news:1", "said", json!(null)),
    ] {
        assert!(matches!(sent, Err(BroadcastError::Payload(_))), "{sent:?}");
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
    assert!(matches!(sent, Err(BroadcastError::ShuttingDown)), "{sent:?}");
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
