//! Tests the replay of earlier broadcasts, which clients request when they join a private channel. The order matters:
//! first the old broadcasts, then the new ones, and none twice.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use wingbeat_channels::testing::{TestChannel, TestEndpoint, TestSocket, assert_push, assert_reply, refute_push};
use wingbeat_channels::{Config, Endpoint, EndpointHandle, History, ObservedJoin, Observer};
use wingbeat_supabase::{
    BROADCAST, Claims, Grants, Keys, Policy, RealtimeSocket, Supabase, json_broadcast, private_topic,
};

const KEY: &str = "sb_publishable_1";

/// A policy that takes some time. Channels called `deaf:..` may be joined, but not read.
struct SlowPolicy;

impl Policy for SlowPolicy {
    async fn authorize(&self, _: &Claims, name: &str) -> Grants {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        if name.starts_with("deaf:") { Grants::ALL.with_broadcast(false, true) } else { Grants::ALL }
    }
}

struct Server(TestEndpoint);

impl Server {
    fn start() -> Self {
        Self::start_with(Endpoint::new(Config::new()))
    }

    fn start_with(endpoint: Endpoint) -> Self {
        let supabase = Supabase::new(Keys::new().with_api_key(KEY, "anon")).with_policy(SlowPolicy);
        let supabase = supabase.with_replay("chat:*", History::new()).with_replay("deaf:*", History::new());
        Self(TestEndpoint::start(supabase.mount(endpoint)))
    }

    async fn connect(&self) -> TestSocket {
        self.0.connect::<RealtimeSocket<()>>(json!({ "apikey": KEY })).await.expect("let in")
    }

    async fn join(&self, name: &str, config: Value) -> TestChannel {
        join(&self.connect().await, name, config).await.expect("admitted")
    }

    fn say(&self, n: u64) {
        let payload = json_broadcast("said", &json!({ "n": n })).unwrap();
        self.0.handle().broadcast(private_topic("chat:1"), BROADCAST, payload).unwrap();
    }
}

async fn join(socket: &TestSocket, name: &str, config: Value) -> Result<TestChannel, String> {
    let joined = socket.join(format!("realtime:{name}"), json!({ "config": config })).await;
    let reason = |refused: wingbeat_channels::Payload| refused.parse::<Value>().unwrap()["reason"].to_string();
    joined.map(|(_, channel)| channel).map_err(reason)
}

fn replay(since: u64, limit: Option<i64>) -> Value {
    json!({ "private": true, "broadcast": { "self": true, "replay": { "since": since, "limit": limit } } })
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// Returns the numbers of the next `count` messages. The number of a replayed message is 1,000 larger.
async fn heard(channel: &TestChannel, count: usize) -> Vec<u64> {
    let mut numbers = Vec::new();
    for _ in 0..count {
        let message: Value = assert_push!(channel, BROADCAST, { "event": "said" }).parse().unwrap();
        let number = message["payload"]["n"].as_u64().unwrap();
        numbers.push(if message["meta"]["replayed"] == true { 1000 + number } else { number });
    }
    numbers
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_the_newest_messages_then_those_that_follow() {
    let server = Server::start();
    (1..=30).for_each(|n| server.say(n));
    for (limit, first) in [(None, 6), (Some(3), 28), (Some(0), 30), (Some(100), 6)] {
        let channel = server.join("chat:1", replay(0, limit)).await;
        assert_eq!(heard(&channel, 31 - first).await, (first..=30).map(|n| 1000 + n as u64).collect::<Vec<_>>());
        refute_push!(channel, BROADCAST);
    }
    let channel = server.join("chat:1", replay(now() + 60_000, None)).await;
    server.say(31);
    assert_eq!(heard(&channel, 1).await, [31]);
    channel.push(BROADCAST, json!({ "event": "said", "payload": { "n": 32 }, "persist": true }));
    assert_eq!(heard(&channel, 1).await, [32]);
    let plain = server.join("chat:1", json!({ "private": true })).await;
    refute_push!(plain, BROADCAST);
}

/// Broadcasts at the end of each join: the channel has subscribed, but has not sent its replay.
struct SaysAtJoin(EndpointHandle);

impl Observer for SaysAtJoin {
    fn handle_join(&self, _: &ObservedJoin<'_>) {
        let payload = json_broadcast("said", &json!({ "n": 1 })).unwrap();
        self.0.broadcast(private_topic("chat:1"), BROADCAST, payload).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_during_the_join_comes_once() {
    let endpoint = Endpoint::new(Config::new());
    let observer = Arc::new(SaysAtJoin(endpoint.handle()));
    let server = Server::start_with(endpoint.with_observer(observer));
    let channel = server.join("chat:1", replay(0, None)).await;
    assert_eq!(heard(&channel, 1).await, [1001]);
    server.say(2);
    assert_eq!(heard(&channel, 1).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn a_message_has_the_same_id_whenever_it_is_replayed() {
    let server = Server::start();
    server.say(1);
    server.say(1);
    let handle = server.0.handle();
    let with_id = json!({ "event": "said", "payload": {}, "type": "broadcast", "meta": { "id": "mine", "page": 2 } });
    handle.broadcast(private_topic("chat:1"), BROADCAST, with_id).unwrap();
    let mut ids = Vec::new();
    for _ in 0..2 {
        let channel = server.join("chat:1", replay(0, None)).await;
        let mut of_this = Vec::new();
        for _ in 0..3 {
            let message: Value = assert_push!(channel, BROADCAST, { "meta": { "replayed": true } }).parse().unwrap();
            assert_eq!(message["meta"]["page"] == 2, message["meta"]["id"] == "mine");
            of_this.push(message["meta"]["id"].as_str().unwrap().to_owned());
        }
        ids.push(of_this);
    }
    assert_eq!(ids[0], ids[1]);
    assert_ne!(ids[0][0], ids[0][1]);
    assert_eq!((ids[0][0].len(), &*ids[0][2]), (36, "mine"));
}

#[tokio::test(start_paused = true)]
async fn a_replay_that_is_not_possible_is_refused_with_the_reason() {
    let server = Server::start();
    let socket = server.connect().await;
    let public = json!({ "broadcast": { "replay": { "since": 1 } } });
    let asks = |replay: Value| json!({ "private": true, "broadcast": { "replay": replay } });
    for (name, config, expected) in [
        ("chat:1", public, "UnableToReplayMessages: Replay is not allowed for public channels"),
        ("chat:1", asks(json!({})), "UnableToReplayMessages: Replay params are not valid"),
        ("chat:1", asks(json!({ "since": "1" })), "UnableToReplayMessages: Replay params are not valid"),
        ("chat:1", asks(json!({ "since": 1, "limit": "1" })), "UnableToReplayMessages: Replay params are not valid"),
        ("other", asks(json!({ "since": 1 })), "UnableToReplayMessages: This server does not keep the broadcasts"),
        ("deaf:1", asks(json!({ "since": 1 })), "Unauthorized: You do not have permissions to read"),
    ] {
        let reason = join(&socket, name, config.clone()).await.map(drop).expect_err("refused");
        assert!(reason.contains(expected), "{config}: {reason}");
    }
    let acks = json!({ "private": true, "broadcast": { "ack": true } });
    for (name, status) in [("chat:1", "ok"), ("other", "error")] {
        let channel = join(&socket, name, acks.clone()).await.expect("admitted");
        let sent = channel.push(BROADCAST, json!({ "event": "e", "payload": {}, "persist": true }));
        assert_reply!(channel, sent, status, {});
    }
}
