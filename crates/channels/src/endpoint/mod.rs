//! The endpoint: a server with its sockets, state and secret.

pub(crate) mod assets;
#[cfg(feature = "axum")]
mod in_axum;
mod presence;
mod startup;

use std::any::TypeId;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use wingbeat_base::random_bytes;
use wingbeat_phoenix::hooks::TopicPattern;
pub use wingbeat_transport::Running;
use wingbeat_transport::listen::{ListenAddress, Listener};
use wingbeat_transport::mount::{Accept, Request};
use wingbeat_transport::{Server, SocketOptions};

use crate::api::{self, ApiOptions};
use crate::cluster::{Adapter, Extension};
use crate::config::Config;
use crate::error::Error;
use crate::handle::{EndpointHandle, EndpointState, WorkersHold};
use crate::history::History;
use crate::long_poll::{LongPollMount, LongPollOptions, RawOpener};
use crate::mount::SocketMount;
use crate::presence::PresenceService;
use crate::socket::{MountOptions, Socket};
use crate::telemetry::{Observer, Telemetry};
use crate::token::{SecretError, Tokens};

/// A server for sockets and their channels.
///
/// ```no_run
/// # async fn example<S: wingbeat_channels::Socket<State = ()>>() -> Result<(), wingbeat_channels::Error> {
/// use wingbeat_channels::{Config, Endpoint};
///
/// let endpoint = Endpoint::new(Config::from_env()?).socket::<S>("/socket");
/// let running = endpoint.start(wingbeat_channels::not_found())?;
/// println!("listening on {}", running.local_addr());
/// # Ok(())
/// # }
/// ```
///
/// Create an endpoint from a [`Config`] and mount each of your sockets with [`socket`](Self::socket). Then run it with
/// [`start`](Self::start) or [`serve_until_signal`](Self::serve_until_signal). To broadcast from other parts of your
/// application, get a [`handle`](Self::handle) before you start the endpoint.
pub struct Endpoint<A = ()> {
    server: Server,
    pub(crate) shared: Arc<EndpointState<A>>,
    hold: WorkersHold,
    /// Configuration errors. They are reported when the endpoint starts, so that the builder methods need not return a
    /// `Result`.
    pub(crate) faults: Vec<Error>,
    observers: Vec<Arc<dyn Observer>>,
    /// Where each type of socket is mounted.
    sockets: SocketPaths,
    histories: Vec<(TopicPattern, History)>,
    shared_log_bytes: Option<usize>,
    /// The shortest time for which a revocation is kept; `None` if the endpoint has no revocations.
    revocations: Option<Duration>,
    /// Whether the application accepts that a restart undoes its revocations.
    may_forget_revocations: bool,
    /// The routes whose channels intercept broadcasts.
    intercepting: Vec<TopicPattern>,
    /// The rooms of the endpoint, if it has any. The crate `wingbeat-rooms` adds them as an extension.
    pub(crate) extension: Option<Arc<dyn Extension>>,
    /// Whether the secret is configured, and not random.
    has_secret: bool,
    broker_variable: Option<&'static str>,
    /// The address of the first listener.
    pub(crate) address: ListenAddress,
    #[cfg(feature = "state-file")]
    state_file: Option<std::path::PathBuf>,
}

/// Requires that the endpoint's state has the type that the socket names as its `State`. Every type `T` implements
/// `StateOf<T>`; the trait exists only to give a clear compiler error if the two types differ.
#[diagnostic::on_unimplemented(
    message = "the endpoint has no state of the type `{T}`, which the socket names as its `State`",
    label = "call `.with_state(..)` on the endpoint before this",
    note = "the endpoint's state is of the type `{Self}`; a socket that needs none says `type State = ();`"
)]
pub trait StateOf<T>: Sized {
    /// Mounts the socket, now that the two types are known to be the same.
    fn mount<S: Socket<State = T>>(endpoint: Endpoint<Self>, path: &str, options: MountOptions) -> Endpoint<Self>;
}

impl<T: Send + Sync + 'static> StateOf<T> for T {
    fn mount<S: Socket<State = T>>(endpoint: Endpoint<T>, path: &str, options: MountOptions) -> Endpoint<T> {
        endpoint.mount::<S>(path, options)
    }
}

