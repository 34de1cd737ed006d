//! An HTTP connection to one server that reconnects, for requests and WebSockets. A request goes to the next connection
//! only if it was not sent yet, or in the cases that [`Connection::request`] lists.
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

/// An HTTP connection to one server. After a loss it reconnects, and requests wait meanwhile. HTTP/1.1 carries one
/// request at a time, HTTP/2 many; both carry WebSockets.
///
/// Clones share the connection. It closes when the last clone is dropped: WebSockets send Close 1001, running requests
/// may finish, and HTTP/2 sends GOAWAY. Requests and WebSockets that are still open end after
/// [`close_timeout`](ConnectionOptions::with_close_timeout) without any transfer of data. So keep a clone as long as
/// you use a WebSocket of the connection.
///
/// Healthy servers end connections, too: they close an idle one, answer with `Connection: close`, or send GOAWAY. If a
/// request is waiting, the client then reconnects at once, and otherwise after the usual delay. It always waits if the
/// connection has ended in its first second without a response. [`Retry`] says which endings count as failures.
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
    /// Opens a connection to the server at `url`, such as `https://example.org:8443`. `wss` means `https`, `ws` means
    /// `http`, and a host without a scheme means `https`. Returns at once: a task connects and reports with [`Events`].
    ///
    /// # Errors
    /// The URL is invalid, or has a path. Pass the path with each request instead.
    ///
    /// # Panics
    /// Panics outside of a tokio runtime.
    pub fn open(url: &str, options: ConnectionOptions) -> Result<(Self, Events), InvalidOrigin> {
        let (origin, authorization) = parse_origin(url)?;
        let inner = Arc::new(ConnectionInner::new(origin, authorization, options));
        let (events, receiver) = broadcast::channel(MAX_EVENTS);
        tokio::spawn(ConnectionDriver::new(inner.clone(), events).run());
        Ok((Self { _owner: Arc::new(CloseOnDrop(inner.clone())), inner }, Events(receiver)))
    }

    /// Sends a request with its complete body when the connection is open. Returns an [`Exchange`], which receives the
    /// response piece by piece. The URI is usually a path. If it has a host, the request names that host, but still
    /// goes to this connection's server. The credentials of the connection's URL and the stored cookies are sent only
    /// if the request names the host and port of that URL. Cancel-safe: dropping the future cancels the request.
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
    /// The client adds `Content-Length`. If the request has this header, its value must be the length of the body.
    ///
    /// The request is sent again, within [`wait_timeout`](ConnectionOptions::wait_timeout), only in these cases:
    ///
    /// - Over HTTP/2, the server has said with GOAWAY or `REFUSED_STREAM` that it did not process it (RFC 9113 §8.7).
    /// - Over HTTP/1.1, the server has reset the TCP connection before any byte of a response, which it does when it
    ///   closes a connection without reading the request. This holds once, and only for GET, HEAD, OPTIONS and TRACE.
    ///
    /// # Errors
    /// The request was not sent.
    pub async fn request(&self, request: Request<impl Into<Bytes>>) -> Result<Exchange, RequestError> {
        let (parts, body) = request.into_parts();
        self.send(Request::from_parts(parts, ()), Upload::Whole(body.into()), None).await
    }

    /// The same as [`request`](Self::request), but you send the body with [`Exchange::send`] and end it with
    /// [`Exchange::finish`]. Only HTTP/2 sends such a request again, and only within the first MiB of its body.
    /// You can go on sending after the end of a response with a status from 200 to 299.
    /// The body needs no `Content-Length`, unless the server has answered with HTTP/1.0 on this connection.
    ///
    /// # Errors
    /// The request was not sent.
    pub async fn request_in_pieces(&self, request: Request<()>) -> Result<Exchange, RequestError> {
        let (upload, pieces) = Upload::in_pieces();
        self.send(request, upload, Some(pieces)).await
    }

    /// Sends a GET request for `path`, and returns the complete response.
    ///
    /// # Errors
    /// `path` does not start with `/`, or there was no complete response. A 4xx or 5xx status is not an error.
    pub async fn get(&self, path: &str) -> Result<Response<Bytes>, RequestError> {
        let request = Request::get(path).body(Bytes::new());
        let request = request.map_err(|error| RequestError::Invalid(error.to_string()))?;
        self.request(request).await?.response().await
    }

    /// Opens a WebSocket at `path` when the connection is open. Over HTTP/1.1 the WebSocket takes the whole connection,
    /// which reconnects afterwards; over HTTP/2 it takes one stream (RFC 8441). It ends with the connection.
    /// Cancel-safe: dropping the future cancels the request.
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
    /// The same as [`WebSocket::connect`], and [`ConnectError::Stream`] if the request could not be sent or `path`
    /// does not start with `/`.
    pub async fn websocket(&self, path: &str, options: &WebSocketOptions) -> Result<WebSocket, ConnectError> {
        self.inner.websocket(path, options).await
    }

    /// The same as [`websocket`](Self::websocket), but the WebSocket reopens after it was lost. After each reopening,
    /// the client calls `resume` with the new WebSocket and with how the previous one ended. No message is received
    /// before this call. Use it, for example, to tell the server where to continue. Unless the WebSocket must share
    /// this connection, use [`PersistentWebSocket`](crate::PersistentWebSocket), which can also renew a token.
    ///
    /// # Errors
    /// The same as [`websocket`](Self::websocket), for the first WebSocket.
    pub async fn keep_websocket(
        &self,
        path: &str,
        options: WebSocketOptions,
        resume: impl FnMut(&mut WebSocket, &WebSocketEnd) + Send + 'static,
    ) -> Result<ReconnectingWebSocket, ConnectError> {
        ReconnectingWebSocket::open(self.inner.clone(), path.to_owned(), options, Box::new(resume)).await
    }

    /// Opens a [`Tunnel`]: a byte stream through a proxy, or in another protocol.
    ///
    /// Over HTTP/1.1 `request` is a CONNECT (RFC 9110 §9.3.6) or has an `Upgrade` header, and the tunnel takes the
    /// whole connection. Over HTTP/2 `request` is a CONNECT, and the tunnel takes one stream. Cancel-safe: dropping the
    /// future cancels the request.
    ///
    /// To run another [`Connection`] through this tunnel, open the tunnel in its
    /// [connector](crate::DialOptions::with_connector).
    ///
    /// # Errors
    /// The same as [`websocket`](Self::websocket).
    pub async fn tunnel(&self, request: Request<()>) -> Result<Tunnel, ConnectError> {
        self.inner.tunnel(request).await
    }

    /// Sends a Ping of HTTP/2, and returns the round-trip time. `None` if the connection is not open, uses HTTP/1.1,
    /// which has no Ping, or is lost meanwhile. For WebSockets there is [`WebSocket::rtt`].
    pub async fn ping(&self) -> Option<Duration> {
        self.inner.link()?.ping().await
    }

    /// The current state of the connection.
    #[must_use]
    pub fn info(&self) -> ConnectionStatus {
        self.inner.info()
    }

    /// Closes the connection for all clones, as dropping the last of them does, and waits until it is closed.
    /// Cancel-safe: closing continues without the future.
    pub async fn close(&self) {
        self.inner.close();
        self.closed().await;
    }

    /// Waits until the connection is closed permanently. If it closed because no attempt to connect was left, returns
    /// the last error.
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
