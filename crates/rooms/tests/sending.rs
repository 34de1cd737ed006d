//! The pushes of clients cannot crash a room, and are not lost when the clients close.

use serde_json::json;
use tokio::time::sleep;
use wingbeat_channels::testing::{assert_push, assert_reply, refute_push};
use wingbeat_rooms::RoomOptions;

use crate::app::*;

#[test]
fn a_message_that_cannot_be_sent_leaves_the_room_and_its_members_alone() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        let ann = node.enter("ann").await;
        let bob = node.enter("bob").await;
        for (event, payload, errors) in [
            ("phx_close", json!({ "event": "phx_error", "payload": {} }), 3),
            ("disconnect", json!({ "event": "cursor", "pay": 7 }), 3),
            ("cursor", json!([3, 4]), 0),
        ] {
            let relay = bob.push("relay", json!({ "event": event, "payload": payload }));
            assert_eq!(value(&assert_reply!(bob, relay, "ok"))["errors"], errors, "{event}: {payload}");
        }
        // Ann gets the four broadcasts. Bob gets two of them, and the two pushes.
        for member in [ann, bob] {
            for _ in 0..4 {
                assert_eq!(value(&assert_push!(member, "cursor")), json!([3, 4]));
            }
            refute_push!(member, "cursor");
        }
        assert_eq!(store.get().loads.len(), 1);
    });
}

#[test]
fn calls_before_a_close_reach_the_room() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, store| {
        let ann = node.enter("ann").await;
        for _ in 0..30 {
            ann.push("slow_step", json!({}));
        }
        ann.socket().heartbeat().await;
        drop(ann);
        node.0.run(sleep(120_000 * MS)).await;
        assert_eq!(store.steps().len(), 30);
    });
}
