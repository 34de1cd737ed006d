//! Requests, and the mounts that accept or reject them.
//!
//! A *mount* handles the requests for one path. Most applications let [`Server::handler`](crate::Server::handler)
//! create the mount. They only read the [`Request`] and then [`Accept`] it or reject it with [`refuse`].
//!
//! To validate the [`Handshake`] yourself, implement [`Mount`].

pub(crate) mod accept;
mod counted_body;
pub(crate) mod decision;
pub(crate) mod direct;
pub(crate) mod forwarded;
pub(crate) mod handshake;
pub(crate) mod http_mount;
pub(crate) mod missing_features;
pub(crate) mod network;
pub(crate) mod origin;
pub(crate) mod proxy_protocol;
pub(crate) mod raw;
pub(crate) mod refusal;
pub(crate) mod request;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::request::Parts;
use wingbeat_websocket::deflate::{DeflateGrant, DeflateParams};

use crate::error::Error;
use crate::handler::Handler;
use crate::id::WorkerId;
use crate::mount::http_mount::HttpMount;
use crate::observer::RequestHead;
use crate::observer::redaction::Redaction;
use crate::options::SocketOptions;
use crate::worker::workers::Workers;

pub use crate::mount::accept::Accept;
pub use crate::mount::handshake::{Handshake, OpeningError};
pub use crate::mount::refusal::refuse;
pub use http::StatusCode;
pub use wingbeat_websocket::handshake::Extension;

/// Handles the requests for one path. The server calls it as soon as a request's headers have arrived.
///
/// ```
/// # use std::sync::Arc;
/// # use wingbeat_transport::{Context, Handler, Message, Server, SocketOptions};
/// use wingbeat_transport::mount::{Answer, Handshake, Mount, Request, StatusCode, Upgrade, refuse};
/// # struct Echo;
/// # impl Handler for Echo {
/// #     fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
/// # }
///
/// struct EchoMount {
///     options: Arc<SocketOptions>,
/// }
///
/// impl Mount for EchoMount {
///     fn handle_request(&self, request: Request) -> Answer {
///         // A mount must check the origin itself.
///         if !self.options.check_origin().allows(&request) {
///             return Answer::Respond(refuse(StatusCode::FORBIDDEN, "this origin may not connect"));
///         }
///         let accepted = Handshake::parse(&request.head)
///             .and_then(|handshake| Upgrade::accept(handshake, None, Box::new(Echo), self.options.clone()));
///         match accepted {
///             Ok(upgrade) => Answer::Upgrade(upgrade),
///             Err(error) => Answer::Respond(error.response()),
///         }
///     }
/// }
///
/// let server = Server::default().mount("/echo", EchoMount { options: Arc::default() });
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be mounted: it does not answer requests",
    note = "raw handlers are mounted with `Server::handler`, loops with `Server::socket`"
)]
pub trait Mount: Send + Sync + 'static {
    /// Responds to a request with any method, whether or not it asks for an upgrade.
    ///
    /// This method runs on a worker thread and must not block. For slow work, return [`Answer::Later`].
    fn handle_request(&self, request: Request) -> Answer;
}

/// The names and values of a path's parameters, in order.
pub type PathParams = Vec<(String, String)>;

/// An incoming request's URL and headers, and where it came from.
#[derive(Clone)]
#[non_exhaustive]
pub struct Request {
    /// The request's method, target, version and headers.
    pub head: Parts,
    /// The client's address, from a trusted proxy or from the TCP connection. `None` if it is not known, for example on
    /// a Unix socket.
    pub peer_addr: Option<SocketAddr>,
    /// `https` if the request came over TLS, to this server or to a trusted proxy; otherwise `http`.
    pub scheme: http::uri::Scheme,
    /// The parameters in the mount's path, with their values.
    pub path_params: PathParams,
    /// The server's workers.
    pub workers: Workers,
    /// The address whose connection limit applies, if the request opens a connection.
    pub(crate) counted_for: Option<IpAddr>,
    /// The worker on whose thread hyper serves the request.
    pub(crate) worker: Option<WorkerId>,
}

