//! Runs the application's `connect` for the new credentials of an open socket. `access/renewal.rs` has the rules.
//!
//! `connect` does not get the header fields, the session and the extensions of the original request again. Credentials
//! in them are as old as the connection, and could otherwise renew it forever.

use std::any::type_name;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::header::HOST;
use http::request::Parts;
use http::uri::Scheme;
use http::{HeaderValue, Uri};
use parking_lot::Mutex;
use tracing::Instrument as _;
use wingbeat_phoenix::PayloadRef;
use wingbeat_transport::hooks::timeout;
use wingbeat_transport::mount::PathParams;

use super::{ConnectInfo, LoggedIn, MountState, Socket, TypedClient, log_in};
use crate::access::LoginTime;
use crate::access::renewal::{ReauthCredentials, Renewed, check_same_user, decide};
use crate::callback::catch;
use crate::params::Params;
use crate::refusal::Refusal;

/// How long the check of new credentials may take. It equals the default time limit of `connect`.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The parts of a socket's request that `connect` gets again at each renewal.
pub(crate) struct KeptRequest {
    target: Arc<ConnectTarget>,
    peer_addr: Option<SocketAddr>,
}

/// The URI that a client has connected to, without its query, and the variables of its path. The fields are copies,
/// because a `Uri` would keep the buffer of the whole request alive.
#[derive(Default)]
struct ConnectTarget {
    uri: Box<str>,
    /// The parts of the request from which `uri` was made.
    scheme: Option<Scheme>,
    host: Box<[u8]>,
    path: Box<str>,
    path_params: PathParams,
}

thread_local! {
    /// The URI and the path variables of the last client that connected on this thread. Most clients have the same
    /// ones, and so can share one copy.
    static LAST_TARGET: RefCell<Arc<ConnectTarget>> = RefCell::default();
}

/// The arguments of `connect` for one renewal.
pub(crate) struct Renewal<S: Socket> {
    params: Params,
    info: ConnectInfo<S::State>,
}

impl KeptRequest {
    pub(crate) fn of<A>(info: &ConnectInfo<A>) -> Self {
        let target = LAST_TARGET.with_borrow_mut(|last| {
            if !last.is_of(info) {
                *last = Arc::new(ConnectTarget::of(info));
            }
            last.clone()
        });
        Self { target, peer_addr: info.peer_addr }
    }
}

impl ConnectTarget {
    fn of<A>(info: &ConnectInfo<A>) -> Self {
        let uri = info.uri();
        let text = match (uri.scheme_str(), uri.authority()) {
            (Some(scheme), Some(authority)) => [scheme, "://", authority.as_str(), uri.path()].concat().into(),
            _ => uri.path().into(),
        };
        Self {
            uri: text,
            scheme: Some(info.scheme.clone()),
            host: host(&info.head).into(),
            path: info.head.uri.path().into(),
            path_params: info.path_params.clone(),
        }
    }

    fn is_of<A>(&self, info: &ConnectInfo<A>) -> bool {
        self.scheme.as_ref() == Some(&info.scheme)
            && *self.host == *host(&info.head)
            && *self.path == *info.head.uri.path()
            && self.path_params == info.path_params
    }
}

/// The host that a request names, unchecked.
fn host(head: &Parts) -> &[u8] {
    match head.uri.authority() {
        Some(authority) => authority.as_str().as_bytes(),
        None => head.headers.get(HOST).map_or(&[], HeaderValue::as_bytes),
    }
}

impl<S: Socket> Renewal<S> {
    /// Reads the payload of a `reauth`.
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
            auth_token: if mounted.options.accepts_auth_token() { auth_token } else { None },
            session: None,
            values: mounted.options.values.clone(),
            login_time: LoginTime::now(),
            login: Mutex::default(),
        };
        Ok(Self { params, info })
    }

    /// Checks the new credentials with `connect` and `Socket::reauth`.
    pub(crate) async fn check(self, client: Arc<TypedClient<S>>) -> Result<Renewed, Refusal> {
        let checked = pin!(Some(async {
            let LoggedIn { socket, id, expires_at, login } = log_in::<S>(&self.params, &self.info).await?;
            check_same_user(client.id.as_deref(), id.as_deref())?;
            let is_equal = login.are_equal(&client.socket, &socket);
            let effect = decide(is_equal, || client.socket.reauth(socket), &client.mounted.reconnects)?;
            Ok::<_, Refusal>(Renewed { expires_at, effect, session: login.session, login_time: self.info.login_time })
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
