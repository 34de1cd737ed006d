//! Events as enums in both directions, and the reply to a payload of the wrong shape.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wingbeat_channels::testing::{TestChannel, TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat_channels::{
    BroadcastError, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params, Payload, Refusal,
    Routes, Socket, Topic, TryChannel,
};

struct Anyone;

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Board>("board:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

#[derive(Serialize, Deserialize)]
struct Card {
    text: String,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Edit {
    Add { card: Card },
    Typing,
    Whisper { text: String },
    Parse(Value),
    Mistake,
}

struct Board;

impl TryChannel for Board {
    type Socket = Anyone;
    type In = Edit;
    type Error = Refusal;

    async fn join(_: &Topic, payload: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        payload.parse::<Card>()?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, edit: Edit, cx: &mut Context<Self>) -> Result<Outcome, Refusal> {
        match &edit {
            Edit::Add { .. } => cx.broadcast_event(&edit),
            Edit::Typing => cx.broadcast_event_from(&edit),
            Edit::Whisper { .. } => cx.push_event(&edit),
            Edit::Parse(value) => drop(Payload::json(value)?.parse::<Card>()?),
            Edit::Mistake => cx.push_event(Card { text: "no enum".into() }),
        }
        Ok(Outcome::ok(json!({})))
    }
}

fn endpoint(tells: bool) -> TestEndpoint {
    let options = MountOptions::new().with_payload_errors(tells);
    TestEndpoint::start(Endpoint::new(Config::new()).socket_with::<Anyone>("/socket", options))
}

async fn join(endpoint: &TestEndpoint) -> TestChannel {
    let socket = endpoint.connect::<Anyone>(json!({})).await.unwrap();
    socket.join("board:1", json!({ "text": "" })).await.unwrap().1
}

#[tokio::test(start_paused = true)]
async fn a_variant_reaches_the_same_clients_as_its_name_and_payload() {
    let endpoint = endpoint(false);
    let (ada, bob) = (join(&endpoint).await, join(&endpoint).await);
    ada.push("add", json!({ "card": { "text": "a" } }));
    ada.push("typing", json!({}));
    ada.push("whisper", json!({ "text": "b" }));
    assert_push!(ada, "add", { "card": { "text": "a" } });
    assert_push!(bob, "add", { "card": { "text": "a" } });
    assert_push!(bob, "typing", {});
    assert_push!(ada, "whisper", { "text": "b" });
    refute_push!(ada, "typing");
    refute_push!(bob, "whisper");

    endpoint.handle().broadcast_event("board:1", Edit::Whisper { text: "c".into() }).unwrap();
    assert_push!(bob, "whisper", { "text": "c" });
}

#[tokio::test(start_paused = true)]
async fn a_value_that_is_no_event_is_not_sent() {
    let endpoint = endpoint(false);
    let ada = join(&endpoint).await;
    let error = endpoint.handle().broadcast_event("board:1", Card { text: String::new() }).unwrap_err();
    assert!(
        matches!(error, BroadcastError::Payload(_)) && error.to_string().contains("Card is not an event"),
        "{error}"
    );
    ada.push("mistake", json!({}));
    assert_push!(ada, "phx_error", {});
}

#[tokio::test(start_paused = true)]
async fn a_wrong_payload_gets_an_error_and_the_channel_goes_on() {
    let ada = join(&endpoint(true)).await;
    let wrong = ada.push("add", json!({ "card": { "text": 5 } }));
    let unknown = ada.push("remove", json!({}));
    let bytes = ada.push("add", Payload::Binary(vec![1, 2].into()));
    let parsed = ada.push("parse", json!({}));
    let right = ada.push("add", json!({ "card": { "text": "a" } }));
    assert_reply!(ada, wrong, "error", {
        "reason": "invalid payload", "field": "card.text", "message": "invalid type: integer, expected a string"
    });
    assert_reply!(ada, unknown, "error", { "reason": "unknown event" });
    assert_reply!(ada, bytes, "error", { "message": "expected a JSON payload, got 2 bytes of binary" });
    assert_reply!(ada, parsed, "error", { "field": "text" });
    assert_reply!(ada, right, "ok", {});
}

#[tokio::test(start_paused = true)]
async fn by_default_a_push_that_does_not_parse_gets_only_a_reason_and_the_next_push_is_handled() {
    let socket = TestEndpoint::start(Endpoint::new(Config::new()).socket::<Anyone>("/socket"));
    let ada = join(&socket).await;
    for (event, payload, reason) in [
        ("remove", Payload::empty(), "unknown event"),
        ("reauth", Payload::empty(), "unknown event"),
        ("add", Payload::json(&json!({ "card": { "text": null } })).unwrap(), "invalid payload"),
        ("add", Payload::json(&json!([])).unwrap(), "invalid payload"),
        ("typing", Payload::json(&json!({ "extra": 1 })).unwrap(), "invalid payload"),
        ("add", Payload::Binary(vec![1, 2].into()), "invalid payload"),
    ] {
        let wrong = ada.push(event, payload);
        let right = ada.push("typing", json!({}));
        assert_eq!(
            assert_reply!(ada, wrong, "error", {}).parse::<Value>().unwrap(),
            json!({ "reason": reason }),
            "{event}"
        );
        assert_reply!(ada, right, "ok", {});
    }
    refute_push!(ada, "phx_error");
}

#[tokio::test(start_paused = true)]
async fn a_refused_join_names_the_field_only_with_the_option() {
    let told = json!({ "reason": "invalid payload", "field": "text", "message": "missing field `text`" });
    for (tells, expected) in [(true, told), (false, json!({ "reason": "invalid payload" }))] {
        let socket = endpoint(tells).connect::<Anyone>(json!({})).await.unwrap();
        let refusal = socket.join("board:1", json!({})).await.unwrap_err();
        assert_eq!(refusal.parse::<Value>().unwrap(), expected);
    }
}
