//! A running server, and how it is stopped.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use wingbeat_websocket::CloseCode;

use crate::clock::timeout;
use crate::error::Error;
use crate::observer::stats::Stats;
use crate::options::drain::Drain;
use crate::server::distributor::Distributor;
use crate::server::listener::{BindTarget, Listener};
use crate::server::state::ServerState;
use crate::server::tls::TlsError;
use crate::system::{Signal, Signals};
use crate::worker::workers::Workers;

/// How long a worker may take to drop its remaining connections and end, after the deadline of a drain or shutdown.
pub(crate) const END_TIME: Duration = Duration::from_secs(2);

/// An address that a server listens on. It is displayed as `127.0.0.1:4000` or `unix:/run/wingbeat/http.sock`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ListenAddress {
    /// A TCP address. If port 0 was configured, this has the port that the system chose.
    Tcp(SocketAddr),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

/// A running server. Dropping this value does not stop it; call [`drain`](Self::drain) or [`shutdown`](Self::shutdown).
/// Only the workers of [`into_service`](crate::Server::into_service) also end by themselves, with the application.
///
/// The `Running` of the crate `wingbeat-channels` is this same type, which that crate re-exports.
#[derive(Debug)]
pub struct Running {
    pub(crate) local_addrs: Vec<SocketAddr>,
    pub(crate) server: Arc<ServerState>,
    /// Unlike the workers in `server`, this handle keeps a service running.
    pub(crate) workers: Workers,
    pub(crate) distributor: Option<Distributor>,
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) all_done: mpsc::Receiver<()>,
}

