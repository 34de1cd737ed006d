//! Ticks, saves, panics, unloading, and the drain of one node.

use std::assert_matches;
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push, refute_reply};
use wingbeat_rooms::{RoomOptions, WithRoom};
use wingbeat_transport::Drain;

use crate::app::*;

#[test]
fn a_room_ticks_on_the_paused_clock_until_it_is_unloaded() {
    alone(RoomOptions::new().with_tick(100 * MS).with_unload_after(SECOND), async |node, store| {
        let (_, channel) = node.join().await;
        refute_push!(channel, "tick", within = 99 * MS);
        assert_push!(channel, "tick", { "length": 1 }, within = 2 * MS);
        sleep(950 * MS).await;
        channel.leave();
        sleep(3600 * SECOND).await;
        assert_eq!((store.list(), store.get().drops), (Some(vec![100; 20]), 1));
    });
}

#[test]
fn a_room_counts_in_the_memory_until_it_is_unloaded() {
    alone(RoomOptions::new().with_unload_after(SECOND), async |node, _| {
        let memory = wingbeat_channels::hooks::memory(node.0.handle());
        let before = memory.client_bytes();
        node.call(Edit::Add { n: 1 }).await.unwrap();
        assert!(memory.client_bytes() > before);
        sleep(60 * SECOND).await;
        assert_eq!(memory.client_bytes(), before);
    });
}

#[test]
fn a_room_is_saved_once_some_time_after_its_first_change() {
    here_and_elsewhere(saving_later(), async |node, store| {
        let (_, channel) = node.join().await;
        channel.push("point", json!({ "text": "no change" }));
        sleep(10 * SECOND).await;
        for n in 0..3 {
            node.call(Edit::Add { n }).await.unwrap();
            sleep(330 * MS).await;
        }
        assert_eq!(store.list(), None);
        sleep(20 * MS).await;
        assert_eq!(store.list(), Some(vec![0, 1, 2]));
        sleep(100 * SECOND).await;
        assert_eq!(store.get().saves.len(), 1);
    });
}

#[test]
fn replies_can_wait_for_a_save_which_they_share() {
    here_and_elsewhere(RoomOptions::new(), async |node, store| {
        let (_, channel) = node.join().await;
        store.get().delay = SECOND;
        let first = channel.push("add", json!({ "n": 1 }));
        assert_push!(channel, "added");
        refute_reply!(channel, first, within = 900 * MS);
        let (second, third) = tokio::join!(biased; node.call(Edit::Add { n: 2 }), node.call(Edit::Add { n: 3 }));
        assert_reply!(channel, first, "ok");
        assert_eq!((second.is_ok(), third.is_ok(), store.list()), (true, true, Some(vec![1, 2, 3])));
        node.call(Edit::Members).await.unwrap();
        assert_eq!(store.get().saves.len(), 2);

        store.get().is_broken = true;
        assert_eq!(node.call(Edit::Add { n: 4 }).await, Err("not saved".into()));
        store.get().delay = Duration::ZERO;
        let saves = store.get().saves.len();
        for _ in 0..100 {
            assert_eq!(node.call(Edit::Members).await, Err("not saved".into()));
            sleep(100 * MS).await;
        }
        assert!((9..=12).contains(&(store.get().saves.len() - saves)), "{saves} and {:?}", store.get().saves);
        store.get().is_broken = false;
        sleep(2 * SECOND).await;
        assert_eq!(store.list(), Some(vec![1, 2, 3, 4]));
    });
}

#[test]
fn a_room_whose_saves_fail_stays_in_memory_and_serves() {
    alone(saving_later(), async |node, store| {
        node.call(Edit::Add { n: 1 }).await.unwrap();
        store.get().is_broken = true;
        sleep(600 * SECOND).await;
        assert_eq!(node.call(Edit::Add { n: 2 }).await, Ok(json!({ "length": 2 })));
        assert!((70..90).contains(&store.get().saves.len()));
        store.get().is_broken = false;
        sleep(31 * SECOND).await;
        assert_eq!((store.list(), store.get().drops), (Some(vec![1, 2]), 1));
        node.call(Edit::Members).await.unwrap();
        let stored = store.get();
        assert!(stored.saves.iter().chain(&stored.loads[1..]).is_sorted_by(|earlier, later| earlier < later));
    });
}

