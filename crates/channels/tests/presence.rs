//! Tests presence from the view of an application and its clients, on one node and with the clock of the test kit.
//! Clients compute who is present from the state and the diffs, so the order of both matters. Each row of
//! `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_t1`.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::sleep;
use wingbeat_channels::hooks::shard_presence;
use wingbeat_channels::presence::{Listed, PresenceCount, PresenceDiff, Presences, Tracker};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{
    TestChannel, TestEndpoint, TestPresence, TestSocket, assert_push, assert_reply, refute_push,
};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Info, Joined, Outcome, Params, Payload, Presence,
    PresenceOptions, Reason, Refusal, Reply, Routes, Socket, Topic, TrackError,
};

/// Longer than the default window, in which the server collects presence changes into one diff.
const A_WHILE: Duration = Duration::from_millis(200);

struct UserSocket {
    id: Option<String>,
}

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self { id: params.get("id").map(str::to_owned) })
    }

    fn id(&self) -> Option<String> {
        self.id.clone()
    }
}

/// The payload of `presence_diff`.
#[derive(Deserialize)]
struct Diff {
    joins: HashMap<String, Entry>,
    leaves: HashMap<String, Entry>,
}

/// What clients get about one key.
#[derive(Deserialize)]
struct Entry {
    metas: Vec<Value>,
}

struct Room;

struct AfterJoin(Option<Value>);

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Said {
    Track { key: Value, meta: Value },
    Update { key: String, meta: Value },
    Count { key: String },
    Untrack { key: String },
    UntrackAll {},
    State {},
    Stop {},
    Crash {},
    Fail {},
}

impl Channel for Room {
    type Socket = UserSocket;
    type In = Said;

    /// After the join, tracks `{"key", "meta"}` and pushes the presences.
    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.handle().info(AfterJoin(payload.parse().ok())).map_err(Refusal::reason)?;
        Ok(Self.into())
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        let Ok(AfterJoin(Some(who))) = info.take() else { return Outcome::NoReply };
        if let Some(key) = who["key"].as_str() {
            cx.track(key, &who["meta"]).expect("it may");
        }
        if who["state"] != false {
            cx.push_presences().await;
        }
        Outcome::NoReply
    }

    async fn handle_in(&mut self, said: Said, cx: &mut Context<Self>) -> Outcome {
        let done = match said {
            Said::Track { key: Value::Number(key), meta } => cx.track(key, meta),
            Said::Track { key, meta } => cx.track(key.as_str().unwrap_or_default(), meta),
            Said::Update { key, meta } => cx.update(key, meta),
            Said::Count { key } => cx.update_with(key, |old| {
                let old: Value = old.parse().expect("JSON");
                json!({ "count": old["count"].as_u64().unwrap_or_default() + 1 })
            }),
            Said::Untrack { key } => {
                cx.untrack(key);
                return Reply::status("ok").into();
            }
            Said::UntrackAll {} => {
                cx.untrack_all();
                return Reply::status("ok").into();
            }
            Said::State {} => {
                cx.push_presences().await;
                return Outcome::NoReply;
            }
            Said::Stop {} => return Outcome::stop(Reason::Normal),
            Said::Fail {} => return Outcome::stop(Reason::Other("failed".into())),
            Said::Crash {} => panic!("asked for"),
        };
        match done {
            Ok(phx_ref) => Outcome::ok(json!({ "ref": phx_ref })),
            Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
        }
    }
}

fn endpoint() -> Endpoint {
    Endpoint::new(Config::new().with_secret_key_base("a secret of more than twenty bytes"))
}

fn start(endpoint: Endpoint) -> TestEndpoint {
    TestEndpoint::start(endpoint.socket::<UserSocket>("/socket"))
}

async fn connect(endpoint: &TestEndpoint) -> TestSocket {
    endpoint.connect::<UserSocket>(json!({})).await.expect("let in")
}

async fn join(endpoint: &TestEndpoint, topic: &str, params: Value) -> TestChannel {
    connect(endpoint).await.join(topic, params).await.expect("admitted").1
}

/// Joins and tracks `key`, and waits for the presences.
async fn enter(endpoint: &TestEndpoint, topic: &str, key: &str) -> TestChannel {
    let room = join(endpoint, topic, json!({ "key": key, "meta": { "status": "online" } })).await;
    assert_push!(room, "presence_state");
    room
}

async fn quiet(endpoint: &TestEndpoint) {
    endpoint.run(sleep(A_WHILE)).await;
}

fn value(payload: &Payload) -> Value {
    payload.parse().expect("JSON")
}

/// The keys of one side of a diff, with the statuses of their metas.
fn side(payload: &Payload, side: &str) -> Vec<(String, Vec<Value>)> {
    let value = value(payload);
    let listed = |(key, listed): (&String, &Value)| {
        let metas = listed["metas"].as_array().expect("metas");
        (key.clone(), metas.iter().map(|meta| meta["status"].clone()).collect())
    };
    value[side].as_object().expect("a side").iter().map(listed).collect()
}

fn keys(presences: &Presences) -> Vec<String> {
    let mut keys: Vec<String> = presences.keys().map(str::to_owned).collect();
    keys.sort_unstable();
    keys
}

