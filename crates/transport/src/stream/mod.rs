//! The byte streams under the connections.
//!
//! A [`Socket`] is a plain TCP or Unix socket. TLS works over both. A stream that other code reads and writes, such as
//! an HTTP/2 stream or [`memory`], is a [`PolledStream`]. A connection does not know which of these it uses. Readiness
//! is edge-triggered: a stream that may have more data or space does not report it again, so callers must heed
//! [`ReadOutcome::is_drained`] and `has_unsent`.

mod asynchronous;
mod http2;
pub(crate) mod memory;
pub(crate) mod memory_limits;
mod polled;
#[cfg(feature = "tls")]
mod tls;
#[cfg(not(feature = "tls"))]
pub(crate) mod without_tls;

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

pub(crate) use self::asynchronous::AsyncStream;
#[cfg(feature = "http2")]
pub(crate) use self::http2::HyperRead;
pub(crate) use self::http2::{ForeignInput, Http2Input};
use self::memory::{MemoryStream, Transfer};
pub(crate) use self::polled::{PolledIo, PolledStream};
#[cfg(feature = "tls")]
pub(crate) use self::tls::TlsStream;
#[cfg(not(feature = "tls"))]
pub(crate) use self::without_tls::TlsStream;
use crate::budget::output::OutputLedger;
use crate::system::{DeliveryProgress, Poller, ReadOutcome, SentBytes, Socket};

/// A byte stream that never blocks, and reports its readiness to the worker's [`Poller`].
pub(crate) enum Stream {
    Plain(Socket),
    Tls(Box<TlsStream>),
    Polled(Box<PolledStream>),
}

impl Stream {
    /// Registers the stream once, for both directions. Readiness is edge-triggered.
    pub(crate) fn register(&mut self, poller: &Poller, index: usize) -> io::Result<()> {
        self.socket().map_or(Ok(()), |socket| poller.register(socket, index))
    }

    /// Sets the waker of a [`PolledStream`], which has no socket to register. Other streams need none.
    pub(crate) fn set_waker(&mut self, waker: impl FnOnce() -> Waker) {
        if let Self::Polled(stream) = self {
            stream.waker = waker();
            if let Some(http2) = &stream.http2 {
                http2.set_waker(&stream.waker);
            }
        }
    }

    /// Deregisters the stream, so that it can be used outside of the worker.
    pub(crate) fn deregister(&mut self, poller: &Poller) -> io::Result<()> {
        self.socket().map_or(Ok(()), |socket| poller.deregister(socket))
    }

    /// The socket under the stream; `None` for a [`PolledStream`].
    fn socket(&mut self) -> Option<&mut Socket> {
        match self {
            Self::Plain(socket) => Some(socket),
            Self::Tls(stream) => Some(&mut stream.socket),
            Self::Polled(_) => None,
        }
    }

    #[inline]
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<ReadOutcome> {
        match self {
            Self::Plain(socket) => socket.recv(buffer),
            Self::Tls(stream) => stream.read(buffer),
            Self::Polled(stream) => stream.read(buffer),
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.send(bytes),
            Self::Tls(stream) => stream.write(&[IoSlice::new(bytes)]),
            Self::Polled(stream) => stream.write(&[IoSlice::new(bytes)]),
        }
    }

