//! Tests callbacks that borrow the application's state while they send, and the errors for payloads that are no JSON
//! object. Each row of `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_a7`.

use std::sync::Mutex;

use serde_json::json;
use wingbeat_channels::testing::{TestEndpoint, assert_push, assert_reply};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes,
    Socket, Topic,
};

#[derive(Default)]
struct App {
    names: Mutex<Vec<String>>,
}

struct User {
    name: String,
}

impl Socket for User {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<App>) -> Result<Self, Refusal> {
        Ok(Self { name: params.get("name").unwrap_or_default().to_owned() })
    }
}

struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let no_json = std::collections::BTreeMap::from([((0, 0), 0)]);
        match event.as_str() {
            "names" => {
                let (state, user) = (cx.state(), cx.socket());
                let mut names = state.names.lock().expect("no panic");
                names.push(user.name.clone());
                cx.broadcast("names", json!({ "names": *names }));
                cx.push("yours", json!({ "name": user.name, "place": names.len() }));
                Outcome::NoReply
            }
            "push" if payload.as_json() == Some("{}") => Outcome::reason(cx.try_push("pushed", no_json).unwrap_err()),
            "shout" if payload.as_json() == Some("{}") => {
                Outcome::reason(cx.try_broadcast("shouted", no_json).unwrap_err())
            }
            "push" => match cx.try_push("pushed", payload) {
                Ok(()) => Outcome::NoReply,
                Err(error) => Outcome::reason(error),
            },
            _ => match cx.try_broadcast("shouted", payload) {
                Ok(()) => Outcome::NoReply,
                Err(error) => Outcome::reason(error),
            },
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ch_a7_a_callback_broadcasts_while_it_borrows_the_state() {
    let endpoint =
        TestEndpoint::start(Endpoint::new(Config::new()).with_state(App::default()).socket::<User>("/socket"));
    let socket = endpoint.connect::<User>(json!({ "name": "ann" })).await.expect("let in");
    let (_, room) = socket.join("room:a", json!({})).await.expect("admitted");
    room.push("names", json!({}));
    assert_push!(room, "names", { "names": ["ann"] });
    assert_push!(room, "yours", { "name": "ann", "place": 1 });
}

#[tokio::test(start_paused = true)]
async fn a_message_that_cannot_be_encoded_is_an_error_and_the_channel_goes_on() {
    let endpoint =
        TestEndpoint::start(Endpoint::new(Config::new()).with_state(App::default()).socket::<User>("/socket"));
    let socket = endpoint.connect::<User>(json!({})).await.expect("let in");
    let (_, room) = socket.join("room:a", json!({})).await.expect("admitted");
    for (event, told) in [("push", "pushed"), ("shout", "shouted")] {
        let refused = room.push(event, json!({}));
        assert_reply!(room, refused, "error", { "reason": "key must be a string" });
        room.push(event, json!({ "text": "hello" }));
        assert_push!(room, told, { "text": "hello" });
    }
}
