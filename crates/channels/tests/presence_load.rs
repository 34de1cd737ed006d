//! Tests that presence limits its work: for topics without listeners, for calls of `fetch`, and for the lists of many
//! clients that join at the same time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::sleep;
use wingbeat_channels::presence::{PresenceDiff, Presences, Tracker};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, TestEndpoint, TestPresence, assert_broadcast, assert_push};
use wingbeat_channels::{
    Broadcast, Channel, Config, ConnectInfo, Context, DeflateConfig, Endpoint, Info, Joined, LongPollOptions,
    MountOptions, Outcome, Params, Payload, Presence, PresenceOptions, RawEvent, Refusal, Routes, Socket, Topic,
    Tracked, not_found,
};

use crate::support::poller::Poller;
use crate::support::{Client, SECRET, Started};

const SECOND: Duration = Duration::from_secs(1);

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// A channel whose join tracks the `key` in its payload, or forwards the topic named by `follows`. Without either
/// field, the client only gets the presence list.
struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let params: Value = payload.parse()?;
        match (params["key"].as_str(), params["follows"].as_str()) {
            (Some(key), _) => cx.join_presence(key, json!({})).await?,
            (_, Some(topic)) => cx.subscribe(topic).map_err(Refusal::reason)?,
            _ => cx.push_presences().await,
        }
        Ok(Self.into())
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        if let Ok(broadcast) = info.take::<Broadcast>() {
            cx.push(broadcast.event(), broadcast.payload().clone());
        }
        Outcome::NoReply
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

/// A `fetch` that adds a name to each presence, and counts its calls. A call for the key `slow` waits at the gate.
#[derive(Clone)]
struct Names {
    calls: Arc<AtomicUsize>,
    gate: Arc<Semaphore>,
}

impl Names {
    fn new() -> Self {
        Self { calls: Arc::default(), gate: Arc::new(Semaphore::new(0)) }
    }

    fn calls(&self) -> usize {
        self.calls.load(Relaxed)
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::new(Config::new().with_secret_key_base(SECRET))
            .with_presence("*", self.clone())
            .socket::<User>("/socket")
    }
}

impl Presence for Names {
    async fn fetch(&self, _: &Topic, presences: &mut Presences) {
        self.calls.fetch_add(1, Relaxed);
        if presences.find("slow").is_some() {
            drop(self.gate.acquire().await);
        }
        presences.add("name", |listed| Some(listed.key().to_uppercase()));
    }
}

/// Counts the users that have joined with a name.
struct Named(Arc<AtomicUsize>);

impl Tracker for Named {
    async fn handle_diff(&mut self, diff: &PresenceDiff, _: &Presences) {
        self.0.fetch_add(diff.joins().iter().filter(|listed| listed.added("name").is_some()).count(), Relaxed);
    }
}

async fn join(endpoint: &TestEndpoint, topic: &str, params: Value) -> TestChannel {
    endpoint.connect::<User>(json!({})).await.expect("a socket").join(topic, params).await.expect("a channel").1
}

fn track_in_each(endpoint: &TestEndpoint, topics: usize, key: &str) -> Vec<Tracked> {
    (0..topics).map(|n| endpoint.handle().track(format!("chat:{n}"), key, json!({})).expect("space")).collect()
}

#[tokio::test(start_paused = true)]
async fn a_node_fetches_only_for_the_topics_that_it_listens_to() {
    let (hub, here, there, named) = (Hub::new(), Names::new(), Names::new(), Arc::<AtomicUsize>::default());
    let other = TestEndpoint::start(there.endpoint().with_adapter(hub.node("other")));
    let endpoint = here.endpoint().with_tracker("chat:0", Named(named.clone())).with_adapter(hub.node("one"));
    let endpoint = TestEndpoint::start(endpoint);
    let member = join(&endpoint, "chat:1", json!({})).await;
    let follower = join(&endpoint, "elsewhere", json!({ "follows": "chat:2" })).await;
    let mut task = endpoint.handle().subscribe("chat:3");
    let _users = track_in_each(&other, 100, "ann");
    endpoint.run(other.run(sleep(10 * SECOND))).await;
    assert_push!(member, "presence_diff", { "joins": { "ann": { "name": "ANN" } } });
    assert_push!(follower, "presence_diff", { "joins": { "ann": { "name": "ANN" } } });
    assert_eq!(task.try_recv().expect("no loss").expect("a diff").event(), "presence_diff");
    assert_eq!((here.calls(), there.calls(), named.load(Relaxed)), (4, 0, 1));
    let late = join(&endpoint, "chat:99", json!({})).await;
    assert_push!(late, "presence_state", { "ann": { "name": "ANN" } });
}

#[tokio::test(start_paused = true)]
async fn the_testing_kit_records_the_diff_of_the_last_member() {
    let endpoint = TestEndpoint::start(Names::new().endpoint());
    endpoint.subscribe("chat:0");
    let client = join(&endpoint, "chat:0", json!({ "key": "ann" })).await;
    client.leave();
    assert_broadcast!(client, "presence_diff", { "leaves": { "ann": {} } });
}

