//! Holds the state for the online reports of an endpoint, and starts the loop that makes them.

use std::cell::OnceCell;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use wingbeat_transport::Workers;

use super::Reporter;
use super::calls::AnyReporter;
use super::link::OnlineLink;
use super::node::OnlineLoop;
use super::sockets::{OnlineSocket, Sockets};
use crate::cluster::{Background, Cluster};
use crate::presence::Replica;
use crate::worker::post;

/// The settings and the shared state with which an endpoint reports who is online.
pub(crate) struct OnlineService {
    offline_after: Duration,
    reporter: Arc<dyn AnyReporter>,
    sockets: Arc<Sockets>,
    is_ready: Arc<AtomicBool>,
}

/// Keeps the [`OnlineLoop`] running for as long as the first worker exists. The loop has its own thread, so that busy
/// clients delay neither its lease nor its messages. In the testing kit, it runs as a task.
struct OnlineLoopGuard {
    _thread: Option<Background>,
    _task: JoinSet<()>,
}

impl OnlineService {
    pub(crate) fn new(offline_after: Duration, reporter: impl Reporter) -> Self {
        Self { offline_after, reporter: Arc::new(reporter), sockets: Arc::default(), is_ready: Arc::default() }
    }

    /// Keeps the user `id` online until the result is dropped.
    pub(crate) fn count_socket(&self, id: &str) -> Option<OnlineSocket> {
        self.sockets.count(id)
    }

    /// Whether this node could take over from the node that reports who is online. Once `true`, it stays `true`.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }

    pub(crate) fn start(&self, cluster: Option<&Arc<Cluster>>, replica: Replica, workers: &Workers, has_threads: bool) {
        self.is_ready.store(cluster.is_none(), Ordering::Relaxed);
        let (link, worker) = (Arc::new(OnlineLink::new(cluster.cloned())), post::first(workers));
        let run = || {
            let (reporter, sockets, is_ready) = (self.reporter.clone(), self.sockets.clone(), self.is_ready.clone());
            let node = OnlineLoop::new(self.offline_after, reporter, sockets, is_ready, replica.clone(), link.clone());
            let (guard, workers) = (workers.task_guard(worker), workers.clone());
            async move {
                node.run(&workers).await;
                drop(guard);
            }
        };
        let thread = if has_threads { Background::start("wingbeat-online", run()) } else { None };
        let task = thread.is_none().then(run);
        // An error only means that the worker has ended.
        let _ = post::job(workers, worker, move |turn| {
            turn.local::<OnceCell<OnlineLoopGuard>>()
                .get_or_init(|| OnlineLoopGuard { _thread: thread, _task: task.into_iter().collect() });
        });
    }
}

impl fmt::Debug for OnlineService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Online").field("offline_after", &self.offline_after).finish_non_exhaustive()
    }
}
