//! Builds a server from its mounts, binds its listeners and starts its workers. `running.rs` and `shutdown.rs` stop it.
//!
//! A *mount* is what the application serves at a path. A *worker* is a thread with its own event loop and connections.
//! An *acceptor* is one listening socket.

mod abandon;
pub(crate) mod accepting;
pub(crate) mod binding;
pub(crate) mod descriptors;
pub(crate) mod distributor;
mod failure;
pub(crate) mod kept_runtimes;
pub(crate) mod last_task;
pub(crate) mod listener;
#[cfg(feature = "testing")]
pub(crate) mod local;
pub(crate) mod reports;
mod reserve;
pub(crate) mod running;
pub(crate) mod service_hold;
pub(crate) mod shutdown;
mod spread;
mod stand_in;
pub(crate) mod state;
#[cfg(feature = "tls")]
pub(crate) mod tls;
mod worker_thread;

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use wingbeat_websocket::handshake::HeadLimits;

use crate::budget::ServerMemory;
use crate::config::Config;
use crate::connection::quota::ConnectionQuota;
use crate::error::{Error, MAX_LISTENERS};
use crate::event_loop::handshake::{Handshakes, ServeHttp};
use crate::http::application::ErasedService;
use crate::http::{HttpContext, HttpService};
use crate::id::WorkerId;
use crate::mount::accept::{Accept, OpenAnswer};
use crate::mount::raw::RawMount;
use crate::mount::{AnyMount, Mount, MountTable, Request};
use crate::observer::Observer;
use crate::options::{DEFLATE_BUDGET, SocketOptions};
use crate::recv_loop::websocket::WebSocket;
use crate::server::binding::bind;
use crate::server::descriptors::Descriptors;
use crate::server::distributor::Distributor;
use crate::server::kept_runtimes::KeptRuntimes;
use crate::server::last_task::LastTask;
use crate::server::listener::Listener;
use crate::server::reserve::ListenerReserve;
use crate::server::running::Running;
use crate::server::state::ServerState;
use crate::server::worker_thread::spawn_worker;
use crate::system::{self, Acceptor};
use crate::worker::inbox::{Inbox, InboxReceiver};
use crate::worker::watchdog::checks;
use crate::worker::workers::Workers;

/// How many refused connections may stay open until their clients have read the refusal. Each takes a file descriptor.
const MAX_TURNED_AWAY: usize = 64;

/// A builder for a plain WebSocket server. Add your paths, then call [`start`](Self::start).
///
/// ```no_run
/// use wingbeat_transport::{Config, Context, Handler, Message, Server, SocketOptions, not_found};
///
/// struct Echo;
///
/// impl Handler for Echo {
///     fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
///         let _ = cx.send(message);
///     }
/// }
///
/// let server = Server::new(Config::default()).handler("/echo", SocketOptions::default(), |_| Ok(Echo));
/// let running = server.start(not_found())?;
/// println!("listening on {}", running.local_addr());
/// # Ok::<(), wingbeat_transport::Error>(())
/// ```
pub struct Server {
    config: Config,
    pub(crate) memory: ServerMemory,
    pub(crate) mounts: Vec<(String, AnyMount)>,
    observer: Option<Arc<dyn Observer>>,
    pub(crate) last_task: LastTask,
    pub(crate) start_hook: Option<StartHook>,
    pub(crate) bound: Option<BoundListeners>,
}

/// The sets of acceptors, each with one for every listener, and the local addresses of the listeners that have one.
pub(crate) type BoundListeners = (Vec<Vec<Acceptor>>, Vec<SocketAddr>);

type StartHook = Box<dyn FnOnce(Option<String>) + Send + Sync>;

impl Default for Server {
    fn default() -> Self {
        Self::new(Config::default())
    }
}

