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

/// A handle to a running server.
///
/// To stop the server, call [`drain_at_signal`](Self::drain_at_signal), [`drain`](Self::drain) or
/// [`shutdown`](Self::shutdown). Dropping the handle doesn't stop a server that has its own listeners. If Wingbeat runs
/// inside your own server, the workers also [stop on their own](crate::Server::into_service) once your application is
/// done with them.
///
/// `wingbeat-channels` re-exports this type.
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
    /// Returns the first TCP address that the server listens on, or `0.0.0.0:0` if there is none.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addrs.first().copied().unwrap_or_else(|| SocketAddr::from(([0, 0, 0, 0], 0)))
    }

    /// Returns the TCP addresses that the server listens on, in the order of its
    /// [listeners](crate::Config::with_listener).
    #[must_use]
    pub fn local_addrs(&self) -> &[SocketAddr] {
        &self.local_addrs
    }

    /// Returns all addresses that the server listens on, including Unix sockets, in the order of its
    /// [listeners](crate::Config::with_listener).
    #[must_use]
    pub fn addresses(&self) -> Vec<ListenAddress> {
        let mut local_addrs = self.local_addrs.iter();
        let address = |listener: &Listener| match &listener.place {
            BindTarget::Tcp(_) => local_addrs.next().copied().map(ListenAddress::Tcp),
            BindTarget::Unix { path, .. } => Some(ListenAddress::Unix(path.clone())),
        };
        self.server.listeners.iter().filter_map(address).collect()
    }

    /// Reloads the certificate and key files of all listeners.
    ///
    /// New connections use the new certificates. Open connections aren't affected.
    ///
    /// # Errors
    /// Returns an error for the first certificate or key that can't be used. That listener and all later ones keep
    /// their old certificates.
    #[cfg(feature = "tls")]
    pub fn reload_tls(&self) -> Result<(), crate::server::tls::TlsError> {
        for tls in self.server.listeners.iter().filter_map(|listener| listener.tls.as_ref()) {
            tls.reload()?;
        }
        Ok(())
    }

    /// Returns the server's workers.
    #[must_use]
    pub fn workers(&self) -> &Workers {
        &self.workers
    }

    /// Statistics of the server since it started.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.server.workers.stats()
    }

    /// Returns the number of connections that currently count toward
    /// [`Config::max_connections`](crate::Config::max_connections).
    ///
    /// This includes HTTP connections, and each WebSocket over HTTP/2.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.server.quota.taken()
    }

    /// Stops accepting connections, closes all open ones immediately, and stops the server.
    ///
    /// Clients receive `code` and `reason`. The server waits up to `within` for connections and their callbacks to
    /// finish, and then drops the rest. As in a [drain](Self::drain), sending the last broadcasts to a broker can take
    /// 1 s longer.
    ///
    /// If you drop the future after polling it, the server still shuts down.
    pub async fn shutdown(mut self, code: CloseCode, reason: &str, within: Duration) {
        self.release_runtimes();
        self.order(within, |server| server.begin_shutdown(code, reason, within));
        self.wait().await;
    }

    /// Shuts the server down gracefully.
    ///
    /// The server stops accepting connections and closes the open ones in batches, with the code set in `drain`.
    /// Messages sent before a Close frame are written first. Once the clients have answered and all callbacks have
    /// finished, the workers stop.
    ///
    /// If you drop the future after polling it, the drain continues. You can then call [`shutdown`](Self::shutdown) to
    /// close the remaining connections immediately.
    ///
    /// # Requests in progress
    ///
    /// - A request that a mount hasn't accepted or rejected yet gets a 503.
    /// - Other HTTP requests run to completion, except for responses that are waiting on a subscription to a topic.
    /// - Connections that haven't sent a request are dropped last.
    /// - Connections in the listen backlog are accepted, served and closed like the others.
    /// - A connection that arrives just before the listener closes is reset, unless Linux passes it to another server
    ///   on the same port. That requires [`Config::shared_port`](crate::Config::shared_port) and
    ///   `net.ipv4.tcp_migrate_req=1`.
    ///
    /// # Last broadcasts
    ///
    /// On a channel endpoint with an adapter, a drain or shutdown ends by waiting for the broker to receive the last
    /// broadcasts. It waits for the rest of the timeout, or for up to 1 s if no time is left.
    pub async fn drain(&mut self, drain: Drain) {
        self.release_runtimes();
        self.order_drain(drain);
        self.wait().await;
    }

    /// Waits for `trigger` to complete, and then [drains](Self::drain) the server.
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
    ///
    /// The drain closes idle connections immediately. If your callbacks send a goodbye message as part of your own
    /// shutdown logic, have `trigger` cancel your token and then wait for the callbacks, with a timeout. Otherwise,
    /// their last sends fail.
    ///
    /// With [`into_service`](crate::Server::into_service) or `attach`, network sockets and `tokio::spawn` tasks created
    /// by your callbacks keep working after the drain, until your runtime shuts down. With the built-in server, they
    /// end with the drain.
    ///
    /// If a worker is blocked, the future stops waiting for it 2 s after the drain times out. If you drop the future, a
    /// drain that has already started continues, but a new one won't start.
    pub async fn drain_at(mut self, trigger: impl Future<Output = ()> + Send + 'static, drain: Drain) {
        tokio::select! {
            () = trigger => {}
            () = self.wait() => return,
        }
        tracing::info!(connections = self.connections(), "shutting down: closing all connections");
        if let Some(runtimes) = &self.server.kept_runtimes {
            runtimes.handle_use();
        }
        let total_time = drain.total_time();
        self.order_drain(drain);
        wait_for_workers(total_time, self.wait()).await;
    }

    /// Returns a future that waits for Ctrl-C or SIGTERM and then drains the server, like [`drain_at`](Self::drain_at).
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
    /// The [signals](Signal) are caught as soon as you call this method. A second signal during the drain closes the
    /// remaining connections immediately and ends the network sockets and tasks created by your callbacks. If a worker
    /// is blocked, the future stops waiting for it 2 s after that signal.
    ///
    /// # Errors
    /// Returns an error if the signal handlers can't be installed.
    ///
    /// # Panics
    /// On Unix, panics if called outside a tokio runtime with IO enabled.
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

    /// Waits until all workers have stopped, which happens only when the server is drained.
    ///
    /// If a worker fails, the process exits with status 1. This method is cancel-safe.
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

    fn order_drain(&mut self, drain: Drain) {
        self.order(drain.total_time(), |server| {
            if drain.spread.is_zero() { server.begin_drain(drain) } else { server.begin_spread(drain) }
        });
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