impl Request {
    /// Returns the value of `:protocol`, if this is an extended CONNECT of HTTP/2 (RFC 8441 §4).
    #[must_use]
    pub fn protocol(&self) -> Option<&str> {
        crate::mount::handshake::protocol(&self.head)
    }
}

/// Masks the same secrets as [`Redaction::default`].
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let redaction = Redaction::default();
        f.debug_struct("Request")
            .field("method", &self.head.method)
            .field("target", &redaction.target(&self.head.uri, &self.path_params))
            .field("version", &self.head.version)
            .field("headers", &redaction.headers(&self.head.headers, None))
            .field("peer_addr", &self.peer_addr)
            .field("scheme", &self.scheme)
            .finish_non_exhaustive()
    }
}

/// A [`Mount`]'s response to a request.
pub enum Answer {
    /// Opens a WebSocket. The response is 101, or 200 over HTTP/2.
    Upgrade(Upgrade),
    /// Sends this response instead of opening a WebSocket. The connection may be closed afterward.
    Respond(http::Response<Bytes>),
    /// Awaits the answer in a task. If that takes longer than the [handshake
    /// timeout](crate::Config::with_handshake_timeout), the server returns 503.
    Later(Pin<Box<dyn Future<Output = Answer> + Send>>),
}

impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upgrade(_) => f.write_str("Upgrade"),
            Self::Respond(response) => f.debug_tuple("Respond").field(&response.status()).finish(),
            Self::Later(_) => f.write_str("Later"),
        }
    }
}

/// An accepted connection that is about to open.
pub struct Upgrade {
    /// The response: 101, or 200 over HTTP/2.
    pub(crate) response: http::Response<()>,
    /// Receives the messages of the connection.
    pub(crate) handler: Box<dyn Handler>,
    /// The limits and features of the connection.
    pub(crate) options: Arc<SocketOptions>,
    /// The agreed compression parameters, and the memory that was reserved for them.
    pub(crate) deflate: Option<(DeflateParams, Option<DeflateGrant>)>,
    /// The request, if hyper has read it and the log or an observer needs it.
    pub(crate) request_head: Option<Box<RequestHead>>,
    /// For connections without a handshake: the client's address, and the address whose connection limit applies.
    pub(crate) client: (Option<SocketAddr>, Option<IpAddr>),
}

impl Upgrade {
    /// Accepts `request` with the given subprotocol, if any, and with the offered extensions that `options` allows.
    ///
    /// # Errors
    /// Returns an error if the client didn't offer `subprotocol`.
    pub fn accept(
        request: impl Into<Handshake>,
        subprotocol: Option<&str>,
        handler: Box<dyn Handler>,
        options: Arc<SocketOptions>,
    ) -> Result<Self, OpeningError> {
        let request = request.into();
        let params = options.deflate.and_then(|deflate| deflate.accept(request.extension_offers()));
        let deflate = params.map(|params| options.deflate_budget.fit(params));
        let extensions: Vec<_> = deflate.iter().map(|(params, _)| params.to_string()).collect();
        let response = request.accept(subprotocol, &extensions)?;
        Ok(Self { response, handler, options, deflate, request_head: None, client: (None, None) })
    }
}

impl fmt::Debug for Upgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let headers = Redaction::default().headers(self.response.headers(), None);
        f.debug_struct("Upgrade")
            .field("status", &self.response.status())
            .field("headers", &headers)
            .finish_non_exhaustive()
    }
}

/// A [`Mount`], which can open WebSockets, or an [`HttpMount`], which cannot.
#[derive(Clone)]
pub(crate) enum AnyMount {
    Socket(Arc<dyn Mount>),
    Http(Arc<dyn HttpMount>),
}

/// Which mount answers which path.
#[derive(Default)]
pub(crate) struct MountTable {
    /// Only the application adds keys, so a fast hash is safe.
    exact: fnv::FnvHashMap<String, AnyMount>,
    /// Paths with variables, without the leading `/`.
    patterns: Vec<(String, AnyMount)>,
}

