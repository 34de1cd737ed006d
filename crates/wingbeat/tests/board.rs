//! Tests the example `board` on one node. `conformance/pages/browser/board.test.js` tests its page, and several nodes.

#[allow(dead_code, reason = "its main is not called")]
#[path = "../examples/board/main.rs"]
mod example;

use std::sync::atomic::{AtomicU32, Ordering};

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
async fn join(endpoint: &TestEndpoint) -> (Value, TestChannel) {
    let socket = endpoint.connect::<GuestSocket>(json!({})).await.expect("connected");
    let (snapshot, channel) = socket.join("board:team", json!({})).await.expect("joined");
    (snapshot.parse::<Value>().expect("JSON")["cards"].take(), channel)
}

/// Makes an edit with a new ID, and expects the room to confirm it.
async fn edit(channel: &TestChannel, card: &str, change: Value) {
    static NEXT_ID: AtomicU32 = AtomicU32::new(0);
    let id = NEXT_ID.fetch_add(1, Ordering::Relaxed).to_string();
    let push = channel.push("edit", json!({ "id": id, "card": card, "change": change }));
    assert_reply!(channel, push, "ok");
}

fn add(text: &str) -> Value {
    json!({ "kind": "add", "text": text, "colour": "yellow", "at": [0, 0] })
}

#[test]
fn the_room_has_80_lines_and_no_lock_counter_or_task() {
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
    let ((_, ada), (_, bert)) = (join(&endpoint).await, join(&endpoint).await);
    edit(&ada, "a", add("tea")).await;
    assert_push!(bert, "card", { "id": "a", "card": { "text": "tea" } });
    edit(&bert, "b", add("cake")).await;
    edit(&bert, "a", json!({ "kind": "write", "was": "tea", "text": "coffee" })).await;
    edit(&ada, "a", json!({ "kind": "paint", "colour": "blue" })).await;
    edit(&ada, "a", json!({ "kind": "move", "at": [2400, 1600] })).await;
    edit(&ada, "b", json!({ "kind": "delete", "was": "cake" })).await;
    // An edit of a deleted card does not restore it, and a repeated `add` does not reset a card.
    edit(&bert, "b", json!({ "kind": "move", "at": [1, 1] })).await;
    edit(&ada, "a", add("tea")).await;

    endpoint.drain(Drain::default()).await;
    let (cards, _) = join(&start(&store)).await;
    assert_eq!(cards, json!({ "a": { "text": "coffee", "colour": "blue", "at": [2400, 1600] } }));
}

#[tokio::test(start_paused = true)]
async fn the_room_ignores_the_last_1000_ids_even_after_a_restart() {
    let store = store();
    let endpoint = start(&store);
    let (_, ada) = join(&endpoint).await;
    let repeat = async |channel: &TestChannel| {
        let push = channel.push("edit", json!({ "id": "first", "card": "a", "change": add("tea") }));
        assert_reply!(channel, push, "ok");
    };
    repeat(&ada).await;
    for _ in 0..999 {
        edit(&ada, "a", json!({ "kind": "delete", "was": "tea" })).await;
    }
    endpoint.drain(Drain::default()).await;

    let endpoint = start(&store);
    let (_, ada) = join(&endpoint).await;
    repeat(&ada).await;
    assert_eq!(join(&endpoint).await.0, json!({}));
    edit(&ada, "a", json!({ "kind": "delete", "was": "tea" })).await;
    repeat(&ada).await;
    assert_eq!(join(&endpoint).await.0["a"]["text"], "tea");
}

#[tokio::test(start_paused = true)]
async fn a_cursor_reaches_the_others_with_its_name() {
    let endpoint = start(&store());
    let ((_, ada), (_, bert)) = (join(&endpoint).await, join(&endpoint).await);
    ada.push("cursor", json!({ "at": [3, 4], "name": "Ada" }));
    assert_push!(bert, "cursor", { "at": [3, 4], "name": "Ada" });
}

#[tokio::test(start_paused = true)]
async fn values_beyond_a_limit_are_rejected() {
    let endpoint = start(&store());
    let (_, ada) = join(&endpoint).await;
    for id in 0..200 {
        edit(&ada, &id.to_string(), add(&"ä".repeat(200))).await;
        // Stacked cards leave space, so only the number of cards is at its limit.
        edit(&ada, &id.to_string(), json!({ "kind": "move", "at": [2000, 1000] })).await;
    }
    let (before, bert) = join(&endpoint).await;
    let push = ada.push("edit", json!({ "card": "200", "change": add("") }));
    assert_reply!(ada, push, "error", { "reason": "the board is full" });
    for (event, payload) in [
        ("edit", json!({ "card": "0", "change": { "kind": "write", "was": "", "text": "a".repeat(201) } })),
        ("edit", json!({ "card": "0", "change": { "kind": "paint", "colour": "url(x)" } })),
        ("edit", json!({ "card": "0", "change": { "kind": "move", "at": [2401, 0] } })),
        ("edit", json!({ "card": "0", "change": { "kind": "move", "at": [0, -1] } })),
        ("edit", json!({ "card": "0".repeat(41), "change": add("") })),
        ("edit", json!({ "id": "0".repeat(41), "card": "0", "change": add("") })),
        ("cursor", json!({ "at": [0, 1601], "name": "Carl" })),
        ("cursor", json!({ "at": [0, 0], "name": "n".repeat(25) })),
    ] {
        let (_, carl) = join(&endpoint).await;
        let push = carl.push(event, payload);
        assert_reply!(carl, push, "error", { "reason": "invalid payload" });
    }
    refute_push!(bert, "card");
    refute_push!(bert, "cursor");
    assert_eq!(join(&endpoint).await.0, before);
}

#[tokio::test]
async fn an_earlier_generation_can_neither_save_nor_load() {
    let (store, topic) = (store(), Topic::from("board:team"));
    let save = |generation, by: &str| store.save(&topic, generation, json!({ "by": by }), json!([by]));
    store.load(&topic, 1).await.expect("a new board");
    save(1, "owner").await.expect("the owner saves");
    store.load(&topic, 2).await.expect("the next owner loads");
    save(1, "a late save").await.expect_err("outdated");
    store.load(&topic, 1).await.expect_err("outdated");
    let row = store.load(&topic, 3).await.expect("loaded");
    assert_eq!(row.cards, r#"{"by":"owner"}"#);
    assert_eq!(row.recent_edits, r#"["owner"]"#);
    save(4, "a retry").await.expect("the save after a failed one has the next generation");
    save(3, "the failed save").await.expect_err("outdated");
}