#[test]
fn a_room_is_saved_and_dropped_after_its_last_member_and_has_a_new_generation_then() {
    here_and_elsewhere(RoomOptions::new().with_save_after(3600 * SECOND), async |node, store| {
        let (_, channel) = node.join().await;
        channel.push("add", json!({ "n": 1 }));
        sleep(100 * SECOND).await;
        channel.leave();
        sleep(29 * SECOND).await;
        assert_eq!((store.list(), store.get().drops), (None, 0));
        sleep(2 * SECOND).await;
        assert_eq!((store.list(), store.get().drops), (Some(vec![1]), 1));
        assert_eq!(node.join().await.0["items"], json!([1]));
        let loads = store.get().loads.clone();
        assert_matches!(loads[..], [first, second] if first < second && second < 1 << 53);
    });
}

#[test]
fn a_join_during_the_last_save_waits_for_it() {
    here_and_elsewhere(RoomOptions::new().with_save_after(3600 * SECOND), async |node, store| {
        node.call(Edit::Add { n: 1 }).await.unwrap();
        store.get().delay = 2 * SECOND;
        sleep(31 * SECOND).await;
        assert_eq!((store.list(), store.get().saves.len()), (None, 1));
        let (snapshot, _channel) = node.join().await;
        assert_eq!((&snapshot["items"], store.list()), (&json!([1]), Some(vec![1])));
        assert_eq!(store.get().loads.len(), 1);
    });
}

#[test]
fn a_room_that_panics_is_loaded_again_without_a_save() {
    here_and_elsewhere(saving_later(), async |node, _| {
        let ((_, ann), (_, bob)) = (node.join().await, node.join().await);
        node.call(Edit::Add { n: 1 }).await.unwrap();
        sleep(2 * SECOND).await;
        node.call(Edit::Add { n: 2 }).await.unwrap();
        let panicked = ann.push("panic", json!({}));
        assert_reply!(ann, panicked, "error", { "reason": "room crashed" });
        assert_push!(ann, "phx_error");
        assert_push!(bob, "phx_error");
        let (snapshot, bob) = bob.socket().join("list:1", json!({})).await.unwrap();
        assert_eq!(value(&snapshot)["items"], json!([1]));
        node.call(Edit::Add { n: 3 }).await.unwrap();
        assert_push!(bob, "added", { "n": 3 });
        refute_push!(ann, "added", { "n": 3 });
    });
}

#[test]
fn a_drain_saves_every_room_with_the_calls_that_waited() {
    alone(RoomOptions::new().with_save_after(3600 * SECOND), async |node, store| {
        let (_, channel) = node.join().await;
        channel.push("slow", json!({ "n": 1, "ms": 1000 }));
        channel.push("add", json!({ "n": 2 }));
        wingbeat_rooms::call::<List>(node.0.handle(), "list:2", Edit::Add { n: 9 }).await.unwrap();
        let begun = Instant::now();
        node.0.drain(Drain::default()).await;
        assert_eq!((store.list(), &store.get().lists["list:2"]), (Some(vec![1, 2]), &vec![9]));
        assert_eq!((store.get().drops, begun.elapsed().as_secs()), (2, 1));
    });
}

#[test]
fn a_drain_tries_a_save_again_and_serves_the_last_calls_of_tasks() {
    alone(RoomOptions::new(), async |node, store| {
        node.call(Edit::Add { n: 1 }).await.unwrap();
        store.get().is_broken = true;
        let (handle, repaired) = (node.0.handle().clone(), store.clone());
        node.0.handle().spawn(async move {
            sleep(3 * SECOND).await;
            repaired.get().is_broken = false;
            sleep(3 * SECOND).await;
            wingbeat_rooms::call::<List>(&handle, "list:1", Edit::Add { n: 2 }).await.unwrap();
        });
        node.0.drain(Drain::default()).await;
        assert_eq!(store.list(), Some(vec![1, 2]));
        // The worker's tasks end only when the runtime runs again.
        sleep(MS).await;
        assert_eq!(node.call(Edit::Members).await, Err("room unavailable".into()));
    });
}

#[test]
fn an_endpoint_does_not_start_with_a_wrong_pattern() {
    let endpoint = endpoint(&Store::default(), &RoomOptions::new()).with_room::<List>("a*b", RoomOptions::new());
    assert!(matches!(endpoint.into_service(), Err(wingbeat_channels::Error::Pattern(_))));
}
