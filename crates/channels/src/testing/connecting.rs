//! A client that is about to connect. It sends a complete upgrade request, so the mount checks it like a client from
//! the network.

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use serde::Serialize;
use wingbeat_transport::in_memory::MemoryLimits;

use super::endpoint::TestEndpoint;
use super::query::{self, push_params};
use super::socket::TestSocket;
use super::types::TypeCheck;
use crate::mount::offer_token;
use crate::mount::refused::STATUS_CODE_BASE;
use crate::refusal::Refusal;

/// How many bytes of a client may wait for the worker, which runs only while the test awaits something.
const MAX_UNREAD_BYTES: usize = 64 << 20;

/// A builder for a test client, as returned by [`TestEndpoint::connecting`]. Await it to connect.
#[must_use = "await it"]
pub struct Connecting {
    endpoint: TestEndpoint,
    path: String,
    query: String,
    request: http::request::Builder,
    peer_addr: Option<SocketAddr>,
    has_heartbeats: bool,
    types: Option<TypeCheck>,
}

impl Connecting {
    pub(super) fn new(endpoint: TestEndpoint, path: &str, types: Option<TypeCheck>) -> Self {
        let request = Request::builder()
            .method(Method::GET)
            .header("host", "localhost")
            .header("connection", "Upgrade")
            .header("upgrade", "websocket")
            .header("sec-websocket-version", "13")
            .header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
        let peer_addr = Some(SocketAddr::from(([127, 0, 0, 1], 40_000)));
        Self {
            endpoint,
            path: path.to_owned(),
            query: query::VSN.to_owned(),
            request,
            peer_addr,
            has_heartbeats: false,
            types,
        }
    }

    /// Adds query parameters.
    ///
    /// As in a URL, the values become strings, and the keys of nested maps are put in brackets.
    ///
    /// # Panics
    /// Panics if `params` doesn't serialize to a map.
    #[track_caller]
    pub fn params(mut self, params: impl Serialize) -> Self {
        push_params(params, &mut self.query);
        self
    }

    /// Sets the path to connect to. You need this if the socket's path has variables, or if it's mounted at several
    /// paths.
    pub fn at(self, path: &str) -> Self {
        Self { path: path.to_owned(), ..self }
    }

    /// Adds a request header, such as `origin`, or one that [`ConnectInfo`](crate::ConnectInfo) exposes, such as
    /// `user-agent`.
    pub fn header(self, name: &str, value: &str) -> Self {
        Self { request: self.request.header(name, value), ..self }
    }

    /// Sets the client's address. Default: `127.0.0.1:40000`.
    pub fn peer_addr(self, peer_addr: SocketAddr) -> Self {
        Self { peer_addr: Some(peer_addr), ..self }
    }

    /// Sends `token` in the same way as the `authToken` option of the `phoenix` npm package.
    ///
    /// [`Socket::connect`](crate::Socket::connect) reads it with [`ConnectInfo::auth_token`](crate::ConnectInfo::auth_token).
    pub fn auth_token(self, token: &str) -> Self {
        self.header("sec-websocket-protocol", &offer_token(token))
    }

    /// Sends a heartbeat every 30 s, as real clients do. Without this, the client is silent, and the server closes its
    /// connection after the idle timeout of 60 s.
    pub fn heartbeats(self) -> Self {
        Self { has_heartbeats: true, ..self }
    }

    async fn connect(self) -> Result<TestSocket, Refused> {
        let Self { endpoint, path, query, request, peer_addr, has_heartbeats, types } = self;
        let request = request.uri(format!("{path}?{query}")).body(());
        let (head, ()) = request.unwrap_or_else(|error| panic!("this is no request: {error}")).into_parts();
        let kit = endpoint.0;
        kit.recorder.take_refusal();
        let limits =
            MemoryLimits::default().with_max_waiting(usize::MAX, usize::MAX).with_max_unread_bytes(MAX_UNREAD_BYTES);
        let connected = kit.run(async { kit.running.read().await.connect(head, peer_addr, limits).await }).await;
        let (refusal, is_limited) = kit.recorder.take_refusal();
        let (connection, client) = match connected {
            Ok((connection, client)) => (connection, Rc::new(client)),
            Err(response) => return Err(Refused { refusal, status: response.status(), body: response.into_body() }),
        };
        // A mount with `with_told_refusals` refuses a client by opening the connection and closing it at once.
        if let Some(close) = client.closed()
            && (refusal.is_some() || is_limited)
            && let Some(status) =
                close.code().value().checked_sub(STATUS_CODE_BASE).and_then(|status| status.try_into().ok())
        {
            return Err(Refused { refusal, status, body: Bytes::copy_from_slice(close.reason().as_bytes()) });
        }
        if has_heartbeats {
            kit.heartbeats.add(&client);
        }
        Ok(TestSocket::new(kit, connection, client, types))
    }
}

/// Shows neither params nor header fields, which may be tokens.
impl fmt::Debug for Connecting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connecting").field("path", &self.path).finish_non_exhaustive()
    }
}

impl IntoFuture for Connecting {
    type Output = Result<TestSocket, Refused>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output>>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.connect())
    }
}

/// The error returned when the server rejects a test client.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Refused {
    /// The error from [`Socket::connect`](crate::Socket::connect), or `None` if `connect` panicked or didn't run.
    pub refusal: Option<Refusal>,
    /// The HTTP status that the client sees.
    ///
    /// If the mount uses [`with_told_refusals`](crate::MountOptions::with_told_refusals), the close code is 4000 plus
    /// this status.
    pub status: StatusCode,
    /// The body of the response, or the reason in the Close frame if the mount has `with_told_refusals`.
    pub body: Bytes,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "refused with {}", self.status)?;
        match &self.refusal {
            Some(refusal) => write!(f, ": {refusal}"),
            None if self.body.is_empty() => Ok(()),
            None => write!(f, ": {}", self.body.escape_ascii()),
        }
    }
}

impl std::error::Error for Refused {}