/// The types of sockets, with the paths of their mounts.
pub(crate) type SocketPaths = Vec<(TypeId, String)>;

impl Endpoint {
    /// Creates an endpoint with no sockets. The endpoint serves the browser client at `/wingbeat.js`.
    pub fn new(config: Config) -> Self {
        let has_secret = config.secret_key_base.is_some();
        if !has_secret && config.needs_secret {
            tracing::warn!(
                "no secret is configured: the server uses a random one, and its tokens are valid only until it stops; \
                 set WINGBEAT_SECRET, which Config::from_env reads"
            );
        }
        let (tokens, secret_check) = tokens(config.secret_key_base);
        let mut faults = Vec::new();
        if let Err(error) = secret_check {
            faults.push(error.into());
        }

        let telemetry = Telemetry::new(config.transport.redaction().clone());
        let address =
            config.transport.listeners().first().map_or(ListenAddress::Tcp(config.transport.listen), Listener::address);
        let server = assets::mount(Server::new(config.transport));
        let shared = Arc::new(EndpointState {
            state: (),
            handle: EndpointHandle::new(tokens, telemetry, server.memory().clone()),
            rate_limits: config.rate_limits,
        });
        Self {
            server,
            shared,
            hold: WorkersHold::default(),
            faults,
            observers: Vec::new(),
            sockets: Vec::new(),
            histories: Vec::new(),
            shared_log_bytes: config.shared_log_bytes,
            revocations: None,
            may_forget_revocations: false,
            intercepting: Vec::new(),
            extension: None,
            has_secret,
            broker_variable: config.broker_variable,
            address,
            #[cfg(feature = "state-file")]
            state_file: None,
        }
    }
}

