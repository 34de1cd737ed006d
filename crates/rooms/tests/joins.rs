//! Joins: the snapshot, what follows it, refusals, and leaves.

use serde_json::json;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::{TestEndpoint, assert_push, assert_reply, refute_push};
use wingbeat_channels::{Config, Endpoint};
use wingbeat_rooms::{RoomOptions, WithRoom};
use wingbeat_transport::hooks::set_max_inbox_commands;

use crate::app::*;

#[test]
fn a_member_gets_the_snapshot_and_then_each_change() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        node.call(Edit::Add { n: 1 }).await.unwrap();
        let (snapshot, channel) = node.join().await;
        assert_eq!(snapshot["items"], json!([1]));
        node.call(Edit::Add { n: 2 }).await.unwrap();
        assert_eq!(value(&assert_push!(channel, "added")), json!({ "n": 2 }));
        refute_push!(channel, "added");
        refute_push!(channel, "joined");
    });
}

#[test]
fn a_join_that_waits_after_its_snapshot_misses_nothing() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let writer = node.clone();
        spawn_local(async move {
            for n in 0..100 {
                writer.call(Edit::Add { n }).await.unwrap();
                sleep(MS).await;
            }
        });
        sleep(20 * MS).await;
        let (snapshot, channel) = node.try_join("list:1", json!({ "wait_ms": 50 })).await.unwrap();
        let length = snapshot["items"].as_array().unwrap().len();
        assert!((10..30).contains(&length), "{length}");
        for n in length..100 {
            assert_eq!(value(&assert_push!(channel, "added"))["n"], n);
        }
        refute_push!(channel, "added");
    });
}

#[test]
fn a_deaf_member_gets_no_such_event_from_its_backlog() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let add = async {
            sleep(10 * MS).await;
            node.call(Edit::Add { n: 1 }).await.unwrap();
            node.join().await
        };
        let (joined, _other) = tokio::join!(node.try_join("list:1", json!({ "wait_ms": 50, "deaf": true })), add);
        let (_, channel) = joined.unwrap();
        assert_push!(channel, "joined");
        refute_push!(channel, "added");
    });
}

#[test]
fn a_join_that_waits_for_too_many_changes_ends_after_its_reply_under_load() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let (_, writer) = node.join().await;
        let write = async {
            sleep(10 * MS).await;
            for _ in 0..34 {
                writer.push("point", json!({ "text": "x".repeat(500_000) }));
                sleep(MS).await;
            }
        };
        let (joined, ()) = tokio::join!(node.try_join("list:1", json!({ "wait_ms": 500 })), write);
        let (_, channel) = joined.unwrap();
        assert_push!(channel, "phx_error");
        refute_push!(channel, "pointed");
    });
}

#[test]
fn a_join_whose_room_ends_before_the_reply_ends_after_it() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let crash = async {
            sleep(10 * MS).await;
            node.call(Edit::Panic).await.unwrap_err();
            node.call(Edit::Add { n: 1 }).await.unwrap();
        };
        let (joined, ()) = tokio::join!(node.try_join("list:1", json!({ "wait_ms": 500 })), crash);
        let (_, channel) = joined.unwrap();
        assert_push!(channel, "phx_error");
        refute_push!(channel, "added");
    });
}

#[test]
fn members_that_miss_a_broadcast_because_their_worker_is_behind_end_before_the_next_one() {
    run(async {
        let mut config = Config::new();
        set_max_inbox_commands(&mut config.transport, 8);
        let endpoint = Endpoint::new(config).with_state(Store::default()).socket::<User>("/socket");
        let node = Node(TestEndpoint::start(endpoint.with_room::<List>("list:*", RoomOptions::new().with_tick(MS))));
        let (_, channel) = node.join().await;
        // The room ticks, but the worker does not run.
        sleep(50 * MS).await;
        assert_push!(channel, "phx_error");
        for length in 1..=8 {
            assert_push!(channel, "tick", { "length": length });
        }
        refute_push!(channel, "tick");
    });
}

#[test]
fn a_member_that_was_kicked_gets_no_push_while_its_call_waits() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let (snapshot, channel) = node.join().await;
        let member = snapshot["you"].as_u64().unwrap();
        let kick = async {
            channel.push("add", json!({ "n": 2 }));
            sleep(10 * MS).await;
            node.0.handle().kick("users:7", "list:1").unwrap();
        };
        let _ = tokio::join!(biased; node.call(Edit::Slow { n: 1, ms: 100 }), node.call(Edit::Whisper { to: member }), kick);
        assert_push!(channel, "phx_close");
        refute_push!(channel, "said");
    });
}

