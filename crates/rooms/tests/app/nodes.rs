//! Nodes of the testing kit, all on one paused clock.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::task::{LocalSet, spawn_local};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestChannel, TestEndpoint};
use wingbeat_channels::{Adapter, Config, Endpoint, Payload};
use wingbeat_rooms::{RoomOptions, WithRoom};

use super::{Edit, Job, List, Store, User};

pub(crate) const MS: Duration = Duration::from_millis(1);
pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// The options of a room that replies at once, and saves a second later.
pub(crate) fn saving_later() -> RoomOptions {
    RoomOptions::new().with_save_after(SECOND)
}

/// A node whose worker runs all the time.
#[derive(Clone)]
pub(crate) struct Node(pub(crate) TestEndpoint);

pub(crate) fn endpoint(store: &Store, options: &RoomOptions) -> Endpoint<Store> {
    let endpoint = Endpoint::new(Config::new().with_secret_key_base("s".repeat(64))).with_state(store.clone());
    let endpoint = endpoint.with_room::<Job>("job:*", options.clone());
    endpoint.with_room::<List>("list:*", options.clone()).socket::<User>("/socket")
}

impl Node {
    pub(crate) fn start(endpoint: Endpoint<Store>) -> Self {
        let kit = TestEndpoint::start(endpoint);
        let running = kit.clone();
        spawn_local(async move { running.run(std::future::pending::<()>()).await });
        Self(kit)
    }

    pub(crate) fn on(adapter: impl Adapter, store: &Store, options: &RoomOptions) -> Self {
        Self::start(endpoint(store, options).with_adapter(adapter))
    }

    /// Returns the snapshot and the channel, or the reason of the refusal.
    pub(crate) async fn try_join(&self, topic: &str, params: Value) -> Result<(Value, TestChannel), String> {
        let socket = self.0.connecting::<User>().heartbeats().await.unwrap();
        let joined = socket.join(topic, params).await;
        joined.map(|(snapshot, channel)| (value(&snapshot), channel)).map_err(|refusal| reason(&refusal))
    }

    pub(crate) async fn join(&self) -> (Value, TestChannel) {
        self.try_join("list:1", json!({})).await.unwrap()
    }

    /// Calls `list:1` as a route does.
    pub(crate) async fn call(&self, edit: Edit) -> Result<Value, String> {
        let answer = wingbeat_rooms::call::<List>(self.0.handle(), "list:1", edit).await;
        answer.map(|payload| value(&payload)).map_err(|refusal| refusal.to_string())
    }
}

pub(crate) fn value(payload: &Payload) -> Value {
    payload.parse().unwrap()
}

pub(crate) fn reason(payload: &Payload) -> String {
    value(payload)["reason"].as_str().unwrap().to_owned()
}

/// Runs a test on a paused clock.
pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, test);
}

/// Runs a test with a node that has no adapter.
pub(crate) fn alone(options: RoomOptions, test: impl AsyncFnOnce(Node, Store)) {
    let store = Store::default();
    run(async { test(Node::start(endpoint(&store, &options)), store).await });
}

/// Runs a test [alone], and again with a node that finds `list:1` loaded on another node.
pub(crate) fn here_and_elsewhere(options: RoomOptions, test: impl AsyncFn(Node, Store)) {
    alone(options.clone(), &test);
    println!("the room is on another node");
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let owner = Node::on(hub.node("owner"), &store, &options);
        owner.call(Edit::Members).await.unwrap();
        test(Node::on(hub.node("guest"), &store, &options), store).await;
    });
}
