//! With the default limits, a channel gets its client's pushes in order and without a hole, or it ends.

use std::sync::Mutex;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::{TestChannel, TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, Refusal, Routes, Socket, Topic,
};
use wingbeat_transport::{CloseCode, Drain};

const SECOND: Duration = Duration::from_secs(1);
const MB: usize = 1_000_000;

struct Anyone;

/// Takes its time for each push, and notes its number.
struct Worker(Vec<u32>);

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Job {
    Work { n: u32, ms: u64 },
}

/// The numbers that the channels which have ended had handled.
static ENDED: Mutex<Vec<(Topic, Vec<u32>)>> = Mutex::new(Vec::new());

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Worker>("work:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

impl Channel for Worker {
    type Socket = Anyone;
    type In = Job;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self(Vec::new()).into())
    }

    async fn handle_in(&mut self, Job::Work { n, ms }: Job, _: &mut Context<Self>) -> Outcome {
        if ms > 0 {
            sleep(Duration::from_millis(ms)).await;
        }
        self.0.push(n);
        if n == LAST { Outcome::ok(json!({ "numbers": self.0 })) } else { Outcome::NoReply }
    }

    async fn terminate(&mut self, _: wingbeat_channels::Reason, cx: &mut Context<Self>) {
        ENDED.lock().unwrap().push((cx.topic().clone(), self.0.clone()));
    }
}

/// The reply to this push has all numbers.
const LAST: u32 = u32::MAX;

fn start() -> TestEndpoint {
    TestEndpoint::start(Endpoint::new(Config::new()).socket::<Anyone>("/socket"))
}

async fn join(endpoint: &TestEndpoint, topic: &str) -> TestChannel {
    endpoint.connecting::<Anyone>().heartbeats().await.unwrap().join(topic, json!({})).await.unwrap().1
}

fn push_all(channel: &TestChannel, count: u32, ms: u64, bytes: usize) {
    // Spaces are the cheapest way to a large message.
    let padding = " ".repeat(bytes);
    for n in 0..count {
        let text = format!(r#"[null,null,"{}","work",{{"n":{n},"ms":{ms}{padding}}}]"#, channel.topic());
        channel.socket().send_text(&text);
    }
}

async fn expect_all(channel: &TestChannel, count: u32) {
    let (last, numbers) =
        (channel.push("work", json!({ "n": LAST, "ms": 0 })), Vec::from_iter((0..count).chain([LAST])));
    let reply = assert_reply!(channel, last, "ok", within = 3600 * SECOND);
    assert_eq!(reply.parse::<serde_json::Value>().unwrap()["numbers"], json!(numbers));
}

fn handled_until_end(channel: &TestChannel) -> Option<Vec<u32>> {
    ENDED.lock().unwrap().iter().find(|(topic, _)| topic == channel.topic()).map(|(_, all)| all.clone())
}

/// Clients whose waiting pushes take all shared memory of the mount for 10 s.
async fn crowd(endpoint: &TestEndpoint) -> Vec<TestChannel> {
    let mut crowd = Vec::new();
    for _ in 0..9 {
        let channel = join(endpoint, "work:crowd").await;
        push_all(&channel, 2, 10_000, 7_400_000);
        channel.socket().heartbeat().await;
        crowd.push(channel);
    }
    crowd
}

/// How long the server takes to read what the client has sent so far.
async fn time_to_read(channel: &TestChannel) -> Duration {
    let (begun, other) = (Instant::now(), channel.push("work", json!({ "n": LAST, "ms": 0 })));
    assert_reply!(channel, other, "ok", within = 3600 * SECOND);
    begun.elapsed()
}

#[tokio::test(start_paused = true)]
async fn thousands_of_pushes_wait_for_a_slow_channel_and_other_topics_go_on() {
    let slow = join(&start(), "work:slow").await;
    let (_, other) = slow.socket().join("work:other", json!({})).await.unwrap();
    push_all(&slow, 3000, 40, 0);
    assert!(time_to_read(&other).await < SECOND);
    expect_all(&slow, 3000).await;
}

#[tokio::test(start_paused = true)]
async fn beyond_16_mib_the_server_stops_reading_and_loses_nothing() {
    let slow = join(&start(), "work:slow").await;
    let (_, other) = slow.socket().join("work:other", json!({})).await.unwrap();
    push_all(&slow, 24, 1000, MB);
    let waited = time_to_read(&other).await;
    assert!((8 * SECOND..11 * SECOND).contains(&waited), "{waited:?}");
    expect_all(&slow, 24).await;
}

#[tokio::test(start_paused = true)]
async fn a_channel_that_is_too_slow_ends_before_the_heartbeat_times_out() {
    let slow = join(&start(), "work:too_slow").await;
    let (_, other) = slow.socket().join("work:other", json!({})).await.unwrap();
    // The heartbeat at 30 s is answered. The next one is sent at 60 s, and would time out at 90 s.
    refute_push!(slow, "phx_error", within = 40 * SECOND);
    push_all(&slow, 40, 4000, MB);
    assert_eq!(time_to_read(&other).await.as_secs_f32().round(), 35.0);
    assert_push!(slow, "phx_error", within = 10 * SECOND);
    assert_eq!(handled_until_end(&slow), Some(Vec::from_iter(0..9)));
    let (_, again) = slow.socket().join("work:too_slow", json!({})).await.unwrap();
    expect_all(&again, 0).await;
}

#[tokio::test(start_paused = true)]
async fn one_large_push_may_take_any_time() {
    let options = wingbeat_channels::MountOptions::new().with_max_frame_size(20 * MB);
    let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket_with::<Anyone>("/socket", options));
    let slow = join(&endpoint, "work:slow").await;
    push_all(&slow, 1, 100_000, 18 * MB);
    refute_push!(slow, "phx_error", within = 101 * SECOND);
    expect_all(&slow, 1).await;
}

