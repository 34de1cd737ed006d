//! A member on another node sends its pushes ahead. All else stays as if it made one call at a time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, assert_push, assert_reply, refute_push};
use wingbeat_channels::{Config, Endpoint, ObservedPush, Observer};
use wingbeat_rooms::{RoomOptions, WithRoom, call};
use wingbeat_transport::{Drain, OwnedMessage};

use crate::app::faulty_adapter::FaultyAdapter;
use crate::app::*;

/// The room whose channel is a `RoomChannel`.
pub(crate) const PLAIN: &str = "list:plain";

/// The time that an envelope takes from one node to the other.
const DELAY: Duration = Duration::from_millis(100);

struct Pair {
    owner: Node,
    guest: Node,
    owner_link: FaultyAdapter,
    guest_link: FaultyAdapter,
}

impl Pair {
    async fn join(&self) -> TestChannel {
        self.guest.try_join(PLAIN, json!({})).await.unwrap().1
    }

    /// The numbers of the list, when all calls have had the time to run.
    async fn items(&self) -> Value {
        sleep(20 * SECOND).await;
        self.owner.try_join(PLAIN, json!({})).await.unwrap().0["items"].clone()
    }
}

/// Runs a test with two distant nodes. The first owns the rooms `PLAIN` and `JOB`.
fn distant(options: RoomOptions, test: impl AsyncFnOnce(Pair)) {
    run(async {
        let hub = Hub::new();
        let store = Store::default();
        let owner_link = link_to(&hub, "owner");
        let guest_link = link_to(&hub, "guest");
        owner_link.delay(DELAY);
        guest_link.delay(DELAY);
        let owner = Node::on(owner_link.clone(), &store, &options);
        call::<List>(owner.0.handle(), PLAIN, Edit::Members).await.unwrap();
        owner.order(Order::Steps).await;
        let guest = Node::on(guest_link.clone(), &store, &options);
        test(Pair { owner, guest, owner_link, guest_link }).await;
    });
}

/// Pushes the numbers below `count`, each of which keeps the room busy for `ms`.
pub(crate) fn push_slow(member: &TestChannel, count: u64, ms: u64) {
    for n in 0..count {
        member.push("slow", json!({ "n": n, "ms": ms }));
    }
}

/// Closes the connection, and does not wait until the channel has handled its pushes.
pub(crate) async fn close(member: &TestChannel) {
    timeout(MS, member.socket().close()).await.expect_err("the channel still has work");
}

/// Reads the client's messages in the order of their arrival, until `count` replies have come. Returns the event and
/// the payload of each.
pub(crate) async fn read_replies(member: &TestChannel, count: usize) -> Vec<(String, Value)> {
    let deadline = Instant::now() + 60 * SECOND;
    let mut messages = Vec::new();
    let mut replies = 0;
    while replies < count {
        let Some(OwnedMessage::Text(text)) = memory_client(&member.socket()).try_recv() else {
            assert!(Instant::now() < deadline, "only {replies} of {count} replies have come");
            sleep(MS).await;
            continue;
        };
        let (_, _, topic, event, payload): (Value, Value, String, String, Value) = serde_json::from_str(&text).unwrap();
        if topic != "phoenix" {
            replies += usize::from(event == "phx_reply");
            messages.push((event, payload));
        }
    }
    messages
}

pub(crate) fn responses(messages: &[(String, Value)]) -> Vec<&Value> {
    messages.iter().filter(|(event, _)| event == "phx_reply").map(|(_, reply)| &reply["response"]).collect()
}

#[test]
fn a_burst_takes_one_round_trip_and_each_reply_follows_its_broadcast() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        let begun = Instant::now();
        for n in 0..100 {
            ann.push("add", json!({ "n": n }));
        }
        let mut added = 0;
        let mut replied = 0;
        for (event, payload) in read_replies(&ann, 100).await {
            if event == "added" {
                assert_eq!(payload["n"], added);
                added += 1;
            } else {
                replied += 1;
                assert_eq!(payload["response"]["length"], replied);
                assert!(replied <= added);
            }
        }
        assert!(begun.elapsed() < 3 * DELAY, "{:?}", begun.elapsed());
    });
}

