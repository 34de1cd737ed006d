//! Accepts connections from the listeners of one worker, and adds them to its slab, unless there are too many.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use mio::{Interest, Registry, Token};

use crate::clock;
use crate::connection::Phase;
use crate::connection::quota::QuotaExceeded;
use crate::error::MAX_LISTENERS;
use crate::mount::network::any_contains;
use crate::server::binding::Acceptor;
use crate::server::handshake::TOO_MANY_HEAD;
use crate::server::state::ServerState;
use crate::stream::{Socket, Stream, TlsStream, send};
use crate::worker::turn::Turn;

/// The response to a client if the server has too many connections.
const FULL_HEAD: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";

/// The number of connections that are accepted from one listener in a batch.
const ACCEPTS_PER_BATCH: usize = 256;
/// How long the worker waits after an accept has failed, for example because no file descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// This token and those after it belong to the listeners, in their order. Smaller tokens belong to connections.
const FIRST_LISTENER: usize = usize::MAX - 1 - MAX_LISTENERS;

pub(crate) fn is_listener(event: &mio::event::Event) -> bool {
    event.token().0 >= FIRST_LISTENER
}

/// The listening sockets of one worker.
pub(crate) struct Acceptors {
    acceptors: Vec<Acceptor>,
    /// When to accept again, if more connections may be waiting.
    pub(crate) retry_at: Option<Instant>,
}

impl Acceptors {
    pub(crate) fn new(mut acceptors: Vec<Acceptor>, registry: &Registry) -> io::Result<Self> {
        for (index, acceptor) in acceptors.iter_mut().enumerate() {
            registry.register(acceptor.source(), Token(FIRST_LISTENER + index), Interest::READABLE)?;
        }
        Ok(Self { acceptors, retry_at: None })
    }

    /// Accepts waiting connections, at most [`ACCEPTS_PER_BATCH`] from each listener.
    pub(crate) fn accept(&mut self, turn: &mut Turn, server: &ServerState) {
        self.retry_at = None;
        for (index, acceptor) in self.acceptors.iter().enumerate() {
            let retry_at = accept_some(acceptor, |socket, peer| admit(turn, server, index as u8, socket, peer));
            self.retry_at = self.retry_at.max(retry_at);
        }
    }

    /// Accepts all waiting connections, before the listeners are closed.
    pub(crate) fn accept_the_last(&mut self, turn: &mut Turn, server: &ServerState) {
        for _ in 0..ACCEPTS_PER_BATCH {
            self.accept(turn, server);
            // No connection is left, or accepting has failed.
            if self.retry_at.is_none_or(|at| at > clock::now()) {
                break;
            }
        }
    }

    /// Closes the listeners.
    pub(crate) fn end(&mut self, registry: &Registry) {
        self.retry_at = None;
        for mut acceptor in self.acceptors.drain(..) {
            let _ = registry.deregister(acceptor.source());
        }
    }
}

/// Accepts a batch of connections. Returns when to accept again, or `None` if no more are waiting.
fn accept_some(acceptor: &Acceptor, mut admit: impl FnMut(Socket, Option<SocketAddr>)) -> Option<Instant> {
    for _ in 0..ACCEPTS_PER_BATCH {
        match acceptor.accept() {
            Ok((socket, peer)) => admit(socket, peer),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
            Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections; trying again soon");
                return Some(clock::now() + ACCEPT_PAUSE);
            }
        }
    }
    Some(clock::now())
}

/// Adds a connection to the worker, unless there are too many or the peer is not an allowed proxy.
fn admit(turn: &mut Turn, server: &ServerState, index: u8, socket: Socket, peer: Option<SocketAddr>) {
    let listener = server.listener(index);
    turn.state.stats.accepted += 1;
    // The client's address is not known yet if it comes with a PROXY header or with the request.
    let counted_for = peer.filter(|peer| listener.proxies.is_none() && !listener.is_forwarding_proxy(*peer));
    let permit = match server.quota.take_for(counted_for.map(|peer| peer.ip())) {
        Ok(permit) => permit,
        Err(exceeded) => {
            turn.state.stats.turned_away += 1;
            if listener.tls.is_none() {
                turn_away(
                    turn,
                    server,
                    socket,
                    if exceeded == QuotaExceeded::Server { FULL_HEAD } else { TOO_MANY_HEAD },
                );
            }
            return;
        }
    };
    if let (Some(proxies), Some(peer)) = (&listener.proxies, peer)
        && !any_contains(proxies, peer.ip())
    {
        tracing::debug!(%peer, "refused a connection: its address is not one of the trusted proxies");
        return;
    }
    let phase = if listener.proxies.is_some() { Phase::Preamble } else { Phase::Head };
    let stream = match &listener.tls {
        None => socket.into(),
        Some(tls) => {
            let config = tls.server_config(server.speaks_http2(index));
            match TlsStream::accept(socket, config, phase == Phase::Preamble) {
                Ok(stream) => Stream::Tls(Box::new(stream)),
                Err(error) => return tracing::warn!(%error, "cannot start a TLS session"),
            }
        }
    };
    if let Some(mut connection) = turn.insert(stream, server.default_options.clone(), permit) {
        (connection.listener, connection.phase) = (index, phase);
        let deadline = connection.turn.deadlines.after(server.config.handshake_timeout);
        connection.set_deadline(deadline);
    }
}

/// Sends a refusal, and ignores input until the client closes the connection: a reset would keep a client that still
/// sends from reading it. If too many refused clients wait already, this only sends.
fn turn_away(turn: &mut Turn, server: &ServerState, socket: Socket, head: &[u8]) {
    // One small write to an empty socket buffer: it succeeds, or the client is gone.
    let _ = send(&socket, head);
    if let Some(permit) = server.turned_away.try_take()
        && let Some(mut connection) = turn.insert(socket.into(), server.default_options.clone(), permit)
    {
        connection.linger();
    }
}
