//! Tests that a member keeps its place in a room when a renewal replaces its socket, and that it loses its old rights.

use std::time::SystemTime;

use serde_json::json;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, assert_push, assert_reply, refute_push};
use wingbeat_channels::{ConnectInfo, Params, Payload, Refusal, Routes, Socket, Topic};
use wingbeat_rooms::{Access, Authorize, AuthorizedChannel, RoomOptions};

use crate::app::*;

struct Worker {
    role: String,
}

impl Socket for Worker {
    type State = Store;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<AuthorizedChannel<Self, Job>>("job:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        Ok(Self { role: params.get("role").unwrap().to_owned() })
    }

    fn id(&self) -> Option<String> {
        Some("workers:1".into())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        Some(SystemTime::now() + 3600 * SECOND)
    }
}

impl Authorize<Job> for Worker {
    async fn authorize(&self, _: &Topic, _: Payload, _: &Store) -> Result<Access<Job>, Refusal> {
        let access = Access::new(json!({ "name": if self.role == "renamed" { "eve" } else { "ann" } }));
        match self.role.as_str() {
            "fired" => Err(Refusal::reason("fired")),
            "reader" => Ok(access.with_call_filter(|order| matches!(order, Order::Steps))),
            _ => Ok(access),
        }
    }
}

/// Runs a test with the channels of Ann, who renews her socket with `role`, and of Bob. The room is first on their node,
/// and then on another one.
fn after_renewal(role: &str, test: impl AsyncFn(TestChannel, TestChannel)) {
    for is_elsewhere in [false, true] {
        run(async {
            let (hub, store, options) = (Hub::new(), Store::default(), RoomOptions::new());
            let other = Node::on(hub.node("other"), &store, &options);
            let node = Node::start(endpoint(&store, &options).socket::<Worker>("/work").with_adapter(hub.node("own")));
            if is_elsewhere { &other } else { &node }.order(Order::Steps).await;
            let bob = node.enter("bob").await;
            let socket = node.0.connecting::<Worker>().params(json!({ "role": "editor" })).heartbeats().await.unwrap();
            let (_, ann) = socket.join(JOB, json!({})).await.unwrap();
            socket.reauth(json!({ "role": role }), None).await.unwrap();
            test(ann, bob).await;
        });
    }
}

#[test]
fn a_member_stays_in_the_room_with_the_filter_of_its_new_socket() {
    after_renewal("reader", async |ann, bob| {
        let (first, end, last) =
            (ann.push("steps", json!({})), ann.push("end", json!({})), ann.push("steps", json!({})));
        assert_reply!(ann, first, "ok", { "members": 2 });
        assert_reply!(ann, end, "error", { "reason": "unauthorized" });
        assert_reply!(ann, last, "ok", { "members": 2 });
        refute_push!(bob, "left", within = 20 * SECOND);
        ann.leave();
        assert_push!(bob, "left", { "name": "ann" });
    });
}

#[test]
fn a_member_that_is_rejected_or_has_another_meta_leaves() {
    for role in ["fired", "renamed"] {
        after_renewal(role, async |ann, bob| {
            assert_push!(ann, "phx_error", { "reason": "token_expired" });
            assert_push!(bob, "left", { "name": "ann" });
        });
    }
}