#[tokio::test(start_paused = true)]
async fn ch_t1_t3_t4_a_client_gets_its_own_diff_and_then_the_state() {
    let endpoint = start(endpoint());
    let alice = join(&endpoint, "room:1", json!({ "key": "alice", "meta": { "status": "online" } })).await;
    let diff = value(&assert_push!(alice, "presence_diff"));
    let state = value(&assert_push!(alice, "presence_state"));
    let phx_ref = state["alice"]["metas"][0]["phx_ref"].as_str().expect("text").to_owned();
    assert_eq!(phx_ref.len(), 16);
    assert_eq!(state, json!({ "alice": { "metas": [{ "phx_ref": phx_ref, "status": "online" }] } }));
    assert_eq!(diff, json!({ "joins": state, "leaves": {} }));
    let bob = enter(&endpoint, "room:1", "bob").await;
    let diff = value(&assert_push!(alice, "presence_diff"));
    assert_eq!((diff["joins"]["bob"]["metas"].as_array().map(Vec::len), &diff["leaves"]), (Some(1), &json!({})));
    quiet(&endpoint).await;
    bob.leave();
    let diff = value(&assert_push!(alice, "presence_diff"));
    assert_eq!((&diff["joins"], diff["leaves"]["bob"]["metas"].as_array().map(Vec::len)), (&json!({}), Some(1)));
}

#[tokio::test(start_paused = true)]
async fn ch_t1_the_reply_to_a_change_comes_before_its_diff() {
    let endpoint = start(endpoint());
    let room = join(&endpoint, "room:1", json!({ "state": false })).await;
    let tracked = room.push("track", json!({ "key": "a", "meta": {} }));
    let reply = value(&assert_reply!(room, tracked, "ok"));
    let diff = value(&assert_push!(room, "presence_diff"));
    assert_eq!(diff["joins"]["a"]["metas"][0]["phx_ref"], reply["ref"]);
}

#[tokio::test(start_paused = true)]
async fn ch_t2_a_channel_cannot_track_a_key_twice() {
    let endpoint = start(endpoint());
    let room = enter(&endpoint, "room:1", "alice").await;
    let again = room.push("track", json!({ "key": "alice", "meta": {} }));
    let reason = r#""alice" is tracked in "room:1" already, by this very channel"#;
    assert_reply!(room, again, "error", { "reason": reason });
    assert_eq!(endpoint.handle().presence_count("room:1"), count(1, 1));
    // Another channel may track the same key.
    enter(&endpoint, "room:1", "alice").await;
    assert_eq!(endpoint.handle().presence_count("room:1"), count(1, 2));
}

fn count(keys: usize, metas: usize) -> PresenceCount {
    let mut count = PresenceCount::default();
    (count.keys, count.metas) = (keys, metas);
    count
}

#[tokio::test(start_paused = true)]
async fn ch_t5_an_update_is_one_diff_that_names_the_old_ref() {
    let endpoint = start(endpoint());
    let room = enter(&endpoint, "room:1", "alice").await;
    let before = value(&assert_push!(room, "presence_diff"))["joins"]["alice"]["metas"][0].clone();
    quiet(&endpoint).await;
    let updated = room.push("update", json!({ "key": "alice", "meta": { "status": "away" } }));
    let reply = value(&assert_reply!(room, updated, "ok"));
    let diff = value(&assert_push!(room, "presence_diff"));
    let after = json!({ "phx_ref": reply["ref"], "phx_ref_prev": before["phx_ref"], "status": "away" });
    assert_ne!(reply["ref"], before["phx_ref"]);
    assert_eq!(
        diff,
        json!({ "joins": { "alice": { "metas": [after] } }, "leaves": { "alice": { "metas": [before] } } })
    );
    refute_push!(room, "presence_diff");
    let listed = endpoint.handle().presence("room:1", "alice").await.expect("there");
    assert_eq!(listed.metas()[0].parse::<Value>().unwrap(), after);
}

#[tokio::test(start_paused = true)]
async fn ch_t6_a_key_that_is_not_tracked_cannot_be_updated() {
    let endpoint = start(endpoint());
    let room = enter(&endpoint, "room:1", "alice").await;
    // This presence belongs to another channel.
    enter(&endpoint, "room:1", "bob").await;
    for key in ["bob", "nobody"] {
        let updated = room.push("update", json!({ "key": key, "meta": {} }));
        let reason = format!("{key:?} is not tracked in \"room:1\" by this channel");
        assert_reply!(room, updated, "error", { "reason": reason });
    }
}

#[tokio::test(start_paused = true)]
async fn ch_t7_an_update_may_be_made_of_the_old_meta() {
    let endpoint = start(endpoint());
    let room = enter(&endpoint, "room:1", "alice").await;
    for _ in 0..3 {
        room.push("count", json!({ "key": "alice" }));
    }
    let last = room.push("count", json!({ "key": "alice" }));
    assert_reply!(room, last, "ok");
    let listed = endpoint.handle().presence("room:1", "alice").await.expect("there");
    assert_eq!(listed.metas()[0].parse::<Value>().unwrap()["count"], 4);
}