#[test]
fn a_guest_sends_no_calls_ahead_until_the_owner_has_announced_space() {
    distant(RoomOptions::new(), async |pair| {
        pair.owner_link.faults().loses = Some(r#""ahead":"#);
        let ann = pair.join().await;
        let begun = Instant::now();
        push_slow(&ann, 5, 0);
        read_replies(&ann, 5).await;
        assert!(begun.elapsed() >= 10 * DELAY);

        // The guest asks again with its next heartbeat.
        pair.owner_link.faults().loses = None;
        sleep(2 * SECOND).await;
        let begun = Instant::now();
        push_slow(&ann, 5, 0);
        read_replies(&ann, 5).await;
        assert!(begun.elapsed() < 10 * DELAY);
    });
}

#[test]
fn a_refusal_of_the_filter_keeps_its_place_among_the_replies() {
    distant(RoomOptions::new(), async |pair| {
        let reader = pair.guest.enter("reader").await;
        let begun = Instant::now();
        for event in ["steps", "end", "steps", "end"] {
            reader.push(event, json!({}));
        }
        let steps = json!({ "steps": [], "members": 1 });
        let refusal = json!({ "reason": "unauthorized" });
        assert_eq!(responses(&read_replies(&reader, 4).await), [&steps, &refusal, &steps, &refusal]);
        assert!(begun.elapsed() < 3 * DELAY);
    });
}

#[test]
fn no_call_runs_after_a_push_that_ends_the_channel() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        push_slow(&ann, 2, 10);
        ann.push("stop", json!({ "is_error": false }));
        let late = ann.push("add", json!({ "n": 2 }));
        assert_reply!(ann, late, "error", { "reason": "unmatched topic" }, within = SECOND);
        assert_push!(ann, "phx_close");
        assert_eq!(pair.items().await, json!([0, 1]));
    });
}

#[test]
fn a_push_that_does_not_parse_gets_an_error_and_later_calls_run_in_order() {
    for (event, payload, reason) in
        [("add", json!({ "n": "no number" }), "invalid payload"), ("new", json!({}), "unknown event")]
    {
        distant(RoomOptions::new(), async |pair| {
            let ann = pair.join().await;
            push_slow(&ann, 2, 10);
            let wrong = ann.push(event, payload);
            let late = ann.push("add", json!({ "n": 2 }));
            assert_reply!(ann, wrong, "error", { "reason": reason }, within = SECOND);
            assert_reply!(ann, late, "ok", within = SECOND);
            assert_eq!(pair.items().await, json!([0, 1, 2]));
        });
    }
}

#[test]
fn a_burst_for_a_slow_room_times_out_nobody() {
    distant(RoomOptions::new().with_max_waiting_calls(2), async |pair| {
        let ann = pair.join().await;
        let bob = pair.join().await;
        push_slow(&ann, 20, 2000);
        sleep(SECOND).await;
        let added = bob.push("add", json!({ "n": 99 }));
        assert_push!(bob, "added", { "n": 99 }, within = 2 * SECOND);
        // The reply waits for a save, which cannot begin during Ann's next call.
        assert_reply!(bob, added, "ok", { "length": 2 }, within = 2 * SECOND + DELAY);
        let messages = read_replies(&ann, 20).await;
        assert!(responses(&messages).iter().all(|response| response["length"].is_u64()), "{messages:?}");
    });
}

#[test]
fn no_call_runs_after_one_that_has_timed_out_in_the_queue() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        let bob = pair.join().await;
        ann.push("slow", json!({ "n": 99, "ms": 8000 }));
        sleep(MS).await;
        push_slow(&bob, 10, 0);
        assert_push!(bob, "phx_error", within = 9 * SECOND);
        assert_eq!(pair.items().await, json!([99]));
    });
}

#[test]
fn no_call_runs_after_one_that_the_full_queue_has_refused() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        let route = |edit| call::<List>(pair.owner.0.handle(), PLAIN, edit);
        let crowd = futures_util::future::join_all((0..20_000).map(|_| route(Edit::Members)));
        let late = async {
            // The first call finds the queue full, and the second one arrives when it is empty.
            sleep(800 * MS).await;
            let refused = ann.push("add", json!({ "n": 2 }));
            sleep(150 * MS).await;
            ann.push("add", json!({ "n": 3 }));
            assert_reply!(ann, refused, "error", { "reason": "room busy" }, within = SECOND);
            assert_push!(ann, "phx_error", within = SECOND);
        };
        let (slow, ..) = tokio::join!(biased; route(Edit::Slow { n: 1, ms: 1000 }), crowd, late);
        slow.unwrap();
        assert_eq!(pair.items().await, json!([1]));
    });
}

