//! Holds the state for the online reports of an endpoint, and starts the driver that makes them.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use wingbeat_base::random_u64;
use wingbeat_transport::hooks::ServerMemory;
use wingbeat_transport::workers::Workers;

use super::Reporter;
use super::driver::{ListRequest, OnlineDriver};
use super::link::OnlineLink;
use super::node::OnlineNode;
use super::reporter::AnyReporter;
use super::sockets::Sockets;
use crate::cluster::{Cluster, Health, background};
use crate::presence::{PresenceKey, Replica};
use crate::state_file::StateFile;
use crate::worker::post;

/// The settings and the shared state with which an endpoint reports who is online.
pub(crate) struct OnlineService {
    offline_after: Duration,
    pub(super) reporter: Box<dyn AnyReporter>,
    pub(crate) sockets: Arc<Sockets>,
    pub(super) link: OnceLock<OnlineLink>,
    /// Whether this node could take over from the node that reports who is online.
    pub(super) is_ready: AtomicBool,
    list_requests: OnceLock<mpsc::Sender<ListRequest>>,
}

impl OnlineService {
    pub(crate) fn new(offline_after: Duration, reporter: impl Reporter) -> Self {
        let reporter = Box::new(reporter);
        let sockets = Arc::default();
        let is_ready = AtomicBool::new(false);
        Self { offline_after, reporter, sockets, link: OnceLock::new(), is_ready, list_requests: OnceLock::new() }
    }

    /// Call this before the adapter starts. Returns `false` if the adapter has no leases.
    pub(crate) fn connect(self: &Arc<Self>, cluster: &Arc<Cluster>) -> bool {
        cluster.watch_health(self);
        OnlineLink::new(cluster.clone()).is_some_and(|link| self.link.set(link).is_ok())
    }

    pub(crate) fn start(
        self: Arc<Self>,
        memory: &ServerMemory,
        replica: Replica,
        state_file: Option<Arc<StateFile>>,
        workers: &Workers,
        has_threads: bool,
    ) {
        let (sender, requests) = mpsc::channel(1);
        self.list_requests.get_or_init(|| sender);
        let node =
            OnlineNode::new(replica, self.offline_after, self.link.get().is_some(), random_u64).with_memory(memory);
        let guard = workers.task_guard(post::first(workers));
        let run = OnlineDriver::new(self, node, state_file).run(requests, workers.clone(), guard);
        background::start_with_workers(workers, has_threads.then_some("wingbeat-online"), Box::pin(run));
    }

    /// See [`OnlineNode::list`]. Also returns `None` before the start, and at the end of a shutdown.
    pub(crate) async fn list(&self, after: Option<String>, count: usize) -> Option<Vec<PresenceKey>> {
        let (answer, users) = oneshot::channel();
        self.list_requests.get()?.send(ListRequest { after, count, answer }).await.ok()?;
        users.await.ok()?
    }
}

impl Health for OnlineService {
    fn has_been_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for OnlineService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Online").field("offline_after", &self.offline_after).finish_non_exhaustive()
    }
}
