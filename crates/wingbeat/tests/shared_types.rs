//! A room, the Rust client and the generated TypeScript use the same enums.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wingbeat::channels_client::{self as client, ClientSocketOptions, PushError};
use wingbeat::prelude::*;
use wingbeat::rooms::{Member, Room, RoomChannel, RoomContext, RoomError, RoomOptions, WithRoom};
use wingbeat::testing::{TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat::typescript::ChannelTypes;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Count {
    Add { n: u32 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Counted {
    Added { n: u32 },
    Thanks,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
struct Counter {
    sum: u32,
}

impl Room for Counter {
    type State = ();
    type In = Count;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self { sum: 0 })
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {
        self
    }

    async fn handle_call(
        &mut self,
        Count::Add { n }: Count,
        from: Option<&Member>,
        cx: &mut RoomContext<Self>,
    ) -> Outcome {
        self.sum += n;
        cx.broadcast_event(Counted::Added { n });
        cx.push_event(from.unwrap().id(), Counted::Thanks);
        Outcome::ok(&self)
    }
}

struct Anyone;

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        let types = ChannelTypes::new().with_join_reply::<Counter>().with_events::<Counted>();
        let types = types.with_pushes::<Count>().with_reply::<Counter>("add");
        routes.channel::<RoomChannel<Self, Counter>>("counter:*").with_types(types);
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

fn endpoint(config: Config) -> Endpoint {
    Endpoint::new(config).with_room::<Counter>("counter:*", RoomOptions::new()).socket::<Anyone>("/socket")
}

#[tokio::test(start_paused = true)]
async fn the_messages_of_a_room_fit_the_types_of_its_route() {
    let endpoint = TestEndpoint::start(endpoint(Config::new()));
    let join =
        async || endpoint.connect::<Anyone>(json!({})).await.unwrap().join("counter:1", json!({})).await.unwrap().1;
    let (ada, bob) = (join().await, join().await);
    let add = ada.push("add", json!({ "n": 2 }));
    assert_reply!(ada, add, "ok", { "sum": 2 });
    assert_push!(ada, "thanks", {});
    assert_push!(bob, "added", { "n": 2 });
    refute_push!(bob, "thanks");
}

#[tokio::test]
async fn the_rust_client_sends_and_reads_the_enums_of_the_server() {
    let running = endpoint(Config::new().with_listen(([127, 0, 0, 1], 0).into())).start(not_found()).unwrap();
    let socket =
        client::Socket::connect(&format!("ws://{}/socket", running.local_addr()), ClientSocketOptions::default())
            .unwrap();
    let counter = socket.channel("counter:1", json!({}));
    let mut events = counter.events::<Counted>();
    assert_eq!(counter.join().parse::<Counter>().await.unwrap(), Counter { sum: 0 });
    assert_eq!(counter.push_event(Count::Add { n: 2 }).parse::<Counter>().await.unwrap(), Counter { sum: 2 });
    for expected in [Counted::Added { n: 2 }, Counted::Thanks] {
        assert_eq!(events.recv().await.unwrap().unwrap(), expected);
    }
    assert!(matches!(counter.push_event(Counter { sum: 1 }).await, Err(PushError::Encode(_))));
}
