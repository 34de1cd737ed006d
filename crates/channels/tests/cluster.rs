//! Tests several nodes: runs the suite that every adapter must pass with the hub, and tests what needs channels, such
//! as the order of broadcasts. Each row of `conformance/protocols/rows/channels.tsv` needs a test with its id in the
//! name, such as `ch_p7`.

use std::assert_matches;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use wingbeat_channels::pubsub::{Adapter, AdapterError, Envelope, Hub, HubNode, InboundError};
use wingbeat_channels::testing::{TestEndpoint, adapter_suite};
use wingbeat_channels::{BroadcastError, Config, Endpoint, EndpointHandle, Error, Payload, not_found};
use wingbeat_testkit::{PATIENCE, eventually};

use crate::support::faulty_adapter::{FaultyAdapter, Scope};
use crate::support::room::RoomSocket;
use crate::support::{App, Client, Started};

#[tokio::test]
async fn ch_p7_p8_p9_p15_p16_a11_a31_r23_the_hub_passes_the_suite_for_adapters() {
    let hubs = Mutex::new(HashMap::<String, Hub>::new());
    adapter_suite(async |cluster: String, node: String| hubs.lock().unwrap().entry(cluster).or_default().node(&node))
        .await;
}

/// A hub that also delivers each node's own messages to it, as some brokers do.
fn echoing(node: HubNode) -> FaultyAdapter {
    let adapter = FaultyAdapter::new(node);
    adapter.faults().echoes = true;
    adapter.faults().scope = Scope::Broadcasts;
    adapter.faults().max_envelope_bytes = Some(1_000);
    adapter
}

#[tokio::test]
async fn a_node_does_not_deliver_its_own_broadcasts_twice() {
    let hubs = Mutex::new(HashMap::<String, Hub>::new());
    adapter_suite(async |cluster: String, node: String| {
        echoing(hubs.lock().unwrap().entry(cluster).or_default().node(&node))
    })
    .await;
}

struct Node {
    running: Started,
    handle: EndpointHandle,
}

fn endpoint(config: Config, adapter: impl Adapter) -> Endpoint<App> {
    let (log, _) = std::sync::mpsc::channel();
    Endpoint::new(config)
        .with_state(App { gate: Arc::new(tokio::sync::Semaphore::new(0)), log })
        .socket::<RoomSocket>("/socket")
        .with_adapter(adapter)
}

fn try_start(threads: usize, adapter: impl Adapter) -> Result<Node, Error> {
    let endpoint = endpoint(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(threads), adapter);
    let handle = endpoint.handle();
    Ok(Node { running: Started::of(endpoint.start(not_found())?), handle })
}

fn start(threads: usize, adapter: impl Adapter) -> Node {
    try_start(threads, adapter).expect("it starts")
}

impl Node {
    fn join(&self, topic: &str) -> Client {
        let mut client = Client::connect(self.running.local_addr(), "/socket/websocket?vsn=2.0.0");
        client.join("1", topic);
        client
    }
}