#[tokio::test(start_paused = true)]
async fn ch_t8_untracking_one_key_or_all() {
    let endpoint = start(endpoint());
    let handle = endpoint.handle();
    let watcher = join(&endpoint, "room:1", json!({})).await;
    let room = join(&endpoint, "room:1", json!({})).await;
    for key in ["a", "b", "c"] {
        let tracked = room.push("track", json!({ "key": key, "meta": { "status": key } }));
        assert_reply!(room, tracked, "ok");
    }
    quiet(&endpoint).await;
    let untracked = room.push("untrack", json!({ "key": "b" }));
    assert_reply!(room, untracked, "ok");
    // `untrack` also succeeds if the key is not tracked.
    let untracked = room.push("untrack", json!({ "key": "b" }));
    assert_reply!(room, untracked, "ok");
    assert_push!(watcher, "presence_diff", Diff { leaves, .. } if leaves.get("b").is_some_and(|b| b.metas[0]["status"] == "b"));
    assert_eq!(keys(&handle.presences("room:1").await), ["a", "c"]);
    quiet(&endpoint).await;
    room.push("untrack_all", json!({}));
    assert_push!(watcher, "presence_diff", Diff { leaves, .. } if leaves.len() == 2);
    assert!(handle.presences("room:1").await.is_empty());
    // Outside of channels, a presence lasts until its `Tracked` is dropped.
    let mut mine =
        vec![handle.track("room:1", "bot", json!({})).unwrap(), handle.track("room:2", 7, json!({})).unwrap()];
    assert_eq!((handle.presence_count("room:1"), handle.presence_count("room:2")), (count(1, 1), count(1, 1)));
    mine[0].update(json!({ "busy": true })).unwrap();
    assert_eq!(mine[0].meta().unwrap().parse::<Value>().unwrap()["busy"], true);
    mine.clear();
    assert_eq!((handle.presence_count("room:1"), handle.presence_count("room:2")), (count(0, 0), count(0, 0)));
}

#[tokio::test(start_paused = true)]
async fn ch_t9_presences_end_with_their_channel() {
    let endpoint = start(endpoint());
    let handle = endpoint.handle();
    let watcher = join(&endpoint, "room:1", json!({})).await;
    for end in ["leave", "stop", "crash", "fail", "close", "kick", "disconnect", "again"] {
        let socket = endpoint.connect::<UserSocket>(json!({ "id": "users:1" })).await.expect("let in");
        let params = json!({ "key": end, "meta": {} });
        let (_, room) = socket.join("room:1", params).await.expect("admitted");
        assert_push!(room, "presence_state");
        assert_eq!(keys(&handle.presences("room:1").await), [end]);
        match end {
            "leave" => drop(room.leave()),
            "close" => socket.close().await,
            "kick" => handle.kick("users:1", "room:1").unwrap(),
            "disconnect" => handle.disconnect("users:1").unwrap(),
            "again" => drop(socket.join("room:1", json!({})).await.expect("admitted")),
            _ => drop(room.push(end, json!({}))),
        }
        assert_push!(watcher, "presence_diff", Diff { leaves, .. } if leaves.contains_key(end));
        assert!(handle.presences("room:1").await.is_empty(), "{end}");
        quiet(&endpoint).await;
    }
}

#[tokio::test(start_paused = true)]
async fn ch_t10_several_metas_the_oldest_first() {
    let endpoint = start(endpoint());
    let mut rooms = Vec::new();
    for status in ["first", "second", "third"] {
        rooms.push(join(&endpoint, "room:1", json!({ "key": "alice", "meta": { "status": status } })).await);
        assert_push!(rooms.last().unwrap(), "presence_state");
    }
    let statuses = |listed: &Listed| -> Vec<Value> {
        listed.metas().iter().map(|meta| meta.parse::<Value>().unwrap()["status"].clone()).collect()
    };
    let handle = endpoint.handle();
    assert_eq!(statuses(&handle.presence("room:1", "alice").await.unwrap()), ["first", "second", "third"]);
    // An updated meta keeps its position in the list, as in Phoenix.
    let updated = rooms[0].push("update", json!({ "key": "alice", "meta": { "status": "first, later" } }));
    assert_reply!(rooms[0], updated, "ok");
    assert_eq!(statuses(&handle.presence("room:1", "alice").await.unwrap()), ["first, later", "second", "third"]);
    rooms[1].leave();
    assert_push!(rooms[1], "phx_close");
    let listed = handle.presences("room:1").await;
    assert_eq!(statuses(listed.find("alice").unwrap()), ["first, later", "third"]);
    assert_eq!(handle.presence_count("room:1"), count(1, 2));
}

#[tokio::test(start_paused = true)]
async fn ch_t11_keys_are_text() {
    let endpoint = start(endpoint());
    let room = join(&endpoint, "room:1", json!({})).await;
    for key in [json!(1), json!("__proto__"), json!("a \"quoted\" \u{1} key"), json!("")] {
        let tracked = room.push("track", json!({ "key": key, "meta": {} }));
        assert_reply!(room, tracked, "ok");
    }
    let listed = serde_json::to_value(endpoint.handle().presences("room:1").await).unwrap();
    let mut listed: Vec<&String> = listed.as_object().unwrap().keys().collect();
    listed.sort_unstable();
    assert_eq!(listed, ["", "1", "__proto__", "a \"quoted\" \u{1} key"]);
    assert!(endpoint.handle().presence("room:1", 1).await.is_some());
}

/// A `fetch` that adds a name to each presence. For the key `slow`, it waits at the gate.
struct Named {
    gate: Arc<Semaphore>,
    calls: Arc<Mutex<Vec<String>>>,
}

