//! The tasks and the timer of a room, its own end, and calls that do not load it.

use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push};
use wingbeat_rooms::{RoomOptions, call, call_if_loaded};
use wingbeat_transport::Drain;

use crate::app::*;

fn start(steps: u64) -> Order {
    Order::Start { steps, panics: false }
}

#[test]
fn a_task_keeps_its_room_loaded_and_its_updates_are_saved() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.order(start(100)).await;
        sleep(129 * SECOND).await;
        assert_eq!((store.steps(), store.get().drops), (Vec::from_iter(1..=100), 0));
        sleep(2 * SECOND).await;
        assert_eq!(store.get().drops, 1);
    });
}

#[test]
fn a_member_gets_each_update_after_its_snapshot_once() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, _| {
        node.order(start(3)).await;
        sleep(2500 * MS).await;
        let (snapshot, channel) = node.try_join(JOB, json!({ "name": "ann" })).await.unwrap();
        assert_eq!(snapshot["steps"], json!([1, 2]));
        assert_push!(channel, "step", { "n": 3 }, within = SECOND);
        refute_push!(channel, "step", within = 10 * SECOND);
    });
}

#[test]
fn after_a_cancel_not_even_an_update_that_waits_runs() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.order(start(100)).await;
        sleep(1500 * MS).await;
        node.order(Order::Cancel { ms: 1000 }).await;
        sleep(31 * SECOND).await;
        assert_eq!((store.steps(), store.get().drops), (vec![1], 1));
    });
}

#[test]
fn a_room_whose_task_panics_is_saved_and_loaded_again() {
    job_here_and_elsewhere(RoomOptions::new().with_save_after(3600 * SECOND), async |node, _| {
        let channel = node.enter("ann").await;
        node.order(Order::Start { steps: 1, panics: true }).await;
        assert_push!(channel, "phx_error", within = 2 * SECOND);
        assert_eq!(node.order(Order::Steps).await["steps"], json!([1]));
    });
}

#[test]
fn a_drain_lets_a_task_finish_while_its_room_serves_the_clients_that_have_moved() {
    job_elsewhere(RoomOptions::new(), async |owner, guest, store| {
        owner.order(start(3)).await;
        let (begun, moved) = (Instant::now(), async {
            sleep(1500 * MS).await;
            let (snapshot, channel) = guest.try_join(JOB, json!({ "name": "ann" })).await.unwrap();
            assert_eq!(snapshot["steps"], json!([1]));
            assert_push!(channel, "step", { "n": 2 }, within = SECOND);
            assert_push!(channel, "step", { "n": 3 }, within = 2 * SECOND);
            assert_push!(channel, "phx_error");
        });
        tokio::join!(owner.0.drain(Drain::default()), moved);
        assert_eq!((store.steps(), begun.elapsed().as_secs()), (vec![1, 2, 3], 3));
        assert_eq!(guest.order(Order::Steps).await["steps"], json!([1, 2, 3]));
    });
}

#[test]
fn a_drain_cancels_a_long_task_early_enough_to_save_its_room() {
    alone(RoomOptions::new(), async |node, store| {
        node.order(start(100)).await;
        node.0.drain(Drain::default()).await;
        assert_eq!((store.steps(), store.get().drops), (Vec::from_iter(1..=22), 1));
    });
}

#[test]
fn a_task_ends_with_the_lease_even_while_a_save_waits() {
    run(async {
        let (link, store) = (link_to(&Hub::new(), "owner"), Store::default());
        let owner = Node::on(link.clone(), &store, &saving_later());
        owner.order(Order::Hold).await;
        sleep(60 * SECOND).await;
        store.get().delay = 28 * SECOND;
        owner.order(Order::Wake { ms: None }).await;
        link.cut(true);
        for (wait, holders) in [(6 * SECOND, 2), (3 * SECOND, 1)] {
            sleep(wait).await;
            assert_eq!(Arc::strong_count(&store.get().token), holders);
        }
    });
}

