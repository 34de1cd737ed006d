//! Tests what an endpoint tells an adapter that receives only the topics of its node, and that a join waits for it.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::sync::{Semaphore, SemaphorePermit};
use wingbeat_channels::pubsub::{Adapter, AdapterError, BoxFuture, Inbound};
use wingbeat_channels::{Config, Endpoint, EndpointHandle, MountOptions, not_found};
use wingbeat_testkit::PATIENCE;

use crate::support::clock::PRECISION;
use crate::support::room::RoomSocket;
use crate::support::{App, Client, Started};

const OK: &str = r#"{"response":{},"status":"ok"}"#;

/// An adapter that reports its calls to the test. It confirms one subscription for each permit of the gate, and refuses
/// all subscriptions once the gate is closed.
struct Reporting {
    calls: Sender<String>,
    gate: Arc<Semaphore>,
}

impl Reporting {
    fn report(&self, call: &str, topic: &str) {
        let _ = self.calls.send(format!("{call} {topic}"));
    }
}

impl Adapter for Reporting {
    fn node_name(&self) -> &str {
        "reporting"
    }

    fn start(&self, _: Inbound) -> Result<(), AdapterError> {
        Ok(())
    }

    fn broadcast(&self, topic: &str, _: Bytes) -> Result<(), AdapterError> {
        if !topic.starts_with("phx_presence") && !topic.starts_with("phx_node") {
            self.report("to all:", topic);
        }
        Ok(())
    }

    fn direct_broadcast(&self, _: &str, _: &str, _: Bytes) -> Result<(), AdapterError> {
        Ok(())
    }

    fn shutdown(&self) {}

    fn topic_broadcast(&self, topic: &str, _: Bytes) -> Result<(), AdapterError> {
        self.report("to subscribers:", topic);
        Ok(())
    }

    fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        self.report("subscribe", topic);
        let gate = self.gate.clone();
        Some(Box::pin(
            async move { gate.acquire().await.map(SemaphorePermit::forget).map_err(|_| AdapterError::Closed) },
        ))
    }

    fn unsubscribe(&self, topic: &str) {
        self.report("unsubscribe", topic);
    }
}

struct Node {
    running: Started,
    handle: EndpointHandle,
    gate: Arc<Semaphore>,
    calls: Receiver<String>,
}

fn endpoint(options: MountOptions) -> Endpoint<App> {
    Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2))
        .with_state(App { gate: Arc::new(Semaphore::new(0)), log: channel().0 })
        .socket_with::<RoomSocket>("/socket", options)
}

impl Node {
    fn start(endpoint: Endpoint<App>) -> Self {
        let ((sender, calls), gate) = (channel(), Arc::new(Semaphore::new(0)));
        let endpoint = endpoint.with_adapter(Reporting { calls: sender, gate: gate.clone() });
        let handle = endpoint.handle();
        Self { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, gate, calls }
    }

    fn connect(&self) -> Client {
        Client::connect(self.running.local_addr(), "/socket/websocket?vsn=2.0.0&uid=1")
    }

    /// Expects these calls, and no further one so far.
    #[track_caller]
    fn expect(&self, calls: &[&str]) {
        for call in calls {
            assert_eq!(self.calls.recv_timeout(PATIENCE).as_deref(), Ok(*call));
        }
        assert_eq!(self.calls.try_recv().ok(), None);
    }
}

