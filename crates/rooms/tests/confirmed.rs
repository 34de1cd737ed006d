//! With the default options, `ok` means that the change is saved, and the calls of one member share their saves.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, assert_push, assert_reply};
use wingbeat_channels::{Outcome, Topic};
use wingbeat_rooms::{Member, Room, RoomContext, RoomError, RoomOptions, WithRoom, call};
use wingbeat_transport::Drain;

use crate::ahead::{PLAIN, close, push_slow, read_replies, responses};
use crate::app::*;

/// A member of the room `PLAIN`, the node that owns the room, and the store.
struct Scene {
    ann: TestChannel,
    owner: Node,
    store: Store,
}

impl Scene {
    fn saved(&self) -> Vec<u64> {
        self.store.get().lists.get(PLAIN).cloned().unwrap_or_default()
    }

    fn saves(&self) -> usize {
        self.store.get().saves.len()
    }

    /// The saved numbers, when all calls have had the time to run.
    async fn saved_at_last(&self) -> Vec<u64> {
        sleep(20 * SECOND).await;
        self.saved()
    }
}

/// Runs a test with a member on the room's node, and again with a member on another node. A save takes `save_time`.
fn with_member(save_time: Duration, test: impl AsyncFn(Scene)) {
    for is_elsewhere in [false, true] {
        println!("is_elsewhere {is_elsewhere}");
        run(async {
            let hub = Hub::new();
            let store = Store::default();
            let owner = Node::on(hub.node("owner"), &store, &RoomOptions::new());
            call::<List>(owner.0.handle(), PLAIN, Edit::Members).await.unwrap();
            let guest = Node::on(hub.node("guest"), &store, &RoomOptions::new());
            let node = if is_elsewhere { &guest } else { &owner };
            let (_, ann) = node.try_join(PLAIN, json!({})).await.unwrap();
            store.get().delay = save_time;
            test(Scene { ann, owner, store }).await;
        });
    }
}

async fn replies(member: &TestChannel, count: usize) -> Vec<Value> {
    responses(&read_replies(member, count).await).into_iter().cloned().collect()
}

#[test]
fn each_confirmed_change_is_in_the_store_and_a_burst_shares_its_saves() {
    with_member(50 * MS, async |scene| {
        push_slow(&scene.ann, 20, 0);
        for length in 1..=20 {
            assert_eq!(replies(&scene.ann, 1).await, [json!({ "length": length })]);
            assert!(scene.saved().len() >= length);
        }
        assert!(scene.saves() <= 5, "{} saves", scene.saves());
    });
}

#[test]
fn a_member_makes_more_changes_than_the_room_makes_saves_without_a_backlog() {
    with_member(50 * MS, async |scene| {
        let interval = 16 * MS;
        let begun = Instant::now();
        let pushing = async {
            for n in 0..600 {
                tokio::time::sleep_until(begun + n * interval).await;
                scene.ann.push("add", json!({ "n": n }));
            }
        };
        let reading = async {
            for n in 0..600 {
                assert_eq!(replies(&scene.ann, 1).await, [json!({ "length": n + 1 })]);
                let delay = begun.elapsed() - n * interval;
                assert!(delay < 110 * MS, "change {n} is confirmed after {delay:?}");
            }
        };
        tokio::join!(pushing, reading);
    });
}

#[test]
fn calls_without_a_reply_do_not_split_a_burst() {
    with_member(50 * MS, async |scene| {
        for n in 0..20 {
            scene.ann.push("add", json!({ "n": n }));
            scene.ann.push("point", json!({ "text": "" }));
        }
        replies(&scene.ann, 20).await;
        assert!(scene.saves() <= 2, "{} saves", scene.saves());
    });
}

#[test]
fn a_call_without_a_reply_neither_waits_nor_forces_a_save() {
    here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.call(Edit::Fill { count: 2 }).await.unwrap();
        sleep(900 * MS).await;
        assert_eq!(store.list(), None);
        sleep(200 * MS).await;
        assert_eq!(store.list(), Some(vec![0, 1]));

        store.get().is_broken = true;
        assert_eq!(node.call(Edit::Add { n: 2 }).await, Err("not saved".into()));
        assert_eq!(node.call(Edit::Fill { count: 1 }).await, Ok(json!({})));
    });
}