impl<A: Send + Sync + 'static> Endpoint<A> {
    /// Sets the application state for all sockets that you mount after this call.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// struct App {
    ///     greeting: String,
    /// }
    ///
    /// # fn example<UserSocket: Socket<State = App>>() {
    /// // `UserSocket` has `type State = App`. Its channels read `cx.state().greeting`.
    /// let app = App { greeting: "Welcome".into() };
    /// let endpoint = Endpoint::new(Config::new()).with_state(app).socket::<UserSocket>("/socket");
    /// # }
    /// ```
    #[must_use]
    pub fn with_state<B: Send + Sync + 'static>(self, state: B) -> Endpoint<B> {
        let handle = self.shared.handle.clone();
        let rate_limits = self.shared.rate_limits.clone();
        let shared = Arc::new(EndpointState { state, handle, rate_limits });
        Endpoint {
            server: self.server,
            shared,
            hold: self.hold,
            faults: self.faults,
            observers: self.observers,
            sockets: self.sockets,
            histories: self.histories,
            shared_log_bytes: self.shared_log_bytes,
            revocations: self.revocations,
            may_forget_revocations: self.may_forget_revocations,
            intercepting: self.intercepting,
            extension: self.extension,
            has_secret: self.has_secret,
            broker_variable: self.broker_variable,
            address: self.address,
            #[cfg(feature = "state-file")]
            state_file: self.state_file,
        }
    }

    /// Mounts a socket at `path` with the default options.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example<UserSocket: Socket<State = ()>, TeamSocket: Socket<State = ()>>() {
    /// let endpoint = Endpoint::new(Config::new())
    ///     .socket::<UserSocket>("/socket")
    ///     .socket::<TeamSocket>("/teams/:team/socket"); // `connect` reads `params.get("team")`
    /// # }
    /// ```
    ///
    /// Clients connect to `path` followed by `/websocket`. The path can contain variables such as `:team`, which the
    /// socket receives as params.
    ///
    /// The endpoint's state must have the socket's [`State`](Socket::State) type. If your socket uses state, call
    /// [`with_state`](Self::with_state) first.
    #[must_use]
    pub fn socket<S: Socket>(self, path: &str) -> Self
    where
        A: StateOf<S::State>,
    {
        A::mount::<S>(self, path, MountOptions::default())
    }

    /// Mounts a socket at `path` with the given options.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example<UserSocket: Socket<State = ()>>() {
    /// let options = MountOptions::new().with_longpoll(LongPollOptions::new());
    /// let endpoint = Endpoint::new(Config::new()).socket_with::<UserSocket>("/socket", options);
    /// # }
    /// ```
    ///
    /// A socket with channels is configured with [`MountOptions`]. A raw [handler](Self::handler) uses the transport's
    /// [`SocketOptions`] instead.
    #[must_use]
    pub fn socket_with<S: Socket>(self, path: &str, options: MountOptions) -> Self
    where
        A: StateOf<S::State>,
    {
        A::mount::<S>(self, path, options)
    }

    fn mount<S: Socket<State = A>>(mut self, path: &str, options: MountOptions) -> Self {
        let path = path.trim_end_matches('/');
        let websocket = options.websocket.then(|| options.path.clone());
        let longpoll = options.longpoll.as_ref().map(|longpoll| longpoll.path.clone());
        let mounts = SocketMount::<S>::new(options, self.shared.clone()).and_then(|mount| Ok((mount.sse()?, mount)));
        let (sse, mount) = match mounts {
            Ok(mounts) => mounts,
            Err(fault) => {
                self.faults.push(fault);
                return self;
            }
        };

        self.intercepting.extend(mount.intercepting().cloned());
        if let Some(segment) = websocket {
            self.sockets.push((TypeId::of::<S>(), format!("{path}{segment}")));
            // Mounts the path with and without a slash at the end, because Phoenix accepts both.
            for end in ["", "/"] {
                self.server = self.server.mount(&format!("{path}{segment}{end}"), mount.clone());
            }
        }
        if let (Some(segment), Some(mount)) = (longpoll, mount.long_poll()) {
            for end in ["", "/"] {
                self.server = self.server.http(&format!("{path}{segment}{end}"), mount.clone());
            }
        }
        if let Some(mount) = sse {
            for end in ["/sse", "/sse/"] {
                self.server = self.server.http(&format!("{path}{end}"), mount.clone());
            }
        }
        self
    }

    /// Mounts a raw handler, which serves a WebSocket without channels, at `path` followed by `/websocket`.
    ///
    /// The server calls `open` with each request. As in [`Server::handler`], `open` either returns a handler or rejects
    /// the request.
    ///
    /// # Long polling
    /// If you pass `longpoll`, clients can also connect with long polling. A rejected long-poll client always gets a
    /// 403 response.
    ///
    /// Long-poll clients receive binary messages as `{"binary": "<base64>"}` and text messages as strings. They send
    /// messages with POST requests. If the content type is `application/x-ndjson`, each line of the body is one
    /// message: lines that start with `[` are text, and all other lines are base64-encoded binary messages. With any
    /// other content type, the whole body is one text message.
    #[must_use]
    pub fn handler<H: Into<Accept>>(
        mut self,
        path: &str,
        options: SocketOptions,
        longpoll: Option<LongPollOptions>,
        open: impl Fn(&Request) -> Result<H, http::Response<Bytes>> + Send + Sync + 'static,
    ) -> Self {
        let path = path.trim_end_matches('/');
        let open = Arc::new(open);
        let open_websocket = open.clone();
        let websocket = format!("{path}/websocket");
        self.server = self.server.handler(&websocket, options.clone(), move |request| open_websocket(request));
        if let Some(longpoll) = longpoll {
            let path = format!("{path}{}", longpoll.path);
            let open = move |request: &Request| open(request).map(Into::into);
            let tokens = self.shared.handle.tokens().clone();
            let mount =
                LongPollMount::new(Box::new(RawOpener::new(&options, longpoll.clone(), open)), longpoll, tokens);
            self.server = self.server.http(&path, mount);
        }
        self
    }

    /// Stores the recent broadcasts of the topics that match `pattern`, so that clients can recover messages they
    /// missed.
    ///
    /// ```
    /// use wingbeat_channels::{Config, Endpoint, History};
    ///
    /// let endpoint = Endpoint::new(Config::new()).with_history("chat:*", History::new());
    /// ```
    ///
    /// `pattern` is either an exact topic or a prefix such as `chat:*`. If several patterns match a topic, the first
    /// one applies. You don't need to change your channels.
    ///
    /// When a client rejoins, it receives the messages it missed, in order and without duplicates. If the server no
    /// longer has all of them, it reports a gap instead. Wingbeat's clients request missed messages automatically. For
    /// other clients, see `docs/guide/history.md`.
    ///
    /// **Any client that can join a topic can read its history.** To read it on the server, call
    /// [`EndpointHandle::history`].
    ///
    /// # What a history doesn't include
    /// A history stores only [broadcasts](EndpointHandle::broadcast) to all nodes. A client can't recover these
    /// messages:
    ///
    /// - Pushes and replies, which go to a single client. To retain messages for one user, enable history on that
    ///   user's own topic.
    /// - Its own `broadcast_from` messages. Other members can recover them, but the sender doesn't receive them after a
    ///   reconnect. After a page reload, however, the server treats the sender as a new client, which can request them
    ///   with `last`.
    /// - Broadcasts to a single node (`local_broadcast` and `direct_broadcast`).
    /// - Broadcasts sent by a room or by Phoenix nodes.
    ///
    /// # Startup errors
    /// The endpoint fails to start if `pattern` has a `*` anywhere but at the end. It also fails to start if `pattern`
    /// matches topics whose channel [intercepts](crate::Channel::INTERCEPT) broadcasts, because replayed messages would
    /// bypass the filter in `handle_out`.
    #[must_use]
    pub fn with_history(mut self, pattern: &str, history: History) -> Self {
        match TopicPattern::parse(pattern) {
            Ok(pattern) => {
                self.shared.handle.pubsub().expect_history(pattern.clone());
                self.histories.push((pattern, history));
            }
            Err(error) => self.faults.push(error.into()),
        }
        self
    }

    /// Adds a startup check. The node isn't [ready](EndpointHandle::is_ready) until the check has returned `true`.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// static SETTINGS: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    ///
    /// let endpoint = Endpoint::new(Config::new()).with_ready_check(|| SETTINGS.get().is_some());
    /// assert!(!endpoint.handle().is_ready());
    /// ```
    ///
    /// Use a check for something that every login needs, such as an identity provider's keys. An endpoint can have
    /// several checks. They run inside `is_ready`, so they must not block or call `is_ready` themselves.
    #[must_use]
    pub fn with_ready_check(self, check: impl Fn() -> bool + Send + 'static) -> Self {
        self.shared.handle.ready_checks().add(check);
        self
    }

    /// Mounts the HTTP API, which lets other programs broadcast, disconnect or kick clients, and list presences.
    ///
    /// ```
    /// use wingbeat_channels::{ApiOptions, Config, Endpoint};
    ///
    /// let endpoint = Endpoint::new(Config::new()).with_api(ApiOptions::from_env());
    /// ```
    ///
    /// See `docs/guide/publishing.md` for the routes. Your application still receives requests for all other paths
    /// under `/api`. If `options` has no key, the API isn't mounted. If a key is [invalid](ApiOptions::with_key), the
    /// endpoint fails to start.
    ///
    /// # Batches on several nodes
    /// A batch of broadcasts travels through the broker as a single message. If any broadcast in the batch is stored in
    /// a history, the whole batch goes through the shared log, and later broadcasts to topics without history can
    /// overtake it. Otherwise, a node that loses its broker connection can miss the whole batch.
    #[must_use]
    pub fn with_api(mut self, options: ApiOptions) -> Self {
        if let Some(lasting) = options.revocations {
            self = self.with_revocations(lasting);
        }
        match api::mounts(options, self.shared.handle.clone(), &self.shared.rate_limits) {
            Ok(mounts) => {
                for (path, mount) in mounts {
                    self.server = self.server.http(&path, mount);
                }
            }
            Err(why) => self.faults.push(Error::ApiKey(why)),
        }
        self
    }

    /// Enables [`EndpointHandle::revoke_session`] and [`EndpointHandle::revoke`] on an endpoint without the HTTP API.
    /// Revocations are disabled by default.
    ///
    /// The endpoint fails to start unless it has a place to keep them: an [adapter](Self::with_adapter),
    /// `with_state_file`, or [`with_revocations_in_memory`](Self::with_revocations_in_memory).
    ///
    /// If you use the HTTP API, call [`ApiOptions::with_revocations`] instead. See that method for how to choose
    /// `lasting`.
    #[must_use]
    pub fn with_revocations(mut self, lasting: Duration) -> Self {
        self.revocations = Some(lasting);
        self
    }

    /// Lets an endpoint [with revocations](Self::with_revocations) start without a broker or a state file.
    ///
    /// A restart then undoes every logout. That's safe only if a restart also invalidates all tokens, for example
    /// because the secret is random. An endpoint that has a broker or a state file still uses it.
    #[must_use]
    pub fn with_revocations_in_memory(mut self) -> Self {
        self.may_forget_revocations = true;
        self
    }

    /// Stores [revocations](ApiOptions::with_revocations) and [online users](Self::with_online) in the file at `path`,
    /// so that they survive a restart or a crash. [Histories](Self::with_history) survive a graceful shutdown.
    ///
    /// ```
    /// use wingbeat_channels::{Config, Endpoint};
    ///
    /// let endpoint = Endpoint::new(Config::new()).with_state_file("/var/lib/my-app/wingbeat.db");
    /// ```
    ///
    /// This method requires the `state-file` feature, which compiles SQLite.
    ///
    /// The server creates the file and its directory when it first has something to store. During a deploy, the old and
    /// new servers can use the file at the same time. An endpoint with an [adapter](Self::with_adapter) relies on its
    /// broker instead, and only copies the file's revocations there when it starts.
    ///
    /// At the end of a drain or shutdown, the server writes its histories to the file, including their payloads. The next
    /// server loads them if it starts within ten minutes.
    ///
    /// The endpoint fails to start if the file is damaged. See `docs/guide/state-file.md` for how to recover.
    #[cfg(feature = "state-file")]
    #[must_use]
    pub fn with_state_file(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.state_file = Some(path.into());
        self
    }

    /// Connects this node to other nodes, so that broadcasts reach subscribers on all of them.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// // A `Hub` connects the endpoints of one process. Between processes, use NATS, Redis or PostgreSQL.
    /// let hub = pubsub::Hub::new();
    /// let endpoint = Endpoint::new(Config::new()).with_adapter(hub.node("one"));
    /// ```
    ///
    /// The adapter starts with the endpoint and shuts down when the last [`EndpointHandle`] is dropped. A
    /// [drain](Running::drain) or shutdown waits until the broker has received the node's last broadcasts.
    ///
    /// # Panics
    /// Panics if the endpoint already has an adapter.
    #[must_use]
    pub fn with_adapter(self, adapter: impl Adapter) -> Self {
        let cluster = self.shared.handle.pubsub().set_adapter(Box::new(adapter));
        cluster.watch_health(self.shared.handle.presence_service());
        self
    }

    /// Modifies the underlying [`Server`], for example to add raw handlers, loops or your own mounts.
    #[must_use]
    pub fn with_server(mut self, change: impl FnOnce(Server) -> Server) -> Self {
        self.server = change(self.server);
        self
    }

    /// Adds an observer, which receives the events of all sockets and channels.
    ///
    /// An endpoint can have several observers. If it has none, these events cost nothing.
    #[must_use]
    pub fn with_observer(mut self, observer: Arc<dyn Observer>) -> Self {
        self.observers.push(observer);
        self
    }

    pub(crate) fn presences(&self) -> &PresenceService {
        self.shared.handle.presence_service()
    }

    /// Returns a handle for using the endpoint from other code, such as HTTP routes and background jobs.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(endpoint: Endpoint) -> Result<(), Box<dyn std::error::Error>> {
    /// let handle = endpoint.handle(); // before `start`, which consumes the endpoint
    /// let running = endpoint.start(not_found())?;
    /// handle.broadcast("status", "started", json!({}))?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn handle(&self) -> EndpointHandle {
        self.shared.handle.with_hold(self.hold.clone())
    }
}

impl<A> std::fmt::Debug for Endpoint<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint").field("server", &self.server).finish_non_exhaustive()
    }
}

/// Creates the signer of tokens for `secret`. If the secret is missing or too short, a random one is used. For a short
/// secret, the error is returned as well.
fn tokens(secret: Option<String>) -> (Tokens, Result<(), SecretError>) {
    let outcome = match secret.map(Tokens::new) {
        Some(Ok(tokens)) => return (tokens, Ok(())),
        Some(Err(error)) => Err(error),
        None => Ok(()),
    };
    (Tokens::new(random_bytes::<64>()).expect("64 bytes are enough"), outcome)
}
