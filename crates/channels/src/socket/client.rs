//! A connected client, and the data that all clients of its mount share. There may be millions of clients, so what is
//! the same for all of them belongs in [`MountState`].

use std::any::Any;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;
use tracing::Span;
use tracing::span::EnteredSpan;
use wingbeat_base::LogThrottle;
use wingbeat_phoenix::hooks::shorten;
use wingbeat_phoenix::{Requirement, Serializer};
use wingbeat_transport::{ConnectionHandle, SocketOptions};

use super::options::MountOptions;
use super::routes::RouteTable;
use super::{Socket, Transport};
use crate::access::renewal::ReconnectWatch;
use crate::access::{Access, CheckedUpTo, CurrentSession};
use crate::handle::{EndpointHandle, EndpointState};
use crate::limits::MountLimits;
use crate::reason::Reason;
use crate::serializers::{SerializerId, Serializers};
use crate::sse::{self, OneLineJson};
use crate::telemetry::{Histogram, NamedClient, PeerIp, Tally, Telemetry, client_span};

const STATE_OF_SOCKET: &str = "a socket is mounted only on an endpoint with its type of state";

/// A connected client with the application's socket, shared by all its channels.
pub(crate) struct TypedClient<S> {
    pub(crate) socket: S,
    client: Client,
}

impl<S: Socket> TypedClient<S> {
    pub(crate) fn new(client: Client, socket: S) -> Self {
        Self { socket, client }
    }

    /// Restores the type of `client`, which routes get with its type erased.
    pub(crate) fn of(client: &dyn Any) -> Arc<Self> {
        client.downcast_ref().cloned().expect("a route gets only the clients of its socket")
    }

    pub(crate) fn endpoint(&self) -> &EndpointState<S::State> {
        self.mounted.state.downcast_ref().expect(STATE_OF_SOCKET)
    }
}

impl<S> Deref for TypedClient<S> {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl<S: Socket> NamedClient for TypedClient<S> {
    fn span(&self) -> Span {
        self.client.span()
    }
}

/// Names a client in log lines for as long as it exists, without a copy of its id.
#[derive(Clone, Debug)]
pub(crate) struct WeakClient(Weak<dyn Deref<Target = Client> + Send + Sync>);

impl WeakClient {
    pub(crate) fn new<S: Socket>(client: &Arc<TypedClient<S>>) -> Self {
        Self(Arc::<TypedClient<S>>::downgrade(client))
    }

    #[cold]
    pub(crate) fn span(&self) -> Span {
        self.visit(Client::span).unwrap_or_else(Span::none)
    }

    /// Calls `visit` if the client still exists.
    pub(crate) fn visit<T>(&self, visit: impl FnOnce(&Client) -> T) -> Option<T> {
        self.0.upgrade().map(|client| visit(&client))
    }
}

/// The part of a connected client that is the same for all types of sockets.
pub(crate) struct Client {
    pub(crate) id: Option<Box<str>>,
    pub(crate) peer: PeerIp,
    pub(crate) serializer: SerializerId,
    pub(crate) transport: Transport,
    /// Whether the client follows the history of every topic that has one, without a request in the join.
    pub(crate) catches_up: bool,
    /// The application has disconnected the client by its id, or the socket has expired.
    pub(crate) logged_out: AtomicBool,
    pub(crate) session: CurrentSession,
    /// The time up to which all logouts and kicks have been applied to this client.
    pub(crate) checked: CheckedUpTo,
    /// When the client last sent a heartbeat, or when it connected if it has sent none, as a value of
    /// [`MountState::now_ms`].
    pub(crate) heartbeat_ms: AtomicU32,
    /// When the connection has opened, in seconds since 1970.
    pub(crate) connected_at: u64,
    pub(crate) connection: ConnectionHandle,
    pub(crate) mounted: Arc<MountState>,
}

impl Client {
    /// Adds the client's address and socket id to all log lines, until the result is dropped.
    #[cold]
    pub(crate) fn name_in_log(&self) -> EnteredSpan {
        self.span().entered()
    }

    /// The span with the client's address and socket id.
    pub(crate) fn span(&self) -> Span {
        client_span(self.peer, self.id.as_deref())
    }

