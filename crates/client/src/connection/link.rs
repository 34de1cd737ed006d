//! The state of one open HTTP connection, such as its protocol and the IDs of its running requests. The handles and the
//! background task of a `Connection` share this state. Each reconnect creates a new `HttpLink`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::event::{Protocol, StreamId};
use crate::dial::TcpAddresses;

/// The number of callers that may wait for the answer to a Ping.
const MAX_PING_REQUESTS: usize = 64;

/// The callers that wait for the round-trip time.
pub(super) type PingRequests = mpsc::Receiver<oneshot::Sender<Duration>>;

pub(super) struct HttpLink {
    pub(super) protocol: Protocol,
    pub(super) tcp: Option<TcpAddresses>,
    /// A signal that the server has answered a request on this connection. The token is cancelled when the first
    /// response arrives, even if no caller reads that response.
    pub(super) answered: CancellationToken,
    /// Woken when a stream ends.
    pub(super) stream_ended: AtomicWaker,
    ping_requests: mpsc::Sender<oneshot::Sender<Duration>>,
    state: Mutex<HttpLinkState>,
}

#[derive(Default)]
pub(super) struct HttpLinkState {
    pub(super) streams: BTreeSet<StreamId>,
    /// The streams that failed because the connection was lost. `Event::Down` must list them, but they may be removed
    /// from `streams` before the background task sends that event.
    lost: BTreeSet<StreamId>,
    /// Whether a WebSocket or tunnel has taken over this HTTP/1.1 connection.
    pub(super) is_taken: bool,
    /// Whether the latest response had the version HTTP/1.0. hyper then sends the next request in that version.
    pub(super) is_http10: bool,
    /// Whether the HTTP/2 server supports WebSockets (RFC 8441). `None` until its settings are known.
    pub(super) takes_websockets: Option<bool>,
    /// The round-trip time of the latest answered HTTP/2 Ping.
    pub(super) rtt: Option<Duration>,
    /// When flow control last let any request on this connection send a part of its body.
    pub(super) uploaded_at: Option<Instant>,
}

impl HttpLink {
    pub(super) fn new(protocol: Protocol, tcp: Option<TcpAddresses>) -> (Arc<Self>, PingRequests) {
        let (ping_requests, receiver) = mpsc::channel(MAX_PING_REQUESTS);
        let answered = CancellationToken::new();
        let stream_ended = AtomicWaker::new();
        (Arc::new(Self { protocol, tcp, answered, stream_ended, ping_requests, state: Mutex::default() }), receiver)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, HttpLinkState> {
        self.state.lock()
    }

    /// Whether the server has answered a request on this connection.
    pub(super) fn has_answered(&self) -> bool {
        self.answered.is_cancelled()
    }

    /// Waits until the server has answered a request on this connection.
    pub(super) fn wait_for_answer(&self) -> impl Future<Output = ()> {
        self.answered.cancelled()
    }

    /// Lists `id` as a running stream until the last clone of the returned guard is dropped.
    pub(super) fn open_stream(self: &Arc<Self>, id: StreamId) -> Arc<ListedStream> {
        self.lock().streams.insert(id);
        Arc::new(ListedStream { id, link: self.clone() })
    }

    /// The IDs of the requests and WebSockets that the loss of this connection has ended, the oldest first.
    pub(super) fn killed(&self) -> Vec<StreamId> {
        let state = self.lock();
        state.streams.union(&state.lost).copied().collect()
    }

    /// Sends a Ping, and returns the round-trip time. `None` over HTTP/1.1, or if the connection ends first.
    pub(super) async fn ping(&self) -> Option<Duration> {
        let (request, answer) = oneshot::channel();
        self.ping_requests.send(request).await.ok()?;
        answer.await.ok()
    }
}

/// A guard that keeps a stream's ID in `HttpLinkState::streams` until the guard is dropped.
pub(super) struct ListedStream {
    id: StreamId,
    link: Arc<HttpLink>,
}

impl ListedStream {
    /// The TCP socket, unless this stream shares it with others. HTTP/2 detects a lost link with its own Pings.
    pub(super) fn own_tcp(&self) -> Option<TcpAddresses> {
        if self.link.protocol == Protocol::Http1 { self.link.tcp } else { None }
    }

    /// Call this when the stream ends because the connection was lost.
    pub(super) fn handle_lost(&self) {
        self.link.lock().lost.insert(self.id);
    }
}

impl Drop for ListedStream {
    fn drop(&mut self) {
        self.link.lock().streams.remove(&self.id);
        self.link.stream_ended.wake();
    }
}
