//! Tests that a member keeps its place in a room when a renewal replaces its socket, and that it loses its old rights.

use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::time::sleep;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, assert_push, assert_reply, refute_push};
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, Refusal, Routes, Socket, Topic,
};
use wingbeat_rooms::{Access, Authorize, AuthorizedChannel, Membership, RoomChannel, RoomOptions, call, enter};

use crate::ahead::{close, read_replies, responses};
use crate::app::*;

/// The lifetime of an editor's token. Other tokens last much longer.
const LIFETIME: Duration = Duration::from_secs(30);

struct Worker {
    role: String,
}

impl Socket for Worker {
    type State = Store;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<AuthorizedChannel<Self, Job>>("job:*");
        routes.channel::<AuthorizedChannel<Self, List>>("list:authorized");
        routes.channel::<RoomChannel<Self, List>>("list:plain");
        routes.channel::<CustomChannel>("list:custom");
    }

    async fn connect(params: &Params, _: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        Ok(Self { role: params.get("role").unwrap().to_owned() })
    }

    fn id(&self) -> Option<String> {
        Some("workers:1".into())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        Some(SystemTime::now() + if self.role == "editor" { LIFETIME } else { 1000 * LIFETIME })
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

impl Authorize<List> for Worker {
    async fn authorize(&self, _: &Topic, _: Payload, _: &Store) -> Result<Access<List>, Refusal> {
        let may_edit = self.role != "reader";
        Ok(Access::new(json!({})).with_call_filter(move |_| may_edit))
    }
}

struct CustomChannel {
    membership: Membership<List>,
    may_edit: bool,
}

impl Channel for CustomChannel {
    type Socket = Worker;
    type In = Edit;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let may_edit = cx.socket().role != "reader";
        let (membership, snapshot) = enter(cx, json!({})).await?;
        Ok(Joined::with(Self { membership, may_edit }, snapshot))
    }

    async fn handle_in(&mut self, edit: Edit, _: &mut Context<Self>) -> Outcome {
        if self.may_edit { self.membership.call(edit).await } else { Outcome::reason("unauthorized") }
    }
}

/// Runs a test with an editor in each of the lists `topics`, which is first on the editor's node, and then on another
/// one. A save takes 50 ms.
fn with_editor(topics: &[&str], test: impl AsyncFn(TestChannel, Store)) {
    for topic in topics {
        for is_elsewhere in [false, true] {
            println!("{topic}, is_elsewhere {is_elsewhere}");
            run(async {
                let hub = Hub::new();
                let store = Store::default();
                let options = RoomOptions::new();
                let other = Node::on(hub.node("other"), &store, &options);
                let own = endpoint(&store, &options).socket::<Worker>("/work").with_adapter(hub.node("own"));
                let own = Node::start(own);
                let owner = if is_elsewhere { &other } else { &own };
                call::<List>(owner.0.handle(), *topic, Edit::Members).await.unwrap();
                let connecting = own.0.connecting::<Worker>().params(json!({ "role": "editor" }));
                let socket = connecting.heartbeats().await.unwrap();
                let (_, editor) = socket.join(*topic, json!({})).await.unwrap();
                store.get().delay = 50 * MS;
                test(editor, store).await;
            });
        }
    }
}

async fn renew(member: &TestChannel, role: &str) {
    member.socket().reauth(json!({ "role": role }), None).await.unwrap();
}

/// The numbers in the only list of `store`.
fn saved(store: &Store) -> Vec<u64> {
    store.get().lists.values().flatten().copied().collect()
}

#[test]
fn calls_that_wait_for_saves_keep_their_order_and_their_replies_across_renewals() {
    with_editor(&["list:plain", "list:authorized", "list:custom"], async |member, store| {
        for n in 0..100 {
            member.push("add", json!({ "n": n }));
            if n % 10 == 9 {
                renew(&member, "owner").await;
            }
        }
        for length in 1..=100 {
            assert_eq!(responses(&read_replies(&member, 1).await), [&json!({ "length": length })]);
            assert!(saved(&store).len() >= length);
        }
        assert_eq!(saved(&store), Vec::from_iter(0..100));
        refute_push!(member, "phx_error", within = 2 * LIFETIME);
    });
}

#[test]
fn calls_still_share_their_saves_after_a_renewal() {
    with_editor(&["list:plain", "list:authorized"], async |member, store| {
        renew(&member, "owner").await;
        for n in 0..20 {
            member.push("add", json!({ "n": n }));
        }
        read_replies(&member, 20).await;
        assert!(store.get().saves.len() <= 5);
    });
}

#[test]
fn a_demotion_applies_to_the_next_push_while_earlier_ones_wait_for_a_save() {
    with_editor(&["list:authorized", "list:custom"], async |member, store| {
        for n in 0..10 {
            member.push("add", json!({ "n": n }));
        }
        renew(&member, "reader").await;
        let denied = member.push("add", json!({ "n": 10 }));
        assert_reply!(member, denied, "error", { "reason": "unauthorized" }, within = 5 * SECOND);
        assert_eq!(saved(&store), Vec::from_iter(0..10));
    });
}

#[test]
fn queued_pushes_of_a_demoted_member_stop_when_its_old_token_expires() {
    for is_closed in [false, true] {
        with_editor(&["list:authorized", "list:custom"], async |member, store| {
            for n in 0..50 {
                member.push("slow", json!({ "n": n, "ms": 1000 }));
            }
            renew(&member, "reader").await;
            if is_closed {
                close(&member).await;
            }
            sleep(4 * LIFETIME).await;
            let count = saved(&store).len();
            assert!((20..=32).contains(&count), "{count} changes, is_closed {is_closed}");
        });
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
