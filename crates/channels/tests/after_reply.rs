//! Tests what `join` pushes, broadcasts and tracks: it takes effect right after the `ok` reply, or not at all. Each row of
//! `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_a8`.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;
use wingbeat_channels::presence::Presences;
use wingbeat_channels::testing::{TestChannel, TestEndpoint, TestSocket, assert_push, assert_reply, refute_push};
use wingbeat_channels::{
    BroadcastError, Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, Presence,
    PresenceOptions, RawEvent, Refusal, Routes, Socket, Topic, TrackError, not_found,
};

use crate::support::{Client, Started};

const SECOND: Duration = Duration::from_secs(1);

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("user".into())
    }
}

/// A channel whose `join` runs the steps that the join's payload lists.
struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let params: Value = payload.parse()?;
        for step in params["do"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            match step {
                "push" => cx.push("pushed", json!({})),
                "try_push" => cx.try_push("tried", json!({})).expect("an object"),
                "broadcast" => cx.broadcast("all", json!({})),
                "broadcast_from" => cx.try_broadcast_from("others", json!({})).expect("an object"),
                "mistakes" => make_mistakes(cx).await,
                "yield" => tokio::task::yield_now().await,
                "wait" => sleep(SECOND).await,
                "expire" => cx.expire_in(SECOND / 2),
                "refuse" => return Err(Refusal::plain()),
                "panic" => panic!("asked for"),
                key => cx.join_presence(key, json!({})).await?,
            }
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let done = match event.as_str() {
            "appear" => cx.join_presence("late", json!({})).await,
            key => cx.update(key, json!({ "away": true })).map(drop),
        };
        done.map_or_else(Outcome::reason, |()| Outcome::ok(json!({})))
    }
}

async fn make_mistakes(cx: &mut Context<Room>) {
    let no_json = std::collections::BTreeMap::from([((0, 0), 0)]);
    assert!(cx.try_push("event", &no_json).is_err());
    assert!(matches!(cx.try_broadcast("event", &no_json), Err(BroadcastError::Payload(_))));
    assert!(matches!(cx.try_broadcast("phx_reply", json!({})), Err(BroadcastError::Reserved(_))));
    assert!(matches!(cx.broadcast_confirmed("event", json!({})).await, Err(BroadcastError::Joining)));
    assert!(matches!(cx.join_presence("bob", "text").await, Err(TrackError::NotAnObject(_))));
    cx.join_presence("ann", json!({})).await.expect("the first key");
    assert!(matches!(cx.join_presence("ann", json!({})).await, Err(TrackError::AlreadyTracked { .. })));
    assert!(matches!(cx.join_presence("bob", json!({})).await, Err(TrackError::TooManyKeys(1))));
}

fn start(presence: impl Presence) -> TestEndpoint {
    TestEndpoint::start(Endpoint::new(Config::new()).with_presence("room:*", presence).socket::<User>("/socket"))
}

async fn connect(endpoint: &TestEndpoint) -> TestSocket {
    endpoint.connect::<User>(json!({})).await.expect("a socket")
}

/// Returns the channel, or the payload of the refusal.
async fn join(endpoint: &TestEndpoint, steps: &[&str]) -> Result<TestChannel, Value> {
    let joined = connect(endpoint).await.join("room:a", json!({ "do": steps })).await;
    joined.map(|(_, channel)| channel).map_err(|refusal| refusal.parse().expect("JSON"))
}

