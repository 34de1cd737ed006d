//! Tests the example `board` on one node. `conformance/browser/board.test.js` tests its page, and several nodes.

#[allow(dead_code, reason = "its main is not called")]
#[path = "../examples/board/main.rs"]
mod example;

use serde_json::{Value, json};
use wingbeat::testing::{TestChannel, TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat::{Config, Drain, Topic};

use example::GuestSocket;
use example::store::Store;

fn store() -> Store {
    Store::open(":memory:").expect("a database")
}

fn start(store: &Store) -> TestEndpoint {
    TestEndpoint::start(example::endpoint(Config::new(), store.clone()))
}

/// Returns the cards of the snapshot, and the channel.
async fn join(endpoint: &TestEndpoint, name: &str) -> (Value, TestChannel) {
    let socket = endpoint.connect::<GuestSocket>(json!({})).await.expect("connected");
    let (snapshot, channel) = socket.join("board:team", json!({ "name": name })).await.expect("joined");
    (snapshot.parse::<Value>().expect("JSON")["cards"].take(), channel)
}

async fn edit(channel: &TestChannel, event: &str, payload: Value) {
    let push = channel.push(event, payload);
    assert_reply!(channel, push, "ok");
}

fn card(text: &str) -> Value {
    json!({ "text": text, "colour": "yellow", "at": [0, 0] })
}

#[test]
fn the_room_and_its_channel_have_80_lines_and_no_lock_counter_or_task() {
    let source = include_str!("../examples/board/room.rs");
    assert!(source.lines().count() <= 80, "room.rs has {} lines", source.lines().count());
    for word in ["mutex", "lock", "atomic", "seq", "version", "+=", "spawn", "tokio", "thread", "rustfmt"] {
        assert!(!source.to_lowercase().contains(word), "room.rs contains `{word}`");
    }
}

#[tokio::test(start_paused = true)]
async fn edits_reach_the_others_and_outlive_a_restart() {
    let store = store();
    let endpoint = start(&store);
    let ((_, ada), (_, bert)) = (join(&endpoint, "Ada").await, join(&endpoint, "Bert").await);
    edit(&ada, "add", json!({ "id": "a", "card": card("tea") })).await;
    assert_push!(bert, "edited", { "edit": { "event": "add", "payload": { "id": "a" } } });
    edit(&bert, "add", json!({ "id": "b", "card": card("cake") })).await;
    edit(&bert, "write", json!({ "id": "a", "text": "coffee" })).await;
    edit(&ada, "paint", json!({ "id": "a", "colour": "blue" })).await;
    edit(&ada, "move", json!({ "id": "a", "at": [2400, 1600] })).await;
    edit(&ada, "delete", json!({ "id": "b" })).await;
    // An edit of a deleted card does not restore it, and a repeated `add` does not reset a card.
    edit(&bert, "move", json!({ "id": "b", "at": [1, 1] })).await;
    edit(&ada, "add", json!({ "id": "a", "card": card("tea") })).await;

    endpoint.drain(Drain::default()).await;
    let (cards, _) = join(&start(&store), "Carl").await;
    assert_eq!(cards, json!({ "a": { "text": "coffee", "colour": "blue", "at": [2400, 1600] } }));
}

#[tokio::test(start_paused = true)]
async fn a_cursor_has_the_name_of_the_join() {
    let endpoint = start(&store());
    let ((_, ada), (_, bert)) = (join(&endpoint, "Ada").await, join(&endpoint, "Bert").await);
    ada.push("cursor", json!({ "at": [3, 4] }));
    assert_push!(bert, "edited", { "edit": { "payload": { "at": [3, 4] } }, "person": { "name": "Ada" } });
}

#[tokio::test(start_paused = true)]
async fn what_is_beyond_a_limit_is_refused() {
    let endpoint = start(&store());
    let socket = endpoint.connect::<GuestSocket>(json!({})).await.expect("connected");
    socket.join("board:team", json!({ "name": "n".repeat(25) })).await.expect_err("the name is too long");
    let (_, ada) = join(&endpoint, "Ada").await;
    for id in 0..200 {
        edit(&ada, "add", json!({ "id": id.to_string(), "card": card(&"ä".repeat(200)) })).await;
    }
    let (before, bert) = join(&endpoint, "Bert").await;
    let push = ada.push("add", json!({ "id": "200", "card": card("") }));
    assert_reply!(ada, push, "error", { "reason": "the board is full" });
    for (event, payload) in [
        ("write", json!({ "id": "0", "text": "a".repeat(201) })),
        ("paint", json!({ "id": "0", "colour": "url(x)" })),
        ("move", json!({ "id": "0", "at": [2401, 0] })),
        ("move", json!({ "id": "0", "at": [0, -1] })),
        ("cursor", json!({ "at": [0, 1601] })),
        ("delete", json!({ "id": "0".repeat(41) })),
    ] {
        let (_, carl) = join(&endpoint, "Carl").await;
        carl.push(event, payload);
        assert_push!(carl, "phx_error");
    }
    refute_push!(bert, "edited");
    assert_eq!(join(&endpoint, "Carl").await.0, before);
}

#[tokio::test]
async fn an_earlier_generation_can_neither_save_nor_load() {
    let (store, topic) = (store(), Topic::from("board:team"));
    store.load::<Value>(&topic, 1).await.expect("a new board");
    store.save(&topic, 1, json!({ "by": 1 })).await.expect("the owner saves");
    store.load::<Value>(&topic, 2).await.expect("the next owner loads");
    store.save(&topic, 1, json!({ "by": "a late save" })).await.expect_err("outdated");
    store.load::<Value>(&topic, 1).await.expect_err("outdated");
    assert_eq!(store.load::<Value>(&topic, 3).await.expect("loaded"), json!({ "by": 1 }));
    store.save(&topic, 4, json!({ "by": 4 })).await.expect("the save after a failed one has the next generation");
    store.save(&topic, 3, json!({ "by": "the failed save" })).await.expect_err("outdated");
}
