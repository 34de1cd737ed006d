//! A renewal: the client of an open socket sends new credentials, and the application's `connect` checks them like a
//! login. A renewal never rebuilds a channel. It has one of three [effects](RenewalEffect), which
//! `multiplexer/expiry.rs` carries out.
//!
//! `connect` does not get the header fields, the session and the extensions of the original request again. Credentials
//! in them are as old as the connection, and could otherwise renew it forever.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::num::NonZero;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use http::Uri;
use http::uri::Scheme;
use serde::Deserialize;
use serde_json::json;
use tracing::Instrument as _;
use wingbeat_base::{ExpiryTime, LogThrottle};
use wingbeat_phoenix::PayloadRef;
use wingbeat_transport::hooks::timeout;
use wingbeat_transport::mount::PathParams;

use super::{ConnectInfo, LoginTime, MountState, Socket, TypedClient};
use crate::callback::catch;
use crate::params::Params;
use crate::refusal::Refusal;
use crate::token::TokenError;

/// The largest payload of a `reauth`, in bytes.
const MAX_PAYLOAD_BYTES: usize = 64 << 10;

/// How long the check of new credentials may take. It equals the default time limit of `connect`.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The reason in the Close frame when a renewal makes the client reconnect.
pub(crate) const RECONNECT_REASON: &str = "socket_changed";

/// After this many renewals in a row have changed a socket, the server suspects that every renewal does.
const SUSPICIOUS_CHANGES: u32 = 3;

/// The parts of a socket's request that `connect` gets again at each renewal.
pub(crate) struct KeptRequest {
    target: Arc<ConnectTarget>,
    peer_addr: Option<SocketAddr>,
}

/// The URI that a client has connected to, and the variables of its path.
#[derive(Default, PartialEq)]
struct ConnectTarget {
    /// The URI without its query. It is a copy of the text, because a `Uri` would keep the buffer of the whole request
    /// alive.
    uri: Box<str>,
    path_params: PathParams,
}

thread_local! {
    /// The URI and the path variables of the last client that connected on this thread. Most clients have the same
    /// ones, and so can share one copy.
    static LAST_TARGET: RefCell<Arc<ConnectTarget>> = RefCell::default();
    /// Whether the default `Socket::reauth` has run. Nothing else shows whether the application has implemented it.
    static IS_DEFAULT_REAUTH: Cell<bool> = const { Cell::new(false) };
}

/// A renewal whose credentials are valid.
pub(crate) struct Renewed {
    pub(crate) expires_at: Option<SystemTime>,
    pub(crate) effect: RenewalEffect,
}

/// What a renewal does to its connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RenewalEffect {
    /// The application's `Socket::reauth` has accepted the new socket, so each channel runs `handle_socket_renewal`.
    Applied,
    /// The new socket equals the old one, so the channels notice nothing.
    Unchanged,
    /// The new socket differs from the old one or cannot be compared with it, so the client must join its topics again
    /// on a new connection.
    Reconnect,
}

/// Warns if the clients of a mount reconnect at every renewal.
pub(crate) struct ReconnectWatch {
    /// How many renewals in a row have changed their socket.
    changes: AtomicU32,
    warnings: LogThrottle,
}

/// The payload of a `reauth` (protocol.md). The fields are named so that the log and the inspector mask their values as
/// secrets.
#[derive(Deserialize)]
struct ReauthCredentials {
    #[serde(default)]
    auth_query: String,
    auth_token: Option<String>,
}

/// The arguments of `connect` for one renewal.
pub(crate) struct Renewal<S: Socket> {
    params: Params,
    info: ConnectInfo<S::State>,
}

impl ReauthCredentials {
    fn read(payload: PayloadRef<'_>) -> Result<Self, Refusal> {
        if payload.len() > MAX_PAYLOAD_BYTES {
            let bytes = payload.len();
            return Err(Refusal::reason(format_args!("expected at most {MAX_PAYLOAD_BYTES} bytes, got {bytes}")));
        }
        let malformed = |_| Refusal::reason("expected an object with the strings auth_query and auth_token");
        payload.to_payload().parse().map_err(malformed)
    }
}

impl KeptRequest {
    pub(crate) fn of<A>(info: &ConnectInfo<A>) -> Self {
        Self::new(&info.uri(), info.peer_addr, &info.path_params)
    }

    fn new(uri: &Uri, peer_addr: Option<SocketAddr>, path_params: &PathParams) -> Self {
        let uri = match (uri.scheme_str(), uri.authority()) {
            (Some(scheme), Some(authority)) => [scheme, "://", authority.as_str(), uri.path()].concat().into(),
            _ => uri.path().into(),
        };
        let target = ConnectTarget { uri, path_params: path_params.clone() };
        LAST_TARGET.with_borrow_mut(|last| {
            if **last != target {
                *last = Arc::new(target);
            }
            Self { target: last.clone(), peer_addr }
        })
    }
}

impl<S: Socket> Renewal<S> {
    /// Reads the payload of a `reauth`. A refusal never quotes the payload, which holds credentials.
    pub(crate) fn read(payload: PayloadRef<'_>, kept: &KeptRequest, mounted: &MountState) -> Result<Self, Refusal> {
        let ReauthCredentials { auth_query, auth_token } = ReauthCredentials::read(payload)?;
        let params = Params::with_path(&auth_query, &kept.target.path_params).map_err(Refusal::reason)?;
        let (mut head, ()) = http::Request::new(()).into_parts();
        head.uri = Uri::try_from(&*kept.target.uri).unwrap_or_default();
        let info = ConnectInfo {
            endpoint: mounted.state(),
            scheme: head.uri.scheme().cloned().unwrap_or(Scheme::HTTP),
            head,
            peer_addr: kept.peer_addr,
            path_params: PathParams::new(),
            auth_token: if mounted.options.auth_token { auth_token } else { None },
            session: None,
            values: mounted.options.values.clone(),
            login_time: LoginTime::now(),
        };
        Ok(Self { params, info })
    }