#[test]
fn a_read_never_reports_an_unsaved_change() {
    here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.call(Edit::Fill { count: 2 }).await.unwrap();
        for _ in 0..2 {
            node.call(Edit::Members).await.unwrap();
            assert_eq!(store.list(), Some(vec![0, 1]));
            assert_eq!(store.get().saves.len(), 1);
        }
    });
}

#[test]
fn a_save_delay_opts_out_unless_the_options_ask_for_both() {
    let new = RoomOptions::new;
    for (options, waits) in [
        (new(), true),
        (new().with_save_after(SECOND), false),
        (new().with_save_before_reply(false), false),
        (new().with_save_after(SECOND).with_save_before_reply(true), true),
        (new().with_save_before_reply(true).with_save_after(SECOND), true),
    ] {
        alone(options, async |node, store| {
            node.call(Edit::Add { n: 1 }).await.unwrap();
            assert_eq!(store.list().is_some(), waits);
        });
    }
}

#[test]
fn a_reply_of_a_room_without_save_does_not_wait_for_later_calls() {
    struct Unsaved;

    #[derive(Serialize, Deserialize)]
    struct Sleep(Duration);

    impl Room for Unsaved {
        type State = Store;
        type In = Sleep;

        async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
            Ok(Self)
        }

        async fn handle_call(&mut self, Sleep(time): Sleep, _: Option<&Member>, _: &mut RoomContext<Self>) -> Outcome {
            sleep(time).await;
            Outcome::ok(json!({}))
        }
    }

    run(async {
        let options = RoomOptions::new();
        let node = Node::start(endpoint(&Store::default(), &options).with_room::<Unsaved>("unsaved", options));
        let sleep_for = |time| call::<Unsaved>(node.0.handle(), "unsaved", Sleep(time));
        let (quick, _) = tokio::join!(biased; timeout(100 * MS, sleep_for(MS)), sleep_for(SECOND));
        quick.unwrap().unwrap();
    });
}

#[test]
fn a_slow_call_is_confirmed_before_the_next_one_runs() {
    with_member(50 * MS, async |scene| {
        push_slow(&scene.ann, 3, 3000);
        assert_eq!(replies(&scene.ann, 3).await, [1, 2, 3].map(|length| json!({ "length": length })));
    });
}

#[test]
fn slow_saves_leave_the_room_time_for_its_queue() {
    here_and_elsewhere(RoomOptions::new(), async |node, store| {
        node.call(Edit::Members).await.unwrap();
        store.get().delay = 300 * MS;
        let calls = (0..100).map(|n| node.call(Edit::Slow { n, ms: 5 }));
        for answer in futures_util::future::join_all(calls).await {
            answer.unwrap();
        }
    });
}

#[test]
fn a_failed_save_confirms_no_call_of_a_burst_and_the_member_goes_on() {
    with_member(50 * MS, async |scene| {
        // The refusals are smaller than the replies that they replace, which must not confuse the flow control.
        for round in 1..=5 {
            scene.store.get().is_broken = true;
            scene.ann.push("add", json!({ "n": 0 }));
            for _ in 0..3 {
                scene.ann.push("echo", json!({ "text": "", "bytes": 50_000 }));
            }
            assert_eq!(replies(&scene.ann, 4).await, vec![json!({ "reason": "not saved" }); 4]);
            scene.store.get().is_broken = false;
            sleep(2 * SECOND).await;
            assert_eq!(scene.saved().len(), round);
        }
    });
}

#[test]
fn a_save_that_hangs_confirms_nothing() {
    with_member(3600 * SECOND, async |scene| {
        for n in 0..3 {
            scene.ann.push("add", json!({ "n": n }));
        }
        for reply in replies(&scene.ann, 3).await {
            assert!(reply["reason"].is_string(), "{reply}");
        }
    });
}

#[test]
fn a_panic_confirms_none_of_the_changes_that_it_discards() {
    with_member(50 * MS, async |scene| {
        for n in 0..3 {
            scene.ann.push("add", json!({ "n": n }));
        }
        scene.ann.push("panic", json!({}));
        let confirmed = replies(&scene.ann, 3).await.iter().filter(|reply| reply["length"].is_u64()).count();
        assert!(confirmed < 3);
        assert_eq!(scene.saved_at_last().await.len(), confirmed);
    });
}

