//! A running server, and how it is stopped.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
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
/// Only the workers of [`into_service`](crate::Server::into_service) also end once nothing can reach them any more.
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

    /// The TCP addresses that the server listens on, in the order of [`Config::listeners`](crate::Config::listeners).
    #[must_use]
    pub fn local_addrs(&self) -> &[SocketAddr] {
        &self.local_addrs
    }

    /// All addresses that the server listens on, including Unix sockets, in the order of
    /// [`Config::listeners`](crate::Config::listeners).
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
    /// all [tasks](crate::TaskGuard) have ended. Then it drops the remaining connections and tasks. If you drop the
    /// future after it was polled, the server still shuts down. As in a [drain](Self::drain), sending the last
    /// broadcasts to a broker may take 1 s more.
    pub async fn shutdown(mut self, code: CloseCode, reason: &str, within: Duration) {
        if let Some(runtimes) = &self.server.kept_runtimes {
            runtimes.release();
        }
        self.order(|server| server.begin_shutdown(code, reason, within));
        self.wait().await;
    }

    /// Stops accepting, closes the connections in batches with the code in `drain`, waits until the peers have
    /// answered and all [tasks](crate::TaskGuard) have finished, and ends the workers. Messages that were sent before a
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
        self.order(|server| server.begin_drain(drain));
        self.wait().await;
    }

    /// Catches Ctrl-C and SIGTERM ([`Signal`]) from now on. The returned future waits for one of them, and then
    /// [drains](Self::drain) the server. A second signal closes the remaining connections at once. If a worker is
    /// blocked, the future stops waiting for it 2 s after the second signal or after the drain's deadline.
    ///
    /// With [`into_service`](crate::Server::into_service), the sockets that your callbacks have opened, and the tasks
    /// that they have started with `tokio::spawn`, keep working after this drain, until your own runtime ends. A second
    /// signal during the drain ends them, too. If Wingbeat listens, they end with the drain.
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
    pub fn drain_at_signal(mut self, drain: Drain) -> Result<impl Future<Output = ()> + Send, Error> {
        let mut signals = Signals::new([Signal::Interrupt, Signal::Terminate]).map_err(Error::Signals)?;
        Ok(async move {
            tokio::select! {
                _ = signals.recv() => {}
                () = self.wait() => return,
            }
            tracing::info!(connections = self.connections(), "shutting down: closing all connections");
            let code = drain.code;
            let reason = drain.reason.clone();
            let within = drain.within;
            if let Some(runtimes) = &self.server.kept_runtimes {
                runtimes.keep(within);
            }
            let ended = tokio::select! {
                ended = timeout(within.saturating_add(END_TIME), self.drain(drain)) => ended,
                _ = signals.recv() => timeout(END_TIME, self.shutdown(code, &reason, Duration::ZERO)).await,
            };
            if ended.is_err() {
                tracing::warn!("a worker has not ended in time: a callback or a task of spawn_blocking blocks it");
            }
        })
    }

    /// Waits until all workers have ended. They end only when the server is drained. A worker that fails ends the
    /// process with status 1. Cancel-safe.
    pub async fn wait(&mut self) {
        // Workers never send a message. The channel closes when the last worker ends.
        let _ = self.all_done.recv().await;
    }

    fn order(&mut self, begin: impl FnOnce(&ServerState)) {
        // First stop the thread that accepts connections for the workers. A worker without connections ends as soon as
        // it gets the order to shut down, so that thread must pass on its last connections before.
        if let Some(distributor) = self.distributor.take() {
            distributor.stop();
        }
        begin(&self.server);
        let _ = self.stop.send(true);
    }
}
