//! Tests that a broadcast goes only to the workers that have its topic, and that no member misses one for that reason.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use serde_json::{Value, json};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, History, Joined, Outcome, Params, Payload,
    RawEvent, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::block_on;
use wingbeat_transport::hooks::set_max_inbox_commands;
use wingbeat_websocket::CloseCode;

use crate::support::{Client, Started};

const TOPICS: [&str; 4] = ["plain:0", "plain:1", "kept:2", "kept:3"];

/// The number of broadcasts to each of [`TOPICS`].
#[derive(Clone, Default)]
struct Counts(Arc<Mutex<[u64; TOPICS.len()]>>);

impl Counts {
    fn broadcast(&self, topic: usize, endpoint: &EndpointHandle) -> u64 {
        let count = &mut self.0.lock().expect("no panic")[topic];
        *count += 1;
        endpoint.broadcast(TOPICS[topic], "counted", json!({ "n": *count })).expect("the workers take it");
        *count
    }
}

struct User;

impl Socket for User {
    type State = Counts;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Counting>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Counts>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// Replies to a join with the count of its topic, as a channel that loads a state does.
struct Counting;

impl Channel for Counting {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let n = cx.state().0.lock().expect("no panic")[topic.subtopic().parse::<usize>().expect("an index")];
        // Other threads get the chance to broadcast between the load and the reply.
        thread::yield_now();
        Ok(Joined::with(Self, json!({ "n": n })))
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

struct TestServer {
    running: Started,
    handle: EndpointHandle,
    counts: Counts,
}

fn serve(config: Config) -> TestServer {
    let counts = Counts::default();
    let endpoint = Endpoint::new(config.with_listen(([127, 0, 0, 1], 0).into()))
        .with_state(counts.clone())
        .with_history("kept:*", History::new())
        .socket::<User>("/socket");
    let handle = endpoint.handle();
    TestServer { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, counts }
}

impl TestServer {
    fn connect(&self) -> Client {
        Client::connect(self.running.local_addr(), "/socket/websocket?vsn=2.0.0")
    }