    /// Checks the new credentials with `connect` and `Socket::reauth`.
    pub(crate) async fn check(self, client: Arc<TypedClient<S>>) -> Result<Renewed, Refusal> {
        let checked = pin!(Some(async {
            let renewed = S::connect(&self.params, &self.info).await?;
            let expires_at = expiry_of(&renewed)?;
            check_same_user(client.id.as_deref(), renewed.id().as_deref())?;
            let effect = decide(&client, renewed, None)?;
            Ok::<_, Refusal>(Renewed { expires_at, effect })
        }));
        match timeout(TIME_LIMIT, catch(checked)).instrument(client.span()).await {
            Ok(Some(Ok(renewed))) => Ok(renewed),
            Ok(Some(Err(refusal))) => {
                let _client = client.name_in_log();
                refusal.log("reauth", type_name::<S>(), None);
                Err(refusal)
            }
            Ok(None) => Err(Refusal::reason("reauth crashed")),
            Err(_) => Err(Refusal::reason("reauth timeout")),
        }
    }
}

impl Default for ReconnectWatch {
    fn default() -> Self {
        Self { changes: AtomicU32::new(0), warnings: LogThrottle::new(Duration::from_mins(1)) }
    }
}

impl ReconnectWatch {
    /// Records a renewal with an equal socket. It counts only if it extends the socket's life: a client may send its
    /// cached token again, and then even a socket that contains the token is equal.
    pub(crate) fn note_unchanged(&self, old_deadline: ExpiryTime, new_deadline: ExpiryTime) {
        if new_deadline > old_deadline + Duration::from_millis(500) {
            self.changes.store(0, Ordering::Relaxed);
        }
    }

    fn note_changed(&self, socket: &str) {
        if self.changes.fetch_add(1, Ordering::Relaxed) >= SUSPICIOUS_CHANGES - 1 {
            let remedy =
                "remove the fields that differ between tokens, such as the expiry, or implement Socket::reauth";
            self.warn(socket, "the new socket never equals the old one", remedy);
        }
    }

    fn note_incomparable(&self, socket: &str) {
        let remedy = "derive PartialEq and end connect with cx.login, or implement Socket::reauth";
        self.warn(socket, "the server cannot compare the sockets", remedy);
    }

    fn warn(&self, socket: &str, cause: &str, remedy: &str) {
        if let Some(suppressed) = self.warnings.admit() {
            let suppressed = NonZero::new(suppressed);
            tracing::warn!(socket, cause, remedy, suppressed, "clients reconnect at every renewal");
        }
    }
}

/// The default of `Socket::reauth`.
pub(crate) fn default_reauth() {
    IS_DEFAULT_REAUTH.set(true);
}

/// Lets the application's `Socket::reauth` decide if there is one, and otherwise the comparison of the two sockets.
fn decide<S: Socket>(
    client: &TypedClient<S>,
    renewed: S,
    compare: Option<CompareSockets>,
) -> Result<RenewalEffect, Refusal> {
    // Compare first, because `reauth` consumes the new socket.
    let is_equal = compare.and_then(|compare| compare(&client.socket, &renewed));
    // A call from elsewhere, such as a unit test of the application, may have set the flag.
    IS_DEFAULT_REAUTH.set(false);
    client.socket.reauth(renewed)?;
    // The flag is also set if `reauth` has passed the call on to a wrapped socket that has the default. In that case,
    // too, nobody has applied the new rights.
    if !IS_DEFAULT_REAUTH.get() {
        return Ok(RenewalEffect::Applied);
    }

    let mounted = &client.mounted;
    match is_equal {
        Some(true) => return Ok(RenewalEffect::Unchanged),
        Some(false) => mounted.reconnects.note_changed(mounted.routes.socket_name()),
        None => mounted.reconnects.note_incomparable(mounted.routes.socket_name()),
    }
    Ok(RenewalEffect::Reconnect)
}

type CompareSockets = fn(&dyn std::any::Any, &dyn std::any::Any) -> Option<bool>;

/// Compares the id of the open socket with that of its new credentials. Clients reconnect at `other_user`, so the
/// refusal has that field only if there are two users.
fn check_same_user(open_id: Option<&str>, new_id: Option<&str>) -> Result<(), Refusal> {
    const REASON: &str = "reauth needs credentials with the id of this socket";
    match (open_id, new_id) {
        (Some(open_id), Some(new_id)) if open_id == new_id => Ok(()),
        (Some(_), Some(_)) => Err(Refusal::with(json!({ "reason": REASON, "other_user": true }))),
        _ => Err(Refusal::reason(REASON)),
    }
}

/// The expiry of a socket that `connect` has returned. If that time has passed, the client is refused. Accepting the
/// connection and closing it at once would be worse, because a client retries sooner after a connection that has
/// opened.
pub(crate) fn expiry_of<S: Socket>(socket: &S) -> Result<Option<SystemTime>, Refusal> {
    match socket.expires_at() {
        Some(at) if at <= SystemTime::now() => Err(TokenError::Expired.into()),
        expires_at => Ok(expires_at),
    }
}
