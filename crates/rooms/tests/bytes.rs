//! Calls, replies and snapshots as bytes, and the serialized form of calls.

use serde_json::json;
use wingbeat_channels::Payload;
use wingbeat_channels::testing::assert_reply;
use wingbeat_rooms::{Bytes, RoomOptions, call};

use crate::app::*;

#[test]
fn calls_replies_and_snapshots_can_be_bytes() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, _| {
        let channel = node.enter("ann").await;
        for size in [0, 100, 3_000_000] {
            let bytes = Bytes::from_iter((0..size).map(|n| n as u8));
            let put = channel.push("put", Payload::Binary(bytes.clone()));
            assert!(assert_reply!(channel, put, "ok").as_binary() == Some(&bytes));
            let socket = node.0.connect::<User>(json!({})).await.unwrap();
            assert!(socket.join(JOB, json!({ "name": "bob" })).await.unwrap().0.as_binary() == Some(&bytes));
            let reply = call::<Job>(node.0.handle(), JOB, Order::Put(bytes.clone())).await.unwrap();
            assert!(reply.as_binary() == Some(&bytes));
        }
    });
}

#[test]
fn bytes_cross_a_slow_link_without_growing() {
    run(async {
        let (hub, store, options) = (wingbeat_channels::pubsub::Hub::new(), Store::default(), RoomOptions::new());
        let link = link_to(&hub, "guest");
        let (owner, guest) = (Node::on(hub.node("owner"), &store, &options), Node::on(link.clone(), &store, &options));
        let (_here, there) = (owner.enter("ann").await, guest.enter("bob").await);
        link.slow_down(1_000_000);
        let put = there.push("put", Payload::Binary(vec![200; 1_000_000].into()));
        assert_reply!(there, put, "ok", within = 1200 * MS);
    });
}

#[test]
fn a_field_that_serde_skips_is_lost_on_one_node_as_on_several() {
    job_here_and_elsewhere(RoomOptions::new(), async |node, _| {
        assert_eq!(node.order(Order::Trust { is_admin: true }).await["is_admin"], false);
    });
}
