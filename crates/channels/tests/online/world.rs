//! Nodes on a hub, their clients, and the backend that gets their reports.

use std::collections::{BTreeMap, HashSet};
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::hooks::shard_presence;
use wingbeat_channels::online::{Change, Reporter, Retry};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestEndpoint, TestSocket};
use wingbeat_channels::{Config, ConnectInfo, Drainer, Endpoint, MountOptions, Params, Refusal, Routes, Socket};
use wingbeat_transport::Drain;

use crate::support::faulty_adapter::FaultyAdapter;

pub(super) const OFFLINE_AFTER: Duration = Duration::from_secs(5);

pub(super) struct User(Option<String>);

impl Socket for User {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self(params.get("id").map(Into::into)))
    }

    fn id(&self) -> Option<String> {
        self.0.clone()
    }
}

type Answer = Box<dyn FnMut(&Change) -> Result<(), Retry> + Send>;

#[derive(Default)]
pub(super) struct Backend {
    pub(super) answer: Option<Answer>,
    pub(super) latency: Duration,
    /// Each call of the backend: when it began, and the change that it reported.
    pub(super) calls: Vec<(Instant, Change)>,
    pub(super) accepted: Vec<Change>,
    /// The node that made the last call of the backend.
    pub(super) caller: usize,
    pub(super) most_at_once: usize,
    pub(super) has_overlapped: bool,
    busy: HashSet<String>,
}

#[derive(Clone, Default)]
pub(super) struct Caller {
    pub(super) backend: Arc<Mutex<Backend>>,
    node: usize,
}

struct Busy<'a>(&'a Caller, &'a str);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.backend.lock().busy.remove(self.1);
    }
}

impl Reporter for Caller {
    async fn report(&self, change: &Change) -> Result<(), Retry> {
        let _busy = Busy(self, change.id());
        let (answer, latency) = {
            let mut backend = self.backend.lock();
            backend.has_overlapped |= !backend.busy.insert(change.id().into());
            (backend.most_at_once, backend.caller) = (backend.most_at_once.max(backend.busy.len()), self.node);
            backend.calls.push((Instant::now(), change.clone()));
            let answer = backend.answer.as_mut().map_or(Ok(()), |answer| answer(change));
            backend.accepted.extend(answer.is_ok().then(|| change.clone()));
            (answer, backend.latency)
        };
        sleep(latency).await;
        answer
    }
}

pub(super) struct Node {
    pub(super) endpoint: TestEndpoint,
    pub(super) adapter: FaultyAdapter,
    pub(super) sockets: Vec<(String, TestSocket)>,
}

#[derive(Default)]
pub(super) struct World {
    pub(super) hub: Hub,
    pub(super) nodes: BTreeMap<usize, Node>,
    /// The drainer of the nodes that start from now on.
    pub(super) drainer: Drainer,
    backend: Arc<Mutex<Backend>>,
    started: usize,
}

impl World {
    /// A world with a single node, which has no adapter.
    pub(super) fn without_broker() -> Self {
        let mut world = Self::default();
        world.start_with(|endpoint, _| endpoint);
        world
    }

    /// A world with this many nodes. They are numbered from 0, and node 0 reports who is online.
    pub(super) async fn of(nodes: usize) -> Self {
        let mut world = Self::default();
        for _ in 0..nodes {
            world.start();
            world.pass(6.0).await;
        }
        world
    }

    pub(super) fn start(&mut self) -> usize {
        self.start_with(Endpoint::with_adapter)
    }

    pub(super) fn start_with(&mut self, with: impl FnOnce(Endpoint, FaultyAdapter) -> Endpoint) -> usize {
        let node = self.started;
        self.started += 1;
        let adapter = FaultyAdapter::new(self.hub.node(&node.to_string()));
        // This limit is so small that updates and copies of the list of online users need several envelopes.
        adapter.faults().max_envelope_bytes = Some(700);
        let caller = Caller { backend: self.backend.clone(), node };
        let endpoint = Endpoint::new(Config::new())
            .socket_with::<User>("/socket", MountOptions::new().with_timeout(None).with_drainer(self.drainer.clone()))
            .with_online(OFFLINE_AFTER, caller);
        let endpoint = TestEndpoint::start(with(shard_presence(endpoint, 1), adapter.clone()));
        self.nodes.insert(node, Node { endpoint, adapter, sockets: Vec::new() });
        node
    }

    pub(super) fn backend(&self) -> MutexGuard<'_, Backend> {
        self.backend.lock()
    }

    pub(super) fn answer(&self, answer: impl FnMut(&Change) -> Result<(), Retry> + Send + 'static) {
        self.backend().answer = Some(Box::new(answer));
    }

    pub(super) async fn connect(&mut self, node: usize, id: &str) {
        let node = self.nodes.get_mut(&node).unwrap();
        node.sockets.push((id.into(), node.endpoint.connect::<User>(json!({ "id": id })).await.unwrap()));
    }

    pub(super) async fn close(&mut self, node: usize, id: &str) {
        let sockets = &mut self.nodes.get_mut(&node).unwrap().sockets;
        let index = sockets.iter().position(|(other, _)| other == id).unwrap();
        sockets.remove(index).1.close().await;
    }

    /// Drains and removes the node. Returns the id of each socket that the node had.
    pub(super) async fn drain(&mut self, node: usize) -> Vec<String> {
        self.run(self.nodes[&node].endpoint.drain(Drain::default())).await;
        self.kill(node)
    }

    /// Removes the node as if it had crashed. Returns the id of each socket that the node had.
    pub(super) fn kill(&mut self, node: usize) -> Vec<String> {
        let node = self.nodes.remove(&node).unwrap();
        node.adapter.disconnect();
        node.sockets.into_iter().map(|(id, _)| id).collect()
    }

    pub(super) async fn pass(&self, seconds: f64) {
        self.run(sleep(Duration::from_secs_f64(seconds))).await;
    }

    /// After some time, takes the accepted reports, as `+id` and `-id`. They are sorted by user, and then by time.
    pub(super) async fn reports_after(&self, seconds: f64) -> String {
        self.pass(seconds).await;
        assert!(!self.backend().has_overlapped, "two calls for one user at a time");
        let mut accepted = std::mem::take(&mut self.backend().accepted);
        accepted.sort_by(|one, other| one.id().cmp(other.id()));
        let text = |change: &Change| format!("{}{}", if change.is_online() { '+' } else { '-' }, change.id());
        accepted.iter().map(text).collect::<Vec<_>>().join(" ")
    }

    pub(super) async fn run(&self, future: impl Future<Output = ()>) {
        let mut workers: Vec<_> =
            self.nodes.values().map(|node| Box::pin(node.endpoint.run(pending::<()>()))).collect();
        let mut future = pin!(future);
        poll_fn(|cx| {
            workers.iter_mut().for_each(|worker| _ = worker.as_mut().poll(cx));
            future.as_mut().poll(cx)
        })
        .await;
    }
}