    /// Runs `test` while all workers are blocked. Returns whether any of them got a command meanwhile. The inboxes must
    /// be limited to one command.
    fn wakes_a_worker(&self, test: impl FnOnce()) -> bool {
        let workers = self.handle.workers().expect("it runs");
        let block = |worker| {
            let ((report, blocked), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
            let job = move |_: &mut _| _ = (report.send(()), released.recv());
            workers.run_always(worker, job).expect("it runs");
            blocked.recv().expect("it runs");
            release
        };
        let _releases: Vec<_> = workers.ids().map(block).collect();
        test();
        workers.ids().any(|worker| workers.run(worker, |_| {}).is_err())
    }
}

fn recv(client: &mut Client) -> (Value, Value) {
    let [_, _, _, event, payload]: [Value; 5] = serde_json::from_str(&client.recv()).expect("a message");
    (event, payload)
}

/// Returns the count in the reply.
fn join(client: &mut Client, topic: usize, payload: &Value) -> u64 {
    client.send(&json!(["1", "1", TOPICS[topic], "phx_join", payload]).to_string());
    let (event, reply) = recv(client);
    reply["response"]["n"].as_u64().unwrap_or_else(|| panic!("{event} {reply}"))
}

/// Skips the broadcasts that come before the close event.
fn leave(client: &mut Client, topic: usize) {
    client.send(&json!(["1", "2", TOPICS[topic], "phx_leave", {}]).to_string());
    while recv(client).0 != "phx_close" {}
}

/// Expects the broadcasts with these numbers. Earlier ones may come before them.
fn expect_counts(client: &mut Client, counts: RangeInclusive<u64>) {
    let mut next = || recv(client).1["n"].as_u64().expect("a broadcast");
    let first = std::iter::repeat_with(&mut next).find(|n| n >= counts.start());
    assert_eq!(first, Some(*counts.start()));
    counts.skip(1).for_each(|n| assert_eq!(next(), n));
}

#[test]
fn a_broadcast_wakes_a_worker_only_while_its_topic_has_a_member() {
    let mut config = Config::new().with_threads(4);
    set_max_inbox_commands(&mut config.transport, 1);
    let server = serve(config);
    let mut client = server.connect();
    for topic in [0, 2] {
        let wakes = |topic| server.wakes_a_worker(|| _ = server.counts.broadcast(topic, &server.handle));
        assert!(!wakes(topic));
        join(&mut client, topic, &json!({}));
        assert!(!wakes(topic + 1) && wakes(topic));
        expect_counts(&mut client, 2..=2);
        leave(&mut client, topic);
        assert!(!wakes(topic));
    }
    assert!(!server.wakes_a_worker(|| {
        server.handle.disconnect("nobody").expect("the workers live");
        server.handle.kick("nobody", TOPICS[0]).expect("the workers live");
    }));
}

#[test]
fn a_broadcast_without_members_fails_after_the_end() {
    let TestServer { running, handle, .. } = serve(Config::new().with_threads(2));
    block_on(running.shutdown(CloseCode::GOING_AWAY, Duration::ZERO));
    for topic in TOPICS {
        assert!(handle.broadcast(topic, "late", json!({})).is_err(), "{topic}");
    }
}

#[test]
fn the_position_of_a_quiet_worker_moves_with_the_log() {
    let server = serve(Config::new().with_threads(1));
    let (mut quiet, mut late) = (server.connect(), server.connect());
    let position = |client: &mut Client, topic| {
        join(client, topic, &json!({ "phx_history": {} }));
        recv(client).1["at"].clone()
    };
    let start = position(&mut quiet, 2);
    server.counts.broadcast(3, &server.handle);
    quiet.send(r#"[null,"hb","phoenix","heartbeat",{}]"#);
    let at = recv(&mut quiet).1["response"]["at"].clone();
    assert!(at.is_string() && at != start, "{at} after {start}");
    assert_eq!(position(&mut late, 3), at);

    // The worker has no member for this message, and the client that joins afterwards gets it from the history.
    leave(&mut late, 3);
    server.counts.broadcast(3, &server.handle);
    join(&mut late, 3, &json!({ "phx_history": { "at": at } }));
    let (_, answer) = recv(&mut late);
    assert_eq!((&answer["state"], &answer["missed"]), (&json!("recovered"), &json!(1)));
    expect_counts(&mut late, 2..=2);
}

/// The seeds choose the topics and the number of broadcasts. The order of the threads is left to the operating system.
#[test]
fn a_member_gets_each_broadcast_after_the_state_that_its_join_has_loaded() {
    let random = |seed| TestRng::from_seed(RngAlgorithm::XorShift, &[seed; 16]);
    let server = serve(Config::new().with_threads(8));
    let is_over = AtomicBool::new(false);
    let take_part = |seed| {
        let (mut client, mut random) = (server.connect(), random(seed));
        for _ in 0..400 {
            let topic = random.next_u32() as usize % TOPICS.len();
            let loaded = join(&mut client, topic, &json!({}));
            let sent = (0..=random.next_u32() % 3).map(|_| server.counts.broadcast(topic, &server.handle)).max();
            expect_counts(&mut client, loaded + 1..=sent.expect("at least one"));
            leave(&mut client, topic);
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut random = random(9);
            while !is_over.load(Ordering::Relaxed) {
                for _ in 0..100 {
                    server.counts.broadcast(random.next_u32() as usize % TOPICS.len(), &server.handle);
                    thread::yield_now();
                }
                // Wait for the workers, whose inboxes have a limit.
                block_on(server.handle.list_sockets());
            }
        });
        let ends = [1, 2, 3, 4].map(|seed| scope.spawn(move || take_part(seed))).map(thread::ScopedJoinHandle::join);
        is_over.store(true, Ordering::Relaxed);
        assert!(ends.iter().all(Result::is_ok));
    });
}
