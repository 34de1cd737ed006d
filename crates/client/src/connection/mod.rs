//! An HTTP connection to one server that carries requests and WebSockets, and reconnects automatically.
//!
//! Start with [`Connection`]. After a reconnect, the client sends only the requests that it hadn't sent yet, and those
//! that [`Connection::request`] says are safe to retry.
//!
//! # Coming from Gun
//!
//! | Gun | here |
//! |---|---|
//! | `gun:open/3`, `open_unix/2` | `Connection::open`, `DialOptions::with_unix_socket`; the scheme chooses TLS, not the port |
//! | `gun_up`, `gun_down`, `await_up` | `Event::Up`, `Event::Down`; requests wait for the connection |
//! | the owner, `set_owner` | anybody with a handle; clone or move it |
//! | `gun:get/2`, `request/5`, `data/4` | `request`, `request_in_pieces`, `Exchange::send` |
//! | `gun_inform`, `gun_response`, `gun_data`, `gun_trailers` | `Part` |
//! | `await/3`, `await_body/3`, `flush/1` | `recv`, `response` |
//! | `flow`, `update_flow/3` | call `recv` when you want more |
//! | `cancel/2`, `ping/1`, `info/1` | `cancel`, `ping`, `info` |
//! | `ws_upgrade/4`, `ws_send/3` | `websocket`, then `WebSocket::send` and `feed` |
//! | `connect/4`, `tunnel` | `with_proxy`, or `tunnel` |
//! | `event_handler`, `cookie_store` | `with_observer`, `with_cookies` |

mod cookies;
mod driver;
mod error;
mod event;
mod exchange;
mod framing;
mod head;
mod http1;
mod http1_body;
mod http2;
mod inner;
#[cfg(feature = "cookies")]
mod jar;
mod job;
mod link;
mod observed_stream;
mod options;
mod queue;
mod reconnecting;
mod socket;
mod tunnel;
mod upgrade;
mod upload;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use tokio::sync::broadcast;

pub use self::cookies::Cookies;
pub use self::error::{Lost, RequestError};
pub use self::event::{Event, Events, ObserverEvent, Protocol, StreamId};
pub use self::exchange::{Exchange, Part};
pub use self::inner::{ConnectionStatus, State};
#[cfg(feature = "cookies")]
pub use self::jar::CookieJar;
pub use self::options::{ConnectionOptions, Failure, Protocols, Retry};
pub use self::reconnecting::ReconnectingWebSocket;
pub use self::tunnel::Tunnel;

use self::driver::ConnectionDriver;
use self::event::MAX_EVENTS;
use self::framing::BodyFraming;
use self::head::{PendingHead, RequestKind, relative_path};
use self::inner::{ConnectionInner, DriverPhase};
use self::job::RequestTicket;
use self::upload::{PieceSender, Upload};
use crate::error::{ConnectError, Step};
pub use crate::uri::InvalidOrigin;
use crate::uri::parse_origin;
use crate::websocket::WebSocket;
use crate::websocket::end::WebSocketEnd;
use crate::websocket::options::WebSocketOptions;

/// An HTTP connection to one server that carries requests and WebSockets, and reconnects automatically.
///
/// ```no_run
/// use wingbeat_client::connection::{Connection, ConnectionOptions, Event};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let (connection, mut events) = Connection::open("https://example.org", ConnectionOptions::default())?;
/// let response = connection.get("/motd").await?;
/// println!("{}: {} bytes", response.status(), response.body().len());
/// while let Some(event) = events.recv().await {
///     if let Event::Down { reason, .. } = event {
///         println!("{reason}");
///     }
/// }
/// # Ok(())
/// # }
/// ```
///
/// The client has no connection pool and doesn't follow redirects.
///
/// | to | use |
/// |---|---|
/// | send a request | [`get`](Self::get) or [`request`](Self::request) |
/// | stream an upload or download | [`request_in_pieces`](Self::request_in_pieces), then `send`, `finish` and `recv` on the [`Exchange`] |
/// | open a WebSocket | [`websocket`](Self::websocket) |
/// | reopen a WebSocket whenever it is lost | [`keep_websocket`](Self::keep_websocket) |
/// | connect through HTTP or SOCKS5 proxies | [`ConnectionOptions::with_proxy`] |
/// | store cookies | [`ConnectionOptions::with_cookies`] |
///
/// # HTTP versions
/// Over HTTP/2, requests and WebSockets run concurrently (RFC 8441). Over HTTP/1.1, requests run one at a time, and a
/// WebSocket takes over the entire connection. While that WebSocket is open, requests fail with
/// [`RequestError::Taken`].
///
/// If a server doesn't accept WebSockets over HTTP/2, opening one fails with `InvalidRequest::NoExtendedConnect`. Use
/// [`Protocols::Http1`] for that server.
///
/// # Reconnecting
/// While the server is unreachable, the client retries with exponential backoff and logs the outage. It gives up on a
/// permanent error, such as an untrusted certificate. A request waits for the connection for up to
/// [`wait_timeout`](ConnectionOptions::wait_timeout), and then fails with the latest cause.
///
/// Healthy servers also end connections: they close idle ones, respond with `Connection: close`, or send GOAWAY. The
/// client then reconnects immediately if a request is waiting, and after the usual delay otherwise. It always waits if
/// the connection ended within its first second without a response. See [`Retry`] for which cases count as failures.
///
/// # Closing
/// Clones share the connection, which closes when the last clone is dropped. **Hold on to a clone while you use one of
/// the connection's WebSockets.**
///
/// When the connection closes, its WebSockets send a Close frame with code 1001, running requests may finish, and
/// HTTP/2 sends GOAWAY. Requests and WebSockets that are still open end once they have transferred no data for
/// [`close_timeout`](ConnectionOptions::with_close_timeout).
#[derive(Clone)]
pub struct Connection {
    inner: Arc<ConnectionInner>,
    _owner: Arc<CloseOnDrop>,
}

