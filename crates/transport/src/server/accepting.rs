//! Accepts connections from listeners, and adds them to a worker, unless there are too many.
//!
//! A connection needs a *permit*, which counts it towards the limits. Beyond the limits, a few more get a permit from a
//! *reserve*, for one short request; see `reserve.rs`. All others are *turned away*.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::{Interest, Registry, Token};
use wingbeat_base::warn_throttled;

use crate::budget::TLS_BYTES;
use crate::clock;
use crate::connection::life::OpeningStep;
use crate::connection::quota::{ConnectionPermit, QuotaExceeded};
use crate::error::MAX_LISTENERS;
use crate::event_loop::handshake::too_many_response;
use crate::mount::network::any_contains;
use crate::options::SocketOptions;
use crate::server::descriptors::{Descriptors, RESERVE_TIME};
use crate::server::state::ServerState;
use crate::stream::{Stream, TlsStream};
use crate::system::{Acceptor, Socket};
use crate::worker::turn::Turn;

/// The response to a client if the server has too many connections.
/// Pages of any origin may read it, because the request may be a long poll or for server-sent events.
const FULL_HEAD: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 5\r\naccess-control-allow-origin: *\r\n\
    access-control-expose-headers: retry-after\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";

/// The maximum number of connections that are accepted from one listener at a time.
const ACCEPTS_PER_TURN: usize = 256;
/// How long the worker waits after an accept has failed, for example because no file descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long the worker waits for connections to end if no file descriptor is left for another.
const DESCRIPTOR_PAUSE: Duration = Duration::from_millis(10);
/// How long a change of the limit for file descriptors may go unnoticed.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// The errors with which operating systems report that a client has disconnected before it was accepted.
const HAS_GIVEN_UP: [ErrorKind; 3] =
    [ErrorKind::ConnectionAborted, ErrorKind::ConnectionReset, ErrorKind::NotConnected];

/// The poll token of the first listener. The other listeners have the next tokens, in their order. Smaller tokens
/// belong to connections.
const FIRST_LISTENER: usize = usize::MAX - 1 - MAX_LISTENERS;

pub(crate) fn is_listener(token: usize) -> bool {
    token >= FIRST_LISTENER
}

/// The listening sockets of one worker, or of the thread that accepts connections for all workers.
pub(crate) struct Acceptors {
    acceptors: Vec<Acceptor>,
    /// When to accept again, if more connections may be waiting.
    pub(crate) retry_at: Option<Instant>,
    /// From when on the next accept reads the limit for file descriptors again.
    refresh_at: Instant,
}

impl Acceptors {
    pub(crate) fn new(mut acceptors: Vec<Acceptor>, registry: Option<&Registry>) -> io::Result<Self> {
        for (index, acceptor) in acceptors.iter_mut().enumerate() {
            let registry = registry.ok_or(ErrorKind::Unsupported)?;
            registry.register(acceptor.source(), Token(FIRST_LISTENER + index), Interest::READABLE)?;
        }
        Ok(Self { acceptors, retry_at: None, refresh_at: clock::now() })
    }

    /// Accepts waiting connections, at most [`ACCEPTS_PER_TURN`] from each listener. Does nothing before `retry_at`.
    pub(crate) fn accept(&mut self, server: &ServerState, mut take: impl FnMut(Arrival)) {
        let now = clock::now();
        if self.retry_at.is_some_and(|at| at > now) {
            return;
        }
        self.retry_at = None;
        if self.refresh_at <= now {
            self.refresh_at = now + REFRESH_INTERVAL;
            server.descriptors.refresh();
        }
        for (index, acceptor) in self.acceptors.iter().enumerate() {
            let admit = |socket, peer| take(Arrival::new(server, index as u8, socket, peer));
            let retry_at = accept_some(acceptor, &server.descriptors, server.reserves[index].is_private, admit);
            self.retry_at = self.retry_at.max(retry_at);
        }
    }

    /// Accepts all waiting connections, before the listeners are closed.
    pub(crate) fn accept_the_last(&mut self, server: &ServerState, mut take: impl FnMut(Arrival)) {
        for _ in 0..ACCEPTS_PER_TURN {
            self.accept(server, &mut take);
            // Stop if no connection is left to accept, or if accepting has failed.
            if self.retry_at.is_none_or(|at| at > clock::now()) {
                break;
            }
        }
    }

    /// Closes the listeners.
    pub(crate) fn end(&mut self, registry: Option<&Registry>) {
        self.retry_at = None;
        for mut acceptor in self.acceptors.drain(..) {
            if let Some(registry) = registry {
                let _ = registry.deregister(acceptor.source());
            }
        }
    }
}