    /// `websocket`, `longpoll` or `sse`.
    pub(crate) fn transport_name(&self) -> &'static str {
        if self.is_sse() { sse::NAME } else { self.transport.name() }
    }

    /// Counts that the client has reached `limit`, and logs it at most once a second.
    #[cold]
    pub(crate) fn note_limit(&self, limit: &'static str, topic: Option<&str>) {
        let _client = self.name_in_log();
        wingbeat_transport::hooks::note_limit(limit, topic.map(shorten));
    }

    /// Whether the client gets server-sent events. Only such clients use the serializer `OneLineJson`, so checking the
    /// serializer saves a field in every client.
    pub(crate) fn is_sse(&self) -> bool {
        (self.serializer() as &dyn Any).is::<OneLineJson>()
    }

    pub(crate) fn is_logged_out(&self) -> bool {
        self.logged_out.load(Ordering::Relaxed) || self.removal(None).is_some()
    }

    /// The reason of a logout, or of a kick from `topic`, that the node has received but not yet applied to this
    /// connection.
    #[inline]
    pub(crate) fn removal(&self, topic: Option<&str>) -> Option<&'static Reason> {
        self.mounted.access.removals.find(self.id.as_deref(), self.session.get(), topic, &self.checked)
    }

    pub(crate) fn note_heartbeat(&self) {
        self.heartbeat_ms.store(self.mounted.now_ms(), Ordering::Relaxed);
    }

    pub(crate) fn since_heartbeat(&self) -> Duration {
        let elapsed_ms = self.mounted.now_ms().wrapping_sub(self.heartbeat_ms.load(Ordering::Relaxed));
        Duration::from_millis(elapsed_ms.into())
    }

    #[inline]
    pub(crate) fn serializer(&self) -> &dyn Serializer {
        &**self.mounted.serializers.get(self.serializer)
    }

    #[inline]
    pub(crate) fn telemetry(&self) -> &Arc<Telemetry> {
        &self.mounted.telemetry
    }

    /// The counters of this client's worker.
    #[inline]
    pub(crate) fn tally(&self) -> &Tally {
        self.telemetry().tally(self.connection.id().worker())
    }
}

/// The state that all connections of one mount share. A *mount* is one type of socket at one path, with its options.
pub(crate) struct MountState {
    pub(crate) routes: RouteTable,
    /// Whether messages other than joins have a rate limit.
    pub(crate) limits_messages: bool,
    /// How many token buckets one client may have for the rate limits of topics and events.
    pub(crate) max_buckets: usize,
    pub(crate) limits: MountLimits,
    pub(crate) options: MountOptions,
    pub(crate) endpoint: EndpointHandle,
    /// The [`EndpointState`], whose type depends on the application.
    pub(crate) state: Arc<dyn Any + Send + Sync>,
    /// The endpoint's telemetry. `endpoint` has it too, but every event needs it, and this field is faster to reach.
    pub(crate) telemetry: Arc<Telemetry>,
    /// The node's recent logouts and kicks. Every message is checked against them, so they have a field for fast
    /// access.
    pub(crate) access: Arc<Access>,
    pub(crate) connect_durations: Histogram,
    pub(crate) serializers: Arc<Serializers>,
    /// The serializer for each protocol version; the first match wins.
    pub(crate) versions: Vec<(Requirement, SerializerId)>,
    pub(crate) socket_options: Arc<SocketOptions>,
    /// The transport's options for the connections of long-poll sessions. Equal to `socket_options` if the mount has no
    /// long polling.
    pub(crate) polled_options: Arc<SocketOptions>,
    pub(crate) started_at: Instant,
    /// Limits the warnings about topics that no channel serves.
    pub(crate) unmatched_log: LogThrottle,
    pub(crate) reconnects: ReconnectWatch,
}

impl MountState {
    /// The endpoint with the application's state, which has the type `A`.
    pub(crate) fn state<A: Send + Sync + 'static>(&self) -> Arc<EndpointState<A>> {
        self.state.clone().downcast().expect(STATE_OF_SOCKET)
    }

    /// The milliseconds since `started_at`, modulo 2^32, so that a client needs only four bytes for a time.
    pub(crate) fn now_ms(&self) -> u32 {
        self.started_at.elapsed().as_millis() as u32
    }
}