impl Presence for Named {
    async fn fetch(&self, _: &Topic, presences: &mut Presences) {
        self.calls.lock().unwrap().push(keys(presences).join("+"));
        if presences.find("bad").is_some() {
            panic!("asked for");
        }
        if presences.find("endless").is_some() {
            std::future::pending::<()>().await;
        }
        if presences.find("slow").is_some() {
            self.gate.acquire().await.expect("open").forget();
        }
        presences.add("name", |listed| (listed.key() != "nameless").then(|| listed.key().to_uppercase()));
    }
}

/// An endpoint that adds names to presences, with the gate and the list of fetched keys.
fn named() -> (TestEndpoint, Arc<Semaphore>, Arc<Mutex<Vec<String>>>) {
    let (gate, calls) = (Arc::new(Semaphore::new(0)), Arc::<Mutex<Vec<String>>>::default());
    let presence = Named { gate: gate.clone(), calls: calls.clone() };
    (start(endpoint().with_presence("room:*", presence)), gate, calls)
}

#[tokio::test(start_paused = true)]
async fn ch_t12_lists_and_diffs_have_the_data_of_fetch() {
    let (endpoint, _, calls) = named();
    let room = join(&endpoint, "room:1", json!({ "key": "alice", "meta": { "status": "online" } })).await;
    assert_push!(room, "presence_diff", { "joins": { "alice": { "name": "ALICE" } } });
    assert_push!(room, "presence_state", { "alice": { "name": "ALICE", "metas": [{ "status": "online" }] } });
    let _nameless = endpoint.handle().track("room:1", "nameless", json!({})).unwrap();
    let _bob = endpoint.handle().track("room:1", "bob", json!({})).unwrap();
    quiet(&endpoint).await;
    calls.lock().unwrap().clear();
    let listed = endpoint.handle().presences("room:1").await;
    assert_eq!(*calls.lock().unwrap(), ["alice+bob+nameless"], "one call for all");
    assert_eq!(listed.find("bob").unwrap().added("name"), Some(&json!("BOB")));
    assert_eq!(listed.find("nameless").unwrap().added("name"), None);
    let listed = serde_json::to_value(&listed).unwrap();
    assert_eq!(listed["bob"]["metas"].as_array().map(Vec::len), Some(1));
    // Topics of another pattern get no added data.
    let _other = endpoint.handle().track("hall:1", "alice", json!({})).unwrap();
    let listed = serde_json::to_value(endpoint.handle().presences("hall:1").await).unwrap();
    assert!(listed["alice"]["name"].is_null());
}

#[tokio::test(start_paused = true)]
async fn ch_t12_presences_lack_the_data_of_a_fetch_that_fails() {
    let (endpoint, _, _) = named();
    let room = join(&endpoint, "room:1", json!({})).await;
    for key in ["bad", "endless"] {
        let _tracked = endpoint.handle().track("room:1", key, json!({})).unwrap();
        let within = Duration::from_secs(6);
        let diff =
            value(&assert_push!(room, "presence_diff", Diff { joins, .. } if joins.contains_key(key), within = within));
        assert!(diff["joins"][key]["name"].is_null());
        let listed = endpoint.run(endpoint.handle().presence("room:1", key)).await.unwrap();
        assert_eq!((listed.metas().len(), listed.added("name")), (1, None));
        quiet(&endpoint).await;
    }
}

#[tokio::test(start_paused = true)]
async fn ch_t13_one_key() {
    let (endpoint, _, _) = named();
    let _alice = endpoint.handle().track("room:1", "alice", json!({ "status": "online" })).unwrap();
    let alice = endpoint.handle().presence("room:1", "alice").await.expect("there");
    assert_eq!((alice.key(), alice.metas().len()), ("alice", 1));
    assert_eq!(alice.added("name"), Some(&json!("ALICE")));
    assert!(endpoint.handle().presence("room:1", "bob").await.is_none());
    assert!(endpoint.handle().presence("room:2", "alice").await.is_none());
}

#[tokio::test(start_paused = true)]
async fn ch_t14_a_slow_fetch_does_not_reorder_diffs() {
    let (endpoint, gate, calls) = named();
    let (room, other) = (join(&endpoint, "room:1", json!({})).await, join(&endpoint, "room:2", json!({})).await);
    let slow = endpoint.handle().track("room:1", "slow", json!({ "status": 1 })).unwrap();
    // `fetch` is still waiting.
    quiet(&endpoint).await;
    let _quick = endpoint.handle().track("room:1", "quick", json!({ "status": 2 })).unwrap();
    drop(slow);
    // Other topics do not wait for the slow `fetch`.
    let _there = endpoint.handle().track("room:2", "quick", json!({})).unwrap();
    assert_push!(other, "presence_diff", { "joins": { "quick": {} } });
    refute_push!(room, "presence_diff");
    assert_eq!(*calls.lock().unwrap(), ["slow", "quick"], "one fetch of a topic at a time");
    gate.add_permits(2);
    let first = assert_push!(room, "presence_diff");
    assert_eq!((side(&first, "joins"), side(&first, "leaves")), (vec![("slow".into(), vec![json!(1)])], vec![]));
    // The changes that came meanwhile are in one diff.
    let second = assert_push!(room, "presence_diff");
    let (joins, leaves) = (side(&second, "joins"), side(&second, "leaves"));
    assert_eq!((joins, leaves), (vec![("quick".into(), vec![json!(2)])], vec![("slow".into(), vec![json!(1)])]));
}