/// Accepts up to [`ACCEPTS_PER_TURN`] connections. Returns when to accept again, or `None` if no more are waiting.
fn accept_some(
    acceptor: &Acceptor,
    descriptors: &Descriptors,
    is_private: bool,
    mut admit: impl FnMut(Socket, Option<SocketAddr>),
) -> Option<Instant> {
    for attempt in 0..ACCEPTS_PER_TURN {
        // Most connections arrive alone, and an accept that finds none takes much longer than this question.
        if attempt == 1 && acceptor.is_empty() {
            return None;
        }
        if !descriptors.may_accept(acceptor, is_private) {
            return Some(clock::now() + DESCRIPTOR_PAUSE);
        }
        match acceptor.accept() {
            Ok((socket, peer)) => {
                descriptors.note_accepted(&socket);
                admit(socket, peer);
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if HAS_GIVEN_UP.contains(&error.kind()) => {}
            Err(error) => {
                descriptors.warn(Some(&error));
                return Some(clock::now() + ACCEPT_PAUSE);
            }
        }
    }
    Some(clock::now())
}

/// An accepted connection on the way to its worker.
pub(crate) struct Arrival {
    /// `None` if the connection is closed already.
    stream: Option<(Stream, ConnectionPermit)>,
    listener: u8,
    peer: Option<SocketAddr>,
    /// The first step of the handshake; `None` if the connection is refused because of a limit.
    step: Option<OpeningStep>,
    options: Arc<SocketOptions>,
    handshake_timeout: Duration,
}

impl Arrival {
    /// Admits a connection, unless there are too many or the peer is not an allowed proxy.
    fn new(server: &ServerState, index: u8, socket: Socket, peer: Option<SocketAddr>) -> Self {
        let listener = server.listener(index);
        // The client's address is not known yet if it comes with a PROXY header or with the request.
        let counted_for = peer.filter(|peer| listener.proxies.is_none() && !listener.is_forwarding_proxy(*peer));
        let permit = server.take_permit(index, counted_for.map(|peer| peer.ip()));
        let is_in_reserve =
            permit.as_ref().is_ok_and(|permit| server.reserve_cause(index, permit, socket.descriptor()).is_some());
        let (stream, step) = match permit {
            Ok(permit) => {
                let step = if listener.proxies.is_some() { OpeningStep::Preamble } else { OpeningStep::Head };
                (admit(server, index, socket, peer).map(|stream| (stream, permit)), Some(step))
            }
            // A refusal would need a TLS handshake first, so the socket is just closed.
            Err(_) if listener.tls.is_some() => (None, None),
            Err(QuotaExceeded::Server) => (turn_away(server, socket, FULL_HEAD), None),
            Err(QuotaExceeded::Address) => (turn_away(server, socket, too_many_response().as_bytes()), None),
        };
        let options = server.default_options.clone();
        let handshake_timeout = server.config.handshake_timeout;
        let handshake_timeout = if is_in_reserve { RESERVE_TIME.min(handshake_timeout) } else { handshake_timeout };
        Self { stream, listener: index, peer, step, options, handshake_timeout }
    }

    /// Whether the connection is still open. It then holds a permit.
    pub(crate) fn is_open(&self) -> bool {
        self.stream.is_some()
    }

    /// Counts the connection in the statistics, and adds it to the worker.
    pub(crate) fn enter(self, turn: &mut Turn) {
        turn.state.stats.accepted += 1;
        if self.step.is_none() {
            turn.state.stats.turned_away += 1;
        }
        let Some((stream, permit)) = self.stream else { return };
        let mut connection = turn.insert(stream, self.options, permit);
        let Some(step) = self.step else {
            // The refusal is written already. Ignore all input until the client closes the connection.
            connection.linger();
            let index = connection.index;
            return turn.register(index);
        };
        connection.listener = self.listener;
        connection.change_life(|life| life.begin_handshake(step, self.handshake_timeout));
        if step == OpeningStep::Head && self.peer.is_some() {
            connection.rare_mut().peer_addr = self.peer;
        }
        // The request has often arrived already. The worker registers the connection only after the first read, which
        // may pass it on to hyper.
        connection.readable = true;
        connection.read_again();
    }
}

/// The stream of a new connection, unless its peer is not an allowed proxy.
fn admit(server: &ServerState, index: u8, socket: Socket, peer: Option<SocketAddr>) -> Option<Stream> {
    let listener = server.listener(index);
    if let Some(proxies) = &listener.proxies
        && let Some(peer) = peer
        && !any_contains(proxies, peer.ip())
    {
        tracing::debug!(%peer, "refused a connection: its address is not one of the trusted proxies");
        return None;
    }
    let Some(tls) = &listener.tls else { return Some(Stream::Plain(socket)) };
    let session = TlsStream::accept(socket, tls.server_config(server.speaks_http2(index)), listener.proxies.is_some());
    let mut session = match session {
        Ok(session) => Box::new(session),
        Err(error) => {
            warn_throttled!(%error, "cannot start a TLS session");
            return None;
        }
    };
    session.charge = Some(server.workers.memory().charge(TLS_BYTES));
    Some(Stream::Tls(session))
}

/// Writes the `refusal`, and returns the stream. The worker then ignores its input until the client closes it,
/// because a reset would keep a client that still sends from reading the refusal. If too many refused clients are still
/// connected, the socket is closed after the write instead.
fn turn_away(server: &ServerState, mut socket: Socket, refusal: &[u8]) -> Option<(Stream, ConnectionPermit)> {
    // One small write to an empty socket buffer: it succeeds, or the client is gone.
    let _ = socket.send(refusal);
    server.turned_away.try_take().map(|permit| (Stream::Plain(socket), permit))
}