fn shout(n: usize) -> String {
    format!(r#"[null,null,"room:a","shout",{{"n":{n}}}]"#)
}

#[test]
fn ch_p10_p11_p12_nodes_of_any_size_get_a_channels_messages_in_order_and_lose_none() {
    let hub = Hub::new();
    let one = start(1, hub.node("one"));
    let mut sender = one.join("room:a");
    // The other node restarts with more workers, and then with fewer. Messages between nodes do not depend on the
    // number of workers, so the first node needs no change.
    for threads in [2, 3, 1] {
        let other = start(threads, hub.node("other"));
        let mut members: Vec<_> = (0..6).map(|_| other.join("room:a")).collect();
        for chunk in 0..10 {
            let numbers = chunk * 100..(chunk + 1) * 100;
            let pushes: Vec<_> =
                numbers.clone().map(|n| format!(r#"["1",null,"room:a","shout",{{"n":{n}}}]"#)).collect();
            sender.send_all(&pushes.iter().map(String::as_str).collect::<Vec<_>>());
            for member in members.iter_mut().chain([&mut sender]) {
                numbers.clone().for_each(|n| assert_eq!(member.recv(), shout(n)));
            }
        }
        // A member of the other node uses `broadcast_from`. All clients get that broadcast, except for this member.
        members[0].check(r#"["1",null,"room:a","from",{"n":1}]"#, &[]);
        members[1].expect(&[r#"[null,null,"room:a","from",{"n":1}]"#]);
        sender.expect(&[r#"[null,null,"room:a","from",{"n":1}]"#]);
        sender.expect_silence();
        // The node leaves when its endpoint is dropped, so that its name is free again.
        drop(members);
        let code = wingbeat_websocket::CloseCode::GOING_AWAY;
        other.running.clock().finish(other.running.shutdown(code, PATIENCE));
        drop(other.handle);
        // The node leaves when its last handle is dropped, and a worker may keep one a little longer.
        eventually("the node has left", || !format!("{hub:?}").contains(r#""other""#));
    }
}

#[test]
fn ch_a11_p16_a_closed_adapter_is_an_error_for_callers_that_ask_for_it() {
    let hub = Hub::new();
    let adapter = hub.node("one");
    let node = start(1, adapter.clone());
    let mut client = node.join("room:a");
    adapter.shutdown();
    let sent = node.handle.broadcast("room:a", "news", json!({}));
    assert_matches!(sent, Err(BroadcastError::Adapter(AdapterError::Closed)));
    // A channel gets the adapter's error only if it uses a method that returns it. The members on this node get the
    // broadcast anyway.
    client.check(
        r#"["1","2","room:a","shout",{"n":1}]"#,
        &[r#"[null,null,"room:a","news",{}]"#, r#"[null,null,"room:a","shout",{"n":1}]"#],
    );
    client.check(
        r#"["1","3","room:a","try_shout",{"n":2}]"#,
        &[
            r#"[null,null,"room:a","shout",{"n":2}]"#,
            r#"["1","3","room:a","phx_reply",{"response":{"reason":"the broadcast did not leave this node: the adapter is closed"},"status":"error"}]"#,
        ],
    );
}

#[test]
fn an_endpoint_whose_adapter_cannot_start_does_not_start() {
    let hub = Hub::new();
    let first = start(1, hub.node("one"));
    let second = try_start(1, hub.node("one"));
    assert!(matches!(second, Err(Error::Adapter(AdapterError::NodeTaken(_)))));
    // The first node keeps its name, and still works.
    first.handle.broadcast("room:a", "news", json!({})).unwrap();
    // A node that cannot listen does not join the others.
    let config = Config::new().with_listen(first.running.local_addr()).with_threads(1);
    let third = Endpoint::new(config).with_adapter(hub.node("three")).start(not_found());
    assert!(matches!(third, Err(Error::Transport(_))));
    assert!(!format!("{hub:?}").contains("three"));
}

#[test]
fn malformed_envelopes_are_refused() {
    let hub = Hub::new();
    let adapter = echoing(hub.node("one"));
    let node = start(2, adapter.clone());
    let mut client = node.join("room:a");
    node.handle.broadcast("room:a", "news", json!({ "n": 1 })).unwrap();
    client.expect(&[r#"[null,null,"room:a","news",{"n":1}]"#]);
    let inbound = adapter.inbound();
    // Encode an envelope, instead of reusing the node's last one, which may be about presences.
    let payload = Payload::json(&json!({ "n": 1 })).unwrap();
    let good = Envelope::encode("one", "room:a", "news", payload.borrow(), 1_000).unwrap();
    let (name, long) = (b"\x03one", vec![1; 1_001]);
    assert_eq!(good[2..6], name[..]);
    for bytes in [&[][..], b"\x09", &good[..good.len() - 1], &long] {
        assert!(matches!(inbound.deliver(bytes), Err(InboundError::Envelope(_))), "{bytes:?}");
    }
    client.expect_silence();
    // The same message from a node with another name is delivered.
    let payload = Payload::json(&json!({ "n": 2 })).unwrap();
    let other = Envelope::encode("two", "room:a", "news", payload.borrow(), 1_000).unwrap();
    inbound.deliver(&other).unwrap();
    client.expect(&[r#"[null,null,"room:a","news",{"n":2}]"#]);
}

/// The clock is paused, because a node waits only a short time for the answers of others.
#[tokio::test(start_paused = true)]
async fn one_node_counts_the_members_of_all() {
    let hub = Hub::new();
    let [one, other] = ["one", "other"].map(|name| TestEndpoint::start(endpoint(Config::new(), hub.node(name))));
    let mut members = Vec::new();
    for (node, topic) in [(&one, "room:a"), (&other, "room:a"), (&other, "room:a"), (&other, "room:b")] {
        let socket = node.connect::<RoomSocket>(json!({})).await.expect("let in");
        members.push(socket.join(topic, json!({})).await.expect("admitted"));
    }
    let _heard = other.handle().subscribe("room:b");
    let counts = one.run(other.run(one.handle().list_all_nodes())).await;
    let counts: Vec<_> = counts.iter().map(|count| (&*count.topic, count.members, count.subscriptions)).collect();
    assert_eq!(counts, [("room:a", 3, 0), ("room:b", 1, 1)]);
    assert_eq!(one.run(one.handle().list()).await.len(), 1, "alone it knows its own");
}

#[tokio::test(start_paused = true)]
async fn the_list_of_all_nodes_waits_up_to_two_seconds_for_a_known_node() {
    for (delay_millis, topics, took_millis) in [(0, 1, 0), (600, 1, 600), (5_000, 0, 2_000)] {
        let hub = Hub::new();
        let one = TestEndpoint::start(endpoint(Config::new(), hub.node("one")));
        let distant = FaultyAdapter::new(hub.node("other"));
        distant.faults().scope = Scope::Direct;
        distant.delay(Duration::from_millis(delay_millis));
        let other = TestEndpoint::start(endpoint(Config::new(), distant));
        let socket = other.connect::<RoomSocket>(json!({})).await.expect("let in");
        let _member = socket.join("room:a", json!({})).await.expect("admitted");
        // A node that has just started first waits until the others have announced themselves.
        one.run(other.run(tokio::time::sleep(Duration::from_secs(3)))).await;
        let asked_at = Instant::now();
        let counts = one.run(other.run(one.handle().list_all_nodes())).await;
        assert_eq!((counts.len(), asked_at.elapsed().as_millis()), (topics, took_millis));
    }
}
