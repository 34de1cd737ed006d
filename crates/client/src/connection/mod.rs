//! An HTTP connection to one server that reconnects, for requests and WebSockets. A request that was not sent yet goes
//! to the next connection; one that the server may have received is never repeated.
//!
//! # Coming from Gun
//!
//! | Gun | here |
//! |---|---|
//! | `gun:open/3`, `open_unix/2` | `Connection::open`, `open_unix`; the scheme chooses TLS, not the port |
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

mod close_timeout;
mod cookies;
mod driver;
mod error;
mod event;
mod exchange;
mod http1;
mod http2;
mod inner;
#[cfg(feature = "cookies")]
mod jar;
mod observed_stream;
mod options;
mod reconnecting;
mod transfers;
mod tunnel;
mod upgrade;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HOST};
use http::uri::Scheme;
use http::{HeaderValue, Method, Request, Response, Uri, Version};
use tokio::sync::{broadcast, mpsc};

pub use self::cookies::{CookieKeeper, Cookies};
pub use self::error::{Lost, RequestError};
// The old name, as a re-export: programs could not import enum variants through a deprecated alias.
pub use self::event::ObserverEvent as Moment;
pub use self::event::{Event, Events, ObserverEvent, Protocol, StreamId};
pub use self::exchange::{Exchange, Part};
#[expect(deprecated, reason = "the old name stays")]
pub use self::inner::Info;
pub use self::inner::{ConnectionStatus, State};
#[cfg(feature = "cookies")]
pub use self::jar::CookieJar;
pub use self::options::{ConnectionOptions, Failure, Observer, Protocols, Retry};
#[expect(deprecated, reason = "the old name stays")]
pub use self::reconnecting::KeptWebSocket;
pub use self::reconnecting::ReconnectingWebSocket;
pub use self::tunnel::Tunnel;

use self::driver::Driver;
use self::event::MAX_EVENTS;
use self::exchange::ExchangeStream;
use self::http1::RequestBody;
use self::http2::Http2Stream;
use self::inner::{ConnectionInner, HttpSender, NotSent, OpenConnection, Phase};
use crate::error::{ConnectError, WebSocketEnd};
pub use crate::uri::InvalidOrigin;
use crate::uri::parse_origin;
use crate::websocket::WebSocket;
use crate::websocket::options::WebSocketOptions;

/// The number of body pieces that may wait for the socket over HTTP/1.1.
const MAX_WAITING_PIECES: usize = 4;

/// An HTTP connection to one server. After a loss it reconnects, and requests wait meanwhile. HTTP/1.1 carries one
/// request at a time, HTTP/2 many; both carry WebSockets.
///
/// Clones share the connection. It closes when the last clone is dropped: WebSockets send Close 1001, running requests
/// may finish, and HTTP/2 sends GOAWAY. Requests and WebSockets that are still open end after
/// [`close_timeout`](ConnectionOptions::close_timeout) without any transfer of data. So keep a clone as long as you use
/// a WebSocket of the connection.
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
    _owner: Arc<Owner>,
}

/// Opens a connection to the server at `url` with the default options and without events; [`Connection::open`] has
/// both.
///
/// # Errors
/// The same as [`Connection::open`].
///
/// # Panics
/// Panics outside of a tokio runtime.
pub fn connect(url: &str) -> Result<Connection, InvalidOrigin> {
    Ok(Connection::open(url, ConnectionOptions::default())?.0)
}

