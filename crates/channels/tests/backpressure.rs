//! With the default limits, a channel gets all pushes of its client in order, or the channel ends. It never skips a
//! push.

use std::sync::Mutex;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestChannel, TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, MountOptions, Outcome, Params, Payload,
    Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::frame::{FIN, TEXT, masked};
use wingbeat_testkit::{Peer, eventually};
use wingbeat_transport::{CloseCode, Drain};

use crate::support::Started;
use crate::support::clock::PRECISION;

const SECOND: Duration = Duration::from_secs(1);
const KB: usize = 1000;
const MB: usize = 1_000_000;

struct Anyone;

/// A channel that sleeps for the time that each push asks for, and records the push's number.
struct Worker(Vec<u32>);

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Job {
    Work {
        n: u32,
        ms: u64,
    },
    /// The same as `Work`, but the channel sends a large reply.
    Load {
        n: u32,
        ms: u64,
    },
}

/// For each channel that has ended: its topic, and the numbers of the pushes that it has handled.
static ENDED: Mutex<Vec<(Topic, Vec<u32>)>> = Mutex::new(Vec::new());

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Worker>("work:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("anyone".into())
    }
}

impl Channel for Worker {
    type Socket = Anyone;
    type In = Job;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self(Vec::new()).into())
    }

    async fn handle_in(&mut self, job: Job, _: &mut Context<Self>) -> Outcome {
        let (Job::Work { n, ms } | Job::Load { n, ms }) = job;
        if ms > 0 {
            sleep(Duration::from_millis(ms)).await;
        }
        self.0.push(n);
        if let Job::Load { .. } = job {
            return Outcome::ok(Payload::Binary(vec![0; 500 * KB].into()));
        }
        if n == LAST { Outcome::ok(json!({ "numbers": self.0 })) } else { Outcome::NoReply }
    }

    async fn terminate(&mut self, _: wingbeat_channels::Reason, cx: &mut Context<Self>) {
        ENDED.lock().unwrap().push((cx.topic().clone(), self.0.clone()));
    }
}

/// The number of the last push. The reply to that push lists the numbers of all pushes that the channel has handled.
const LAST: u32 = u32::MAX;

fn start() -> TestEndpoint {
    start_with_budget(256 * MB)
}

fn start_with_budget(input_bytes: usize) -> TestEndpoint {
    let mut config = Config::new();
    config.transport = config.transport.with_memory_bytes(4 * input_bytes);
    TestEndpoint::start(Endpoint::new(config).socket::<Anyone>("/socket"))
}

async fn join(endpoint: &TestEndpoint, topic: &str) -> TestChannel {
    endpoint.connecting::<Anyone>().heartbeats().await.unwrap().join(topic, json!({})).await.unwrap().1
}

fn push_all(channel: &TestChannel, count: u32, ms: u64, bytes: usize) {
    // Pad the JSON with spaces, which is the cheapest way to make a message large.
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
    handled_in(channel.topic())
}

fn handled_in(name: &str) -> Option<Vec<u32>> {
    ENDED.lock().unwrap().iter().find(|(topic, _)| topic.as_str() == name).map(|(_, all)| all.clone())
}

