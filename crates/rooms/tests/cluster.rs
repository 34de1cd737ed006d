//! Several nodes on a hub: one owner, hand-overs, and a node that is cut off. The simulation has all other faults.

use std::collections::HashSet;
use std::sync::mpsc;

use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::Adapter as _;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push};
use wingbeat_rooms::RoomOptions;
use wingbeat_transport::Drain;

use crate::app::faulty_adapter::{Call, Recipient};
use crate::app::*;

#[test]
fn an_adapter_without_leases_keeps_the_endpoint_from_starting() {
    let link = link_to(&Hub::new(), "one");
    link.faults().lacks_leases = true;
    let error = endpoint(&Store::default(), &RoomOptions::new()).with_adapter(link).into_service().unwrap_err();
    let sentence = "rooms need an adapter with leases: without them each node would load its own room for a topic";
    assert_eq!(error.to_string(), sentence);
}

#[test]
fn nodes_that_join_at_once_share_one_room() {
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let [a, b, c] = ["a", "b", "c"].map(|name| Node::on(hub.node(name), &store, &RoomOptions::new()));
        let ((_, ann), (_, bob), (_, cy)) = tokio::join!(a.join(), b.join(), c.join());
        for (n, channel) in [&ann, &bob, &cy].into_iter().enumerate() {
            let added = channel.push("add", json!({ "n": n }));
            assert_reply!(channel, added, "ok", { "length": n + 1 });
            for member in [&ann, &bob, &cy] {
                assert_push!(member, "added", { "n": n });
            }
        }
        assert_eq!(store.get().loads.len(), 1);
    });
}

#[test]
fn a_drain_hands_the_room_over_without_waiting_for_the_lease() {
    two_nodes(RoomOptions::new().with_save_after(3600 * SECOND), async |(owner, _), guest, store| {
        let (_, channel) = guest.join().await;
        guest.call(Edit::Add { n: 1 }).await.unwrap();
        let begun = Instant::now();
        let rejoin = async {
            assert_push!(channel, "phx_error");
            guest.join().await.0
        };
        let ((), snapshot) = tokio::join!(owner.0.drain(Drain::default()), rejoin);
        assert_eq!((&snapshot["items"], begun.elapsed().as_secs()), (&json!([1]), 0));
        assert!(store.get().loads.is_sorted_by(|earlier, later| earlier < later));
    });
}

#[test]
fn a_drain_flushes_what_its_rooms_broadcast_meanwhile() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        let (_, stays) = guest.join().await;
        let _leaves = owner.try_join("list:1", json!({ "name": "ann" })).await.unwrap();
        link.faults().holds = true;
        owner.0.drain(Drain::default()).await;
        assert_push!(stays, "left", { "name": "ann" });
    });
}

#[test]
fn a_join_that_a_drained_node_has_not_answered_does_not_wait_for_its_silence() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        link.faults().loses = Some(r#""entered""#);
        let begun = Instant::now();
        let drain = async {
            sleep(10 * MS).await;
            link.faults().loses = Some(r#""ended""#);
            owner.0.drain(Drain::default()).await;
        };
        tokio::join!(guest.join(), drain);
        assert!(begun.elapsed() < 500 * MS, "{:?}", begun.elapsed());
    });
}

#[test]
fn a_node_that_comes_back_under_its_name_is_asked_at_once() {
    run(async {
        let (hub, store, options) = (Hub::new(), Store::default(), RoomOptions::new());
        let link = hub.node("owner");
        let (old, guest) = (Node::on(link.clone(), &store, &options), Node::on(hub.node("guest"), &store, &options));
        old.call(Edit::Members).await.unwrap();
        guest.call(Edit::Add { n: 1 }).await.unwrap();
        old.0.drain(Drain::default()).await;
        link.shutdown();
        sleep(3 * SECOND).await;
        let (new, begun) = (Node::on(hub.node("owner"), &store, &options), Instant::now());
        new.call(Edit::Members).await.unwrap();
        assert_eq!(guest.join().await.0["items"], json!([1]));
        assert!(begun.elapsed() <= 1500 * MS, "{:?}", begun.elapsed());
    });
}

#[test]
fn a_drain_that_cannot_save_ends_the_members_on_other_nodes_at_once() {
    two_nodes(saving_later(), async |(owner, _), guest, store| {
        let (_, channel) = guest.join().await;
        guest.call(Edit::Add { n: 1 }).await.unwrap();
        store.get().is_broken = true;
        let rejoin = async {
            assert_push!(channel, "phx_error");
            assert_eq!(guest.try_join("list:1", json!({})).await.unwrap_err(), "room unavailable");
            store.get().is_broken = false;
            guest.join().await.0
        };
        let ((), snapshot) = tokio::join!(owner.0.drain(Drain::default()), rejoin);
        assert_eq!(snapshot["items"], json!([1]));
    });
}

