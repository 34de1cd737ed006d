//! Calls of members and routes: their outcomes, their order, and their limits.

use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push, refute_reply};
use wingbeat_rooms::RoomOptions;

use crate::app::*;

#[test]
fn a_member_gets_each_kind_of_outcome() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let ((_, ann), (_, bob)) = (node.join().await, node.join().await);
        let (added, refused) = (ann.push("add", json!({ "n": 1 })), ann.push("refuse", json!({})));
        assert_reply!(ann, added, "ok", { "length": 1 });
        assert_reply!(ann, refused, "error", { "reason": "no" });
        let filled = ann.push("fill", json!({ "count": 1 }));
        refute_reply!(ann, filled);
        let stopped = ann.push("stop", json!({ "is_error": false }));
        assert_reply!(ann, stopped, "bye");
        assert_push!(ann, "phx_close");
        assert_push!(bob, "left");
        bob.push("stop", json!({ "is_error": true }));
        assert_push!(bob, "phx_error");
    });
}

#[test]
fn a_route_gets_the_payload_or_a_refusal() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        assert_eq!(node.call(Edit::Add { n: 1 }).await, Ok(json!({ "length": 1 })));
        assert_eq!(node.call(Edit::Fill { count: 1 }).await, Ok(json!({})));
        assert_eq!(node.call(Edit::Refuse).await, Err("no".into()));
    });
}

#[test]
fn a_call_for_a_topic_without_this_room_says_what_is_wrong() {
    alone(RoomOptions::new(), async |node, _| {
        let refusal = wingbeat_rooms::call::<List>(node.0.handle(), "game:1", Edit::Members).await.unwrap_err();
        let source = std::error::Error::source(&refusal).unwrap().to_string();
        assert_eq!(
            source,
            r#"expected a room of the type all::app::List for "game:1", found none; see Endpoint::with_room"#
        );
    });
}

#[test]
fn a_push_reaches_one_member_in_order_and_broadcast_from_all_others() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let ((snapshot, ann), (_, bob)) = (node.join().await, node.join().await);
        bob.push("whisper", json!({ "to": snapshot["you"] }));
        assert_eq!(assert_push!(ann, "said").as_json(), Some(r#"{"part":1}"#));
        assert_eq!(assert_push!(ann, "said").as_binary().unwrap(), "secret");
        assert_eq!(assert_push!(ann, "said").as_json(), Some(r#"{"part":3}"#));
        assert_push!(bob, "said", { "part": 1 });
        assert_push!(bob, "said", { "part": 3 });
        refute_push!(bob, "said");
        bob.push("point", json!({ "text": "here" }));
        assert_push!(ann, "pointed", { "text": "here" });
        refute_push!(bob, "pointed");
    });
}

#[test]
fn a_subscriber_that_is_no_member_gets_the_broadcasts() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let mut subscription = node.0.handle().subscribe("list:1");
        node.call(Edit::Add { n: 5 }).await.unwrap();
        let broadcast = subscription.recv().await.unwrap().unwrap();
        assert_eq!((broadcast.event(), broadcast.payload().as_json()), ("added", Some(r#"{"n":5}"#)));
    });
}

#[test]
fn callbacks_run_one_at_a_time_in_the_order_of_their_calls() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let begun = Instant::now();
        let calls = (node.call(Edit::Slow { n: 1, ms: 2000 }), node.call(Edit::Slow { n: 2, ms: 1000 }), node.join());
        let (first, second, (snapshot, _)) = tokio::join!(biased; calls.0, calls.1, calls.2);
        assert_eq!((first, second), (Ok(json!({ "length": 1 })), Ok(json!({ "length": 2 }))));
        assert_eq!((&snapshot["items"], begun.elapsed().as_secs()), (&json!([1, 2]), 3));
    });
}

#[test]
fn calls_beyond_the_limit_are_refused_at_once_but_a_leave_is_not() {
    here_and_elsewhere(RoomOptions::new().with_max_waiting_calls(1), async |node, _| {
        let ((_, ann), (_, bob), (_, cy)) = (node.join().await, node.join().await, node.join().await);
        ann.push("slow", json!({ "n": 1, "ms": 1000 }));
        sleep(MS).await;
        let waiting = bob.push("add", json!({ "n": 2 }));
        sleep(MS).await;
        let refused = cy.push("add", json!({ "n": 3 }));
        assert_reply!(cy, refused, "error", { "reason": "room busy" });
        assert_eq!(node.try_join("list:1", json!({})).await.unwrap_err(), "room busy");
        cy.leave();
        assert_reply!(bob, waiting, "ok", { "length": 2 }, within = 2 * SECOND);
        assert_push!(bob, "left");
    });
}

