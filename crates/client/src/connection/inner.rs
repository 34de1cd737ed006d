//! The state that a connection's handles, streams and background task share: its phase, the queue of waiting requests,
//! and the list of open streams. Streams that were lost stay in the list until the connection reports them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use http::header::COOKIE;
use http::uri::Scheme;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wingbeat_websocket::handshake::WebSocketUri;

use super::cookies::CookieKeeper;
use super::error::RequestError;
use super::event::{ObserverEvent, Protocol, StreamId};
use super::http1::Http1;
use super::http2::Http2;
use super::options::{ConnectionOptions, Observer};
use super::transfers::Transfers;
use crate::error::{ConnectError, Step};
use crate::grace::{Grace, deadline_after};
use crate::headers::add_default_headers;
use crate::uri::take_credentials;

pub(super) struct ConnectionInner {
    pub(super) origin: WebSocketUri,
    /// The `Authorization` header for user and password in the URL.
    pub(super) authorization: Option<HeaderValue>,
    pub(super) options: ConnectionOptions,
    pub(super) phase: watch::Sender<Phase>,
    /// Cancelled when the application closes the connection or drops the last handle.
    pub(super) closing: CancellationToken,
    waiting: Semaphore,
    streams: AtomicU64,
}

/// The state of the connection.
#[derive(Clone)]
pub(super) enum Phase {
    /// Connecting; this is the current step.
    Step(Step),
    /// Waiting for the next attempt.
    Waiting,
    Up(Arc<OpenConnection>),
    /// Closed by the application; running requests may finish.
    Closing,
    /// Closed permanently, with the last error if no attempt was left.
    Over(Option<Arc<ConnectError>>),
}

/// An open HTTP connection to the server.
pub(super) struct OpenConnection {
    pub(super) peer_addr: Option<SocketAddr>,
    pub(super) streams: Arc<Streams>,
    pub(super) sender: HttpSender,
}

pub(super) enum HttpSender {
    Http1(Http1),
    Http2(Http2),
}

impl OpenConnection {
    pub(super) const fn protocol(&self) -> Protocol {
        match self.sender {
            HttpSender::Http1(_) => Protocol::Http1,
            HttpSender::Http2(_) => Protocol::Http2,
        }
    }
}

/// A request was not sent.
pub(super) enum NotSent<R> {
    /// The connection accepts no new requests. The unsent request can go to the next connection.
    Gone(R),
    Error(RequestError),
}

impl<R> NotSent<R> {
    /// Converts the unsent request.
    pub(super) fn map<T>(self, convert: impl FnOnce(R) -> T) -> NotSent<T> {
        match self {
            Self::Gone(request) => NotSent::Gone(convert(request)),
            Self::Error(error) => NotSent::Error(error),
        }
    }
}

impl ConnectionInner {
    pub(super) fn new(origin: WebSocketUri, authorization: Option<HeaderValue>, options: ConnectionOptions) -> Self {
        let waiting = Semaphore::new(options.max_waiting_requests.min(Semaphore::MAX_PERMITS));
        let (phase, closing) = (watch::Sender::new(Phase::Step(Step::Lookup)), CancellationToken::new());
        Self { origin, authorization, options, phase, closing, waiting, streams: AtomicU64::new(0) }
    }

    pub(super) fn notify(&self, event: &ObserverEvent<'_>) {
        if let Some(observer) = &self.options.observer {
            observer.notify(event);
        }
    }

    pub(super) fn handle_step(&self, step: Step) {
        tracing::debug!(host = self.origin.host(), port = self.origin.port(), ?step, "connecting");
        self.phase.send_replace(Phase::Step(step));
        self.notify(&ObserverEvent::Step(step));
    }

    /// Registers a new stream on `connection` for a request to `path`.
    pub(super) fn open(
        &self,
        connection: &OpenConnection,
        permit: Option<OwnedSemaphorePermit>,
        path: &str,
    ) -> OpenStream {
        let id = StreamId(self.streams.fetch_add(1, Relaxed) + 1);
        connection.streams.lock().insert(id, false);
        let cookies = self.options.cookies.clone().zip(self.url(path));
        OpenStream { id, streams: connection.streams.clone(), cookies, _permit: permit }
    }

    fn url(&self, path: &str) -> Option<Uri> {
        let scheme = if self.origin.is_secure() { Scheme::HTTPS } else { Scheme::HTTP };
        Uri::builder().scheme(scheme).authority(self.origin.host_header()).path_and_query(path).build().ok()
    }

    /// Adds the stored cookies, unless the application has set the header.
    pub(super) fn add_cookies(&self, path: &str, headers: &mut HeaderMap) {
        if let Some(CookieKeeper(cookies)) = &self.options.cookies
            && !headers.contains_key(COOKIE)
            && let Some(cookies) = self.url(path).and_then(|url| cookies.cookies(&url))
        {
            headers.insert(COOKIE, cookies);
        }
    }

