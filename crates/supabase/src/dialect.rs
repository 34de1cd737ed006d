//! The server for clients of Supabase Realtime: its options, how it is mounted, and the state that all its clients
//! share, such as keys and rate limits.
//!
//! Other files of this crate call that shared state, `RealtimeState`, the `dialect`.

use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;
use wingbeat_base::address::key_of;
use wingbeat_base::bucket::{BucketTable, Refill, SharedBucket, nanos};
use wingbeat_channels::{CheckOrigin, Endpoint, History, MountOptions, Refusal};
use wingbeat_phoenix::Serializer;
use wingbeat_phoenix::hooks::TopicPattern;

use crate::claims::Claims;
use crate::http::BroadcastMount;
use crate::keys::Keys;
use crate::limits::{Limits, SWEEP_EVERY};
use crate::policy::{AnyPolicy, Denied, NoPolicy, Policy};
use crate::presence;
use crate::serializer::{SupabaseV1, SupabaseV2};
use crate::shared_keys::SharedKeys;
use crate::socket::RealtimeSocket;
use crate::topic::{private_topic, public_topic};

/// The space for names and JSON syntax in a frame besides its payload, in bytes.
const FRAME_BYTES: usize = 64 << 10;

/// How many clients the server remembers for the HTTP rate limit. Further ones are limited only by the rate of all
/// clients together.
const MAX_HTTP_CLIENTS: usize = 1 << 14;

/// A server for clients of Supabase Realtime, to mount in an [`Endpoint`].
///
/// ```no_run
/// # fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use wingbeat_channels::{Config, Endpoint};
/// use wingbeat_supabase::{Keys, Supabase};
///
/// let keys = Keys::new().with_secret("a secret of thirty-two bytes or more")?;
/// let endpoint = Supabase::new(keys).mount(Endpoint::new(Config::from_env()?));
/// # Ok(())
/// # }
/// ```
pub struct Supabase {
    dialect: RealtimeState,
    path: String,
    check_origin: CheckOrigin,
    /// The histories with the patterns of their topics.
    histories: Vec<(String, History)>,
}

/// The state that all clients share.
pub(crate) struct RealtimeState {
    pub(crate) keys: SharedKeys,
    pub(crate) policy: Box<dyn AnyPolicy>,
    pub(crate) limits: Limits,
    pub(crate) is_private_only: bool,
    /// The topics whose recent broadcasts clients can request.
    replayed: Vec<TopicPattern>,
    /// The number of connected clients.
    users: AtomicUsize,
    /// The rate limits of messages through HTTP: for all clients together, and for each client.
    http: SharedBucket,
    http_clients: BucketTable<u64>,
    started: Instant,
    hasher: RandomState,
}

impl Supabase {
    /// Creates a server that accepts the tokens and API keys of `keys`. Every accepted client may join public channels;
    /// private ones need a [policy](Self::with_policy).
    pub fn new(keys: Keys) -> Self {
        let dialect = RealtimeState {
            keys: SharedKeys::new(keys),
            policy: Box::new(NoPolicy),
            limits: Limits::default(),
            is_private_only: false,
            replayed: Vec::new(),
            users: AtomicUsize::new(0),
            http: SharedBucket::default(),
            http_clients: BucketTable::new(MAX_HTTP_CLIENTS, SWEEP_EVERY),
            started: Instant::now(),
            hasher: RandomState::new(),
        };
        Self { dialect, path: "/realtime/v1".into(), check_origin: CheckOrigin::Any, histories: Vec::new() }
    }

    /// Returns a handle for replacing the keys while the server is running.
    pub fn keys(&self) -> SharedKeys {
        self.dialect.keys.clone()
    }

    /// Sets the policy, which decides who may connect and what each client may do in private channels. Default:
    /// everybody may connect, and all joins of private channels are rejected.
    #[must_use]
    pub fn with_policy(mut self, policy: impl Policy) -> Self {
        self.dialect.policy = Box::new(policy);
        self
    }

    /// Sets the limits on clients. Default: [`Limits::default`].
    #[must_use]
    pub fn with_limits(mut self, limits: Limits) -> Self {
        self.dialect.limits = limits;
        self
    }

