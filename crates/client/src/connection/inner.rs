//! The data that the handles of a `Connection` share with its tasks: whether it is connecting, open or closed, and the
//! queue of waiting requests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use http::HeaderValue;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use wingbeat_websocket::handshake::WebSocketUri;

use super::error::RequestError;
use super::event::{ObserverEvent, Protocol, StreamId};
use super::link::HttpLink;
use super::options::ConnectionOptions;
use super::queue::WaitingRequests;
use crate::error::{ConnectError, Step};

pub(super) struct ConnectionInner {
    pub(super) origin: WebSocketUri,
    /// The `Authorization` header for user and password in the URL.
    pub(super) authorization: Option<HeaderValue>,
    pub(super) options: ConnectionOptions,
    pub(super) phase: watch::Sender<DriverPhase>,
    /// Cancelled when the application closes the connection or drops the last handle.
    pub(super) closing: CancellationToken,
    pub(super) queue: WaitingRequests,
    /// The latest failure since a connection was last opened.
    outage: Mutex<Option<Arc<ConnectError>>>,
    last_id: AtomicU64,
}

/// The state of the connection.
#[derive(Clone)]
pub(super) enum DriverPhase {
    /// The client is connecting, and has reached this step, such as the DNS lookup or the TLS handshake.
    Step(Step),
    /// The client waits for its next attempt to connect.
    Waiting,
    Up(Arc<HttpLink>),
    /// Closed by the application; running requests may finish.
    Closing,
    /// Closed permanently, with the last error if no attempt was left.
    Over(Option<Arc<ConnectError>>),
}

impl ConnectionInner {
    pub(super) fn new(origin: WebSocketUri, authorization: Option<HeaderValue>, options: ConnectionOptions) -> Self {
        let phase = watch::Sender::new(DriverPhase::Step(Step::Lookup));
        let closing = CancellationToken::new();
        Self {
            origin,
            authorization,
            options,
            phase,
            closing,
            queue: WaitingRequests::default(),
            outage: Mutex::new(None),
            last_id: AtomicU64::new(0),
        }
    }

    pub(super) fn notify(&self, event: &ObserverEvent<'_>) {
        if let Some(observer) = &self.options.observer {
            observer.notify(event);
        }
    }

    pub(super) fn handle_step(&self, step: Step) {
        tracing::debug!(host = self.origin.host(), port = self.origin.port(), ?step, "connecting");
        self.phase.send_replace(DriverPhase::Step(step));
        self.notify(&ObserverEvent::Step(step));
    }

    pub(super) fn outage(&self) -> Option<Arc<ConnectError>> {
        self.outage.lock().clone()
    }

    pub(super) fn set_outage(&self, cause: Option<Arc<ConnectError>>) {
        *self.outage.lock() = cause;
    }

    pub(super) fn next_id(&self) -> StreamId {
        StreamId(self.last_id.fetch_add(1, Relaxed) + 1)
    }

    pub(super) fn link(&self) -> Option<Arc<HttpLink>> {
        if let DriverPhase::Up(link) = &*self.phase.borrow() { Some(link.clone()) } else { None }
    }

    /// How many more requests the open connection can start now; 0 if no connection is open.
    pub(super) fn free_streams(&self) -> usize {
        let Some(link) = self.link() else { return 0 };
        let max_streams = if link.protocol == Protocol::Http2 { self.options.max_streams } else { 1 };
        usize::from(max_streams).saturating_sub(link.lock().streams.len())
    }

    pub(super) fn close(&self) {
        self.closing.cancel();
        self.queue.close(RequestError::Over(None));
    }
}

/// The state of a connection, from [`Connection::info`](super::Connection::info).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConnectionStatus {
    /// Whether the connection is open.
    pub state: State,
    /// The HTTP version, or `None` while there is no open connection.
    pub protocol: Option<Protocol>,
    /// The address of the server or of the first proxy. It is `None` for a Unix socket, and while there is no open
    /// connection.
    pub peer_addr: Option<SocketAddr>,
    /// The proxies, the nearest first, as `host:port`.
    pub proxies: Vec<String>,
    /// Whether the server supports WebSockets over HTTP/2 (RFC 8441 §3), or `None` while that is unknown.
    pub takes_websockets: Option<bool>,
    /// The number of running requests and WebSockets.
    pub streams: usize,
    /// The round-trip time of the latest Ping over HTTP/2.
    pub rtt: Option<Duration>,
}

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
            DriverPhase::Step(step) => State::Connecting(*step),
            DriverPhase::Waiting => State::Waiting,
            DriverPhase::Closing => State::Closing,
            DriverPhase::Over(_) => State::Over,
            DriverPhase::Up(link) => {
                let state = link.lock();
                info.protocol = Some(link.protocol);
                info.peer_addr = link.tcp.map(|tcp| tcp.peer);
                info.streams = state.streams.len();
                info.rtt = state.rtt;
                info.takes_websockets = state.takes_websockets;
                if state.is_taken { State::Taken } else { State::Up }
            }
        };
        info
    }
}
