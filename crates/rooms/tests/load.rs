//! Crowds, large messages and slow links: one room, or one client, does no harm to the others.

use futures_util::future::join_all;
use serde_json::json;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push};
use wingbeat_rooms::{RoomOptions, call};

use crate::app::*;

/// Calls `count` rooms at once. Returns how many have answered.
async fn call_many(node: &Node, count: usize) -> usize {
    let calls = (0..count).map(|number| {
        let handle = node.0.handle().clone();
        spawn_local(async move { call::<List>(&handle, format!("list:many{number}"), Edit::Add { n: 1 }).await })
    });
    join_all(calls).await.into_iter().filter(|answer| matches!(answer, Ok(Ok(_)))).count()
}

#[test]
fn a_crowd_of_new_rooms_has_few_claims_under_way_and_none_for_callers_that_have_gone() {
    two_nodes(RoomOptions::new(), async |(owner, link), _, _| {
        let (_, quiet) = owner.join().await;
        link.faults().claim_time = 900 * MS;
        assert_eq!(call_many(&owner, 3000).await, 5 * 256);
        refute_push!(quiet, "phx_error", within = 20 * SECOND);
        let traffic = link.traffic();
        assert_eq!(traffic.most_claims_at_once, 256);
        assert_eq!(traffic.claims, 1 + 6 * 256);
    });
}

#[test]
fn the_searches_for_the_rooms_of_a_dead_node_ask_one_at_a_time_until_its_lease_has_ended() {
    run(async {
        let (hub, store, options) = (Hub::new(), Store::default(), RoomOptions::new().with_timeout(15 * SECOND));
        let [dead, heir] = ["dead", "heir"].map(|name| link_to(&hub, name));
        let [owner, guest] = [&dead, &heir].map(|link| Node::on(link.clone(), &store, &options));
        assert_eq!((call_many(&owner, 300).await, call_many(&guest, 1).await), (300, 1));
        dead.cut(true);
        let begun = Instant::now();
        sleep(3 * SECOND).await;
        assert_eq!(call_many(&guest, 300).await, 300);
        assert!(begun.elapsed() < 10_500 * MS, "{:?}", begun.elapsed());
        let claims = heir.traffic().claims;
        assert!(claims < 2 * 300 + 50, "{claims}");
    });
}

#[test]
fn a_client_that_visits_one_room_after_the_other_leaves_places_for_others() {
    alone(RoomOptions::new().with_max_rooms(10), async |node, store| {
        let (_, stays) = node.join().await;
        for number in 2..50 {
            let (_, channel) = node.try_join(&format!("list:{number}"), json!({})).await.unwrap();
            let added = channel.push("add", json!({ "n": number }));
            assert_reply!(channel, added, "ok");
            channel.leave();
        }
        assert_eq!(store.get().lists["list:2"], [2]);
        refute_push!(stays, "phx_error");
    });
}

#[test]
fn the_calls_of_other_nodes_that_wait_for_a_room_have_a_limit_in_bytes() {
    two_nodes(RoomOptions::new(), async |(owner, _), guest, _| {
        let large = || guest.call(Edit::Echo { text: "x".repeat(12 << 20), bytes: 0 });
        let (_, answers) =
            tokio::join!(biased; owner.call(Edit::Slow { n: 1, ms: 1000 }), join_all([large(), large(), large()]));
        assert_eq!(
            answers.iter().map(|it| it.as_ref().err().map(|it| &**it)).collect::<Vec<_>>(),
            [None, None, Some("room busy")]
        );
    });
}

#[test]
fn a_crowd_on_a_slow_link_delays_neither_the_members_of_its_room_nor_other_rooms_under_load() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        let (_, member) = guest.join().await;
        owner.call(Edit::Fill { count: 50_000 }).await.unwrap();
        call::<List>(owner.0.handle(), "list:2", Edit::Fill { count: 1000 }).await.unwrap();
        link.slow_down(1_000_000);
        let join = |guest: Node| spawn_local(async move { guest.try_join("list:1", json!({})).await.is_ok() });
        let crowd: Vec<_> = (0..60).map(|_| join(guest.clone())).collect();
        sleep(SECOND).await;
        let (begun, added) = (Instant::now(), member.push("add", json!({ "n": 1 })));
        guest.try_join("list:2", json!({})).await.unwrap();
        assert_reply!(member, added, "ok");
        assert!(begun.elapsed() < 3 * SECOND, "{:?}", begun.elapsed());
        let joined = join_all(crowd).await.into_iter().filter(|joined| matches!(joined, Ok(true))).count();
        assert!((14..60).contains(&joined), "{joined}");
        // The owner stops sending the snapshots of the joins that have timed out.
        sleep(3 * SECOND).await;
        link.traffic().requests = 0;
        refute_push!(member, "phx_error", within = 5 * SECOND);
        let requests = link.traffic().requests;
        assert!(requests <= 15, "{requests}");
        assert!(link.traffic().longest_wait < 2 * SECOND);
    });
}