    /// Sets whether to reject public channels and public broadcasts over HTTP. Default: `false`.
    #[must_use]
    pub fn with_private_only(mut self, is_private_only: bool) -> Self {
        self.dialect.is_private_only = is_private_only;
        self
    }

    /// Keeps the recent broadcasts of the private channels whose names match `pattern`, such as `chat:*` or `*`.
    /// Clients receive up to 25 of them if they join with `broadcast: { replay: { since, limit } }`, and may send
    /// broadcasts with `persist`. Default: the server keeps none.
    ///
    /// Every client that may read broadcasts of a channel may also read its older ones. Several nodes need an adapter
    /// with a [log](wingbeat_channels::Adapter::log). See [`Endpoint::with_history`].
    ///
    /// ```
    /// use wingbeat_channels::History;
    /// use wingbeat_supabase::{Keys, Supabase};
    ///
    /// let supabase = Supabase::new(Keys::new()).with_replay("chat:*", History::new());
    /// ```
    ///
    /// The server stores every broadcast in these channels, even if the sender didn't set `persist`. A client that asks
    /// for a replay costs the server more than others, because its channel handles each broadcast separately.
    ///
    /// A client sends the same `since` value after every reconnect, so the server replays the same messages each time.
    /// New messages follow the replayed ones, with no duplicates.
    ///
    /// In these channels, the server acknowledges a broadcast only after the broker has stored it. If a client
    /// broadcasts without `ack`, the server still waits up to 45 s for the broker, but doesn't tell the sender whether
    /// the message was delivered.
    #[must_use]
    pub fn with_replay(mut self, pattern: &str, history: History) -> Self {
        let pattern = private_topic(pattern).to_string();
        // An invalid pattern is skipped here: the endpoint reports it and does not start.
        if let Ok(parsed) = TopicPattern::parse(&pattern) {
            self.dialect.replayed.push(parsed);
        }
        self.histories.push((pattern, history));
        self
    }

    /// Sets the path of the mount. Default: `/realtime/v1`, as behind Supabase's gateway. Use an empty path for clients
    /// that connect directly to the address of a Realtime server.
    #[must_use]
    pub fn with_path(mut self, path: &str) -> Self {
        path.trim_end_matches('/').clone_into(&mut self.path);
        self
    }

    /// Sets which web pages may connect. Default: any. A browser never sends an API key automatically, as it does a
    /// cookie, so other pages can't act on a user's behalf.
    #[must_use]
    pub fn with_check_origin(mut self, check_origin: CheckOrigin) -> Self {
        self.check_origin = check_origin;
        self
    }

    /// Mounts the server in `endpoint`: WebSockets at `PATH/websocket` and `PATH/socket/websocket`, and broadcasts over
    /// HTTP at `PATH/api/broadcast` and `PATH/api/broadcast/TOPIC/events/EVENT`.
    ///
    /// Mount only one per endpoint. Two would share their topics, so their clients would receive each other's
    /// broadcasts.
    pub fn mount<A: Send + Sync + 'static>(self, endpoint: Endpoint<A>) -> Endpoint<A> {
        let Self { dialect, path, check_origin, histories } = self;
        let dialect = Arc::new(dialect);
        let handle = wingbeat_channels::hooks::inner_handle(&endpoint);
        let options = dialect.mount_options(check_origin).with_value(dialect.clone());
        let limits = &dialect.limits;
        let mut endpoint = endpoint;
        for (pattern, history) in histories {
            endpoint = endpoint.with_history(&pattern, history);
        }
        endpoint
            .with_presence(&public_topic("*"), presence::options(limits))
            .with_presence(&private_topic("*"), presence::options(limits))
            .socket_with::<RealtimeSocket<A>>(&path, options.clone())
            .socket_with::<RealtimeSocket<A>>(&format!("{path}/socket"), options)
            .with_server(|server| {
                let mount = BroadcastMount { dialect: dialect.clone(), handle };
                server
                    .http(&format!("{path}/api/broadcast"), mount.clone())
                    .http(&format!("{path}/api/broadcast/:topic/events/:event"), mount)
            })
    }
}

impl std::fmt::Debug for Supabase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Supabase")
            .field("path", &self.path)
            .field("keys", &self.dialect.keys.current())
            .field("limits", &self.dialect.limits)
            .finish_non_exhaustive()
    }
}