#[tokio::test(start_paused = true)]
async fn a_second_list_does_not_undo_the_diffs_that_came_during_its_fetch() {
    let (endpoint, gate, _) = named();
    let handle = endpoint.handle();
    gate.add_permits(2);
    let (_slow, gone) = (handle.track("room:1", "slow", json!({})), handle.track("room:1", "gone", json!({})));
    let room = join(&endpoint, "room:1", json!({})).await;
    let mut present = TestPresence::new(&room);
    present.wait_for("both", |present| present.keys().eq(["gone", "slow"])).await;
    quiet(&endpoint).await;
    gate.forget_permits(2);
    room.push("state", json!({}));
    quiet(&endpoint).await;
    drop(gone);
    let _new = handle.track("room:1", "new", json!({}));
    present.wait_for("the diffs", |present| present.keys().eq(["new", "slow"])).await;
    gate.add_permits(1);
    quiet(&endpoint).await;
    present.settle().await;
    assert_eq!((gate.available_permits(), present.keys().collect::<Vec<_>>()), (0, vec!["new", "slow"]));
}

/// Has a slow `fetch`.
struct SlowFetch;

impl Presence for SlowFetch {
    async fn fetch(&self, _: &Topic, _: &mut Presences) {
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn changes_during_a_slow_fetch_are_sent_after_the_window() {
    let endpoint = start(endpoint().with_presence("room:*", SlowFetch));
    let room = join(&endpoint, "room:1", json!({ "state": false })).await;
    let _first = endpoint.handle().track("room:1", "first", json!({})).unwrap();
    endpoint.run(sleep(Duration::from_millis(10))).await;
    // This change comes before the window has passed.
    let _second = endpoint.handle().track("room:1", "second", json!({})).unwrap();
    assert_push!(room, "presence_diff", { "joins": { "first": {} } });
    assert_push!(room, "presence_diff", { "joins": { "second": {} } });
}

#[tokio::test(start_paused = true)]
async fn ch_t14_a_diff_outlives_the_runtime_that_has_caused_it() {
    let endpoint = start(endpoint().with_presence("room:*", SlowFetch));
    let room = join(&endpoint, "room:1", json!({ "state": false })).await;
    let handle = endpoint.handle().clone();
    let job = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        runtime.block_on(async { handle.track("room:1", "job", json!({})).unwrap() })
    });
    let _tracked = job.join().expect("it ends");
    assert_push!(room, "presence_diff", { "joins": { "job": {} } });
}

/// Records all diffs.
struct Notes(Arc<Mutex<Vec<String>>>);