#[test]
fn the_room_hears_of_members_that_come_and_go() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let (_, watcher) = node.join().await;
        let (_, ann) = node.try_join("list:1", json!({ "name": "ann" })).await.unwrap();
        let (_, bob) = node.try_join("list:1", json!({ "name": "bob" })).await.unwrap();
        let refused = node.try_join("list:1", json!({ "name": "cy", "refuse": true })).await;
        assert_eq!(refused.unwrap_err(), "changed its mind");
        assert_eq!(node.try_join("list:1", json!({ "name": "banned" })).await.unwrap_err(), "banned");
        let members = watcher.push("members", json!({}));
        assert_reply!(watcher, members, "ok", { "count": 3, "socket": "users:7" });
        ann.leave();
        bob.socket().close().await;
        for name in ["ann", "bob", "cy"] {
            assert_push!(watcher, "joined", { "name": name });
            assert_push!(watcher, "left", { "name": name });
        }
        refute_push!(watcher, "left");
        assert_eq!(node.call(Edit::Members).await.unwrap(), json!({ "count": 1, "socket": null }));
    });
}

#[test]
fn a_snapshot_that_is_too_large_or_panics_refuses_only_its_join() {
    here_and_elsewhere(RoomOptions::new().with_max_snapshot_bytes(100), async |node, store| {
        let (_, watcher) = node.join().await;
        assert_eq!(node.try_join("list:1", json!({ "name": "panic" })).await.unwrap_err(), "internal error");
        assert_push!(watcher, "left", { "name": "panic" });
        node.call(Edit::Fill { count: 100 }).await.unwrap();
        assert_eq!(node.try_join("list:1", json!({ "name": "ann" })).await.unwrap_err(), "snapshot too large");
        assert_push!(watcher, "left", { "name": "ann" });
        assert_eq!((node.call(Edit::Members).await.unwrap()["count"].as_u64(), store.get().loads.len()), (Some(1), 1));
    });
}

#[test]
fn a_snapshot_and_a_broadcast_may_be_larger_than_an_envelope() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        node.call(Edit::Fill { count: 500_000 }).await.unwrap();
        let ((snapshot, ann), (_, bob)) = (node.join().await, node.join().await);
        assert!(snapshot["items"] == json!((0..500_000).collect::<Vec<_>>()));
        let text = "ż".repeat(480_000);
        bob.push("point", json!({ "text": text }));
        assert!(value(&assert_push!(ann, "pointed"))["text"] == text);
    });
}

#[test]
fn joins_that_come_together_share_one_load() {
    alone(RoomOptions::new(), async |node, store| {
        store.get().delay = SECOND;
        let ((ann, _ann), (bob, _bob)) = tokio::join!(node.join(), node.join());
        assert_ne!(ann["you"], bob["you"]);
        assert_eq!(store.get().loads.len(), 1);
    });
}

#[test]
fn a_load_that_fails_refuses_the_join_and_is_tried_again() {
    alone(RoomOptions::new(), async |node, store| {
        assert_eq!(node.try_join("list:missing", json!({})).await.unwrap_err(), "no such list");
        assert_eq!(node.try_join("list:panic", json!({})).await.unwrap_err(), "internal error");
        assert_eq!(node.try_join("no:room", json!({})).await.unwrap_err(), "internal error");
        store.get().is_broken = true;
        assert_eq!(node.try_join("list:1", json!({})).await.unwrap_err(), "internal error");
        store.get().is_broken = false;
        node.join().await;
    });
}

#[test]
fn a_slow_load_goes_on_after_its_join_was_refused_and_one_that_hangs_ends() {
    alone(RoomOptions::new(), async |node, store| {
        let begun = Instant::now();
        store.get().delay = 7 * SECOND;
        assert_eq!(node.try_join("list:1", json!({})).await.unwrap_err(), "room unavailable");
        assert_eq!(begun.elapsed().as_secs(), 5);
        let _member = node.join().await;
        assert_eq!((store.get().loads.len(), begun.elapsed().as_secs()), (1, 7));
        assert_eq!(node.call(Edit::Members).await.unwrap()["count"], 1);

        store.get().delay = 3600 * SECOND;
        node.try_join("list:2", json!({})).await.unwrap_err();
        store.get().delay = MS;
        sleep(26 * SECOND).await;
        node.try_join("list:2", json!({})).await.unwrap();
    });
}

#[test]
fn a_node_refuses_more_rooms_than_its_limit_until_one_is_unloaded() {
    alone(RoomOptions::new().with_max_rooms(2).with_unload_after(SECOND), async |node, store| {
        node.try_join("list:missing", json!({})).await.unwrap_err();
        let ((_, first), _second) = (node.join().await, node.try_join("list:2", json!({})).await.unwrap());
        let begun = Instant::now();
        assert_eq!(node.try_join("list:3", json!({})).await.unwrap_err(), "too many rooms");
        assert_eq!((begun.elapsed().as_millis(), store.get().loads.len()), (0, 3));
        first.leave();
        sleep(2 * SECOND).await;
        node.try_join("list:3", json!({})).await.unwrap();
    });
}

#[test]
fn a_room_channel_needs_no_code() {
    alone(RoomOptions::new(), async |node, _| {
        // The room refuses this name. The join succeeds, which shows that `RoomChannel` does not pass its payload on.
        let (snapshot, channel) = node.try_join("list:plain", json!({ "name": "banned" })).await.unwrap();
        assert_eq!(snapshot["items"], json!([]));
        let added = channel.push("add", json!({ "n": 4 }));
        assert_reply!(channel, added, "ok", { "length": 1 });
        assert_push!(channel, "added", { "n": 4 });
    });
}