#[test]
fn the_updates_of_tasks_do_not_count_as_calls_that_wait() {
    alone(RoomOptions::new().with_max_waiting_calls(2), async |node, _| {
        let later = async {
            sleep(500 * MS).await;
            node.order(Order::Steps).await
        };
        let (_, answer) = tokio::join!(node.order(Order::Flood { tasks: 10 }), later);
        assert_eq!(answer["steps"].as_array().unwrap().len(), 10);
    });
}

#[test]
fn the_timer_rings_once_and_keeps_its_room_loaded() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.order(Order::Wake { ms: Some(1000) }).await;
        node.order(Order::Wake { ms: Some(100_000) }).await;
        sleep(99 * SECOND).await;
        assert_eq!((store.steps(), store.get().drops), (vec![], 0));
        sleep(30 * SECOND).await;
        assert_eq!((store.steps(), store.get().drops), (vec![0], 0));
        sleep(2 * SECOND).await;
        assert_eq!(store.get().drops, 1);
    });
}

#[test]
fn a_timer_that_is_cancelled_neither_rings_nor_holds_the_room() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.order(Order::Wake { ms: Some(1000) }).await;
        node.order(Order::Wake { ms: None }).await;
        sleep(31 * SECOND).await;
        assert_eq!((store.steps(), store.get().drops), (vec![], 1));
    });
}

#[test]
fn a_timer_holds_its_room_neither_in_a_drain_nor_at_the_limit_of_rooms() {
    alone(RoomOptions::new().with_max_rooms(1), async |node, store| {
        node.order(Order::Wake { ms: Some(u64::MAX) }).await;
        call::<Job>(node.0.handle(), "job:2", Order::Wake { ms: Some(10_000) }).await.unwrap();
        let begun = Instant::now();
        node.0.drain(Drain::default()).await;
        assert_eq!((store.get().drops, begun.elapsed().as_secs()), (2, 0));
    });
}

#[test]
fn a_room_that_is_used_during_its_unload_at_the_limit_keeps_its_timer() {
    alone(saving_later().with_max_rooms(1), async |node, store| {
        node.order(Order::Wake { ms: Some(60_000) }).await;
        store.get().delay = 300 * MS;
        let used = async {
            sleep(100 * MS).await;
            node.order(Order::Steps).await;
            node.enter("ann").await
        };
        let (_, channel) = tokio::join!(call::<Job>(node.0.handle(), "job:2", Order::Steps), used);
        assert_eq!(store.get().loads.len(), 1);
        assert_push!(channel, "step", { "n": 0 }, within = 60 * SECOND);
    });
}

#[test]
fn a_timer_that_is_due_in_load_rings_before_the_first_call() {
    alone(RoomOptions::new(), async |node, _| {
        let answer = call::<Job>(node.0.handle(), "job:overdue", Order::Steps).await.unwrap();
        assert_eq!(value(&answer)["steps"], json!([0]));
    });
}

#[test]
fn a_timer_that_becomes_due_during_a_save_runs_before_the_calls_that_wait() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        store.get().delay = 3 * SECOND;
        node.order(Order::Wake { ms: Some(2000) }).await;
        sleep(3 * SECOND).await;
        assert_eq!(node.order(Order::Steps).await["steps"], json!([0]));
    });
}

#[test]
fn two_deadlines_that_pass_during_a_save_both_run_before_a_later_call() {
    alone(RoomOptions::new(), async |node, store| {
        let order = |order| call::<Job>(node.0.handle(), "job:twice", order);
        store.get().delay = 3 * SECOND;
        order(Order::Wake { ms: Some(2000) }).await.unwrap();
        sleep(3 * SECOND).await;
        assert_eq!(value(&order(Order::Steps).await.unwrap())["steps"], json!([0, 0]));
    });
}

#[test]
fn after_a_load_a_timer_that_is_due_again_runs_first_but_lets_the_call_through() {
    alone(RoomOptions::new(), async |node, _| {
        for (topic, runs) in [("job:thrice", 3), ("job:restless", 16), ("job:late-overrun", 1)] {
            let answer = call::<Job>(node.0.handle(), topic, Order::Steps).await.unwrap();
            assert_eq!(value(&answer)["steps"], json!(vec![0; runs]));
        }
    });
}

