//! Tests the alarms of a channel's expiry, with a paused clock. `expiry.rs` has those of a whole socket.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::{TestChannel, TestEndpoint, TestSocket};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params, Payload, RawEvent, Refusal,
    Routes, Socket, Topic,
};

/// How often a test looks for messages. All expected times are multiples of it.
const STEP: Duration = Duration::from_millis(250);

struct Guest;

impl Socket for Guest {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Document>("doc:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// A join or a push says in how many seconds the channel expires. Without `seconds`, its credentials are overdue.
struct Document;

fn expire(payload: &Payload, cx: &mut Context<Document>) {
    match payload.parse::<Value>().expect("JSON")["seconds"].as_u64() {
        Some(seconds) => cx.expire_in(Duration::from_secs(seconds)),
        None => cx.ask_for_credentials(),
    }
}

impl Channel for Document {
    type Socket = Guest;
    type In = RawEvent;
    const ASKS_TO_RENEW: bool = true;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        expire(&payload, cx);
        Ok(Self.into())
    }

    async fn handle_in(&mut self, push: RawEvent, cx: &mut Context<Self>) -> Outcome {
        expire(&push.payload, cx);
        if push.event == "wait" {
            std::future::pending::<()>().await;
        }
        Outcome::NoReply
    }
}

async fn join(payload: Value) -> (TestSocket, TestChannel) {
    // Without a grace period, a channel whose callback waits ends right at its expiry.
    let options = MountOptions::new().with_timeout(None).with_shutdown_grace(Duration::ZERO);
    let endpoint = Endpoint::new(Config::new()).socket_with::<Guest>("/", options);
    let socket = TestEndpoint::start(endpoint).connecting::<Guest>().await.expect("let in");
    let (_, channel) = socket.join("doc:1", payload).await.expect("joined");
    (socket, channel)
}

/// Returns the seconds after which the client is asked to renew within the next minute, and those after which its
/// channel ends.
async fn watch(socket: &TestSocket) -> (Vec<f64>, Vec<f64>) {
    let begun = Instant::now();
    let (mut reminders, mut ends) = (Vec::new(), Vec::new());
    for step in 0..240 {
        let until = begun + STEP * step + STEP / 2;
        let look = async {
            sleep(until - Instant::now()).await;
            while let Some(message) = socket.__memory_client().try_recv() {
                let message: Value = serde_json::from_slice(message.as_message().as_bytes()).expect("JSON");
                let times = if message[3] == "phx_channel_expiring" { &mut reminders } else { &mut ends };
                times.push((STEP * step).as_secs_f64());
            }
        };
        socket.endpoint().run(look).await;
    }
    (reminders, ends)
}

#[tokio::test(start_paused = true)]
async fn only_the_latest_expiry_of_a_channel_has_reminders_and_ends_it() {
    let halving = (vec![4.0, 6.0, 7.0, 7.5], vec![8.0]);
    let doubling = (vec![0.5, 1.5, 3.5, 7.5, 15.5, 31.5], vec![]);
    let nothing = (vec![], vec![]);
    for (seconds, expected) in [(Some(8), halving), (None, doubling), (Some(u64::MAX), nothing)] {
        let payload = json!({ "seconds": seconds });
        let (socket, _channel) = join(payload.clone()).await;
        assert_eq!(watch(&socket).await, expected, "{payload}");
        for earlier in [Some(2), Some(20), None] {
            for event in ["return", "wait"] {
                let (socket, channel) = join(json!({ "seconds": earlier })).await;
                channel.push(event, payload.clone());
                assert_eq!(watch(&socket).await, expected, "{earlier:?}, then {event} with {payload}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_expiry_has_no_task_of_its_own() {
    let (socket, first) = join(json!({ "seconds": 600 })).await;
    socket.endpoint().run(sleep(STEP)).await;
    let tasks = Handle::current().metrics().num_alive_tasks();
    let mut channels = vec![first];
    for number in 2..10 {
        channels.push(socket.join(format!("doc:{number}"), json!({ "seconds": 600 })).await.expect("joined").1);
    }
    assert_eq!(Handle::current().metrics().num_alive_tasks(), tasks);
}