#[test]
fn a_node_is_ready_after_its_first_lease_and_reports_when_it_has_none() {
    run(async {
        let link = link_to(&Hub::new(), "one");
        link.cut(true);
        let node = Node::on(link.clone(), &Store::default(), &RoomOptions::new());
        for (is_cut, is_ready) in [(true, false), (false, true), (true, true)] {
            link.cut(is_cut);
            sleep(20 * SECOND).await;
            assert_eq!((node.0.handle().is_ready(), node.0.handle().is_broker_available()), (is_ready, !is_cut));
        }
    });
}

#[test]
fn rooms_and_online_reports_ask_the_adapter_for_its_leases_once() {
    use wingbeat_channels::online::{Change, Reporter, Retry};

    struct Ignore;

    impl Reporter for Ignore {
        async fn report(&self, _: &Change) -> Result<(), Retry> {
            Ok(())
        }
    }

    run(async {
        let link = link_to(&Hub::new(), "one");
        let endpoint = crate::app::endpoint(&Store::default(), &RoomOptions::new());
        let node = Node::start(endpoint.with_online(SECOND, Ignore).with_adapter(link.clone()));
        sleep(3 * SECOND).await;
        assert!(node.0.handle().is_ready());
        assert_eq!(link.traffic().calls_for_leases, 1);
    });
}

#[test]
fn a_lost_last_broadcast_ends_the_members_of_a_quiet_room() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        let ((_, here), (_, there)) = (owner.join().await, guest.join().await);
        link.cut(true);
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        link.cut(false);
        assert_push!(there, "phx_error", within = 1100 * MS);
        assert_push!(here, "left");
        refute_push!(here, "phx_error");
        assert_eq!(guest.join().await.0["items"], json!([1]));
    });
}

#[test]
fn a_short_outage_in_which_nothing_is_lost_ends_no_member() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, store| {
        let (_, there) = guest.join().await;
        link.cut(true);
        sleep(4 * SECOND).await;
        link.cut(false);
        refute_push!(there, "phx_error", within = 60 * SECOND);
        owner.call(Edit::Add { n: 2 }).await.unwrap();
        assert_push!(there, "added", { "n": 2 });
        assert_eq!(store.get().loads.len(), 1);
    });
}

#[test]
fn a_member_whose_call_cannot_reach_the_room_joins_again_before_a_later_one_runs() {
    two_nodes(RoomOptions::new(), async |(_owner, link), guest, _| {
        let (_, there) = guest.join().await;
        link.cut(true);
        sleep(4 * SECOND).await;
        let refused = there.push("add", json!({ "n": 1 }));
        assert_reply!(there, refused, "error", { "reason": "room unavailable" });
        assert_push!(there, "phx_error");
        link.cut(false);
        sleep(2 * SECOND).await;
        there.push("add", json!({ "n": 2 }));
        assert_eq!(guest.join().await.0["items"], json!([]));
    });
}

#[test]
fn an_owner_that_is_cut_off_saves_and_stops_before_another_node_has_the_room() {
    two_nodes(RoomOptions::new().with_save_after(3600 * SECOND), async |(owner, link), guest, store| {
        let ((_, here), (_, there)) = (owner.join().await, guest.join().await);
        link.cut(true);
        let begun = Instant::now();
        sleep(6 * SECOND).await;
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        assert_push!(here, "phx_error", within = 2010 * MS);
        assert_eq!(owner.try_join("list:1", json!({})).await.unwrap_err(), "room unavailable");
        assert_eq!((store.list(), begun.elapsed().as_secs() <= 8), (Some(vec![1]), true));
        let (snapshot, _channel) = guest.join().await;
        assert_eq!(snapshot["items"], json!([1]));
        assert!((9..=10).contains(&begun.elapsed().as_secs()), "{:?}", begun.elapsed());
        assert_push!(there, "phx_error");
        link.cut(false);
        sleep(5 * SECOND).await;
        assert_eq!(owner.call(Edit::Add { n: 2 }).await, Ok(json!({ "length": 2 })));
        assert_eq!(store.get().loads.len(), 2);
    });
}

/// The broker may have lost the leases of other nodes, too, and those nodes serve their rooms until their next renewal.
#[test]
fn a_node_whose_lease_the_broker_has_lost_saves_and_acquires_nothing_for_the_time_of_a_lease() {
    two_nodes(RoomOptions::new().with_save_after(3600 * SECOND), async |(owner, link), _, store| {
        let (_, here) = owner.join().await;
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        link.faults().forgets_lease = true;
        assert_push!(here, "phx_error", within = 1010 * MS);
        let begun = Instant::now();
        while owner.call(Edit::Members).await.is_err() {}
        assert_eq!((store.list(), begun.elapsed().as_secs()), (Some(vec![1]), 10));
    });
}

#[test]
fn a_save_that_outlasts_the_lease_finishes() {
    two_nodes(saving_later(), async |(owner, link), _, store| {
        store.get().delay = 12 * SECOND;
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        link.cut(true);
        sleep(60 * SECOND).await;
        assert_eq!((store.list(), store.get().saves.len()), (Some(vec![1]), 1));
    });
}