impl Server {
    /// Creates a server with no mounts.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self {
            memory: config.memory(),
            config,
            mounts: Vec::new(),
            observer: None,
            last_task: LastTask::default(),
            start_hook: None,
            bound: None,
        }
    }

    /// Handles requests for `path` with `mount`.
    ///
    /// The path must match exactly, except that a parameter such as `:name` matches any single segment. If you write
    /// axum's `{name}` instead, the server logs a warning on startup.
    #[must_use]
    pub fn mount(mut self, path: &str, mount: impl Mount) -> Self {
        self.mounts.push((path.to_owned(), AnyMount::Socket(Arc::new(mount))));
        self
    }

    /// Reports everything that happens on all connections to `observer`.
    ///
    /// With an observer, the server decodes input frame by frame and copies all output once. A server without an
    /// observer pays none of this cost.
    #[must_use]
    pub fn with_observer(self, observer: Arc<dyn Observer>) -> Self {
        Self { observer: Some(observer), ..self }
    }

    /// Serves WebSockets at `path`, with one [`Handler`](crate::Handler) per connection.
    ///
    /// The server checks the handshake and the origin, and then calls `open` with the request. To accept the client,
    /// return a handler, or an [`Accept`] if you also want to set headers, a subprotocol or options. To reject the
    /// client, return any HTTP response as the error. [`refuse`](crate::mount::refuse) creates a simple one.
    #[must_use]
    pub fn handler<A: Into<Accept>>(
        self,
        path: &str,
        options: SocketOptions,
        open: impl Fn(&Request) -> Result<A, http::Response<Bytes>> + Send + Sync + 'static,
    ) -> Self {
        let open = move |request: Request| OpenAnswer::Now(open(&request).map(Into::into));
        self.mount(path, RawMount { options: Arc::new(options), open })
    }

    /// Like [`handler`](Self::handler), but `open` is async and runs as a task.
    ///
    /// If `open` doesn't finish within the [handshake timeout](Config::with_handshake_timeout), the server returns 503.
    ///
    /// ```
    /// use wingbeat_transport::mount::{Request, StatusCode, refuse};
    /// use wingbeat_transport::{Message, Server, SocketOptions, WebSocket};
    ///
    /// # async fn may_connect(_: &Request) -> bool { true }
    /// let server = Server::default().handler_async("/ws", SocketOptions::default(), |request: Request| async move {
    ///     if !may_connect(&request).await {
    ///         return Err(refuse(StatusCode::FORBIDDEN, "log in first"));
    ///     }
    ///     Ok(WebSocket::handler(|socket| async move {
    ///         let _ = socket.send(Message::Text("welcome")).await;
    ///     }))
    /// });
    /// ```
    #[must_use]
    pub fn handler_async<A: Into<Accept>, Fut>(
        self,
        path: &str,
        options: SocketOptions,
        open: impl Fn(Request) -> Fut + Send + Sync + 'static,
    ) -> Self
    where
        Fut: Future<Output = Result<A, http::Response<Bytes>>> + Send + 'static,
    {
        let open = move |request: Request| {
            let decision = open(request);
            OpenAnswer::Later(Box::pin(async { decision.await.map(Into::into) }))
        };
        self.mount(path, RawMount { options: Arc::new(options), open })
    }

    /// Serves WebSockets at `path`, running `serve` as a task for each connection.
    ///
    /// ```
    /// use wingbeat_transport::{Server, SocketOptions};
    ///
    /// let server = Server::default().socket("/echo", SocketOptions::default(), |mut socket| async move {
    ///     while let Some(message) = socket.recv().await {
    ///         let _ = socket.send(message.as_message()).await;
    ///     }
    /// });
    /// ```
    ///
    /// If `serve` needs data from the request, use [`handler`](Self::handler) with [`WebSocket::handler`] instead.
    #[must_use]
    pub fn socket<F, Fut>(self, path: &str, options: SocketOptions, serve: F) -> Self
    where
        F: Fn(WebSocket) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let serve = Arc::new(serve);
        let accept = move |_: &Request| {
            let serve = serve.clone();
            Ok(WebSocket::handler(move |socket| serve(socket)))
        };
        self.handler(path, options, accept)
    }

    /// Binds the listeners and starts the workers in the background. `http` serves every request that doesn't match a
    /// mount.
    ///
    /// Requests for mounts never reach `http`, so its tower layers, such as logging, authentication and timeouts, don't
    /// apply to them. If your layers need to see WebSocket handshakes, use the `WebSocketUpgrade` extractor in `http`,
    /// or run your own axum server and call [`attach`](Self::attach).
    ///
    /// # Errors
    /// Returns an error if an address can't be bound, there are more than 64 listeners, a path can't be mounted, or a
    /// worker can't be started.
    pub fn start<S, B>(self, http: S) -> Result<Running, Error>
    where
        S: HttpService<B>,
        B: http_body::Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        self.start_with(&|| ErasedService::new(http.clone()))
    }

    /// Calls `application` once for each worker, so that the workers share no lock.
    fn start_with(self, application: &dyn Fn() -> ErasedService) -> Result<Running, Error> {
        let listeners = self.listeners();
        let serve_http = |server: &Arc<ServerState>, worker, stop: &watch::Receiver<bool>| -> ServeHttp {
            let http = HttpContext { application: application(), server: server.clone(), worker, stop: stop.clone() };
            Box::new(move |stream, early, source, permit| http.clone().spawn(stream, early, source, permit))
        };
        self.start_workers(listeners, serve_http).map(|(running, _)| running)
    }

    /// Starts the workers. Without `listeners`, they serve only connections that are passed to them.
    pub(crate) fn listeners(&self) -> Vec<Listener> {
        match &self.config.listeners[..] {
            [] => vec![self.config.listen.into()],
            listeners => listeners.to_vec(),
        }
    }

    /// If the kernel spreads the connections, each worker gets its own set of acceptors. Otherwise the only set goes to
    /// a `Distributor`, and the workers get empty ones.
    pub(crate) fn bind_all(&self, listeners: &[Listener]) -> Result<BoundListeners, Error> {
        if listeners.len() > MAX_LISTENERS {
            return Err(Error::Listeners(listeners.len()));
        }
        let count = if system::balances_listeners() { self.config.threads } else { 1 };
        let mut sets: Vec<Vec<Acceptor>> = (0..count).map(|_| Vec::new()).collect();
        let mut local_addrs = Vec::new();
        for listener in listeners {
            let (acceptors, local) = bind(&listener.place, count, &self.config)?;
            local_addrs.extend(local);
            for (set, acceptor) in sets.iter_mut().zip(acceptors) {
                set.push(acceptor);
            }
        }
        Ok((sets, local_addrs))
    }

    pub(crate) fn start_workers(
        mut self,
        listeners: Vec<Listener>,
        serve_http: impl Fn(&Arc<ServerState>, WorkerId, &watch::Receiver<bool>) -> ServeHttp,
    ) -> Result<(Running, watch::Receiver<bool>), Error> {
        let (mut acceptors, local_addrs) = self.bound.take().map_or_else(|| self.bind_all(&listeners), Ok)?;
        let distributed = acceptors.pop_if(|set| !system::balances_listeners() && !set.is_empty());
        let acceptors = acceptors.into_iter().chain(std::iter::repeat_with(Vec::new));

        let start_hook = self.start_hook.take();
        let has_tls = listeners.iter().find(|listener| listener.unix_path().is_none()).is_some_and(Listener::has_tls);
        let scheme = if has_tls { "https" } else { "http" };

        let kept_runtimes = listeners.is_empty().then(|| Arc::new(KeptRuntimes::new()));
        let (server, receivers) = self.into_state(listeners, kept_runtimes)?;
        server.config.report_memory(server.workers.memory());
        let watchdogs = checks::start(&server.workers);
        let (stop, stopped) = watch::channel(false);
        // No message is ever sent: `all_done` closes when the last worker has dropped its `done`.
        let (done, all_done) = mpsc::channel(1);

        let per_worker = server.workers.ids().zip(acceptors).zip(receivers).zip(watchdogs);
        for (((id, acceptors), inbox), watchdog) in per_worker {
            let handshakes = Handshakes { server: server.clone(), serve_http: serve_http(&server, id, &stopped) };
            spawn_worker(id, handshakes, acceptors, inbox, watchdog, done.clone())?;
        }

        let distributor = distributed.map(|set| Distributor::start(set, server.clone()));
        let distributor = distributor.transpose().map_err(Error::Worker)?;
        let workers = server.workers.clone();
        if let Some(hook) = start_hook {
            hook(local_addrs.first().map(|address| format!("{scheme}://{address}")));
        }
        Ok((Running { local_addrs, server, workers, distributor, stop, all_done }, stopped))
    }

    /// The paths of all mounts.
    pub(crate) fn paths(&self) -> Arc<[String]> {
        self.mounts.iter().map(|(path, _)| path.clone()).collect()
    }

    fn into_state(
        self,
        listeners: Vec<Listener>,
        kept_runtimes: Option<Arc<KeptRuntimes>>,
    ) -> Result<(Arc<ServerState>, Vec<InboxReceiver>), Error> {
        let reserves = ListenerReserve::of_each(&listeners, &self.mounts);
        let mut routes = MountTable::default();
        for (path, mount) in self.mounts {
            routes.insert(&path, mount)?;
        }
        let config = self.config;
        let (inboxes, receivers): (_, Vec<_>) =
            (0..config.threads).map(|_| Inbox::new(config.max_inbox_commands, &self.memory)).unzip();
        let exempts_private = config.exempts_private_addresses;
        let quota = ConnectionQuota::within(
            self.memory.clone(),
            config.max_connections,
            config.max_connections_per_address,
            exempts_private,
        );
        // Refused connections are limited only in total, so no address needs an exemption.
        let most_per_address = None;
        let exempts_private = false;
        let server = ServerState {
            head_limits: HeadLimits::DEFAULT
                .with_max_bytes(config.max_head_bytes)
                .with_max_headers(config.max_headers)
                .with_max_target_bytes(usize::MAX),
            default_options: Arc::default(),
            routes,
            workers: Workers::new(inboxes, quota.clone()),
            quota,
            turned_away: ConnectionQuota::new(MAX_TURNED_AWAY, most_per_address, exempts_private),
            reserves,
            // The budget for compression belongs to the whole process. Hold the part that exceeds this server's share
            // of memory, so that no connection can use it.
            _withheld: DEFLATE_BUDGET.take(DEFLATE_BUDGET.free_bytes().saturating_sub(self.memory.compression_bytes())),
            descriptors: Descriptors::new(),
            kept_runtimes,
            listeners,
            observer: self.observer,
            last_task: self.last_task,
            config,
        };
        #[cfg(feature = "metrics")]
        crate::observer::metrics::describe();
        Ok((Arc::new(server), receivers))
    }
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let paths: Vec<_> = self.mounts.iter().map(|(path, _)| path).collect();
        f.debug_struct("Server").field("config", &self.config).field("mounts", &paths).finish()
    }
}