    pub(crate) fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.send_vectored(slices),
            Self::Tls(stream) => stream.write(slices),
            Self::Polled(stream) => stream.write(slices),
        }
    }

    /// Whether the stream holds written bytes that the socket has not accepted yet. The next write tries again, even if
    /// it writes nothing.
    #[inline]
    pub(crate) fn has_unsent(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            Self::Tls(stream) => stream.has_unsent(),
            Self::Polled(stream) => stream.has_unsent,
        }
    }

    /// Closes the sending side: sends close_notify if there is TLS, then a FIN. Returns `false` if the socket must
    /// become writable first; then call this again. Errors are ignored, because the peer may have disconnected already.
    pub(crate) fn shutdown_write(&mut self) -> bool {
        match self {
            Self::Plain(socket) => socket.shutdown_write(),
            Self::Tls(stream) => return stream.shutdown_write(),
            Self::Polled(stream) => return stream.shutdown_write(),
        }
        true
    }

    pub(crate) fn peer_addr(&self) -> Option<SocketAddr> {
        match self {
            Self::Plain(socket) => socket.peer_addr(),
            Self::Tls(stream) => stream.socket.peer_addr(),
            Self::Polled(stream) => stream.peer_addr,
        }
    }

    /// The number of the socket's file descriptor, if it has one.
    pub(crate) fn descriptor(&self) -> Option<u64> {
        match self {
            Self::Plain(socket) => socket.descriptor(),
            Self::Tls(stream) => stream.socket.descriptor(),
            Self::Polled(_) => None,
        }
    }

    pub(crate) fn sent(&self) -> SentBytes {
        match self {
            Self::Plain(socket) => socket.sent(),
            Self::Tls(stream) => stream.socket.sent(),
            Self::Polled(stream) => SentBytes { written: stream.written, ..SentBytes::default() },
        }
    }

    /// The progress of the delivery to the peer, if the operating system reports it.
    pub(crate) fn delivery(&self) -> Option<DeliveryProgress> {
        match self {
            Self::Plain(socket) => socket.delivery(),
            Self::Tls(stream) => stream.socket.delivery(),
            Self::Polled(_) => None,
        }
    }

    /// If a long-poll client is still passing the written data on to its remote peer, returns that transfer.
    #[cold]
    pub(crate) fn transfer(&self) -> Option<Transfer> {
        match self {
            Self::Plain(_) | Self::Tls(_) => None,
            Self::Polled(stream) => stream.in_memory()?.transfer(),
        }
    }

    #[inline]
    pub(crate) fn is_long_poll(&self) -> bool {
        self.long_poll().is_some()
    }

    /// The stream of a long-poll session, if this is one.
    #[inline]
    pub(crate) fn long_poll(&self) -> Option<&MemoryStream> {
        let Self::Polled(stream) = self else { return None };
        let PolledIo::LongPoll(stream) = &stream.io else { return None };
        Some(stream)
    }

    /// Makes the copies of a long-poll session or a stream of server-sent events count in `ledger`.
    pub(crate) fn count_in(&self, ledger: &Arc<OutputLedger>) {
        if let Self::Polled(stream) = self
            && let Some(in_memory) = stream.in_memory()
        {
            in_memory.count_in(ledger);
        }
    }

    /// Whether a task of the HTTP server passes the output on to the client, after the worker's turn.
    pub(crate) fn goes_over_http(&self) -> bool {
        matches!(self, Self::Polled(stream) if !matches!(stream.io, PolledIo::Other(_)))
    }

    /// Makes the socket refuse writes while about `bytes` wait to be sent, if the operating system can do that.
    pub(crate) fn limit_unsent(&mut self, bytes: u32) {
        if let Some(socket) = self.socket() {
            socket.limit_unsent(bytes);
        }
    }

    /// Makes the socket fail if the peer takes no output for `time`, if the operating system can do that.
    pub(crate) fn limit_unacknowledged(&mut self, time: Duration) {
        if let Some(socket) = self.socket() {
            socket.limit_unacknowledged(time);
        }
    }

    /// Call this after the PROXY header. `early` is the input after it. If the stream uses TLS, its session starts now
    /// and takes `early`, and this returns `true`.
    pub(crate) fn end_preamble(&mut self, early: &[u8]) -> bool {
        match self {
            Self::Plain(_) | Self::Polled(_) => false,
            Self::Tls(stream) => {
                stream.end_preamble(early);
                true
            }
        }
    }

    /// Whether the stream uses TLS.
    pub(crate) fn is_encrypted(&self) -> bool {
        matches!(self, Self::Tls(_))
    }
}