#[test]
fn no_call_runs_after_a_push_that_ends_the_channel() {
    with_member(50 * MS, async |scene| {
        push_slow(&scene.ann, 3, 0);
        scene.ann.push("stop", json!({ "is_error": false }));
        scene.ann.push("add", json!({ "n": 3 }));
        assert_push!(scene.ann, "phx_close", within = SECOND);
        assert_eq!(scene.saved_at_last().await, [0, 1, 2]);
    });
}

#[test]
fn calls_run_and_are_saved_after_a_push_that_does_not_parse() {
    with_member(50 * MS, async |scene| {
        push_slow(&scene.ann, 3, 0);
        let wrong = scene.ann.push("add", json!({ "n": "no number" }));
        let late = scene.ann.push("add", json!({ "n": 3 }));
        assert_reply!(scene.ann, wrong, "error", { "reason": "invalid payload" }, within = SECOND);
        assert_reply!(scene.ann, late, "ok", within = SECOND);
        assert_eq!(scene.saved_at_last().await, [0, 1, 2, 3]);
    });
}

#[test]
fn no_call_runs_after_one_that_has_timed_out_behind_a_save() {
    with_member(14 * SECOND, async |scene| {
        scene.ann.push("add", json!({ "n": 0 }));
        sleep(100 * MS).await;
        scene.store.get().delay = Duration::ZERO;
        push_slow(&scene.ann, 5, 0);
        assert_push!(scene.ann, "phx_error", within = 15 * SECOND);
        assert_eq!(scene.saved_at_last().await, [0]);
    });
}

#[test]
fn the_calls_before_a_leave_or_a_close_are_all_saved() {
    for closes in [false, true] {
        with_member(50 * MS, async |scene| {
            push_slow(&scene.ann, 5, 0);
            if closes {
                close(&scene.ann).await;
            } else {
                let left = scene.ann.leave();
                assert_reply!(scene.ann, left, "ok", within = SECOND);
                assert_eq!(scene.saved().len(), 5);
            }
            assert_eq!(scene.saved_at_last().await, [0, 1, 2, 3, 4]);
        });
    }
}

#[test]
fn no_held_call_begins_after_a_logout_or_a_kick() {
    for case in 0..4 {
        let [is_kick, has_closed] = [1, 2].map(|bit| case & bit != 0);
        with_member(SECOND, async |scene| {
            scene.ann.push("add", json!({ "n": 9 }));
            sleep(100 * MS).await;
            push_slow(&scene.ann, 5, 0);
            if has_closed {
                close(&scene.ann).await;
            }
            sleep(100 * MS).await;
            let handle = scene.owner.0.handle();
            if is_kick { handle.kick("users:7", PLAIN) } else { handle.disconnect("users:7") }.unwrap();
            // The first of the five calls has entered the room's queue, so it may still run.
            let saved = scene.saved_at_last().await;
            assert!([9, 0].starts_with(&saved), "{saved:?}");
        });
    }
}

#[test]
fn a_drain_lets_a_waiting_reply_be_confirmed() {
    two_nodes(RoomOptions::new(), async |(owner, _), guest, store| {
        store.get().delay = 50 * MS;
        let drain = async {
            sleep(20 * MS).await;
            owner.0.drain(Drain::default()).await;
        };
        let (answer, ()) = tokio::join!(guest.call(Edit::Add { n: 1 }), drain);
        assert_eq!(answer, Ok(json!({ "length": 1 })));
        assert_eq!(store.list(), Some(vec![1]));
    });
}

#[test]
fn a_save_that_ends_after_the_lease_confirms_nothing() {
    two_nodes(RoomOptions::new().with_timeout(20 * SECOND), async |(owner, link), _, store| {
        store.get().delay = 12 * SECOND;
        link.cut(true);
        assert_eq!(owner.call(Edit::Add { n: 1 }).await, Err("no answer".into()));
        assert_eq!(store.list(), Some(vec![1]));
    });
}

#[test]
fn a_member_has_a_limited_size_of_replies_waiting_for_a_save() {
    with_member(SECOND, async |scene| {
        scene.ann.push("add", json!({ "n": 9 }));
        sleep(100 * MS).await;
        for n in 0..8 {
            scene.ann.push("add", json!({ "n": n }));
            scene.ann.push("echo", json!({ "text": "", "bytes": 100_000 }));
        }
        sleep(1950 * MS).await;
        assert_eq!(scene.saved(), [9, 0, 1, 2]);
        assert_eq!(scene.saved_at_last().await.len(), 9);
    });
}