#[test]
fn ch_a8_what_join_sends_follows_its_reply_in_order_and_precedes_the_next_callback() {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let running =
        Started::of(Endpoint::new(config).socket::<User>("/socket").start(not_found()).expect("a loopback port"));
    for (topic, first) in [("room:at_once", "push"), ("room:as_task", "yield")] {
        let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
        let steps = [first, "broadcast", "broadcast_from", "try_push", "ann"];
        let join = json!(["1", "1", topic, "phx_join", { "do": steps }]).to_string();
        client.send_all(&[&join, &json!(["1", "2", topic, "ann", {}]).to_string()]);
        let mut expected = vec!["phx_reply", "pushed", "all", "tried", "presence_diff", "presence_state", "phx_reply"];
        expected.retain(|event| *event != "pushed" || first == "push");
        for event in expected {
            let message: Value = serde_json::from_str(&client.recv()).expect("JSON");
            assert_eq!(message[3], event, "{message}");
            assert!(event != "phx_reply" || message[4]["status"] == "ok", "{message}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn other_members_get_the_broadcasts_and_the_presence_once_and_only_after_the_reply() {
    let endpoint = start(PresenceOptions::new());
    let bob = join(&endpoint, &["bob"]).await.expect("a channel");
    assert_push!(bob, "presence_diff", { "joins": { "bob": {} } });
    let (ann, ()) = tokio::join!(join(&endpoint, &["broadcast_from", "ann", "wait"]), async {
        refute_push!(bob, "others");
        assert_eq!(endpoint.handle().presence_count("room:a").keys, 1);
    });
    assert_push!(ann.expect("a channel"), "presence_state", { "ann": {}, "bob": {} });
    assert_push!(bob, "others");
    assert_push!(bob, "presence_diff", { "joins": { "ann": {} } });
    refute_push!(bob, "others");
}

#[tokio::test(start_paused = true)]
async fn a_join_without_an_ok_reply_leaves_nothing_behind() {
    for end in ["refuse", "panic", "timeout", "kick", "disconnect", "close", "expire"] {
        let endpoint = start(PresenceOptions::new().with_linger(100 * SECOND));
        let (mut heard, socket) = (endpoint.handle().subscribe("room:a"), connect(&endpoint).await);
        let mut steps = vec!["push", "broadcast", "ann", "wait"];
        match end {
            "refuse" | "panic" => steps.push(end),
            "expire" => steps.insert(0, end),
            "timeout" => steps.extend(["wait"; 100]),
            _ => {}
        }
        let joining = socket.join("room:a", json!({ "do": steps }));
        assert!(tokio::time::timeout(SECOND / 4, joining).await.is_err(), "the join waits");
        match end {
            "kick" => endpoint.handle().kick("user", "room:a").expect("a kick"),
            "disconnect" => endpoint.handle().disconnect("user").expect("a disconnect"),
            "close" => socket.close().await,
            _ => {}
        }
        endpoint.run(sleep(200 * SECOND)).await;
        assert!(matches!(heard.try_recv(), Ok(None)), "{end}");
        assert_eq!(endpoint.handle().presence_count("room:a").keys, 0, "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn mistakes_in_join_are_errors_and_no_panics() {
    let endpoint = start(PresenceOptions::new().with_max_keys_per_channel(1));
    let ann = join(&endpoint, &["mistakes"]).await.expect("a channel");
    assert_push!(ann, "presence_state", { "ann": {} });
    assert_eq!(endpoint.handle().presence_count("room:a").keys, 1);
}

#[tokio::test(start_paused = true)]
async fn a_full_topic_refuses_a_join_or_ends_the_channel_that_was_too_slow() {
    let options = PresenceOptions::new().with_max_metas_per_topic(1);
    let endpoint = start(options);
    let (slow, quick) = tokio::join!(join(&endpoint, &["ann", "wait"]), async {
        endpoint.run(sleep(SECOND / 2)).await;
        join(&endpoint, &["bob"]).await
    });
    assert_push!(slow.expect("the topic had space"), "phx_error");
    assert_eq!(join(&endpoint, &["ann"]).await.err(), Some(json!({ "reason": "too many presences" })));
    assert_push!(quick.expect("a channel"), "presence_state", { "bob": {} });
}

struct SlowFetch;

impl Presence for SlowFetch {
    async fn fetch(&self, _: &Topic, _: &mut Presences) {
        sleep(60 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_push_of_join_does_not_wait_for_the_list_of_presences() {
    let channel = join(&start(SlowFetch), &["ann", "push"]).await.expect("a channel");
    assert_push!(channel, "pushed", within = SECOND / 10);
}

#[test]
fn a_boxed_error_also_says_too_many_presences() {
    let error: Box<dyn std::error::Error + Send + Sync> = TrackError::TooManyMetas(1).into();
    assert_eq!(Refusal::from(error).as_reason().as_deref(), Some("too many presences"));
}

#[tokio::test(start_paused = true)]
async fn a_client_takes_over_its_lingering_presence_in_a_full_topic() {
    let options = PresenceOptions::new().with_linger(5 * SECOND).with_max_metas_per_topic(1);
    let endpoint = start(options);
    join(&endpoint, &["ann"]).await.expect("a channel").socket().close().await;
    endpoint.run(sleep(SECOND)).await;
    let mut heard = endpoint.handle().subscribe("room:a");
    let ann = join(&endpoint, &["ann"]).await.expect("its own place");
    assert_push!(ann, "presence_state", { "ann": {} });
    endpoint.run(sleep(10 * SECOND)).await;
    assert!(matches!(heard.try_recv(), Ok(None)), "no diff");
}

struct SlowNames;

impl Presence for SlowNames {
    async fn fetch(&self, _: &Topic, presences: &mut Presences) {
        sleep(SECOND).await;
        presences.add("name", |listed| Some(listed.key().to_uppercase()));
    }
}

#[tokio::test(start_paused = true)]
async fn the_list_waits_for_fetch_and_the_reply_does_not() {
    let endpoint = start(SlowNames);
    let begun = tokio::time::Instant::now();
    let ann = join(&endpoint, &["ann", "push"]).await.expect("a channel");
    assert!(begun.elapsed() < SECOND);
    let _bob = endpoint.handle().track("room:a", "bob", json!({})).expect("space");
    assert_push!(ann, "presence_state", { "ann": { "name": "ANN" } }, within = 2 * SECOND);
    assert_push!(ann, "pushed");
    assert_push!(ann, "presence_diff", { "joins": { "ann": {} } }, within = 5 * SECOND);
    assert_push!(ann, "presence_diff", { "joins": { "bob": { "name": "BOB" } } }, within = 5 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_later_callback_can_join_the_presence() {
    let endpoint = start(PresenceOptions::new());
    let channel = join(&endpoint, &[]).await.expect("a channel");
    let appear = channel.push("appear", json!({}));
    assert_push!(channel, "presence_state", { "late": {} });
    assert_reply!(channel, appear, "ok");
}