#[tokio::test(start_paused = true)]
async fn changes_are_not_fetched_if_their_last_listener_has_left_within_the_window() {
    let names = Names::new();
    let endpoint = TestEndpoint::start(names.endpoint());
    let mut task = endpoint.handle().subscribe("chat:0");
    let _ann = track_in_each(&endpoint, 1, "ann");
    endpoint.run(task.recv()).await.unwrap().expect("a diff");
    let _bob = track_in_each(&endpoint, 1, "bob");
    drop(task);
    endpoint.run(sleep(SECOND)).await;
    assert_eq!(names.calls(), 1);
}

#[tokio::test(start_paused = true)]
async fn diffs_wait_for_a_free_call_of_fetch_and_lists_do_not_wait_behind_them() {
    let (names, named) = (Names::new(), Arc::<AtomicUsize>::default());
    let endpoint = TestEndpoint::start(names.endpoint().with_tracker("chat:*", Named(named.clone())));
    let _users = track_in_each(&endpoint, 200, "slow");
    endpoint.run(sleep(SECOND)).await;
    assert_eq!(names.calls(), 64);
    let client = join(&endpoint, "hall", json!({ "key": "ann" })).await;
    assert_push!(client, "presence_state", { "ann": { "name": "ANN" } });
    names.gate.add_permits(1);
    endpoint.run(sleep(SECOND)).await;
    assert_eq!(named.load(Relaxed), 200);
}

#[tokio::test(start_paused = true)]
async fn a_fetch_that_hangs_delays_no_diff_by_more_than_twice_the_timeout() {
    let endpoint = TestEndpoint::start(Names::new().endpoint());
    let mut tasks: Vec<_> = (0..500).map(|n| endpoint.handle().subscribe(format!("chat:{n}"))).collect();
    let _users = track_in_each(&endpoint, tasks.len(), "slow");
    endpoint.run(sleep(2 * PresenceOptions::new().callback_timeout + SECOND)).await;
    assert!(tasks.iter_mut().all(|task| matches!(task.try_recv(), Ok(Some(_)))));
}

#[tokio::test(start_paused = true)]
async fn clients_that_join_in_one_window_share_a_list_that_has_them_all() {
    let names = Names::new();
    let endpoint = TestEndpoint::start(names.endpoint());
    let (mut clients, mut views) = (Vec::new(), Vec::new());
    for n in 0..100 {
        let (key, ghost) = (format!("user{n}"), track_in_each(&endpoint, 1, "ghost"));
        clients.push((join(&endpoint, "chat:0", json!({ "key": key })).await, key));
        views.push(TestPresence::new(&join(&endpoint, "chat:0", json!({})).await));
        drop(ghost);
    }
    // The first of the clients that wait for a shared presence list disconnects. The others must still get the list.
    clients.remove(16).0.socket().close().await;
    for (client, key) in &clients {
        let list: Value = assert_push!(client, "presence_state").parse().expect("JSON");
        assert_eq!(list[key]["name"], key.to_uppercase());
    }
    endpoint.run(sleep(SECOND)).await;
    assert!(names.calls() < 50, "{} calls for 200 lists", names.calls());
    let truth = TestPresence::refs_of(&endpoint.handle().presences("chat:0").await);
    for view in &mut views {
        view.settle().await;
        assert_eq!(view.refs(), truth);
    }
}

/// Together, copies of the list would exceed the budget, and the server would drop clients.
#[tokio::test]
async fn a_large_list_counts_once_towards_the_budget_whatever_the_join_refs() {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1).with_secret_key_base(SECRET);
    config.transport = config.transport.with_output_budget_bytes(3 << 20).with_send_buffer_bytes(Some(16 << 10));
    let options = MountOptions::default().with_compress(DeflateConfig::DEFAULT).with_longpoll(LongPollOptions::new());
    // The topic keeps its list for a window, however slow this test is.
    let presence = PresenceOptions::new().with_window(Duration::MAX);
    let endpoint = Endpoint::new(config).with_presence("*", presence).socket_with::<User>("/socket", options);
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let (address, path, meta) = (running.local_addr(), "/socket/websocket?vsn=2.0.0", json!({ "m": "x".repeat(4000) }));
    let _users: Vec<_> = (0..200).map(|user| handle.track("hall", user, &meta).expect("space")).collect();
    let list = serde_json::to_string(&handle.presences("hall").await).expect("JSON");
    let expected = |join_ref: usize| format!(r#"["{join_ref}",null,"hall","presence_state",{list}]"#);
    let mut clients: Vec<_> = (0..12).map(|_| Client::connect(address, path)).collect();
    clients.extend((0..2).map(|_| Client::connect_deflating(address, path).0));
    for (join_ref, client) in clients.iter_mut().enumerate() {
        client.join(&join_ref.to_string(), "hall");
    }
    for (join_ref, client) in clients.iter_mut().enumerate() {
        assert!(client.recv() == expected(join_ref), "client {join_ref}");
        assert_eq!(client.inflated(), u64::from(join_ref >= 12));
        client.expect_silence();
    }
    let poller = Poller::open(address, "/socket/longpoll?vsn=2.0.0");
    assert_eq!(poller.post(r#"["7","7","hall","phx_join",{}]"#), 200);
    assert!((0..2).any(|_| poller.poll().messages().contains(&&*expected(7))));
}
