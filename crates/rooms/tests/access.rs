//! Tests that a socket authorizes members and their calls, and that a room can remove members.

use serde_json::json;
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push};
use wingbeat_rooms::{RoomOptions, call};

use crate::app::*;

#[test]
fn a_client_that_is_not_authorized_does_not_load_the_room() {
    alone(RoomOptions::new(), async |node, store| {
        assert_eq!(node.try_join(JOB, json!({})).await.err().unwrap(), "no name");
        assert!(store.get().loads.is_empty());
    });
}

#[test]
fn a_call_that_the_filter_refuses_does_not_reach_the_room_and_the_member_stays() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let reader = node.enter("reader").await;
        let (end, steps) = (reader.push("end", json!({})), reader.push("steps", json!({})));
        assert_reply!(reader, end, "error", { "reason": "unauthorized" });
        assert_reply!(reader, steps, "ok", { "steps": [], "members": 1 });
    });
}

#[test]
fn a_member_that_is_kicked_gets_nothing_more_and_the_others_stay() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let (ann, bob) = (node.enter("ann").await, node.enter("bob").await);
        assert_eq!(node.order(Order::Kick { name: "bob".into() }).await["members"], 1);
        assert_push!(bob, "before");
        assert_push!(bob, "phx_close");
        refute_push!(bob, "after");
        assert_push!(ann, "after");
        assert_push!(ann, "left", { "name": "bob" });
        refute_push!(ann, "left", within = 20 * SECOND);

        let kicked = ann.push("kick", json!({ "name": "ann" }));
        assert_reply!(ann, kicked, "ok");
        assert_push!(ann, "phx_close");
    });
}

/// The guest fetches a large snapshot from the owner only after the room has already dismissed the member.
#[test]
fn a_member_that_is_dismissed_during_its_join_gets_the_snapshot_and_the_last_broadcast() {
    for (other, snapshot_bytes) in [("closer", 10), ("closer", 300_000), ("usurper", 10), ("usurper", 300_000)] {
        job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
            call::<Job>(node.0.handle(), JOB, Order::Put(vec![7; snapshot_bytes].into())).await.unwrap();
            let join = async |name| {
                let socket = node.0.connecting::<User>().heartbeats().await.unwrap();
                socket.join(JOB, json!({ "name": name })).await.unwrap()
            };
            // Both joins wait behind this call, so the second one runs before the first has its reply.
            let busy = call::<Job>(node.0.handle(), JOB, Order::Flood { tasks: 0 });
            let (_, (snapshot, ann), (_, second)) = tokio::join!(biased; busy, join("ann"), join(other));
            assert_eq!(snapshot.as_binary().unwrap().len(), snapshot_bytes);
            assert_push!(ann, "last");
            assert_push!(ann, "phx_close");
            if other == "usurper" {
                refute_push!(second, "phx_close", within = 20 * SECOND);
            }
            assert_eq!(store.get().loads.len(), 1);
        });
    }
}