/// Closes the connection when the last handle is dropped.
struct Owner(Arc<ConnectionInner>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.closing.cancel();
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
        tokio::spawn(Driver::new(inner.clone(), events).run());
        Ok((Self { _owner: Arc::new(Owner(inner.clone())), inner }, Events(receiver)))
    }

    /// Opens a connection to the Unix socket at `path`, without TLS. Requests have the host `localhost`.
    ///
    /// # Panics
    /// Panics outside of a tokio runtime.
    pub fn open_unix(path: impl Into<PathBuf>, options: ConnectionOptions) -> (Self, Events) {
        let dial = options.dial.clone().with_unix_socket(path);
        Self::open("http://localhost", options.with_dial(dial)).expect("it names a server")
    }

    /// Sends a request with its complete body when the connection is open. Returns an [`Exchange`], which receives the
    /// response piece by piece. The URI is a path, or has an authority that replaces the host of the connection in the
    /// request. Cancel-safe: dropping the future cancels the request.
    ///
    /// # Errors
    /// The request was not sent.
    pub async fn request(&self, request: Request<impl Into<Bytes>>) -> Result<Exchange, RequestError> {
        let (parts, body) = request.into_parts();
        self.send(Request::from_parts(parts, ()), Some(body.into())).await
    }

    /// The same as [`request`](Self::request), but you send the body with [`Exchange::send`] and end it with
    /// [`Exchange::finish`].
    ///
    /// # Errors
    /// The request was not sent.
    pub async fn request_in_pieces(&self, request: Request<()>) -> Result<Exchange, RequestError> {
        self.send(request, None).await
    }

    /// Sends a GET request for `path`, and returns the complete response.
    ///
    /// # Errors
    /// There was no complete response. A 4xx or 5xx status is not an error.
    pub async fn get(&self, path: &str) -> Result<Response<Bytes>, RequestError> {
        let request = Request::get(path).body(Bytes::new());
        let request = request.map_err(|error| RequestError::Invalid(error.to_string()))?;
        self.request(request).await?.response().await
    }

    /// Opens a WebSocket at `path` when the connection is open. Over HTTP/1.1 the WebSocket takes the whole connection,
    /// which reconnects afterwards; over HTTP/2 it takes one stream (RFC 8441). It ends with the connection.
    /// Cancel-safe: dropping the future cancels the request.
    ///
    /// # Errors
    /// The same as [`WebSocket::connect`], and [`ConnectError::Stream`] if the request could not be sent.
    pub async fn websocket(&self, path: &str, options: &WebSocketOptions) -> Result<WebSocket, ConnectError> {
        self.inner.websocket(path, options).await
    }

    /// The same as [`websocket`](Self::websocket), but the WebSocket reopens after it was lost. After each reopening,
    /// `resume` gets the new WebSocket, before any message is received on it, and the end of the previous one. Use it,
    /// for example, to tell the server where to continue.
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
        let connection = match &*self.inner.phase.borrow() {
            Phase::Up(connection) => connection.clone(),
            _ => return None,
        };
        match &connection.sender {
            HttpSender::Http1(_) => None,
            HttpSender::Http2(http2) => http2.ping().await,
        }
    }

    /// The current state of the connection.
    #[must_use]
    pub fn info(&self) -> ConnectionStatus {
        self.inner.info()
    }

    /// Closes the connection for all clones, as dropping the last of them does, and waits until it is closed.
    /// Cancel-safe: closing continues without the future.
    pub async fn close(&self) {
        self.inner.closing.cancel();
        self.closed().await;
    }

    /// Waits until the connection is closed permanently. If it closed because no attempt to connect was left, returns
    /// the last error.
    pub async fn closed(&self) -> Option<Arc<ConnectError>> {
        let mut phase = self.inner.phase.subscribe();
        let over = phase.wait_for(|phase| matches!(phase, Phase::Over(_))).await;
        match over.as_deref() {
            Ok(Phase::Over(error)) => error.clone(),
            _ => None,
        }
    }

    async fn send(&self, mut request: Request<()>, body: Option<Bytes>) -> Result<Exchange, RequestError> {
        let mut queued = self.inner.queue()?;
        loop {
            let connection = queued.connection().await?;
            match queued.within(self.begin(&connection, request, body.clone())).await? {
                Ok(exchange) => return Ok(exchange),
                Err(NotSent::Error(error)) => return Err(error),
                Err(NotSent::Gone(unsent)) => request = unsent,
            }
        }
    }

    async fn begin(
        &self,
        connection: &OpenConnection,
        request: Request<()>,
        body: Option<Bytes>,
    ) -> Result<Exchange, NotSent<Request<()>>> {
        let inner = &self.inner;
        let completed =
            self.complete_request(&request, connection.protocol(), body.as_ref()).map_err(NotSent::Error)?;
        let observed = inner.options.observer.is_some().then(|| completed.clone());
        let path = inner.options.cookies.is_some().then(|| completed.uri().path().to_owned());
        let (sender, permit) = match &connection.sender {
            HttpSender::Http1(http1) => {
                let (pieces, body) = match body {
                    Some(body) => (None, RequestBody::Whole(body)),
                    None => {
                        let (pieces, body) = mpsc::channel(MAX_WAITING_PIECES);
                        (Some(pieces), RequestBody::Pieces(body))
                    }
                };
                let sent = http1.send(completed.map(|()| body)).await;
                let stream = sent.map_err(|not_sent| not_sent.map(|_| request))?;
                (ExchangeStream::Http1(stream, pieces), None)
            }
            HttpSender::Http2(http2) => {
                let is_whole = body.as_ref().is_some_and(Bytes::is_empty);
                let sent = http2.send(completed, is_whole).await;
                let (response, output, permit) = sent.map_err(|not_sent| not_sent.map(|_| request))?;
                let mut stream = Http2Stream::new(response, output);
                if let Some(body) = body.filter(|body| !body.is_empty()) {
                    stream.finish(body, None).map_err(NotSent::Error)?;
                }
                (ExchangeStream::Http2(stream), Some(permit))
            }
        };
        let stream = inner.open(connection, permit, path.as_deref().unwrap_or("/"));
        if let Some(request) = &observed {
            stream.notify(&ObserverEvent::Request(stream.id, request));
        }
        Ok(Exchange::new(sender, stream, &inner.options))
    }

    /// Adds to a request what the server expects: cookies, default headers, and host and URI in the form of the
    /// protocol.
    fn complete_request(
        &self,
        request: &Request<()>,
        protocol: Protocol,
        body: Option<&Bytes>,
    ) -> Result<Request<()>, RequestError> {
        let origin = &self.inner.origin;
        let mut request = request.clone();
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str()).to_owned();
        self.inner.add_cookies(&path, request.headers_mut());
        let authority = self.inner.add_default_headers(&mut request);
        let invalid = |error: http::Error| RequestError::Invalid(error.to_string());
        match protocol {
            Protocol::Http1 => {
                let host = authority.unwrap_or_else(|| origin.host_header());
                let host = HeaderValue::try_from(host).map_err(|error| invalid(error.into()))?;
                request.headers_mut().entry(HOST).or_insert(host);
                *request.uri_mut() = Uri::try_from(path).map_err(|error| invalid(error.into()))?;
                *request.version_mut() = Version::HTTP_11;
            }
            Protocol::Http2 => {
                let host = request.headers_mut().remove(HOST).and_then(|host| host.to_str().ok().map(str::to_owned));
                let host = authority.or(host).unwrap_or_else(|| origin.host_header());
                let scheme = if origin.is_secure() { Scheme::HTTPS } else { Scheme::HTTP };
                let uri = Uri::builder().scheme(scheme).authority(host).path_and_query(path);
                *request.uri_mut() = uri.build().map_err(invalid)?;
                *request.version_mut() = Version::HTTP_2;
                // Over HTTP/1.1 hyper adds this header.
                let has_length = |body: &&Bytes| !body.is_empty() || *request.method() == Method::POST;
                if let Some(body) = body.filter(has_length) {
                    let length = HeaderValue::from(body.len());
                    request.headers_mut().insert(CONTENT_LENGTH, length);
                }
            }
        }
        Ok(request)
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origin = &self.inner.origin;
        f.debug_struct("Connection").field("host", &origin.host_header()).field("info", &self.info()).finish()
    }
}