impl RealtimeState {
    fn mount_options(&self, check_origin: CheckOrigin) -> MountOptions {
        let v1: Arc<dyn Serializer> = Arc::new(SupabaseV1);
        let v2: Arc<dyn Serializer> = Arc::new(SupabaseV2);
        wingbeat_channels::hooks::supabase_mount_options()
            .with_serializers([(v1, "~> 1.0.0".to_owned()), (v2, "~> 2.0.0".to_owned())])
            .with_check_origin(check_origin)
            .with_max_frame_size(self.limits.max_message_bytes.max(self.limits.max_payload_bytes + FRAME_BYTES))
            .with_max_channels_per_transport(self.limits.max_channels_per_client)
            .with_error_handler(refused)
    }

    /// Whether the server keeps the recent broadcasts of `topic`.
    pub(crate) fn keeps(&self, topic: &str) -> bool {
        self.replayed.iter().any(|pattern| pattern.matches(topic))
    }

    /// Nanoseconds since the start, which rate limits use as their clock.
    pub(crate) fn now(&self) -> u64 {
        nanos(self.started.elapsed())
    }

    /// Whether `bucket` allows one more event now. If so, counts the event.
    pub(crate) fn allows(&self, bucket: &SharedBucket, rate: Refill) -> bool {
        bucket.take(rate, 1, self.now())
    }

    /// The same as [`allows`](Self::allows), with the bucket of `key`.
    pub(crate) fn allows_for_key(&self, buckets: &BucketTable<u64>, key: &str, rate: Refill) -> bool {
        buckets.take(self.hash(key), rate, 1, self.now()).is_ok()
    }

    /// Whether one client may send `messages` through HTTP now. Identifies the client by the `sub` of its token, or
    /// else by its address.
    pub(crate) fn allows_http_from(&self, claims: &Claims, peer: Option<SocketAddr>, messages: usize) -> bool {
        let key = match (claims.sub(), peer) {
            (Some(sub), _) => self.hash(sub),
            (None, peer) => self.hasher.hash_one(peer.map(|peer| key_of(peer.ip()))),
        };
        self.http_clients.take(key, self.limits.http_of_client(), messages, self.now()).is_ok()
    }

    /// Whether all clients together may send `messages` through HTTP now.
    pub(crate) fn allows_http(&self, messages: usize) -> bool {
        self.http.take(self.limits.http(), messages, self.now())
    }

    /// Hashes a token or key, to recognize it without storing it.
    pub(crate) fn hash(&self, token: &str) -> u64 {
        self.hasher.hash_one(token)
    }

    /// Counts a new connection. Returns `None` if `max_concurrent_users` clients are connected.
    pub(crate) fn permit(self: &Arc<Self>) -> Option<UserPermit> {
        let max = self.limits.max_concurrent_users;
        let taken =
            self.users.try_update(Ordering::Relaxed, Ordering::Relaxed, |users| (users < max).then_some(users + 1));
        taken.ok().map(|_| UserPermit(self.clone()))
    }
}

/// Counts one connection toward `max_concurrent_users`, until it is dropped.
pub(crate) struct UserPermit(Arc<RealtimeState>);

impl Drop for UserPermit {
    fn drop(&mut self) {
        self.0.users.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The payload of a refusal to connect, from which [`refused`] builds the response.
#[derive(Deserialize)]
struct RefusalPayload {
    status: u16,
    error: String,
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Self {
        // The client gets `error`, and the log shows `reason`.
        Self::with(json!({ "status": denied.status.as_u16(), "error": denied.error, "reason": denied.error }))
    }
}

/// Builds the HTTP response to a refused connection in Realtime's format, `{"error": ..}`.
fn refused(refusal: &Refusal) -> Response<Bytes> {
    let details = refusal.payload().and_then(|payload| payload.parse::<RefusalPayload>().ok());
    let (status, error) = match details {
        Some(RefusalPayload { status, error }) => {
            (StatusCode::from_u16(status).unwrap_or(StatusCode::FORBIDDEN), error)
        }
        None => (refusal.status(), refusal.to_string()),
    };
    let mut response = Response::new(Bytes::from(json!({ "error": error }).to_string()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