impl Tracker for Notes {
    async fn handle_diff(&mut self, diff: &PresenceDiff, presences: &Presences) {
        let (joins, leaves) = (keys(diff.joins()).join("+"), keys(diff.leaves()).join("+"));
        let note = format!("{} joins {joins} leaves {leaves} present {}", diff.topic(), keys(presences).join("+"));
        self.0.lock().unwrap().push(note);
        if diff.joins().find("bad").is_some() {
            panic!("asked for");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ch_t15_a_tracker_gets_diffs_and_who_is_present() {
    let notes = Arc::<Mutex<Vec<String>>>::default();
    let endpoint = start(endpoint().with_tracker("room:*", Notes(notes.clone())));
    let handle = endpoint.handle().clone();
    let alice = handle.track("room:1", "alice", json!({})).unwrap();
    quiet(&endpoint).await;
    let _bad = handle.track("room:1", "bad", json!({})).unwrap();
    quiet(&endpoint).await;
    drop(alice);
    let _elsewhere = handle.track("hall:1", "alice", json!({})).unwrap();
    quiet(&endpoint).await;
    assert_eq!(
        *notes.lock().unwrap(),
        [
            "room:1 joins alice leaves  present alice",
            "room:1 joins bad leaves  present alice+bad",
            "room:1 joins  leaves alice present bad",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn ch_t17_diffs_stay_on_their_node() {
    let hub = Hub::new();
    let one = start(endpoint().with_adapter(hub.node("one")));
    let other = start(endpoint().with_adapter(hub.node("other")));
    // The other node gets normal broadcasts, but no diffs.
    let mut heard = other.handle().subscribe("room:1");
    let _alice = one.handle().track("room:1", "alice", json!({})).unwrap();
    quiet(&one).await;
    one.handle().broadcast("room:1", "last", json!({})).unwrap();
    let mut events = Vec::new();
    while let Some(broadcast) = heard.try_recv().unwrap() {
        events.push(broadcast.event().to_owned());
    }
    assert_eq!(events.iter().filter(|event| **event == "presence_diff").count(), is_replicated(&other).await);
    assert_eq!(events.last().map(String::as_str), Some("last"));
}

/// The number of presences that this node lists. Once the node has the presence of the other node, it has published its
/// own diff for it.
async fn is_replicated(endpoint: &TestEndpoint) -> usize {
    endpoint.handle().presences("room:1").await.len()
}

#[tokio::test(start_paused = true)]
async fn ch_t31_topics_are_spread_over_shards() {
    let endpoint = start(shard_presence(endpoint(), 4));
    let tracked: Vec<_> = (0..100)
        .map(|room| endpoint.handle().track(format!("room:{room}"), room, json!({})).expect("there is space"))
        .collect();
    for room in 0..100 {
        let listed = endpoint.handle().presences(format!("room:{room}")).await;
        assert_eq!(keys(&listed), [room.to_string()]);
    }
    drop(tracked);
    assert_eq!(endpoint.handle().presence_count("room:7"), count(0, 0));
}

#[tokio::test(start_paused = true)]
async fn ch_t33_a_tracker_without_broadcasts() {
    let notes = Arc::<Mutex<Vec<String>>>::default();
    let endpoint = start(
        endpoint().with_presence("jobs:*", PresenceOptions::server_only()).with_tracker("jobs:*", Notes(notes.clone())),
    );
    let room = join(&endpoint, "jobs:1", json!({ "key": "alice", "meta": {} })).await;
    refute_push!(room, "presence_state");
    refute_push!(room, "presence_diff");
    assert_eq!(*notes.lock().unwrap(), ["jobs:1 joins alice leaves  present alice"]);
    assert_eq!(endpoint.handle().presence_count("jobs:1"), count(1, 1));
}

#[tokio::test(start_paused = true)]
async fn changes_within_a_window_are_one_diff() {
    let endpoint =
        start(endpoint().with_presence("room:*", PresenceOptions::new().with_window(Duration::from_secs(1))));
    let handle = endpoint.handle();
    let room = join(&endpoint, "room:1", json!({ "state": false })).await;
    let _first = handle.track("room:1", "first", json!({ "status": 0 })).unwrap();
    assert_push!(room, "presence_diff", { "joins": { "first": {} } });
    let mut all: Vec<_> =
        (0..50).map(|user| handle.track("room:1", user, json!({ "status": user })).unwrap()).collect();
    // Presences that join and leave within the window are in no diff.
    all.truncate(20);
    for tracked in &mut all[10..] {
        tracked.update(json!({ "status": "updated" })).unwrap();
    }
    refute_push!(room, "presence_diff", within = Duration::from_millis(900));
    let diff = value(&assert_push!(room, "presence_diff", within = Duration::from_secs(1)));
    assert_eq!((diff["joins"].as_object().map(serde_json::Map::len), &diff["leaves"]), (Some(20), &json!({})));
    let updated = &diff["joins"]["15"]["metas"][0];
    assert_eq!(
        (&updated["status"], &updated["phx_ref_prev"]),
        (&json!("updated"), &Value::Null),
        "nobody knew of the old"
    );
    refute_push!(room, "presence_diff", within = Duration::from_secs(3));
    drop(all);
    assert_push!(room, "presence_diff", Diff { leaves, .. } if leaves.len() == 1);
    assert_push!(room, "presence_diff", Diff { leaves, .. } if leaves.len() == 19, within = A_WHILE * 10);
}

#[tokio::test(start_paused = true)]
async fn a_presence_that_was_listed_within_a_window_gets_a_leave() {
    let endpoint =
        start(endpoint().with_presence("room:*", PresenceOptions::new().with_window(Duration::from_secs(1))));
    let handle = endpoint.handle();
    let _first = handle.track("room:1", "first", json!({})).unwrap();
    let ghost = handle.track("room:1", "ghost", json!({})).unwrap();
    let room = join(&endpoint, "room:1", json!({})).await;
    let mut present = TestPresence::new(&room);
    present.wait_for("both", |present| present.keys().eq(["first", "ghost"])).await;
    drop(ghost);
    present.wait_for("no ghost", |present| present.keys().eq(["first"])).await;
}

#[tokio::test(start_paused = true)]
async fn clients_are_not_told_of_a_short_absence() {
    let linger = Duration::from_secs(5);
    let endpoint = start(endpoint().with_presence("room:*", PresenceOptions::new().with_linger(linger)));
    let watcher = join(&endpoint, "room:1", json!({})).await;
    let mut present = TestPresence::new(&watcher);
    let alice = enter(&endpoint, "room:1", "alice").await;
    let phone = enter(&endpoint, "room:1", "alice").await;
    present.wait_for("two devices", |present| present.metas("alice").len() == 2).await;
    let before = present.refs();
    // The presence leaves and comes back with the same meta: clients get nothing, and its ref stays.
    alice.socket().close().await;
    endpoint.run(sleep(Duration::from_secs(4))).await;
    let alice = enter(&endpoint, "room:1", "alice").await;
    endpoint.run(sleep(Duration::from_secs(10))).await;
    present.settle().await;
    assert_eq!(present.refs(), before);
    assert_eq!(endpoint.handle().presence_count("room:1"), count(1, 2));
    refute_push!(watcher, "presence_diff");
    // The presence comes back with another meta, which clients get as an update.
    alice.socket().close().await;
    let alice = join(&endpoint, "room:1", json!({ "key": "alice", "meta": { "status": "back" } })).await;
    let diff = value(&assert_push!(watcher, "presence_diff"));
    let (joined, left) = (&diff["joins"]["alice"]["metas"], &diff["leaves"]["alice"]["metas"]);
    assert_eq!((&joined[0]["phx_ref_prev"], &joined[0]["status"]), (&left[0]["phx_ref"], &json!("back")));
    // If the client leaves on purpose, clients get the leave at once.
    quiet(&endpoint).await;
    phone.leave();
    assert_push!(watcher, "presence_diff", Diff { leaves, .. } if leaves.get("alice").is_some_and(|alice| alice.metas.len() == 1));
    // If the client does not come back, clients get the leave after the linger time.
    quiet(&endpoint).await;
    alice.socket().close().await;
    refute_push!(watcher, "presence_diff", within = Duration::from_millis(4_900));
    assert_push!(watcher, "presence_diff", { "leaves": { "alice": {} } }, within = A_WHILE * 2);
    assert_eq!(endpoint.handle().presence_count("room:1"), count(0, 0));
}

#[tokio::test(start_paused = true)]
async fn the_linger_time_can_be_endless() {
    let options = PresenceOptions::new().with_linger(Duration::MAX).with_window(Duration::MAX);
    let endpoint = start(endpoint().with_presence("room:*", options));
    let alice = enter(&endpoint, "room:1", "alice").await;
    alice.socket().close().await;
    quiet(&endpoint).await;
    assert_eq!(endpoint.handle().presence_count("room:1"), count(1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_lingering_presence_does_not_delay_diffs() {
    let options = PresenceOptions::new().with_linger(Duration::from_secs(1_000));
    let endpoint = start(endpoint().with_presence("room:*", options));
    let watcher = join(&endpoint, "room:1", json!({ "state": false })).await;
    enter(&endpoint, "room:1", "alice").await.socket().close().await;
    quiet(&endpoint).await;
    let track = |key| endpoint.handle().track("room:1", key, json!({})).unwrap();
    let _both = (track("one"), track("other"));
    assert_push!(watcher, "presence_diff", { "joins": { "one": {} } });
    assert_push!(watcher, "presence_diff", { "joins": { "other": {} } });
}

#[tokio::test(start_paused = true)]
async fn with_count_only_clients_get_counts() {
    let endpoint = start(endpoint().with_presence("room:*", PresenceOptions::count_only()));
    let room = join(&endpoint, "room:1", json!({ "key": "alice", "meta": {} })).await;
    assert_push!(room, "presence_count", { "keys": 1, "metas": 1 });
    quiet(&endpoint).await;
    let others: Vec<_> = (0..10).map(|user| endpoint.handle().track("room:1", user % 5, json!({})).unwrap()).collect();
    assert_push!(room, "presence_count", { "keys": 2, "metas": 2 });
    assert_push!(room, "presence_count", { "keys": 6, "metas": 11 });
    drop(others);
    assert_push!(room, "presence_count", { "keys": 1, "metas": 1 });
    refute_push!(room, "presence_diff");
    refute_push!(room, "presence_state");
}

#[tokio::test(start_paused = true)]
async fn keys_and_metas_have_limits() {
    let options =
        PresenceOptions::new().with_max_bytes(40, 10).with_max_keys_per_channel(2).with_max_metas_per_topic(4);
    let endpoint = start(endpoint().with_presence("room:*", options));
    let room = join(&endpoint, "room:1", json!({})).await;
    for (key, meta, expected) in [
        ("a", json!([1]), "a meta is a JSON object, this is [1]"),
        ("a", json!({ "m": "x".repeat(40) }), "a meta of 48 bytes is too long, at most 40 are allowed"),
        ("a longer key", json!({}), "a key of 12 bytes is too long, at most 10 are allowed"),
        ("a", json!({}), ""),
        ("b", json!({}), ""),
        ("c", json!({}), "a channel may track 2 keys, and does already"),
    ] {
        let tracked = room.push("track", json!({ "key": key, "meta": meta }));
        match expected {
            "" => drop(assert_reply!(room, tracked, "ok")),
            _ => drop(assert_reply!(room, tracked, "error", { "reason": expected })),
        }
    }
    let handle = endpoint.handle();
    let _two = [handle.track("room:1", "c", json!({})).unwrap(), handle.track("room:1", "d", json!({})).unwrap()];
    assert!(matches!(handle.track("room:1", "e", json!({})), Err(TrackError::TooManyMetas(4))));
    let few = PresenceOptions::new().with_max_metas_per_key(2);
    let other = start(self::endpoint().with_presence("room:*", few));
    let track = |key| other.handle().track("room:1", key, json!({}));
    let _two = [track("a").unwrap(), track("a").unwrap()];
    assert!(matches!(track("a"), Err(TrackError::TooManyMetasOfKey(2))));
    assert!(track("b").is_ok());
    assert!(matches!(handle.track("room:1", "e", Payload::Binary("x".into())), Err(TrackError::NotAnObject(_))));
    let updated = room.push("update", json!({ "key": "a", "meta": { "m": "x".repeat(40) } }));
    assert_reply!(room, updated, "error");
}

#[tokio::test(start_paused = true)]
async fn a_tracker_that_hangs_delays_no_client() {
    struct Hangs(Arc<AtomicUsize>);
    impl Tracker for Hangs {
        async fn handle_diff(&mut self, _: &PresenceDiff, _: &Presences) {
            self.0.fetch_add(1, Ordering::Relaxed);
            std::future::pending::<()>().await;
        }
    }
    let calls = Arc::<AtomicUsize>::default();
    let endpoint = start(endpoint().with_tracker("*", Hangs(calls.clone())));
    let room = join(&endpoint, "room:1", json!({ "state": false })).await;
    let _one = endpoint.handle().track("room:1", "one", json!({})).unwrap();
    assert_push!(room, "presence_diff", { "joins": { "one": {} } });
    let _other = endpoint.handle().track("room:1", "other", json!({})).unwrap();
    assert_push!(room, "presence_diff", { "joins": { "other": {} } });
    // The tracker that hangs does not delay other topics of its pattern either.
    let elsewhere = join(&endpoint, "room:2", json!({ "state": false })).await;
    let _third = endpoint.handle().track("room:2", "third", json!({})).unwrap();
    assert_push!(elsewhere, "presence_diff", { "joins": { "third": {} } });
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    endpoint.run(sleep(Duration::from_secs(11))).await;
    assert_eq!(calls.load(Ordering::Relaxed), 3);
}

/// Waits at a gate before it records a diff.
struct SlowNotes(Notes, Arc<Semaphore>);

impl Tracker for SlowNotes {
    async fn handle_diff(&mut self, diff: &PresenceDiff, presences: &Presences) {
        self.1.acquire().await.expect("open").forget();
        self.0.handle_diff(diff, presences).await;
    }
}

#[tokio::test(start_paused = true)]
async fn ch_t15_changes_while_a_tracker_waits_are_one_diff() {
    let (notes, gate) = (Arc::<Mutex<Vec<String>>>::default(), Arc::new(Semaphore::new(0)));
    let endpoint = start(endpoint().with_tracker("room:*", SlowNotes(Notes(notes.clone()), gate.clone())));
    let handle = endpoint.handle().clone();
    let mut tracked = HashMap::new();
    for (key, leaves) in [("first", ""), ("other", ""), ("ghost", ""), ("last", "ghost"), ("", "first")] {
        if !key.is_empty() {
            tracked.insert(key, handle.track("room:1", key, json!({})).unwrap());
        }
        quiet(&endpoint).await;
        tracked.remove(leaves);
        quiet(&endpoint).await;
    }
    gate.add_permits(10);
    quiet(&endpoint).await;
    assert_eq!(
        *notes.lock().unwrap(),
        ["room:1 joins first leaves  present first", "room:1 joins last+other leaves first present last+other"]
    );
}

#[tokio::test]
async fn presences_are_listed_before_the_endpoint_has_started() {
    let endpoint = endpoint();
    let handle: EndpointHandle = endpoint.handle();
    let _alice = handle.track("room:1", "alice", json!({})).unwrap();
    let bob = handle.track("room:1", "bob", json!({})).unwrap();
    assert_eq!(keys(&handle.presences("room:1").await), ["alice", "bob"]);
    drop(bob);
    assert_eq!(keys(&handle.presences("room:1").await), ["alice"]);
}

/// Xorshift, so that the numbers are the same each time and a failure can be reproduced.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 33) as usize % sides
    }
}

/// Clients join at random times, while other presences join, leave, are updated and come back, within windows and
/// linger times. In the end, each client must have exactly the current presences.
async fn conversation(seed: u64) {
    let mut dice = Dice(seed);
    let options = PresenceOptions::new()
        .with_window(Duration::from_millis([0, 20, 100][dice.roll(3)]))
        .with_linger(Duration::from_millis([0, 50][dice.roll(2)]));
    let endpoint = start(endpoint().with_presence("room:*", options));
    let handle = endpoint.handle();
    let (mut tracked, mut rooms, mut views) = (Vec::new(), Vec::new(), Vec::new());
    for step in 0..60 {
        let key = ["alice", "bob", "carol", "dave"][dice.roll(4)];
        match dice.roll(8) {
            0 => tracked.push(handle.track("room:1", key, json!({ "step": step })).unwrap()),
            1 if !tracked.is_empty() => drop(tracked.swap_remove(dice.roll(tracked.len()))),
            2 if !tracked.is_empty() => {
                let index = dice.roll(tracked.len());
                tracked[index].update(json!({ "step": step })).unwrap();
            }
            3 | 4 => {
                let room = join(&endpoint, "room:1", json!({ "key": key, "meta": { "step": step % 3 } })).await;
                views.push(TestPresence::new(&room));
                rooms.push(room);
            }
            5 if !rooms.is_empty() => {
                let index = dice.roll(rooms.len());
                let room = rooms.swap_remove(index);
                views.swap_remove(index);
                if dice.roll(2) == 0 { room.socket().close().await } else { drop(room.leave()) }
            }
            6 if !rooms.is_empty() => drop(rooms[dice.roll(rooms.len())].push("state", json!({}))),
            _ => endpoint.run(sleep(Duration::from_millis(dice.roll(70) as u64))).await,
        }
    }
    quiet(&endpoint).await;
    let listed = TestPresence::refs_of(&handle.presences("room:1").await);
    for view in &mut views {
        view.settle().await;
        assert!(view.is_synced(), "seed {seed}");
        assert_eq!(view.refs(), listed, "seed {seed}");
    }
    let count = handle.presence_count("room:1");
    assert_eq!((count.keys, count.metas), (listed.len(), listed.values().map(Vec::len).sum()), "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn every_client_ends_with_exactly_the_current_presences() {
    for seed in 1..=40_u64 {
        conversation(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15)).await;
    }
}
