//! Closes clients if the node has [fallen behind](crate::history::Loss::Behind) the shared log, or may have missed a
//! logout in another way. The node cannot know whom the [missed messages](crate::access::Missed) were for, so each
//! client that they could concern must log in and load its state again.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::sleep;
use wingbeat_transport::workers::{ConnectionId, WorkerId, Workers};

use super::EndpointHandle;
use super::listing::SocketLister;
use crate::access::MissCounts;
use crate::delivery::SocketCommand;
use crate::worker::post;

/// How many clients a worker closes in each `BATCH_INTERVAL`. It closes them in batches so that they do not all
/// reconnect at once.
const BATCH_SIZE: usize = 500;
const BATCH_INTERVAL: Duration = Duration::from_millis(100);

impl EndpointHandle {
    /// Starts the task that closes the clients on each worker. The tasks hold no `EndpointHandle`, so they do not keep
    /// the adapter running.
    pub(super) fn close_clients_when_behind(&self, workers: &Workers) {
        for worker in workers.ids() {
            let clients = WorkerClients { workers: workers.clone(), worker, lists: self.listing().lists() };
            let closing = clients.close_after_each(self.pubsub().access().removals.watch_misses());
            post::task(workers, worker, closing);
        }
    }
}

/// Lists and closes the clients of one worker.
struct WorkerClients {
    workers: Workers,
    worker: WorkerId,
    lists: Arc<[SocketLister]>,
}

impl WorkerClients {
    /// Closes clients of the worker, in batches, each time that the node may have missed something. If that happens
    /// again during the batches, one more round follows, for the clients that have reconnected meanwhile.
    async fn close_after_each(self, mut misses: watch::Receiver<MissCounts>) {
        let mut handled = MissCounts::default();
        while let Ok(newest) = misses.wait_for(|count| *count != handled).await.map(|count| *count) {
            let is_for_all = newest.of_broadcasts != handled.of_broadcasts;
            handled = newest;
            for batch in self.connections(is_for_all).await.chunks(BATCH_SIZE) {
                for id in batch {
                    post::report(&self.workers.handle(*id), SocketCommand::FallenBehind);
                }
                sleep(BATCH_INTERVAL).await;
            }
        }
    }

    /// Lists all connections of the worker, or those with a socket id. Unlike [`EndpointHandle::list_sockets`], this
    /// gets an answer even if the worker's inbox is full.
    async fn connections(&self, is_for_all: bool) -> Vec<ConnectionId> {
        let lists = self.lists.clone();
        let (answer, connections) = oneshot::channel();
        // A worker that has ended drops the job, and has no clients.
        let _ = post::job_between_callbacks(&self.workers, self.worker, move |turn| {
            let sockets = lists.iter().flat_map(|list| list(turn, None));
            let concerned = sockets.filter(|(socket, _)| is_for_all || socket.id.is_some());
            let _ = answer.send(concerned.map(|(socket, _)| socket.connection).collect());
        });
        connections.await.unwrap_or_default()
    }
}