#[test]
fn a_join_and_the_pushes_behind_it_wait_for_the_broker() {
    let node = Node::start(endpoint(MountOptions::default()));
    let mut client = node.connect();
    client.check(r#"["1","1","room:a","phx_join",{}]"#, &[]);
    client.check(r#"["1","2","room:a","ok",{}]"#, &[]);
    node.expect(&["subscribe room:a"]);
    node.gate.add_permits(1);
    client.expect(&[
        &format!(r#"["1","1","room:a","phx_reply",{OK}]"#),
        &format!(r#"["1","2","room:a","phx_reply",{OK}]"#),
    ]);

    // The old join is closed only after the reply to the new one.
    client.check(r#"["3","3","room:a","phx_join",{}]"#, &[]);
    node.gate.add_permits(1);
    client.expect(&[&format!(r#"["3","3","room:a","phx_reply",{OK}]"#), r#"["1","1","room:a","phx_close",{}]"#]);
    node.expect(&["unsubscribe room:a", "subscribe room:a"]);
    drop(client);
    node.expect(&["unsubscribe room:a"]);
}

#[test]
fn a_join_that_does_not_succeed_ends_its_subscription() {
    let node = Node::start(endpoint(MountOptions::default()));
    let mut client = node.connect();
    let refusal = |topic, reason| {
        format!(r#"["1","1","{topic}","phx_reply",{{"response":{{"reason":"{reason}"}},"status":"error"}}]"#)
    };
    for (topic, reason) in [("room:deny", "unauthorized"), ("room:crash", "join crashed")] {
        node.gate.add_permits(1);
        client.check(&format!(r#"["1","1","{topic}","phx_join",{{}}]"#), &[&refusal(topic, reason)]);
        node.expect(&[&format!("subscribe {topic}"), &format!("unsubscribe {topic}")]);
    }

    client.check(r#"["1","1","room:a","phx_join",{}]"#, &[]);
    node.handle.kick("users:1", "room:a").expect("the workers live");
    client.expect(&[&refusal("room:a", "kicked"), r#"["1","1","room:a","phx_close",{}]"#]);
    client.expect_silence();
    assert!(node.calls.try_iter().any(|call| call == "unsubscribe room:a"));
    node.calls.try_iter().for_each(drop);

    client.check(r#"["1","1","room:b","phx_join",{}]"#, &[]);
    drop(client);
    node.expect(&["subscribe room:b", "unsubscribe room:b"]);
    // Let the tasks of both joins finish. They still wait for the broker, and the shutdown would wait for them.
    node.gate.add_permits(2);
}

#[test]
fn a_join_is_refused_if_the_broker_refuses_its_subscription() {
    let node = Node::start(endpoint(MountOptions::default()));
    let mut client = node.connect();
    node.gate.add_permits(1);
    client.check(r#"["1","1","room:a","phx_join",{}]"#, &[&format!(r#"["1","1","room:a","phx_reply",{OK}]"#)]);
    node.gate.close();
    client.check(
        r#"["2","2","room:b","phx_join",{}]"#,
        &[r#"["2","2","room:b","phx_reply",{"response":{"reason":"unavailable"},"status":"error"}]"#],
    );
    node.expect(&["subscribe room:a", "subscribe room:b", "unsubscribe room:b"]);
    client.check(r#"["1","3","room:a","ok",{}]"#, &[&format!(r#"["1","3","room:a","phx_reply",{OK}]"#)]);
}

#[test]
fn the_join_timeout_also_limits_the_wait_for_the_broker() {
    let node = Node::start(endpoint(MountOptions::default().with_join_timeout(Duration::from_millis(20))));
    let mut client = node.connect();
    client.check(r#"["1","1","room:a","phx_join",{}]"#, &[]);
    node.running.clock().advance(Duration::from_millis(20) + PRECISION);
    client.expect(&[r#"["1","1","room:a","phx_reply",{"response":{"reason":"join timeout"},"status":"error"}]"#]);
    node.expect(&["subscribe room:a", "unsubscribe room:a"]);
}

#[test]
fn tasks_subscribe_once_for_a_topic_also_before_the_adapter_is_set() {
    let endpoint = endpoint(MountOptions::default());
    let early = endpoint.handle().subscribe("news");
    let node = Node::start(endpoint);
    let (second, other) = (node.handle.subscribe("news"), node.handle.subscribe("other"));
    drop(early);
    node.expect(&["subscribe news", "subscribe other"]);
    drop((second, other));
    node.expect(&["unsubscribe news", "unsubscribe other"]);
}

#[test]
fn a_kick_goes_the_way_of_its_topic_and_a_disconnect_to_all_nodes() {
    let node = Node::start(endpoint(MountOptions::default()));
    node.handle.broadcast("room:a", "news", json!({})).expect("the adapter takes it");
    node.handle.kick("users:1", "room:b").expect("the adapter takes it");
    node.handle.disconnect("users:1").expect("the adapter takes it");
    node.expect(&["to subscribers: room:a", "to subscribers: room:b", "to all: users:1"]);
}