#[test]
fn the_calls_before_a_leave_or_a_close_all_run() {
    for closes in [false, true] {
        distant(RoomOptions::new(), async |pair| {
            let ann = pair.join().await;
            push_slow(&ann, 5, 2000);
            if closes {
                close(&ann).await;
            } else {
                let left = ann.leave();
                assert_reply!(ann, left, "ok", within = 11 * SECOND);
                assert_push!(ann, "added", { "n": 4 }, within = Duration::ZERO);
            }
            assert_eq!(pair.items().await, json!([0, 1, 2, 3, 4]));
        });
    }
}

/// The other node never hears of the removal, so each node must act by itself.
#[test]
fn no_call_begins_after_a_logout_or_a_kick_that_either_node_knows() {
    for case in 0..8 {
        let [is_kick, is_on_owner, has_closed] = [1, 2, 4].map(|bit| case & bit != 0);
        println!("is_kick {is_kick}, is_on_owner {is_on_owner}, has_closed {has_closed}");
        distant(RoomOptions::new(), async |pair| {
            let ann = pair.join().await;
            push_slow(&ann, 5, 1000);
            if has_closed {
                close(&ann).await;
            }
            sleep(1500 * MS).await;
            let (node, link) =
                if is_on_owner { (&pair.owner, &pair.owner_link) } else { (&pair.guest, &pair.guest_link) };
            link.cut(true);
            if is_kick { node.0.handle().kick("users:7", PLAIN) } else { node.0.handle().disconnect("users:7") }
                .unwrap();
            link.cut(false);
            assert_eq!(pair.items().await, json!([0, 1]));
        });
    }
}

#[test]
fn no_call_runs_after_the_room_has_kicked_its_member() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.guest.enter("ann").await;
        ann.push("kick", json!({ "name": "ann" }));
        let late = ann.push("slow_step", json!({}));
        assert_reply!(ann, late, "error", { "reason": "room unavailable" }, within = SECOND);
        assert_push!(ann, "phx_close");
        assert_eq!(pair.owner.order(Order::Steps).await["steps"], json!([]));
    });
}

#[test]
fn a_silent_owner_costs_one_timeout_for_all_calls_under_way() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        pair.owner_link.cut(true);
        push_slow(&ann, 10, 0);
        assert_push!(ann, "phx_error", within = 6 * SECOND);
    });
}

#[test]
fn a_flood_meets_backpressure_and_ends_no_channel() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        let bob = pair.join().await;
        let text = "x".repeat(20_000);
        for _ in 0..300 {
            ann.push("echo", json!({ "text": text, "bytes": 0 }));
        }
        sleep(SECOND).await;
        let added = bob.push("add", json!({ "n": 1 }));
        assert_reply!(bob, added, "ok", within = 5 * DELAY);
        let messages = read_replies(&ann, 300).await;
        assert!(responses(&messages).iter().all(|response| response["got"] == 20_000));
        refute_push!(ann, "phx_error");
    });
}

/// The guest reports the replies that it has passed on, and the report takes a round trip. An owner that did not wait
/// for it would send all replies to a guest whose client does not read.
#[test]
fn the_owner_waits_until_large_replies_are_passed_on() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        // Lets the session's window grow, so that it is not what stops the owner.
        let warm_up = ann.push("echo", json!({ "text": "", "bytes": 4 << 20 }));
        assert_reply!(ann, warm_up, "ok", within = 5 * SECOND);
        sleep(SECOND).await;
        for n in 0..8 {
            ann.push("echo", json!({ "text": "", "bytes": 70_000 }));
            ann.push("add", json!({ "n": n }));
        }
        sleep(2 * DELAY).await;
        assert_eq!(pair.owner.try_join(PLAIN, json!({})).await.unwrap().0["items"], json!([0, 1, 2]));
        assert_eq!(pair.items().await, json!([0, 1, 2, 3, 4, 5, 6, 7]));
    });
}

/// Otherwise the broadcasts of a burst would fill the room's send queue, which ends the channels of all members.
#[test]
fn a_call_waits_until_the_answer_to_the_one_before_has_left_the_owner() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        for n in 0..3 {
            ann.push("shout", json!({ "bytes": 1 << 20 }));
            ann.push("add", json!({ "n": n }));
        }
        sleep(2 * DELAY).await;
        assert_eq!(pair.owner.try_join(PLAIN, json!({})).await.unwrap().0["items"], json!([]));
        assert_eq!(pair.items().await, json!([0, 1, 2]));
    });
}

#[test]
fn a_drain_of_the_guest_lets_the_calls_under_way_run() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        push_slow(&ann, 4, 500);
        sleep(MS).await;
        pair.guest.0.drain(Drain::default()).await;
        assert_eq!(pair.items().await, json!([0, 1, 2, 3]));
    });
}

