//! Tests the alarms of a channel's expiry, with a paused clock. `expiry.rs` has those of a whole socket.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestChannel, TestEndpoint, TestSocket};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params, Payload, RawEvent, Refusal,
    Routes, Socket, Topic,
};
use wingbeat_transport::hooks::set_max_inbox_commands;

/// How often a test looks for messages. All expected times are multiples of it.
const STEP: Duration = Duration::from_millis(250);

const MAX_INBOX_COMMANDS: usize = 64;

struct Guest;

impl Socket for Guest {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Document<true>>("doc:*");
        routes.channel::<Document<false>>("quiet:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// A join or a push says in how many seconds the channel expires. Without `seconds`, its credentials are overdue. With
/// `in_task`, the callback first waits, so that it goes on in a task. With `full_inbox`, it first fills the worker's
/// inbox.
struct Document<const ASKS: bool>;

async fn expire(payload: &Payload, cx: &mut Context<impl Channel>) {
    let payload: Value = payload.parse().expect("JSON");
    if payload["in_task"] == true {
        sleep(Duration::from_millis(1)).await;
    }
    if payload["full_inbox"] == true {
        let is_full = (0..=MAX_INBOX_COMMANDS).any(|_| cx.handle().info(()).is_err());
        assert!(is_full);
    }
    match payload["seconds"].as_u64() {
        Some(seconds) => cx.expire_in(Duration::from_secs(seconds)),
        None => wingbeat_channels::hooks::ask_for_credentials(cx),
    }
}

impl<const ASKS: bool> Channel for Document<ASKS> {
    type Socket = Guest;
    type In = RawEvent;
    const ASKS_TO_RENEW: bool = ASKS;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        expire(&payload, cx).await;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, push: RawEvent, cx: &mut Context<Self>) -> Outcome {
        expire(&push.payload, cx).await;
        if push.event == "wait" {
            std::future::pending::<()>().await;
        }
        Outcome::NoReply
    }
}

async fn join(payload: Value) -> (TestSocket, TestChannel) {
    // Without a grace period, a channel whose callback waits ends right at its expiry.
    let options = MountOptions::new().with_timeout(None).with_shutdown_grace(Duration::ZERO);
    let mut config = Config::new();
    set_max_inbox_commands(&mut config.transport, MAX_INBOX_COMMANDS);
    let endpoint = Endpoint::new(config).socket_with::<Guest>("/", options);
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
            while let Some(message) = memory_client(socket).try_recv() {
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
async fn a_channel_that_does_not_ask_to_renew_ends_without_a_reminder() {
    let (socket, _channel) = join(json!({ "seconds": 600 })).await;
    let _quiet = socket.join("quiet:1", json!({ "seconds": 8 })).await.expect("joined");
    assert_eq!(watch(&socket).await, (vec![], vec![8.0]));
}

#[tokio::test(start_paused = true)]
async fn a_callback_in_a_task_can_set_an_expiry() {
    let later = json!({ "seconds": 2, "in_task": true });
    let expected = (vec![1.0, 1.5], vec![2.0]);
    let (socket, _channel) = join(later.clone()).await;
    assert_eq!(watch(&socket).await, expected, "join");

    let at_once = json!({ "seconds": 0, "in_task": true });
    for (payload, expected) in [(later, expected), (at_once, (vec![], vec![0.0]))] {
        for event in ["return", "wait"] {
            let (socket, channel) = join(json!({ "seconds": 600 })).await;
            channel.push(event, payload.clone());
            assert_eq!(watch(&socket).await, expected, "{event} with {payload}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_inbox_loses_no_expiry() {
    let (socket, channel) = join(json!({ "seconds": 600 })).await;
    // Only a task needs the inbox to reach its own worker.
    channel.push("return", json!({ "seconds": 2, "in_task": true, "full_inbox": true }));
    assert_eq!(watch(&socket).await, (vec![1.0, 1.5], vec![2.0]));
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