    /// Adds the default headers, and returns the host of the URI, if it has one. User and password in the URI become an
    /// `Authorization` header: they must not be sent as part of the URI (RFC 9112 §3.2, RFC 9113 §8.3.1).
    pub(super) fn add_default_headers(&self, request: &mut Request<()>) -> Option<String> {
        let Some(authority) = request.uri().authority() else {
            add_default_headers(request.headers_mut(), self.authorization.as_ref());
            return None;
        };
        let url = format!("http://{authority}");
        let (url, authorization) = take_credentials(&url);
        let host = url["http://".len()..].to_owned();
        let authorization =
            authorization.or_else(|| self.authorization.clone().filter(|_| host == self.origin.host_header()));
        add_default_headers(request.headers_mut(), authorization.as_ref());
        Some(host)
    }

    /// Takes a place in the queue for the connection.
    ///
    /// # Errors
    /// The queue is full.
    pub(super) fn queue(&self) -> Result<QueuedRequest<'_>, RequestError> {
        let place = self.waiting.try_acquire();
        let place = place.map_err(|_| RequestError::TooManyWaiting(self.options.max_waiting_requests))?;
        let deadline = deadline_after(Instant::now(), self.options.wait_timeout);
        Ok(QueuedRequest {
            inner: self,
            phase: self.phase.subscribe(),
            deadline,
            grace: Grace::default(),
            tried: None,
            _place: place,
        })
    }
}

/// A request that waits for the connection or for a free stream.
pub(super) struct QueuedRequest<'a> {
    inner: &'a ConnectionInner,
    phase: watch::Receiver<Phase>,
    deadline: Instant,
    grace: Grace,
    /// The connection that `connection()` returned last, and that did not accept the request.
    tried: Option<Weak<OpenConnection>>,
    _place: SemaphorePermit<'a>,
}

impl QueuedRequest<'_> {
    /// Waits for an open connection. A second call waits for the next connection, because the first one did not accept
    /// the request. Cancel-safe.
    pub(super) async fn connection(&mut self) -> Result<Arc<OpenConnection>, RequestError> {
        let tried = self.tried.take();
        let is_next = |phase: &Phase| match phase {
            Phase::Up(connection) => {
                tried.as_ref().is_none_or(|tried| !std::ptr::eq(tried.as_ptr(), Arc::as_ptr(connection)))
            }
            Phase::Closing | Phase::Over(_) => true,
            Phase::Step(_) | Phase::Waiting => false,
        };
        let limit = self.inner.options.wait_timeout;
        let phase = self.grace.timeout_at(self.deadline, self.phase.wait_for(is_next)).await;
        match phase.map_err(|_| RequestError::NotUp(limit))?.as_deref() {
            Ok(Phase::Up(connection)) => {
                self.tried = Some(Arc::downgrade(connection));
                Ok(connection.clone())
            }
            Ok(Phase::Over(error)) => Err(RequestError::Over(error.clone())),
            _ => Err(RequestError::Over(None)),
        }
    }

    /// Runs `work`. Fails when the wait timeout is over or the connection is closed.
    pub(super) async fn within<T>(&mut self, work: impl Future<Output = T>) -> Result<T, RequestError> {
        let limit = self.inner.options.wait_timeout;
        let work = self.inner.closing.run_until_cancelled(work);
        let done = self.grace.timeout_at(self.deadline, work).await;
        done.map_err(|_| RequestError::NotUp(limit))?.ok_or(RequestError::Over(None))
    }

    /// Runs `work`. Fails when the connection is closed.
    pub(super) async fn until_closing<T>(&self, work: impl Future<Output = T>) -> Result<T, RequestError> {
        tokio::select! {
            done = work => Ok(done),
            () = self.inner.closing.cancelled() => Err(RequestError::Over(None)),
        }
    }
}

/// The requests and WebSockets on one connection.
pub(super) struct Streams {
    /// The value is `true` if the stream ended because of the connection. It then stays in the map until the connection
    /// reports its loss.
    streams: Mutex<BTreeMap<StreamId, bool>>,
    /// Whether the server has sent a response.
    has_response: AtomicBool,
    /// Whether a request was cancelled over HTTP/1.1, which closes the connection.
    is_cancelled: AtomicBool,
    pub(super) observer: Option<Observer>,
    pub(super) transfers: Arc<Transfers>,
}