#[test]
fn members_send_one_call_at_a_time_while_the_owner_has_no_space() {
    run(async {
        let hub = Hub::new();
        let store = Store::default();
        let options = RoomOptions::new().with_timeout(25 * SECOND);
        let mut config = Config::new().with_secret_key_base("s".repeat(64));
        config.transport = config.transport.with_memory_bytes(16 << 20);
        let small = Endpoint::new(config).with_state(store.clone()).with_room::<Job>("job:*", options.clone());
        let owner = Node::start(small.with_room::<List>("list:*", options.clone()).with_adapter(hub.node("owner")));
        call::<List>(owner.0.handle(), PLAIN, Edit::Members).await.unwrap();
        owner.order(Order::Steps).await;
        let link = link_to(&hub, "guest");
        link.delay(DELAY);
        let guest = Node::on(link, &store, &options);
        let bystander = guest.enter("bystander").await;
        let time_of_burst = async || {
            let begun = Instant::now();
            for _ in 0..5 {
                bystander.push("steps", json!({}));
            }
            read_replies(&bystander, 5).await;
            begun.elapsed()
        };

        let mut crowd = Vec::new();
        for _ in 0..8 {
            crowd.push(guest.try_join(PLAIN, json!({})).await.unwrap().1);
        }
        crowd[0].push("slow", json!({ "n": 0, "ms": 10_000 }));
        for member in &crowd {
            member.push("add", json!({ "n": 1 }));
            member.push("echo", json!({ "text": "x".repeat(200_000), "bytes": 0 }));
            sleep(3 * DELAY).await;
        }
        assert!(time_of_burst().await >= 5 * DELAY);
        for member in &crowd[1..] {
            assert_eq!(responses(&read_replies(member, 2).await)[1]["got"], 200_000);
        }
        sleep(2 * SECOND).await;
        assert!(time_of_burst().await < 2 * DELAY);
    });
}

#[test]
fn an_observer_sees_each_push_once_and_in_order() {
    #[derive(Default)]
    struct Events(Mutex<Vec<String>>);

    impl Observer for Events {
        fn handle_push(&self, push: &ObservedPush<'_>) {
            self.0.lock().unwrap().push(push.event.to_owned());
        }
    }

    run(async {
        let hub = Hub::new();
        let store = Store::default();
        let options = RoomOptions::new();
        let owner = Node::on(hub.node("owner"), &store, &options);
        call::<List>(owner.0.handle(), PLAIN, Edit::Members).await.unwrap();
        let events = Arc::new(Events::default());
        let guest =
            Node::start(endpoint(&store, &options).with_observer(events.clone()).with_adapter(hub.node("guest")));
        let (_, ann) = guest.try_join(PLAIN, json!({})).await.unwrap();
        ann.push("slow", json!({ "n": 1, "ms": 10 }));
        ann.push("add", json!({ "n": 2 }));
        ann.push("refuse", json!({}));
        read_replies(&ann, 3).await;
        assert_eq!(*events.0.lock().unwrap(), ["slow", "add", "refuse"]);
    });
}

/// The guest drops an answer that comes after the call's timeout, so the owner must not wait until it is passed on.
#[test]
fn a_large_reply_that_comes_too_late_delays_no_later_call() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        let late = ann.push("slow_echo", json!({ "ms": 5050, "bytes": 300_000 }));
        assert_reply!(ann, late, "error", { "reason": "no answer" }, within = 6 * SECOND);
        for _ in 0..3 {
            let echo = ann.push("echo", json!({ "text": "", "bytes": 300_000 }));
            assert_reply!(ann, echo, "ok", within = 2 * SECOND);
        }
    });
}

/// A broadcast that fits into one envelope does not wait for the session's window. So a burst of small calls with large
/// broadcasts could fill the link, where the answers for other members and the renewals of the lease wait behind them.
#[test]
fn the_broadcasts_of_a_burst_do_not_fill_a_slow_link() {
    distant(RoomOptions::new(), async |pair| {
        let ann = pair.join().await;
        let bob = pair.guest.enter("bob").await;
        pair.owner_link.slow_down(1_000_000);
        for _ in 0..200 {
            ann.push("shout", json!({ "bytes": 50_000 }));
        }
        let last = ann.push("add", json!({ "n": 1 }));
        sleep(SECOND).await;
        let steps = bob.push("steps", json!({}));
        assert_reply!(bob, steps, "ok", within = 6 * SECOND);
        assert_reply!(ann, last, "ok", within = 15 * SECOND);
        let wait = pair.owner_link.traffic().longest_wait;
        assert!(wait < SECOND, "{wait:?}");
    });
}
