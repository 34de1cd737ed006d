//! Tests that the sender of a broadcast learns of its failure, by `ack` and over HTTP.

use std::net::SocketAddr;

use serde_json::{Value, json};
use wingbeat_channels::{Config, Endpoint, History, Running, not_found};
use wingbeat_supabase::{Grants, Keys, Supabase, policy_fn};
use wingbeat_testkit::eventually;

use crate::broker::{Broker, State};
use crate::wire::{Client, KEY, post};

struct Node {
    broker: Broker,
    running: Running,
}

impl Node {
    /// Only the channel `kept` has a replay.
    fn start() -> Self {
        let broker = Broker::default();
        let config = Config::new().with_listen(SocketAddr::from(([127, 0, 0, 1], 0))).with_threads(1);
        let supabase = Supabase::new(Keys::new().with_api_key(KEY, "anon")).with_policy(policy_fn(|_, _| Grants::ALL));
        let endpoint = supabase.with_replay("kept", History::new()).mount(Endpoint::new(config));
        let handle = endpoint.handle().clone();
        let running = endpoint.with_adapter(broker.clone()).start(not_found()).unwrap();
        eventually("the node is ready", || handle.is_ready());
        Self { broker, running }
    }

    fn member(&self, name: &str, acks: bool) -> Client {
        let mut client = Client::connect(self.running.local_addr(), "2.0.0");
        client.join(name, json!({ "private": true, "broadcast": { "ack": acks }, "presence": { "enabled": false } }));
        client
    }

    /// Sends `text` to each of these channels, in one request.
    fn post(&self, names: &[&str], text: &str) -> (u16, Value) {
        let message = |name| json!({ "topic": name, "private": true, "event": "said", "payload": { "text": text } });
        let body = json!({ "messages": Vec::from_iter(names.iter().map(message)) }).to_string();
        post(self.running.local_addr(), "", &format!("apikey: {KEY}\r\n"), body.as_bytes())
    }
}

fn say(client: &mut Client, name: &str, text: &str) {
    let broadcast = json!({ "event": "said", "payload": { "text": text } });
    client.send(&json!(["1", "2", format!("realtime:{name}"), "broadcast", broadcast]));
}

fn next_payload(client: &mut Client) -> Value {
    client.recv().unwrap()[4].take()
}

/// Checks that the client's channel still handles messages, and has sent nothing for the earlier ones.
#[track_caller]
fn check_quiet(client: &mut Client) {
    client.send(&json!(["1", "3", "realtime:kept", "broadcast", {}]));
    let next = next_payload(client).to_string();
    assert!(next.contains("invalid_payload"), "{next}");
}

#[test]
fn a_failed_broadcast_is_not_confirmed() {
    let away: fn(&mut State) = |state| state.is_away = true;
    let text = "x".repeat(10_000);
    for (name, fault, reason, status) in [
        ("kept", away, "unavailable", 503),
        ("plain", away, "unavailable", 503),
        ("plain", |state| state.room = Some(0), "unavailable", 503),
        ("kept", |state| state.max_entry_bytes = Some(5_000), "payload_size_exceeded", 413),
    ] {
        let node = Node::start();
        let mut ann = node.member(name, true);
        node.broker.change(fault);
        say(&mut ann, name, &text);
        let refusal = json!({ "status": "error", "response": { "reason": reason, "error": reason } });
        assert_eq!(next_payload(&mut ann), refusal, "{name}");
        assert_eq!(node.post(&[name], &text).0, status, "{name}");
    }
}

#[test]
fn an_ack_waits_for_the_broker_and_the_channel_does_not() {
    let node = Node::start();
    let (mut ann, mut bob) = (node.member("kept", true), node.member("kept", true));
    node.broker.change(|state| state.is_full = true);
    say(&mut ann, "kept", "late");
    check_quiet(&mut ann);
    node.broker.change(|state| state.is_full = false);
    assert_eq!(next_payload(&mut ann)["status"], "ok");
    assert_eq!(next_payload(&mut bob)["payload"]["text"], "late");
    check_quiet(&mut ann);
}

#[test]
fn a_broadcast_without_ack_outlasts_a_short_outage() {
    let node = Node::start();
    let (mut ann, mut bob) = (node.member("kept", false), node.member("kept", false));
    node.broker.change(|state| state.is_away = true);
    say(&mut ann, "kept", "late");
    check_quiet(&mut ann);
    node.broker.change(|state| state.is_away = false);
    assert_eq!(next_payload(&mut bob)["payload"]["text"], "late");
}

#[test]
fn a_request_that_is_certain_to_fail_sends_nothing() {
    let node = Node::start();
    let mut bob = node.member("plain", false);
    node.broker.change(|state| state.is_away = true);
    for names in [["plain", "kept"], ["plain", "plain"]] {
        let (status, body) = node.post(&names, "refused");
        assert_eq!(status, 503);
        assert!(body.to_string().contains("nothing was sent"), "{body}");
    }
    node.broker.change(|state| state.is_away = false);
    assert_eq!(node.post(&["plain"], "sent").0, 202);
    assert_eq!(next_payload(&mut bob)["payload"]["text"], "sent");
}