#[test]
fn the_members_of_a_dead_node_leave() {
    two_nodes(RoomOptions::new(), async |(other, link), owner, _| {
        let (_, here) = owner.try_join("list:2", json!({})).await.unwrap();
        let _there = other.try_join("list:2", json!({ "name": "ann" })).await.unwrap();
        link.cut(true);
        assert_push!(here, "left", { "name": "ann" }, within = 13 * SECOND);
    });
}

#[test]
fn many_idle_rooms_cost_the_broker_as_many_requests_as_one() {
    two_nodes(RoomOptions::new(), async |(owner, link), guest, _| {
        let requests_in_a_minute = async || {
            sleep(500 * MS).await;
            link.traffic().requests = 0;
            sleep(60 * SECOND).await;
            link.traffic().requests
        };
        let mut members = vec![guest.join().await];
        let for_one = requests_in_a_minute().await;
        for number in 2..50 {
            for node in [&owner, &guest] {
                members.push(node.try_join(&format!("list:{number}"), json!({})).await.unwrap());
            }
        }
        assert_eq!((for_one, requests_in_a_minute().await), (120, 120));
    });
}

#[test]
fn an_owner_saves_as_soon_as_its_renewals_fail_and_goes_on_when_they_work_again() {
    two_nodes(RoomOptions::new().with_save_after(3600 * SECOND), async |(owner, link), _, store| {
        let (_, here) = owner.join().await;
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        link.cut(true);
        sleep(2600 * MS).await;
        assert_eq!(store.list(), Some(vec![1]));
        owner.call(Edit::Add { n: 2 }).await.unwrap();
        sleep(600 * MS).await;
        assert_eq!(store.list(), Some(vec![1, 2]));
        link.cut(false);
        sleep(5 * SECOND).await;
        owner.call(Edit::Add { n: 3 }).await.unwrap();
        refute_push!(here, "phx_error", within = 60 * SECOND);
        assert_eq!(store.list(), Some(vec![1, 2]));
    });
}

#[test]
fn a_callback_that_waits_does_not_keep_a_room_without_a_lease_from_being_saved() {
    two_nodes(RoomOptions::new().with_save_after(3600 * SECOND), async |(owner, link), _, store| {
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        link.cut(true);
        assert_eq!(owner.call(Edit::Slow { n: 2, ms: 3_600_000 }).await, Err("no answer".into()));
        sleep(4 * SECOND).await;
        assert_eq!(store.list(), Some(vec![1]));
    });
}

#[test]
fn a_release_that_fails_is_repeated() {
    two_nodes(RoomOptions::new().with_unload_after(SECOND), async |(_owner, link), guest, store| {
        link.faults().fails_releases = true;
        sleep(20 * SECOND).await;
        link.faults().fails_releases = false;
        sleep(SECOND).await;
        // With the owner cut off, the call succeeds only if the room was released. Otherwise the broker would still
        // name that owner.
        link.cut(true);
        guest.call(Edit::Members).await.unwrap();
        assert_eq!(store.get().loads.len(), 2);
    });
}

#[test]
fn with_routing_by_topic_no_broadcast_goes_to_all_nodes_and_subscribers_get_each_once() {
    run(async {
        let (hub, store, options) = (Hub::new(), Store::default(), RoomOptions::new());
        let link = link_to(&hub, "owner");
        link.faults().seems_to_route_by_topic = true;
        let (sender, recipients) = mpsc::channel();
        link.watch(move |call| {
            if let Call::Send(outgoing) = call
                && outgoing.find(r#"{"broadcast":"#).is_some()
            {
                // This fails only after the test has ended.
                let _ = sender.send(outgoing.to.clone());
            }
        });
        let owner = Node::on(link.clone(), &store, &options);
        let [guest, other] = ["guest", "other"].map(|name| Node::on(hub.node(name), &store, &options));
        owner.call(Edit::Add { n: 1 }).await.unwrap();
        let (_, there) = guest.join().await;
        let mut subscriptions = [&owner, &guest, &other].map(|node| node.0.handle().subscribe("list:1"));
        owner.call(Edit::Add { n: 2 }).await.unwrap();
        assert_push!(there, "added", { "n": 2 });
        refute_push!(there, "added");
        refute_push!(there, "phx_error");
        for subscription in &mut subscriptions {
            let heard = std::iter::from_fn(|| subscription.try_recv().unwrap()).filter(|it| it.event() == "added");
            assert_eq!(heard.map(|it| value(it.payload())).collect::<Vec<_>>(), [json!({ "n": 2 })]);
        }
        let expected = HashSet::from([Recipient::Subscribers, Recipient::Node("guest".into())]);
        assert_eq!(HashSet::from_iter(recipients.try_iter()), expected);
    });
}
