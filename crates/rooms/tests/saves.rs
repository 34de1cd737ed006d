//! Tests that replies report only saved states, and that the changes of a cancelled callback are saved.

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::assert_push;
use wingbeat_rooms::{Bytes, RoomOptions, call};
use wingbeat_transport::Drain;

use crate::app::*;

fn saving_first() -> RoomOptions {
    RoomOptions::new().with_save_before_reply(true).with_save_after(3600 * SECOND)
}

#[test]
fn while_saves_fail_no_call_and_no_join_is_confirmed() {
    here_and_elsewhere(saving_first(), async |node, store| {
        node.call(Edit::Members).await.unwrap();
        store.get().is_broken = true;
        assert_eq!(node.try_join("list:1", json!({ "adds": 1 })).await.unwrap_err(), "not saved");
        for edit in [Edit::Add { n: 2 }, Edit::Members, Edit::Refuse] {
            assert_eq!(node.call(edit).await, Err("not saved".into()));
        }
        assert_eq!(node.try_join("list:1", json!({ "adds": 3 })).await.unwrap_err(), "not saved");
        store.get().is_broken = false;
        sleep(1100 * MS).await;
        assert_eq!(store.list(), Some(vec![1, 2]));
        assert_eq!(node.call(Edit::Members).await.unwrap()["count"], 0);
    });
}

#[test]
fn a_read_waits_for_the_save_of_a_change_that_no_call_has_made() {
    job_here_and_elsewhere(saving_first(), async |node, store| {
        node.order(Order::Wake { ms: Some(1000) }).await;
        sleep(2 * SECOND).await;
        assert_eq!(store.steps(), [0; 0]);
        assert_eq!((&node.order(Order::Steps).await["steps"], store.steps()), (&json!([0]), vec![0]));
    });
}

#[test]
fn a_join_waits_for_the_save_of_its_snapshot_and_misses_no_later_broadcast() {
    for items in [0, 100_000] {
        here_and_elsewhere(saving_first(), async |node, store| {
            node.call(Edit::Fill { count: items }).await.unwrap();
            store.get().delay = SECOND;
            let join = async |params| (node.try_join("list:1", params).await, store.list().unwrap().last().copied());
            // Both joins and the later call wait behind this slow call, and then share one save.
            let busy = node.call(Edit::Slow { n: 6, ms: 100 });
            let later = async {
                sleep(50 * MS).await;
                node.call(Edit::Add { n: 9 }).await
            };
            let (ann, banned) = (join(json!({ "adds": 7 })), join(json!({ "adds": 8, "name": "banned" })));
            let (_, (ann, saved), refused, _) = tokio::join!(biased; busy, ann, banned, later);
            let (snapshot, ann) = ann.unwrap();
            assert_eq!((snapshot["items"].as_array().unwrap().last(), saved), (Some(&json!(7)), Some(9)));
            assert_eq!((refused.0.unwrap_err(), refused.1), ("banned".into(), Some(9)));
            assert_push!(ann, "added", { "n": 9 });
        });
    }
}

#[test]
fn an_empty_snapshot_waits_for_the_save_too() {
    job_here_and_elsewhere(saving_first(), async |node, store| {
        call::<Job>(node.0.handle(), JOB, Order::Put(Bytes::new())).await.unwrap();
        node.order(Order::Wake { ms: Some(1000) }).await;
        sleep(2 * SECOND).await;
        store.get().delay = SECOND;
        let socket = node.0.connecting::<User>().heartbeats().await.unwrap();
        let (snapshot, _ann) = socket.join(JOB, json!({ "name": "ann" })).await.unwrap();
        assert_eq!((snapshot.as_binary(), store.steps()), (Some(&Bytes::new()), vec![0]));
    });
}

#[test]
fn a_crowd_of_joins_that_change_the_room_shares_its_saves_under_load() {
    here_and_elsewhere(saving_first(), async |node, store| {
        node.call(Edit::Members).await.unwrap();
        store.get().delay = 200 * MS;
        let begun = Instant::now();
        let members = join_all((0..300).map(|n| node.try_join("list:1", json!({ "adds": n })))).await;
        assert!(members.iter().all(Result::is_ok) && begun.elapsed() < SECOND);
        assert_eq!(store.list().unwrap().len(), 300);
    });
}

#[test]
fn the_changes_of_a_callback_that_hangs_are_saved() {
    here_and_elsewhere(RoomOptions::new(), async |node, store| {
        assert_eq!(node.call(Edit::Hang { n: 1 }).await, Err("no answer".into()));
        sleep(26 * SECOND).await;
        assert_eq!(store.list(), Some(vec![1]));
    });
}

#[test]
fn the_changes_of_a_callback_that_a_drain_cancels_are_saved() {
    alone(RoomOptions::new(), async |node, store| {
        let (answer, ()) = tokio::join!(biased; node.call(Edit::Hang { n: 1 }), node.0.drain(Drain::default()));
        assert_eq!((answer, store.list()), (Err("no answer".into()), Some(vec![1])));
    });
}

#[test]
fn the_changes_of_a_callback_that_outlasts_the_lease_are_saved() {
    two_nodes(RoomOptions::new(), async |(owner, link), _, store| {
        link.cut(true);
        assert_eq!(owner.call(Edit::Hang { n: 1 }).await, Err("no answer".into()));
        sleep(4 * SECOND).await;
        assert_eq!(store.list(), Some(vec![1]));
    });
}
