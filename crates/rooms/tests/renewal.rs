//! Tests that a member keeps its place in a room through a renewal, and leaves if the renewal changes its socket.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, assert_push, assert_reply, refute_push, wall_time};
use wingbeat_channels::token::Validity;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, Refusal, Routes, Socket, Topic,
};
use wingbeat_rooms::{Access, Authorize, AuthorizedChannel, Membership, RoomChannel, RoomOptions, call, enter};

use crate::ahead::{read_replies, responses};
use crate::app::*;

/// The lifetime of the first token. Later tokens last much longer.
const LIFETIME: Duration = Duration::from_secs(30);

#[derive(PartialEq)]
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

    async fn connect(params: &Params, cx: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        let lifetime = if params.get("is_renewal").is_some() { 1000 * LIFETIME } else { LIFETIME };
        let token = Validity::new(None, Some(wall_time() + lifetime), None);
        cx.login(&token, Self { role: params.get("role").unwrap().to_owned() })
    }

    fn id(&self) -> Option<String> {
        Some("workers:1".into())
    }
}

impl Authorize<Job> for Worker {
    async fn authorize(&self, _: &Topic, _: Payload, _: &Store) -> Result<Access<Job>, Refusal> {
        Ok(Access::new(json!({ "name": "ann" })))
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
    member.socket().reauth(json!({ "role": role, "is_renewal": true }), None).await.unwrap();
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
                renew(&member, "editor").await;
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
        renew(&member, "editor").await;
        for n in 0..20 {
            member.push("add", json!({ "n": n }));
        }
        read_replies(&member, 20).await;
        assert!(store.get().saves.len() <= 5);
    });
}

#[test]
fn a_demoted_member_reconnects_after_the_replies_to_its_calls() {
    with_editor(&["list:authorized", "list:custom"], async |member, store| {
        let pushes = Vec::from_iter((0..10).map(|n| member.push("add", json!({ "n": n }))));
        renew(&member, "reader").await;
        assert_eq!(member.socket().closed().await.value(), 1001);
        for push in pushes {
            assert_reply!(member, push, "ok");
        }
        assert_eq!(saved(&store), Vec::from_iter(0..10));
    });
}

#[test]
fn queued_pushes_of_a_demoted_member_stop_when_its_old_token_expires() {
    with_editor(&["list:authorized", "list:custom"], async |member, store| {
        for n in 0..50 {
            member.push("slow", json!({ "n": n, "ms": 1000 }));
        }
        renew(&member, "reader").await;
        member.socket().endpoint().run(sleep(4 * LIFETIME)).await;
        let count = saved(&store).len();
        assert!((20..=32).contains(&count), "{count} changes");
    });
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
            renew(&ann, role).await;
            test(ann, bob).await;
        });
    }
}

#[test]
fn a_member_whose_socket_is_unchanged_stays_in_the_room() {
    after_renewal("editor", async |ann, bob| {
        let steps = ann.push("steps", json!({}));
        assert_reply!(ann, steps, "ok", { "members": 2 });
        refute_push!(bob, "left", within = 20 * SECOND);
        ann.leave();
        assert_push!(bob, "left", { "name": "ann" });
    });
}

#[test]
fn a_member_whose_socket_has_changed_leaves() {
    after_renewal("reader", async |ann, bob| {
        assert_eq!(ann.socket().closed().await.value(), 1001);
        assert_push!(bob, "left", { "name": "ann" });
    });
}