impl Streams {
    pub(super) fn new(observer: Option<Observer>, transfers: Arc<Transfers>) -> Arc<Self> {
        Arc::new(Self {
            streams: Mutex::default(),
            has_response: AtomicBool::default(),
            is_cancelled: AtomicBool::default(),
            observer,
            transfers,
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<StreamId, bool>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn count(&self) -> usize {
        self.lock().len()
    }

    /// Takes the streams that end with the connection.
    pub(super) fn take_killed(&self) -> Vec<StreamId> {
        std::mem::take(&mut *self.lock()).into_keys().collect()
    }

    fn handle_response_head(&self) {
        self.has_response.store(true, Relaxed);
        // The connection still works, so earlier cancellations have not closed it.
        self.is_cancelled.store(false, Relaxed);
    }

    pub(super) fn handle_cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Relaxed)
    }

    pub(super) fn has_response(&self) -> bool {
        self.has_response.load(Relaxed)
    }
}

/// A stream in the list of its connection, until it is dropped.
pub(super) struct OpenStream {
    pub(super) id: StreamId,
    pub(super) streams: Arc<Streams>,
    cookies: Option<(CookieKeeper, Uri)>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl OpenStream {
    /// Call this when the head of a response or interim response has arrived.
    pub(super) fn handle_response_head(&self, response: &Response<()>) {
        if !response.status().is_informational() || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            self.streams.handle_response_head();
        }
        if let Some((CookieKeeper(cookies), url)) = &self.cookies {
            cookies.handle_response(url, response.headers());
        }
        self.notify(&ObserverEvent::Response(self.id, response));
    }

    /// Call this when the stream ends because the connection was lost. The stream may notice the loss before the
    /// connection does, so this is recorded for the connection's report.
    pub(super) fn handle_lost(&self) {
        if let Some(is_lost) = self.streams.lock().get_mut(&self.id) {
            *is_lost = true;
        }
    }

    pub(super) fn notify(&self, event: &ObserverEvent<'_>) {
        if let Some(observer) = &self.streams.observer {
            observer.notify(event);
        }
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut streams = self.streams.lock();
        if streams.get(&self.id) == Some(&false) {
            streams.remove(&self.id);
        }
        drop(streams);
        self.notify(&ObserverEvent::End(self.id));
    }
}

/// The state of a connection, from [`Connection::info`](super::Connection::info).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConnectionStatus {
    /// Whether the connection is open.
    pub state: State,
    /// The version of HTTP; `None` while there is no open connection.
    pub protocol: Option<Protocol>,
    /// The address of the server or of the first proxy; `None` for a Unix socket, or without an open connection.
    pub peer_addr: Option<SocketAddr>,
    /// The proxies, the nearest first, as `host:port`.
    pub proxies: Vec<String>,
    /// Whether the server supports WebSockets over HTTP/2 (RFC 8441 §3); `None` while that is unknown.
    pub takes_websockets: Option<bool>,
    /// The number of running requests and WebSockets.
    pub streams: usize,
    /// The round-trip time of the latest Ping over HTTP/2.
    pub rtt: Option<Duration>,
}

/// The old name of [`ConnectionStatus`].
#[deprecated(note = "renamed to `ConnectionStatus`")]
pub type Info = ConnectionStatus;

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// The connection is being opened; this is the current step.
    Connecting(Step),
    /// The connection was lost or an attempt failed. The next attempt follows after a delay.
    Waiting,
    /// The connection is open.
    Up,
    /// The HTTP/1.1 connection has become a WebSocket or a [`Tunnel`](super::Tunnel), and cannot carry other requests.
    Taken,
    /// The application has closed the connection; running requests may finish.
    Closing,
    /// The connection is closed permanently.
    Over,
}

impl ConnectionInner {
    pub(super) fn info(&self) -> ConnectionStatus {
        let phase = self.phase.borrow();
        let proxies = self.options.dial.proxies.iter().map(|proxy| format!("{}:{}", proxy.host(), proxy.port()));
        let mut info = ConnectionStatus {
            state: State::Up,
            protocol: None,
            peer_addr: None,
            proxies: proxies.collect(),
            takes_websockets: None,
            streams: 0,
            rtt: None,
        };
        info.state = match &*phase {
            Phase::Step(step) => State::Connecting(*step),
            Phase::Waiting => State::Waiting,
            Phase::Closing => State::Closing,
            Phase::Over(_) => State::Over,
            Phase::Up(connection) => {
                info.protocol = Some(connection.protocol());
                info.peer_addr = connection.peer_addr;
                info.streams = connection.streams.count();
                match &connection.sender {
                    HttpSender::Http1(http1) if http1.is_taken() => State::Taken,
                    HttpSender::Http1(_) => State::Up,
                    HttpSender::Http2(http2) => {
                        (info.rtt, info.takes_websockets) = (http2.rtt(), http2.websockets());
                        State::Up
                    }
                }
            }
        };
        info
    }
}