#[test]
fn a_large_call_on_a_slow_link_delays_no_other_room() {
    run(async {
        let (hub, store, options) = (Hub::new(), Store::default(), RoomOptions::new().with_timeout(60 * SECOND));
        let link = link_to(&hub, "guest");
        let (owner, guest) = (Node::on(hub.node("owner"), &store, &options), Node::on(link.clone(), &store, &options));
        let _here = (owner.join().await, owner.try_join("list:2", json!({})).await.unwrap());
        let (_, other) = guest.try_join("list:2", json!({})).await.unwrap();
        link.slow_down(250_000);
        let small = async {
            for n in 0..10 {
                sleep(SECOND).await;
                let added = other.push("add", json!({ "n": n }));
                assert_reply!(other, added, "ok", within = 2 * SECOND);
            }
        };
        let (large, ()) = tokio::join!(guest.call(Edit::Echo { text: "x".repeat(9_000_000), bytes: 0 }), small);
        assert_eq!(large.unwrap()["got"], 9_000_000);
    });
}

#[test]
fn a_broadcast_does_not_overtake_a_large_reply_of_its_room() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        let (_, there) = guest.join().await;
        link.slow_down(1_000_000);
        let echoed = there.push("echo", json!({ "text": "", "bytes": 2_000_000 }));
        sleep(10 * MS).await;
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        refute_push!(there, "added", within = 1900 * MS);
        assert_reply!(there, echoed, "ok", within = SECOND);
        assert_push!(there, "added", { "n": 1 });
    });
}

#[test]
fn a_session_asks_again_for_acknowledgements_that_were_lost() {
    two_nodes(RoomOptions::new(), async |(_owner, link), guest, _| {
        let _there = guest.join().await;
        link.faults().loses = Some(r#""got":"#);
        let fix = async {
            sleep(1500 * MS).await;
            link.faults().loses = None;
        };
        let (answer, ()) = tokio::join!(guest.call(Edit::Echo { text: "x".repeat(1_000_000), bytes: 0 }), fix);
        assert_eq!(answer.unwrap()["got"], 1_000_000);
    });
}

#[test]
fn large_calls_and_snapshots_arrive_if_the_first_acknowledgement_is_lost() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        owner.call(Edit::Fill { count: 50_000 }).await.unwrap();
        link.faults().loses = Some(r#""got":0,"#);
        let call = guest.call(Edit::Echo { text: "x".repeat(2_000_000), bytes: 2_000_000 });
        let (answer, (snapshot, _)) = tokio::join!(call, guest.join());
        assert_eq!(snapshot["items"][49_999], 49_999);
        let answer = answer.unwrap();
        assert_eq!((&answer["got"], answer["text"].as_str().map(str::len)), (&json!(2_000_000), Some(2_000_000)));
    });
}

#[test]
fn a_call_whose_caller_gives_up_while_it_waits_for_the_link_never_runs() {
    run(async {
        let (hub, store, options) = (Hub::new(), Store::default(), RoomOptions::new());
        let link = link_to(&hub, "guest");
        let (owner, guest) = (Node::on(hub.node("owner"), &store, &options), Node::on(link.clone(), &store, &options));
        let ((_, here), (_, there)) = (owner.join().await, guest.join().await);
        link.slow_down(250_000);
        let late = async {
            sleep(10 * MS).await;
            there.push("add", json!({ "n": 1 }));
            there.push("add", json!({ "n": 2 }));
            guest.call(Edit::Add { n: 3 }).await
        };
        let (_, late) = tokio::join!(guest.call(Edit::Echo { text: "x".repeat(3_000_000), bytes: 0 }), late);
        assert_eq!(late, Err("no answer".into()));
        assert_push!(there, "phx_error");
        refute_push!(here, "added", within = 30 * SECOND);
        assert_eq!(guest.call(Edit::Members).await.unwrap()["count"], 1);
    });
}

#[test]
fn an_outage_saves_all_rooms_even_if_the_store_needs_longer_than_a_save_may_take() {
    two_nodes(RoomOptions::new().with_save_after(3600 * SECOND), async |(owner, link), _, store| {
        assert_eq!(call_many(&owner, 100).await, 100);
        store.get().delay = SECOND;
        store.get().pool = Some(Default::default());
        link.cut(true);
        sleep(150 * SECOND).await;
        assert_eq!(store.get().lists.len(), 100);
    });
}

#[test]
fn a_member_on_another_node_whose_call_has_waited_in_vain_joins_again_without_a_further_call() {
    two_nodes(RoomOptions::new(), async |(owner, _), guest, _| {
        let (_, there) = guest.join().await;
        let late = async {
            sleep(10 * MS).await;
            there.push("add", json!({ "n": 2 }));
            assert_push!(there, "phx_error", within = 10 * SECOND);
        };
        let _ = tokio::join!(owner.call(Edit::Slow { n: 1, ms: 8000 }), late);
        assert_eq!(guest.join().await.0["items"], json!([1]));
    });
}