/// A client with `count` pushes of `bytes`, each of which takes 4 s.
async fn holding(endpoint: &TestEndpoint, topic: &str, count: u32, bytes: usize) -> TestChannel {
    let channel = join(endpoint, topic).await;
    push_all(&channel, count, 4000, bytes);
    endpoint.run(sleep(SECOND / 100)).await;
    channel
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
async fn a_short_budget_slows_only_the_clients_above_their_share() {
    let endpoint = start_with_budget(16 * MB);
    let mut crowd = Vec::new();
    for _ in 0..3 {
        crowd.push(holding(&endpoint, "work:crowd", 2, 1500 * KB).await);
    }
    for (bytes, is_slowed) in [(100 * KB, false), (1500 * KB, true)] {
        let slow = join(&endpoint, "work:slow").await;
        let (_, other) = slow.socket().join("work:other", json!({})).await.unwrap();
        push_all(&slow, 2, 1000, bytes);
        assert_eq!(time_to_read(&other).await >= SECOND, is_slowed, "{bytes} bytes");
        expect_all(&slow, 2).await;
    }
    for channel in &crowd {
        expect_all(channel, 2).await;
    }
    let (_, other) = crowd[0].socket().join("work:other", json!({})).await.unwrap();
    push_all(&crowd[0], 2, 1000, 3 * MB);
    assert!(time_to_read(&other).await < SECOND, "the memory is free again");
}

#[tokio::test(start_paused = true)]
async fn large_pushes_wait_for_the_callbacks_of_earlier_ones() {
    let endpoint = start_with_budget(MB);
    let begun = Instant::now();
    let mut channels = Vec::new();
    for bytes in [3 * MB, 600 * KB, 600 * KB] {
        channels.push(holding(&endpoint, "work:large", 1, bytes).await);
    }
    for channel in &channels {
        expect_all(channel, 1).await;
    }
    assert_eq!(begun.elapsed().as_secs(), 12, "one after another");
}

#[tokio::test(start_paused = true)]
async fn the_pushes_before_a_refused_one_are_still_handled() {
    let endpoint = start_with_budget(MB);
    let holder = join(&endpoint, "work:holder").await;
    push_all(&holder, 1, 50_000, 700 * KB);
    endpoint.run(sleep(SECOND)).await;
    let refused = join(&endpoint, "work:refused").await;
    push_all(&refused, 18, 1000, 0);
    push_all(&refused, 1, 0, 700 * KB);
    endpoint.run(sleep(30 * SECOND)).await;
    assert_eq!(refused.socket().close_code(), Some(CloseCode::TRY_AGAIN_LATER));
    assert_eq!(handled_until_end(&refused), Some(Vec::from_iter(0..18)));
}

#[tokio::test(start_paused = true)]
async fn a_callback_that_hangs_for_a_minute_is_ended_when_its_memory_is_needed() {
    let endpoint = start_with_budget(MB);
    let hanging = join(&endpoint, "work:hanging").await;
    push_all(&hanging, 1, 3_600_000, 3 * MB);
    refute_push!(hanging, "phx_error", within = 70 * SECOND);
    assert_eq!(hanging.socket().close_code(), None);
    expect_all(&holding(&endpoint, "work:next", 1, 600 * KB).await, 1).await;
    assert_eq!(hanging.socket().close_code(), Some(CloseCode::TRY_AGAIN_LATER));
    assert_eq!(handled_until_end(&hanging), None, "the callback had no grace period");
}

#[tokio::test(start_paused = true)]
async fn pushes_that_outlive_their_connection_still_count() {
    for (topic, rejoins) in [("work:kept", false), ("work:rejoined", true)] {
        let endpoint = start_with_budget(MB);
        let gone = holding(&endpoint, topic, 1, 3 * MB).await;
        if rejoins {
            gone.socket().send_text(&format!(r#"["9","9","{topic}","phx_join",{{}}]"#));
        }
        memory_client(&gone.socket()).close(CloseCode::NORMAL, "");
        gone.socket().closed().await;
        let other = holding(&endpoint, "work:other", 1, 600 * KB).await;
        assert!(time_to_read(&other).await > 7 * SECOND, "{topic}: it waits for both callbacks");
        assert_eq!(handled_until_end(&gone), Some(vec![0]), "{topic}");
    }
}

/// Connects a client that asks for 100 large replies and reads none of them. Only the callback for the first request
/// awaits. The messages `behind` follow the requests. The client needs a real TCP socket, because a client of the test
/// kit accepts all output.
fn ask_without_reading(topic: &str, options: MountOptions, behind: &[Value]) -> (Started, EndpointHandle, Peer) {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint = Endpoint::new(config).socket_with::<Anyone>("/socket", options);
    let (handle, running) = (endpoint.handle(), Started::of(endpoint.start(not_found()).unwrap()));
    let mut peer = Peer::open(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    peer.send_text(&json!(["1", "1", topic, "phx_join", {}]).to_string());
    peer.recv_text();
    let load = |n: u32| json!(["1", "2", topic, "load", { "n": n, "ms": u64::from(n == 0) }]);
    let messages = (0..100).map(load).chain(behind.iter().cloned());
    peer.write(&messages.flat_map(|message| masked(FIN | TEXT, message.to_string().as_bytes())).collect::<Vec<_>>());
    running.clock().advance_until("the output is congested", || running.workers().stats().output_bytes > 0);
    (running, handle, peer)
}

#[test]
fn queued_pushes_wait_until_their_client_reads() {
    let (_running, _, mut peer) = ask_without_reading("work:reader", MountOptions::new(), &[]);
    (0..100).for_each(|_| drop(peer.recv_binary()));
}

#[test]
fn a_join_replaces_a_channel_that_hangs_after_it_has_waited_for_its_client() {
    let hang = json!(["1", "3", "work:hangs", "work", { "n": 0, "ms": 3_600_000 }]);
    let behind = [hang.clone(), hang, json!(["1", "4", "work:hangs", "phx_leave", {}])];
    let options = MountOptions::new().with_shutdown_grace(Duration::ZERO);
    let (running, _, mut peer) = ask_without_reading("work:hangs", options, &behind);
    (0..100).for_each(|_| drop(peer.recv_binary()));
    peer.send_text(&json!(["5", "5", "work:hangs", "phx_join", {}]).to_string());
    running.clock().advance(PRECISION);
    while !peer.recv_text().starts_with(r#"["5","5","work:hangs","phx_reply""#) {}
}

#[test]
fn a_channel_that_waits_for_its_client_to_read_terminates_when_it_is_kicked() {
    let (_running, handle, _peer) = ask_without_reading("work:kicked", MountOptions::new(), &[]);
    handle.kick("anyone", "work:kicked").unwrap();
    eventually("the channel terminates", || handled_in("work:kicked").is_some());
    assert!(handled_in("work:kicked").unwrap().len() < 100);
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