impl Running {
    /// The first TCP address that the server listens on; `0.0.0.0:0` if there is none.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addrs.first().copied().unwrap_or_else(|| SocketAddr::from(([0, 0, 0, 0], 0)))
    }

    /// The TCP addresses that the server listens on, in the order of its [listeners](crate::Config::with_listener).
    #[must_use]
    pub fn local_addrs(&self) -> &[SocketAddr] {
        &self.local_addrs
    }

    /// All addresses that the server listens on, including Unix sockets, in the order of
    /// its [listeners](crate::Config::with_listener).
    #[must_use]
    pub fn addresses(&self) -> Vec<ListenAddress> {
        let mut local_addrs = self.local_addrs.iter();
        let address = |listener: &Listener| match &listener.place {
            BindTarget::Tcp(_) => local_addrs.next().copied().map(ListenAddress::Tcp),
            BindTarget::Unix { path, .. } => Some(ListenAddress::Unix(path.clone())),
        };
        self.server.listeners.iter().filter_map(address).collect()
    }

    /// Reads the certificate and key files of all listeners again. New connections use the new certificates; open
    /// connections do not change.
    ///
    /// # Errors
    /// The first certificate or key that cannot be used. That listener and all after it keep their old certificates.
    pub fn reload_tls(&self) -> Result<(), TlsError> {
        for tls in self.server.listeners.iter().filter_map(|listener| listener.tls.as_ref()) {
            tls.reload()?;
        }
        Ok(())
    }

    /// The workers of the server.
    #[must_use]
    pub fn workers(&self) -> &Workers {
        &self.workers
    }

    /// Statistics of the server since it started.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.server.workers.stats()
    }

    /// The number of connections that count towards [`Config::max_connections`](crate::Config::max_connections) now.
    /// HTTP connections count, too, and so does each WebSocket over HTTP/2.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.server.quota.taken()
    }

    /// Stops accepting, closes all connections with `code` and `reason`, and waits for at most `within` until they and
    /// all [tasks](crate::workers::TaskGuard) have ended. Then it drops the remaining connections and tasks. If you drop the
    /// future after it was polled, the server still shuts down. As in a [drain](Self::drain), sending the last
    /// broadcasts to a broker may take 1 s more.
    pub async fn shutdown(mut self, code: CloseCode, reason: &str, within: Duration) {
        self.release_runtimes();
        self.order(within, |server| server.begin_shutdown(code, reason, within));
        self.wait().await;
    }

    /// Stops accepting, closes the connections in batches with the code in `drain`, waits until the peers have
    /// answered and all [tasks](crate::workers::TaskGuard) have finished, and ends the workers. Messages that were sent before a
    /// Close are written before it. Requests that a mount has not decided yet are answered with 503; requests that
    /// hyper serves are completed, except for responses that wait for a subscription to a topic. Connections without a
    /// request are dropped last.
    ///
    /// Connections that already wait to be accepted are accepted, served, and closed like the others. A connection that
    /// arrives between the last accept and the end of the listener is reset, unless Linux is configured to pass it to
    /// another server on the same port ([`Config::shared_port`](crate::Config::shared_port),
    /// `net.ipv4.tcp_migrate_req=1`).
    ///
    /// If the server is a channel endpoint with an adapter, a drain or shutdown ends by waiting until the broker has
    /// the last broadcasts. It waits for the rest of its time, but for up to 1 s even if no time is left.
    ///
    /// If you drop the future after it was polled, the server continues to drain. [`shutdown`](Self::shutdown) then
    /// closes the remaining connections at once.
    pub async fn drain(&mut self, drain: Drain) {
        self.release_runtimes();
        self.order(drain.within, |server| server.begin_drain(drain));
        self.wait().await;
    }

    /// Stops accepting, closes the connections evenly over `time` instead of in batches, and then
    /// [drains](Self::drain). Use it if the other servers cannot take all reconnecting clients within a few seconds.
    /// The server ends at most [`drain.within()`](Drain::within) after `time`, including its last broadcasts.
    pub async fn drain_over(&mut self, time: Duration, drain: Drain) {
        if time.is_zero() {
            return self.drain(drain).await;
        }
        self.release_runtimes();
        self.order(time + drain.within, |server| server.begin_spread(time, drain));
        self.wait().await;
    }

    /// Returns a future that waits for `trigger`, and then [drains](Self::drain) the server. If a worker is blocked,
    /// the future stops waiting for it 2 s after the drain's deadline. If you drop the future, a drain that has begun
    /// continues, and none begins later.
    ///
    /// With [`into_service`](crate::Server::into_service), the sockets that your callbacks have opened, and the tasks
    /// that they have started with `tokio::spawn`, keep working after this drain, until your own runtime ends. If
    /// Wingbeat listens, they end with the drain.
    ///
    /// The drain closes quiet connections at once. So if your callbacks say goodbye in a shutdown of your own, let
    /// `trigger` cancel your token, and then await them with a timeout. Otherwise their last sends fail.
    ///
    /// ```no_run
    /// use tokio::{net::TcpListener, sync::oneshot};
    /// use wingbeat_transport::{Drain, Server};
    ///
    /// # type Outcome = Result<(), Box<dyn std::error::Error>>;
    /// async fn serve(listener: TcpListener, app: axum::Router, stop: oneshot::Receiver<()>) -> Outcome {
    ///     let (app, running) = Server::default().attach(app)?;
    ///     let running = running.with_axum(axum::serve(listener, app));
    ///     running.drain_at(async { _ = stop.await }, Drain::default()).await;
    ///     Ok(())
    /// }
    /// ```
    pub async fn drain_at(mut self, trigger: impl Future<Output = ()> + Send + 'static, drain: Drain) {
        tokio::select! {
            () = trigger => {}
            () = self.wait() => return,
        }
        tracing::info!(connections = self.connections(), "shutting down: closing all connections");
        if let Some(runtimes) = &self.server.kept_runtimes {
            runtimes.handle_use();
        }
        let within = drain.within;
        self.order(within, |server| server.begin_drain(drain));
        wait_for_workers(within, self.wait()).await;
    }

    /// Catches Ctrl-C and SIGTERM ([`Signal`]) from now on, and returns the future of [`drain_at`](Self::drain_at) for
    /// the first of them.
    ///
    /// A second signal during the drain closes the remaining connections at once, and ends the sockets and tasks of
    /// your callbacks. If a worker is blocked, the future stops waiting for it 2 s after that signal.
    ///
    /// ```no_run
    /// use wingbeat_transport::{Config, Drain, Error, Server, not_found};
    ///
    /// # async fn serve() -> Result<(), Error> {
    /// let running = Server::new(Config::default()).start(not_found())?;
    /// running.drain_at_signal(Drain::default())?.await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The operating system refuses a handler for the signals.
    ///
    /// # Panics
    /// On Unix, outside of a tokio runtime with IO.
    pub fn drain_at_signal(self, drain: Drain) -> Result<impl Future<Output = ()> + Send, Error> {
        let mut signals = Signals::new([Signal::Interrupt, Signal::Terminate]).map_err(Error::Signals)?;
        Ok(async move {
            let server = self.server.clone();
            let code = drain.code;
            let reason = drain.reason.clone();
            let (begin, begun) = oneshot::channel();
            let mut drained = pin!(self.drain_at(async { _ = begun.await }, drain));
            tokio::select! {
                () = &mut drained => return,
                _ = signals.recv() => {}
            }
            let _ = begin.send(());
            tokio::select! {
                // The drain must begin before a second signal can cut it short.
                biased;
                () = &mut drained => return,
                _ = signals.recv() => {}
            }
            if let Some(runtimes) = &server.kept_runtimes {
                runtimes.give_up();
            }
            server.begin_shutdown(code, &reason, Duration::ZERO);
            wait_for_workers(Duration::ZERO, drained).await;
        })
    }

    /// Waits until all workers have ended. They end only when the server is drained. A worker that fails ends the
    /// process with status 1. Cancel-safe.
    pub async fn wait(&mut self) {
        // Workers never send a message. The channel closes when the last worker ends.
        let _ = self.all_done.recv().await;
    }

    /// Lets the runtime of each worker end with that worker, also if the application's runtime runs on.
    fn release_runtimes(&self) {
        if let Some(runtimes) = &self.server.kept_runtimes {
            runtimes.release();
        }
    }

    fn order(&mut self, within: Duration, begin: impl FnOnce(&Arc<ServerState>)) {
        // First stop the thread that accepts connections for the workers. A worker without connections ends as soon as
        // it gets the order to shut down, so that thread must pass on its last connections before.
        if let Some(distributor) = self.distributor.take() {
            distributor.stop();
        }
        if let Some(runtimes) = &self.server.kept_runtimes {
            runtimes.handle_shutdown(within);
        }
        begin(&self.server);
        let _ = self.stop.send(true);
    }
}

/// Awaits `ended` for the time `within` of a drain or shutdown, and `END_TIME` more.
async fn wait_for_workers(within: Duration, ended: impl Future<Output = ()>) {
    if timeout(within.saturating_add(END_TIME), ended).await.is_err() {
        tracing::warn!("a worker has not ended in time: a callback or a task of spawn_blocking blocks it");
    }
}