impl MountTable {
    /// Adds a mount. A segment that begins with `:` matches any one segment that is not empty. If its name begins with
    /// `_`, the value is not kept.
    pub(crate) fn insert(&mut self, path: &str, mount: AnyMount) -> Result<(), Error> {
        let fail = |why| Error::Path { path: path.to_owned(), why };
        let Some(tail) = path.strip_prefix('/') else { return Err(fail("it does not begin with '/'")) };
        for name in tail.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}')) {
            tracing::warn!(
                path,
                "braces in a mount's path match only braces. For a variable of one segment, \
                 write `:{}` instead of `{{{name}}}`",
                name.trim_start_matches('*')
            );
        }
        if !tail.split('/').any(|segment| segment.starts_with(':')) {
            if self.exact.insert(path.to_owned(), mount).is_some() {
                return Err(fail("it is mounted already"));
            }
            return Ok(());
        }
        if tail.split('/').any(|segment| segment == ":") {
            return Err(fail("a variable has no name"));
        }
        if self.patterns.iter().any(|(pattern, _)| are_same(pattern, tail)) {
            // Only warn: the server works without this mount.
            tracing::warn!(path, "this mount gets no requests: an earlier one matches the same paths");
        }
        self.patterns.push((tail.to_owned(), mount));
        Ok(())
    }

    /// The mount for `path`, and the values of its variables. An exact path takes precedence over patterns, and a
    /// pattern over those that were added later.
    pub(crate) fn find(&self, path: &str) -> Option<(&AnyMount, PathParams)> {
        if let Some(mount) = self.exact.get(path) {
            return Some((mount, Vec::new()));
        }
        let tail = path.strip_prefix('/')?;
        self.patterns.iter().find_map(|(pattern, mount)| Some((mount, matched(pattern, tail)?)))
    }
}

/// Whether two patterns match the same paths: they differ at most in the names of their variables.
fn are_same(one: &str, other: &str) -> bool {
    let unnamed = |segment| if str::starts_with(segment, ':') { ":" } else { segment };
    one.split('/').map(unnamed).eq(other.split('/').map(unnamed))
}

/// The values of the variables, if `pattern` matches `tail`. Both lack the leading `/`.
fn matched(pattern: &str, tail: &str) -> Option<PathParams> {
    let mut values = Vec::new();
    let mut given = tail.split('/');
    for segment in pattern.split('/') {
        let value = given.next()?;
        match segment.strip_prefix(':') {
            None if segment == value => {}
            Some(name) if !value.is_empty() => {
                if !name.starts_with('_') {
                    values.push((name.to_owned(), value.to_owned()));
                }
            }
            _ => return None,
        }
    }
    given.next().is_none().then_some(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Nothing;

    impl Mount for Nothing {
        fn handle_request(&self, _: Request) -> Answer {
            Answer::Respond(http::Response::new(Bytes::new()))
        }
    }

    #[test]
    fn ch_c3_path_variables() {
        let mut routes = MountTable::default();
        for path in ["/socket/websocket", "/ws/:uid/websocket", "/:_any/x"] {
            routes.insert(path, AnyMount::Socket(Arc::new(Nothing))).expect(path);
        }
        let found = |path| routes.find(path).map(|(_, values)| values);
        assert_eq!(found("/socket/websocket"), Some(vec![]));
        assert_eq!(found("/ws/7/websocket"), Some(vec![("uid".into(), "7".into())]));
        assert_eq!(found("/q/x"), Some(vec![]), "names that begin with _ are dropped");
        for path in ["/socket", "/socket/websocket/", "/ws//websocket", "/ws/7/websocket/8", "", "/"] {
            assert_eq!(found(path), None, "{path}");
        }
        for path in ["", "socket", "/a/:/b", "/socket/websocket"] {
            assert!(routes.insert(path, AnyMount::Socket(Arc::new(Nothing))).is_err(), "{path:?}");
        }
        routes.insert("/ws/:user/websocket", AnyMount::Socket(Arc::new(Nothing))).expect("only a warning");
        assert!(are_same("ws/:uid", "ws/:user") && !are_same("ws/:uid", "ws/uid") && !are_same("ws/:uid", "ws/:a/b"));
    }
}