#[test]
fn a_call_that_has_waited_for_its_whole_time_is_dropped_and_no_later_one_of_its_member_runs() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let ((_, ann), (_, bob)) = (node.join().await, node.join().await);
        ann.push("slow", json!({ "n": 1, "ms": 8000 }));
        sleep(MS).await;
        let late = bob.push("add", json!({ "n": 2 }));
        bob.push("add", json!({ "n": 3 }));
        node.call(Edit::Add { n: 4 }).await.unwrap_err();
        assert_reply!(bob, late, "error");
        assert_push!(bob, "phx_error", { "reason": "room unavailable" }, within = 4 * SECOND);
        assert_eq!(node.join().await.0["items"], json!([1]));
        refute_push!(ann, "phx_error");
    });
}

#[test]
fn a_callback_that_hangs_is_ended_and_the_earlier_changes_are_saved() {
    here_and_elsewhere(RoomOptions::new().with_save_after(3600 * SECOND), async |node, store| {
        let (_, ann) = node.join().await;
        node.call(Edit::Add { n: 1 }).await.unwrap();
        ann.push("slow", json!({ "n": 2, "ms": 3_600_000 }));
        refute_push!(ann, "phx_error", within = 29 * SECOND);
        assert_push!(ann, "phx_error", within = 2 * SECOND);
        assert_eq!((store.list(), &node.join().await.0["items"]), (Some(vec![1]), &json!([1])));
    });
}

#[test]
fn a_callback_may_take_as_long_as_its_caller_waits() {
    here_and_elsewhere(RoomOptions::new().with_timeout(120 * SECOND), async |node, _| {
        assert_eq!(node.call(Edit::Slow { n: 1, ms: 100_000 }).await, Ok(json!({ "length": 1 })));
    });
}

#[test]
fn a_drain_saves_a_room_whose_callback_hangs() {
    alone(RoomOptions::new().with_save_after(3600 * SECOND), async |node, store| {
        node.call(Edit::Add { n: 1 }).await.unwrap();
        let drain = node.0.drain(wingbeat_transport::Drain::default().with_within(10 * SECOND));
        let (answer, ()) = tokio::join!(biased; node.call(Edit::Slow { n: 2, ms: 3_600_000 }), drain);
        assert_eq!((answer, store.list()), (Err("no answer".into()), Some(vec![1])));
    });
}

#[test]
fn a_member_whose_call_finds_the_default_queue_full_joins_again() {
    here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let ((_, ann), (_, bob)) = (node.join().await, node.join().await);
        ann.push("slow", json!({ "n": 1, "ms": 1000 }));
        sleep(MS).await;
        let crowd = futures_util::future::join_all((0..20_000).map(|_| node.call(Edit::Members)));
        let late = async {
            sleep(500 * MS).await;
            let refused = bob.push("add", json!({ "n": 2 }));
            bob.push("add", json!({ "n": 3 }));
            assert_reply!(bob, refused, "error", { "reason": "room busy" });
            assert_push!(bob, "phx_error", { "reason": "room unavailable" });
        };
        tokio::join!(crowd, late);
        assert_eq!(node.join().await.0["items"], json!([1]));
    });
}

#[test]
fn a_call_that_times_out_is_not_repeated() {
    here_and_elsewhere(RoomOptions::new().with_timeout(SECOND), async |node, _| {
        let (_, ann) = node.join().await;
        let slow = ann.push("slow", json!({ "n": 1, "ms": 1500 }));
        assert_reply!(ann, slow, "error", { "reason": "no answer" }, within = 1100 * MS);
        assert_push!(ann, "added", { "n": 1 }, within = SECOND);
        assert_eq!(node.call(Edit::Slow { n: 2, ms: 1500 }).await, Err("no answer".into()));
        assert_push!(ann, "added", { "n": 2 }, within = SECOND);
        refute_push!(ann, "added", within = 10 * SECOND);
    });
}