#[test]
fn a_timer_that_is_always_due_leaves_the_worker_to_others() {
    alone(RoomOptions::new(), async |node, _| {
        for _ in 0..2 {
            let answer = call::<Job>(node.0.handle(), "job:restless", Order::Steps).await.unwrap();
            let runs = value(&answer)["steps"].as_array().unwrap().len();
            assert!(runs < 500, "{runs}");
            tokio::task::yield_now().await;
        }
    });
}

#[test]
fn a_timer_that_overruns_alternates_with_all_calls_that_wait() {
    alone(RoomOptions::new(), async |node, _| {
        let order = |order| call::<Job>(node.0.handle(), "job:overrun", order);
        order(Order::Wake { ms: Some(0) }).await.unwrap();
        sleep(500 * MS).await;
        for runs in 1..=3 {
            for answer in join_all((0..100).map(|_| order(Order::Steps))).await {
                assert_eq!(value(&answer.unwrap())["steps"], json!(vec![0; runs]));
            }
        }
    });
}

#[test]
fn a_timer_that_ends_the_room_closes_a_member_whose_call_waits() {
    alone(RoomOptions::new(), async |node, store| {
        store.get().delay = 3 * SECOND;
        let (_, ann) = node.try_join("job:last", json!({ "name": "ann" })).await.unwrap();
        ann.push("wake", json!({ "ms": 2000 }));
        sleep(3 * SECOND).await;
        let late = ann.push("steps", json!({}));
        assert_reply!(ann, late, "error", { "reason": "room unavailable" }, within = 2 * SECOND);
        assert_push!(ann, "phx_close");
    });
}

#[test]
fn a_room_that_ends_in_load_is_saved_and_runs_no_call() {
    alone(RoomOptions::new(), async |node, store| {
        let refusal = call::<Job>(node.0.handle(), "job:over", Order::End).await.unwrap_err();
        assert_eq!((refusal.to_string(), &store.get().lists["job:over"][..]), ("it is over".into(), &[99][..]));
    });
}

#[test]
fn a_room_that_ends_in_save_ends_at_once() {
    job_here_and_elsewhere(RoomOptions::new().with_save_before_reply(true), async |node, _| {
        let ann = node.enter("ann").await;
        node.order(Order::EndInSave).await;
        assert_push!(ann, "phx_close");
    });
}

#[test]
fn a_room_that_ends_itself_answers_closes_its_members_and_is_saved() {
    job_here_and_elsewhere(RoomOptions::new().with_save_after(3600 * SECOND), async |node, store| {
        let (ann, bob) = (node.enter("ann").await, node.enter("bob").await);
        node.order(start(100)).await;
        let ended = ann.push("end", json!({}));
        assert_reply!(ann, ended, "ok");
        for channel in [&ann, &bob] {
            assert_push!(channel, "step", { "n": 99 });
            assert_push!(channel, "phx_close");
            refute_push!(channel, "phx_error", within = 5 * SECOND);
        }
        assert_eq!((store.steps(), store.get().drops), (vec![99], 1));
        assert_eq!(node.order(Order::Steps).await["steps"], json!([99]));
    });
}

#[test]
fn a_call_if_loaded_neither_loads_a_room_nor_keeps_it_loaded() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        let is_loaded = async || call_if_loaded::<Job>(node.0.handle(), JOB, Order::Steps).await.unwrap().is_some();
        node.order(Order::Steps).await;
        for second in (0..60).step_by(7) {
            assert_eq!(is_loaded().await, second < 30, "{second}");
            sleep(7 * SECOND).await;
        }
        assert_eq!(store.get().loads.len(), 1);
        let (_, _channel) = tokio::join!(biased; is_loaded(), node.enter("ann"));
        assert!(is_loaded().await);
    });
}