#[tokio::test(start_paused = true)]
async fn the_clients_of_a_mount_share_128_mib_and_give_them_back() {
    let endpoint = start();
    let crowd = crowd(&endpoint).await;
    let slow = join(&endpoint, "work:slow").await;
    let (_, other) = slow.socket().join("work:other", json!({})).await.unwrap();
    push_all(&slow, 2, 1000, MB);
    assert!(time_to_read(&other).await >= SECOND);
    expect_all(&crowd[8], 2).await;
    push_all(&slow, 2, 1000, MB);
    assert!(time_to_read(&other).await < SECOND);
}

#[tokio::test(start_paused = true)]
async fn pushes_that_outlive_their_connection_still_count() {
    let endpoint = start();
    for channel in crowd(&endpoint).await {
        channel.socket().__memory_client().close(CloseCode::NORMAL, "");
        channel.socket().closed().await;
    }
    let slow = join(&endpoint, "work:slow").await;
    let (_, other) = slow.socket().join("work:other", json!({})).await.unwrap();
    push_all(&slow, 2, 1000, MB);
    assert!(time_to_read(&other).await >= SECOND);
}

#[tokio::test(start_paused = true)]
async fn after_its_close_the_server_keeps_no_more_pushes_than_before() {
    let endpoint = start();
    let slow = join(&endpoint, "work:closing").await;
    push_all(&slow, 40, 100, MB);
    endpoint.run(sleep(SECOND / 20)).await;
    endpoint.drain(Drain::default()).await;
    endpoint.run(sleep(10 * SECOND)).await;
    assert_eq!(handled_until_end(&slow), Some(Vec::from_iter(0..17)));
}

#[tokio::test(start_paused = true)]
async fn a_client_without_heartbeats_is_not_read_for_5_s_at_a_time() {
    let socket = start().connect::<Anyone>(json!({})).await.unwrap();
    let (_, slow) = socket.join("work:silent", json!({})).await.unwrap();
    let (_, other) = socket.join("work:other", json!({})).await.unwrap();
    refute_push!(slow, "phx_error", within = 46 * SECOND);
    push_all(&slow, 24, 300, MB);
    expect_all(&slow, 24).await;
    push_all(&slow, 24, 4000, MB);
    assert_eq!(time_to_read(&other).await.as_secs_f32().round(), 5.0);
    assert_push!(slow, "phx_error", within = 10 * SECOND);
}
