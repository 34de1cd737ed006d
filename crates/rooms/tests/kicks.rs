//! A member that was kicked stays out, although an outage has made its client join again.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use wingbeat_channels::Adapter as _;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, assert_push, refute_push};
use wingbeat_rooms::{RoomOptions, call};

use crate::app::faulty_adapter::FaultyAdapter;
use crate::app::*;

/// Two nodes whose links can be cut. `owner` has loaded the room `JOB`.
struct Pair {
    owner: Node,
    guest: Node,
    links: [FaultyAdapter; 2],
}

fn with_pair(test: impl AsyncFnOnce(Pair)) {
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let links = ["owner", "guest"].map(|name| link_to(&hub, name));
        let [owner, guest] = links.clone().map(|link| Node::on(link, &store, &RoomOptions::new()));
        owner.order(Order::Steps).await;
        test(Pair { owner, guest, links }).await;
    });
}

async fn kick_bob(node: &Node) {
    node.order(Order::Kick { name: "bob".into() }).await;
}

/// Joins again on the same connection, as a client does after `phx_error`. Returns the reason of a refusal.
async fn rejoin(channel: &TestChannel, name: &str) -> Result<TestChannel, String> {
    for _ in 0..20 {
        match channel.socket().join(JOB, json!({ "name": name })).await {
            Err(refusal) if reason(&refusal) == "room unavailable" => sleep(SECOND).await,
            joined => return joined.map(|(_, channel)| channel).map_err(|refusal| reason(&refusal)),
        }
    }
    panic!("the room stays unavailable")
}

/// Asserts that the client's automatic rejoin is refused with `kicked`, which stops its attempts. A later join, as the
/// user might request, succeeds, because only `handle_join` decides about it.
async fn assert_kept_out(bob: &TestChannel, node: &Node, others: usize) {
    assert_eq!(rejoin(bob, "bob").await.unwrap_err(), "kicked");
    sleep(SECOND).await;
    assert_eq!(node.order(Order::Steps).await["members"], others);
    rejoin(bob, "bob").await.unwrap();
}

#[test]
fn a_kick_that_arrives_after_a_refused_call_keeps_the_client_out() {
    with_pair(async |Pair { owner, guest, links: [link, _] }| {
        let bob = guest.enter("bob").await;
        link.faults().holds = true;
        kick_bob(&owner).await;
        sleep(4 * SECOND).await;
        bob.push("steps", json!({}));
        assert_push!(bob, "phx_error");
        link.flush().await;
        link.faults().holds = false;
        sleep(MS).await;
        assert_kept_out(&bob, &owner, 0).await;
    });
}

#[test]
fn a_kick_that_is_lost_keeps_the_client_out_and_no_other() {
    for (outage, is_guest_cut) in [(1, false), (4, false), (4, true), (20, true), (200, true)] {
        with_pair(async |Pair { owner, guest, links: [to_guest, to_owner] }| {
            let (_cat, ann, bob) = (owner.enter("cat").await, guest.enter("ann").await, guest.enter("bob").await);
            to_guest.faults().loses = Some("message");
            to_owner.cut(is_guest_cut);
            kick_bob(&owner).await;
            sleep(Duration::from_secs(outage)).await;
            to_guest.faults().loses = None;
            to_owner.cut(false);
            assert_push!(bob, "phx_error", within = 2 * SECOND);
            sleep(SECOND).await;
            let ann = rejoin(&ann, "ann").await.unwrap();
            assert_kept_out(&bob, &owner, 2).await;
            refute_push!(ann, "phx_close", within = 400 * SECOND);
        });
    }
}

#[test]
fn a_join_that_comes_before_the_repeated_kick_gets_no_snapshot() {
    with_pair(async |Pair { owner, guest, links: [link, to_owner] }| {
        let bob = guest.enter("bob").await;
        link.faults().loses = Some("ended");
        to_owner.faults().loses = Some("reset");
        kick_bob(&owner).await;
        assert_push!(bob, "phx_error", within = 2 * SECOND);
        assert_kept_out(&bob, &owner, 0).await;
    });
}

#[test]
fn a_kick_follows_its_client_into_the_room_of_the_next_owner() {
    with_pair(async |Pair { owner, guest, links: [link, _] }| {
        let bob = guest.enter("bob").await;
        link.cut(true);
        kick_bob(&owner).await;
        assert_push!(bob, "phx_error", within = 13 * SECOND);
        let bob = rejoin(&bob, "bob").await.unwrap();
        link.cut(false);
        assert_push!(bob, "phx_close", within = 2 * SECOND);
        assert_eq!(guest.order(Order::Steps).await["members"], 0);
    });
}

#[test]
fn a_kick_of_a_member_whose_call_has_timed_out_keeps_the_client_out() {
    alone(RoomOptions::new(), async |node, _| {
        let bob = node.enter("bob").await;
        let kick = call::<Job>(node.0.handle(), JOB, Order::SlowKick { name: "bob".into(), ms: 9000 });
        let late = async {
            sleep(MS).await;
            bob.push("steps", json!({}));
            assert_push!(bob, "phx_error", within = 8 * SECOND);
            assert_kept_out(&bob, &node, 0).await;
        };
        let _ = tokio::join!(kick, late);
    });
}

/// Many rooms kick a user's old member when a new tab joins. After an outage, the old member may belong to the same
/// client, and that kick would then end the new join.
#[test]
fn a_client_that_joins_again_does_not_meet_its_own_earlier_member() {
    with_pair(async |Pair { owner, guest, links: [link, to_owner] }| {
        let bob = guest.enter("bob").await;
        link.faults().loses = Some("broadcast");
        to_owner.faults().loses = Some("reset");
        owner.order(Order::Wake { ms: Some(0) }).await;
        assert_push!(bob, "phx_error", within = 2 * SECOND);
        let bob = rejoin(&bob, "usurper").await.unwrap();
        refute_push!(bob, "phx_close", within = 60 * SECOND);
    });
}