/// Closes the connection when the last handle is dropped.
struct CloseOnDrop(Arc<ConnectionInner>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Connection {
    /// Opens a connection to the server at `url`, such as `https://example.org:8443`.
    ///
    /// This function returns immediately. A background task connects and reports its progress through [`Events`].
    ///
    /// The `wss` scheme means `https`, and `ws` means `http`. A host without a scheme uses `https`.
    ///
    /// # Errors
    /// Returns an error if the URL is invalid, or has a path. Pass the path with each request instead.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    pub fn open(url: &str, options: ConnectionOptions) -> Result<(Self, Events), InvalidOrigin> {
        let (origin, authorization) = parse_origin(url)?;
        let inner = Arc::new(ConnectionInner::new(origin, authorization, options));
        let (events, receiver) = broadcast::channel(MAX_EVENTS);
        tokio::spawn(ConnectionDriver::new(inner.clone(), events).run());
        Ok((Self { _owner: Arc::new(CloseOnDrop(inner.clone())), inner }, Events(receiver)))
    }

    /// Sends a request with its complete body, once the connection is open. Returns an [`Exchange`] for reading the
    /// response.
    ///
    /// ```no_run
    /// use wingbeat_client::http::Request;
    ///
    /// # async fn example(connection: wingbeat_client::connection::Connection) -> Result<(), Box<dyn std::error::Error>> {
    /// let request = Request::post("/notes").body("buy milk")?;
    /// let response = connection.request(request).await?.response().await?;
    /// println!("{}", response.status());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The client adds the `Content-Length` header. If you set it yourself, it must match the length of the body.
    ///
    /// The URI is usually a path that starts with `/`. If it includes a host, the request names that host but still
    /// goes to this connection's server. Stored cookies and the credentials in the connection's URL are sent only if
    /// the request names the host and port of that URL.
    ///
    /// This method is cancel-safe: dropping the future cancels the request.
    ///
    /// # Retries
    /// Retrying a request isn't always safe: it could place the same order twice, for example. The client retries only
    /// within [`wait_timeout`](ConnectionOptions::wait_timeout), and only in these cases:
    ///
    /// - Over HTTP/2, a GOAWAY or `REFUSED_STREAM` shows that the server didn't process the request (RFC 9113 §8.7).
    /// - Over HTTP/1.1, the server resets the TCP connection before the response begins, as it does when it closes a
    ///   connection without reading the request. The client retries only once, and only GET, HEAD, OPTIONS and TRACE
    ///   requests.
    ///
    /// Any other interrupted request fails with [`RequestError::Lost`] or [`RequestError::Reset`], and your code
    /// decides whether to retry. For example, a POST over HTTP/1.1 can fail this way when nginx reloads.
    ///
    /// # Errors
    /// Returns an error if the request was not sent.
    pub async fn request(&self, request: Request<impl Into<Bytes>>) -> Result<Exchange, RequestError> {
        let (parts, body) = request.into_parts();
        self.send(Request::from_parts(parts, ()), Upload::Whole(body.into()), None).await
    }

    /// Like [`request`](Self::request), but lets you stream the body with [`Exchange::send`] and end it with
    /// [`Exchange::finish`].
    ///
    /// You can keep sending after a response with a 2xx status has ended. The body needs no `Content-Length`, unless
    /// the server has responded with HTTP/1.0 on this connection.
    ///
    /// The client retries a streamed request only over HTTP/2, and only within the first MiB of its body.
    ///
    /// # Errors
    /// Returns an error if the request was not sent.
    pub async fn request_in_pieces(&self, request: Request<()>) -> Result<Exchange, RequestError> {
        let (upload, pieces) = Upload::in_pieces();
        self.send(request, upload, Some(pieces)).await
    }

    /// Sends a GET request for `path`, and returns the complete response.
    ///
    /// # Errors
    /// Returns an error if `path` does not start with `/`, or there was no complete response. A 4xx or 5xx status is
    /// not an error.
    pub async fn get(&self, path: &str) -> Result<Response<Bytes>, RequestError> {
        let request = Request::get(path).body(Bytes::new());
        let request = request.map_err(|error| RequestError::Invalid(error.to_string()))?;
        self.request(request).await?.response().await
    }

    /// Opens a WebSocket at `path`, once the connection is open.
    ///
    /// Over HTTP/1.1, the WebSocket takes over the entire connection, which reconnects after the WebSocket closes. Over
    /// HTTP/2, it uses one stream (RFC 8441). The WebSocket ends when the connection does.
    ///
    /// This method is cancel-safe: dropping the future cancels the request.
    ///
    /// ```no_run
    /// use wingbeat_client::connection::{Connection, ConnectionOptions};
    /// use wingbeat_client::{Message, WebSocketOptions};
    ///
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let (connection, _events) = Connection::open("https://example.org", ConnectionOptions::default())?;
    /// let mut socket = connection.websocket("/chat", &WebSocketOptions::default()).await?;
    /// socket.send(Message::Text("hello")).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`WebSocket::connect`], and [`ConnectError::Stream`] if the request could not be sent
    /// or `path` does not start with `/`.
    pub async fn websocket(&self, path: &str, options: &WebSocketOptions) -> Result<WebSocket, ConnectError> {
        self.inner.websocket(path, options).await
    }

    /// Like [`websocket`](Self::websocket), but reopens the WebSocket whenever it is lost.
    ///
    /// Each time it reopens, the client calls `resume` with the new WebSocket and the reason the previous one ended,
    /// before it receives any message. Use `resume` to tell the server where to continue, for example.
    ///
    /// Unless the WebSocket must share this connection, prefer [`PersistentWebSocket`](crate::PersistentWebSocket),
    /// which can also renew a token.
    ///
    /// # Errors
    /// Returns the same errors as [`websocket`](Self::websocket), for the first WebSocket.
    pub async fn keep_websocket(
        &self,
        path: &str,
        options: WebSocketOptions,
        resume: impl FnMut(&mut WebSocket, &WebSocketEnd) + Send + 'static,
    ) -> Result<ReconnectingWebSocket, ConnectError> {
        ReconnectingWebSocket::open(self.inner.clone(), path.to_owned(), options, Box::new(resume)).await
    }

    /// Opens a [`Tunnel`]: a byte stream through a proxy, or in a protocol other than HTTP.
    ///
    /// Over HTTP/1.1 `request` is a CONNECT (RFC 9110 §9.3.6) or has an `Upgrade` header, and the tunnel takes the
    /// whole connection. Over HTTP/2 `request` is a CONNECT, and the tunnel takes one stream. This method is
    /// cancel-safe: dropping the future cancels the request.
    ///
    /// To run another [`Connection`] through this tunnel, open the tunnel in its
    /// [connector](crate::DialOptions::with_connector).
    ///
    /// # Errors
    /// Returns the same errors as [`websocket`](Self::websocket).
    pub async fn tunnel(&self, request: Request<()>) -> Result<Tunnel, ConnectError> {
        self.inner.tunnel(request).await
    }

    /// Sends an HTTP/2 Ping and returns the round-trip time.
    ///
    /// Returns `None` if the connection isn't open, is lost before the response, or uses HTTP/1.1, which has no Pings.
    /// For a WebSocket, use [`WebSocket::rtt`].
    pub async fn ping(&self) -> Option<Duration> {
        self.inner.link()?.ping().await
    }

    /// Returns the current state of the connection.
    #[must_use]
    pub fn info(&self) -> ConnectionStatus {
        self.inner.info()
    }

    /// Closes the connection for all clones, as dropping the last of them does, and waits until it is closed. This
    /// method is cancel-safe: the connection closes even if you drop the future.
    pub async fn close(&self) {
        self.inner.close();
        self.closed().await;
    }

    /// Waits until the connection is closed permanently. If it closed because the client gave up on reconnecting,
    /// returns the last error.
    pub async fn closed(&self) -> Option<Arc<ConnectError>> {
        let mut phase = self.inner.phase.subscribe();
        let over = phase.wait_for(|phase| matches!(phase, DriverPhase::Over(_))).await;
        match over.as_deref() {
            Ok(DriverPhase::Over(error)) => error.clone(),
            _ => None,
        }
    }

    /// Waits for the end of a running DNS lookup, so that the caller can start a timeout after it.
    pub(crate) async fn wait_for_lookup(&self) {
        let mut phase = self.inner.phase.subscribe();
        // This cannot fail: `self` keeps the sender.
        let _ = phase.wait_for(|phase| !matches!(phase, DriverPhase::Step(Step::Lookup))).await;
    }

    async fn send(
        &self,
        request: Request<()>,
        upload: Upload,
        pieces: Option<PieceSender>,
    ) -> Result<Exchange, RequestError> {
        let uri = request.uri();
        if uri.scheme().is_none() && uri.authority().is_some() && request.method() != http::Method::CONNECT {
            return Err(relative_path());
        }
        let framing = BodyFraming::new(request.headers(), &upload)?;
        let ticket = RequestTicket::submit(&self.inner, PendingHead { request, kind: RequestKind::Request }, upload);
        ticket.sent().await?;
        Ok(Exchange::new(ticket, pieces, framing))
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origin = &self.inner.origin;
        f.debug_struct("Connection").field("host", &origin.host_header()).field("info", &self.info()).finish()
    }
}
