//! A server without threads: its only worker is a future. Tests use it to run everything on one thread, with a clock
//! that they control.

use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::StatusCode;
use tokio::sync::{mpsc, oneshot, watch};

use crate::error::Error;
use crate::event_loop::EventLoop;
use crate::event_loop::handshake::Handshakes;
use crate::id::{ConnectionId, WorkerId};
use crate::mount::decision::{ask, decide};
use crate::mount::refusal::refuse;
use crate::mount::{AnyMount, Request};
use crate::server::Server;
use crate::server::running::Running;
use crate::stream::memory::{MemoryClient, memory};
use crate::stream::memory_limits::MemoryLimits;
use crate::worker::turn::Turn;
use crate::worker::watchdog::Watchdog;

/// The only worker of a server without threads. It works while it is polled, and ends when the server is drained or
/// shut down.
///
/// Its deadlines use tokio's clock, so a test can pause the clock and advance it.
pub struct LocalWorker(Pin<Box<dyn Future<Output = std::io::Result<()>>>>);

impl Server {
    /// Makes a server with one worker and no listener. The worker runs only while the returned [`LocalWorker`] is
    /// polled. Open connections with [`Running::connect`] or [`Workers::open`](crate::workers::Workers::open).
    /// [`Config::with_threads`](crate::Config::with_threads) is ignored.
    ///
    /// # Errors
    /// A path cannot be mounted, or the system has no file descriptor left.
    #[doc(hidden)]
    pub fn into_local(mut self) -> Result<(LocalWorker, Running), Error> {
        self.config.threads = 1;
        let (server, receivers) = self.into_state(Vec::new(), None)?;
        let (stop, _) = watch::channel(false);
        let (done, all_done) = mpsc::channel::<()>(1);
        let id = server.workers.ids().next().expect("one worker was asked for");
        let receiver = receivers.into_iter().next().expect("one worker was asked for");
        let handshakes = Handshakes { server: server.clone(), serve_http: Box::new(|_, _, _, _| {}) };
        let worker = EventLoop::new(id, handshakes, Vec::new(), receiver, Watchdog::default());
        let mut worker = worker.map_err(Error::Worker)?;
        worker.pauses = None;
        let run = worker.run();
        let state = server.clone();
        let run = async move {
            let _done = done;
            run.await?;
            if let Some(last_task) = state.last_task.handle_worker_end(1) {
                last_task.await;
            }
            Ok(())
        };
        let workers = server.workers.clone();
        Ok((
            LocalWorker(Box::pin(run)),
            Running { local_addrs: Vec::new(), server, workers, distributor: None, stop, all_done },
        ))
    }
}

impl Running {
    /// Sends a request to the mount at its path, like a client, and opens a connection in memory if the mount accepts
    /// it. The worker must run meanwhile.
    ///
    /// # Errors
    /// The response of a mount that refuses; 404 if no WebSocket mount has this path; 503 if a connection limit is
    /// reached or the worker has ended.
    #[doc(hidden)]
    pub async fn connect(
        &self,
        head: http::request::Parts,
        peer_addr: Option<SocketAddr>,
        limits: MemoryLimits,
    ) -> Result<(ConnectionId, MemoryClient), http::Response<Bytes>> {
        let server = &self.server;
        let workers = self.workers().clone();
        let Some((AnyMount::Socket(mount), path_params)) = server.routes.find(head.uri.path()) else {
            return Err(refuse(StatusCode::NOT_FOUND, "not found"));
        };
        let scheme = http::uri::Scheme::HTTP;
        let request =
            Request { head, peer_addr, scheme, path_params, workers: workers.clone(), counted_for: None, worker: None };
        let mut upgrade = decide(ask(mount, request, &server.config.redaction)).await?;
        upgrade.client = (peer_addr, None);
        let (stream, client) = memory(limits);
        let (sender, opened) = oneshot::channel();
        let worker = WorkerId(0);
        let unavailable = || refuse(StatusCode::SERVICE_UNAVAILABLE, "the server has ended, or is full");
        workers.open(worker, upgrade, stream).map_err(|_| unavailable())?;
        // This job directly follows the command that `open` has posted, without an `await` in between. So the worker's
        // newest connection is the one that was just opened.
        let newest = move |turn: &mut Turn| {
            let newest = turn.slots.iter().max_by_key(|(_, slot)| slot.connection.generation);
            let newest = newest.map(|(index, _)| index as u32);
            let _ = sender.send(newest.and_then(|index| Some(turn.connection(index)?.id())));
        };
        workers.run(worker, |turn| turn.run_later(newest)).map_err(|_| unavailable())?;
        let connection = opened.await.ok().flatten().ok_or_else(unavailable)?;
        Ok((connection, client))
    }
}

impl Future for LocalWorker {
    type Output = std::io::Result<()>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.as_mut().poll(cx)
    }
}

impl std::fmt::Debug for LocalWorker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LocalWorker")
    }
}
