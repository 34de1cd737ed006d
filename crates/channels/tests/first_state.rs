//! Tests from which moment a client gets the broadcasts of a topic, and how it loads a state without missing a change.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use wingbeat_channels::testing::{TestEndpoint, assert_push, refute_push};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Info, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes,
    Socket, Topic,
};

const READ_TIME: Duration = Duration::from_secs(1);

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Scores>("scores:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Scores;

impl Channel for Scores {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        match topic.subtopic() {
            "in_join" => sleep(READ_TIME).await,
            _ => cx.handle().info(()).map_err(Refusal::reason)?,
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }

    async fn handle_info(&mut self, _: Info, cx: &mut Context<Self>) -> Outcome {
        sleep(READ_TIME).await;
        cx.push("state", json!({}));
        Outcome::NoReply
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_during_a_read_is_lost_in_join_and_arrives_after_it() {
    for topic in ["scores:in_join", "scores:after_join"] {
        let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<User>("/socket"));
        let socket = endpoint.connect::<User>(json!({})).await.expect("a socket");
        let change = endpoint.run(async {
            sleep(READ_TIME / 2).await;
            endpoint.handle().broadcast(topic, "changed", json!({})).expect("a broadcast");
        });
        let (joined, ()) = tokio::join!(socket.join(topic, json!({})), change);
        let (_, channel) = joined.expect("a channel");
        if topic == "scores:in_join" {
            refute_push!(channel, "changed");
        } else {
            assert_push!(channel, "changed");
            assert_push!(channel, "state", within = READ_TIME);
        }
    }
}
