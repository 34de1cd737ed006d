//! Payloads of any shape, payloads that serde cannot convert to JSON, and channels that only send.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use tokio::time::timeout;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Delivery, Endpoint, History, Intercepted, Joined, Outcome, Params, Payload,
    RawEvent, Refusal, Routes, Socket, Topic, TryChannel, View, not_found,
};
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::Drain;

/// Set when a callback of `Sender` has run to its end, which shows that nothing has panicked.
type HasReturned = Arc<AtomicBool>;

struct Anyone;

impl Socket for Anyone {
    type State = HasReturned;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Sender>("send:*");
        routes.channel::<Feed>("feed");
        routes.channel::<TryFeed>("try_feed");
    }

    async fn connect(_: &Params, _: &ConnectInfo<HasReturned>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

fn no_json() -> BTreeMap<(u8, u8), u8> {
    BTreeMap::from([((0, 0), 0)])
}

struct Sender;

impl Channel for Sender {
    type Socket = Anyone;
    type In = RawEvent;
    const INTERCEPT: &'static [&'static str] = &["view", "bad_view"];

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        match topic.subtopic() {
            "bad_reply" => return Ok(Joined::with(Self, no_json())),
            "bad_push" => cx.push("told", no_json()),
            "bad_broadcast" => cx.broadcast("told", no_json()),
            _ => {}
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            "push" => cx.push("told", vec![1, 2]),
            "broadcast" => cx.broadcast("told", vec![1, 2]),
            "view" | "bad_view" => cx.broadcast(&event, json!({})),
            "bad_push" => cx.push("told", no_json()),
            "bad_broadcast" => cx.broadcast("told", no_json()),
            "bad_broadcast_from" => cx.broadcast_from("told", no_json()),
            "bad_event" => cx.broadcast_event(7),
            "reserved" => cx.broadcast("phx_close", json!({})),
            _ => return Outcome::ok(no_json()),
        }
        cx.state().store(true, Ordering::Relaxed);
        Outcome::NoReply
    }

    async fn handle_out(&mut self, broadcast: &Intercepted, _: &mut Context<Self>) -> Delivery {
        if broadcast.event() == "view" { View::new(vec![1, 2]) } else { View::new(no_json()) }.into()
    }
}

struct Feed;

impl Channel for Feed {
    type Socket = Anyone;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }
}

struct TryFeed;

impl TryChannel for TryFeed {
    type Socket = Anyone;
    type In = RawEvent;
    type Error = Refusal;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }
}

fn start(has_returned: &HasReturned) -> TestEndpoint {
    TestEndpoint::start(Endpoint::new(Config::new()).with_state(has_returned.clone()).socket::<Anyone>("/socket"))
}

async fn join(endpoint: &TestEndpoint, topic: &str) -> Result<TestChannel, Payload> {
    let socket = endpoint.connect::<Anyone>(json!({})).await.unwrap();
    socket.join(topic, json!({})).await.map(|(_, channel)| channel)
}

#[tokio::test(start_paused = true)]
async fn a_vec_arrives_as_an_array() {
    let endpoint = start(&HasReturned::default());
    let ada = join(&endpoint, "send:1").await.unwrap();
    for (event, told) in [("push", "told"), ("broadcast", "told"), ("view", "view")] {
        ada.push(event, json!({}));
        assert_eq!(assert_push!(ada, told).as_json(), Some("[1,2]"));
    }
}

#[tokio::test]
async fn any_json_reaches_other_nodes_and_their_histories() {
    let hub = Hub::new();
    let nodes = ["a", "b"].map(|name| {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint = Endpoint::new(config).with_history("kept", History::new()).with_adapter(hub.node(name));
        (endpoint.handle(), endpoint.start(not_found()).unwrap())
    });
    let [(a, _), (b, _)] = &nodes;
    tokio::join!(a.ready(), b.ready());
    let values = [json!([1, 2]), json!("text"), json!(7), json!(false), json!(null)];
    for topic in ["plain", "kept"] {
        let mut heard = b.subscribe(topic);
        b.flush().await;
        for value in &values {
            a.broadcast(topic, "told", value).unwrap();
            let broadcast = timeout(PATIENCE, heard.recv()).await.unwrap().unwrap().unwrap();
            assert_eq!(broadcast.payload().parse::<Value>().unwrap(), *value);
        }
    }
    assert_eq!(Vec::from_iter(b.history("kept").iter().map(|kept| kept.payload().parse::<Value>().unwrap())), values);
    for (_handle, mut running) in nodes {
        running.drain(Drain::default()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_cannot_be_sent_ends_its_channel_without_a_panic() {
    for event in ["bad_push", "bad_broadcast", "bad_broadcast_from", "bad_event", "bad_view", "reserved"] {
        let has_returned = HasReturned::default();
        let endpoint = start(&has_returned);
        let ada = join(&endpoint, "send:1").await.unwrap();
        ada.push(event, json!({}));
        assert_push!(ada, "phx_error", {});
        refute_push!(ada, "told");
        refute_push!(ada, "bad_view");
        assert!(has_returned.load(Ordering::Relaxed), "{event}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_that_cannot_be_serialized_becomes_an_internal_error() {
    let endpoint = start(&HasReturned::default());
    let ada = join(&endpoint, "send:1").await.unwrap();
    let sent = ada.push("bad_reply", json!({}));
    assert_reply!(ada, sent, "error", { "reason": "internal error" });
    ada.push("push", json!({}));
    assert_push!(ada, "told");

    for topic in ["send:bad_reply", "send:bad_push", "send:bad_broadcast"] {
        let refusal = join(&endpoint, topic).await.unwrap_err();
        assert_eq!(refusal.as_json(), Some(r#"{"reason":"internal error"}"#), "{topic}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_channel_without_handle_in_rejects_pushes_and_goes_on_sending() {
    let endpoint = start(&HasReturned::default());
    for topic in ["feed", "try_feed"] {
        let ada = join(&endpoint, topic).await.unwrap();
        let sent = ada.push("anything", json!({}));
        assert_reply!(ada, sent, "error", { "reason": "unknown event" });
        endpoint.handle().broadcast(topic, "news", json!({ "n": 1 })).unwrap();
        assert_push!(ada, "news", { "n": 1 });
    }
}
