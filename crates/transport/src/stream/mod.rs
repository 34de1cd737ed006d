//! The byte streams under the connections.
//!
//! A [`Socket`] is a plain TCP or Unix socket. TLS works over both. A stream that other code reads and writes, such as
//! an HTTP/2 stream or [`memory`], is [`Polled`]. A connection does not know which of these it uses. Readiness is
//! edge-triggered: a stream that may have more data or room does not report it again, so callers must heed
//! [`Input::is_drained`] and `has_unsent`.

mod asynchronous;
pub(crate) mod delivery;
mod input;
pub(crate) mod memory;
pub(crate) mod memory_limits;
mod polled;
mod socket;
mod tls;

use std::io::{self, IoSlice, Write};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsFd;
use std::task::Waker;

use mio::event::Source;
use mio::{Interest, Registry, Token};
use rustix::net::{RecvFlags, SendFlags};

pub(crate) use self::asynchronous::AsyncStream;
use self::delivery::{Delivery, delivery};
pub(crate) use self::input::Input;
pub(crate) use self::polled::Polled;
pub(crate) use self::socket::Socket;
pub(crate) use self::tls::TlsStream;

/// A byte stream that never blocks, and reports its readiness to the worker's `mio` poll.
pub(crate) enum Stream {
    Tcp(mio::net::TcpStream),
    Unix(mio::net::UnixStream),
    Tls(Box<TlsStream>),
    Polled(Box<Polled>),
}

impl Stream {
    /// Registers the stream once, for both directions. Readiness is edge-triggered.
    pub(crate) fn register(&mut self, registry: &Registry, index: usize) -> io::Result<()> {
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.source().map_or(Ok(()), |source| registry.register(source, Token(index), interest))
    }

    /// Sets the waker of a [`Polled`] stream, which `mio` cannot poll. Other streams need none.
    pub(crate) fn set_waker(&mut self, waker: impl FnOnce() -> Waker) {
        if let Self::Polled(stream) = self {
            stream.waker = waker();
        }
    }

    /// Deregisters the stream, so that it can be used outside of the worker.
    pub(crate) fn deregister(&mut self, registry: &Registry) -> io::Result<()> {
        self.source().map_or(Ok(()), |source| registry.deregister(source))
    }

    /// What is registered with `mio`; `None` for a [`Polled`] stream.
    fn source(&mut self) -> Option<&mut dyn Source> {
        match self {
            Self::Tcp(stream) => Some(stream),
            Self::Unix(stream) => Some(stream),
            Self::Tls(stream) => Some(stream.socket.source()),
            Self::Polled(_) => None,
        }
    }

    #[inline]
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Input> {
        match self {
            Self::Tcp(stream) => recv(stream, buffer),
            Self::Unix(stream) => recv(stream, buffer),
            Self::Tls(stream) => stream.read(buffer),
            Self::Polled(stream) => stream.read(buffer),
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => send(stream, bytes),
            Self::Unix(stream) => stream.write(bytes),
            Self::Tls(stream) => stream.write(&[IoSlice::new(bytes)]),
            Self::Polled(stream) => stream.write(&[IoSlice::new(bytes)]),
        }
    }

    pub(crate) fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.write_vectored(slices),
            Self::Unix(stream) => stream.write_vectored(slices),
            Self::Tls(stream) => stream.write(slices),
            Self::Polled(stream) => stream.write(slices),
        }
    }

    /// Whether the stream holds written bytes that the socket has not accepted yet. The next write tries again, even if
    /// it writes nothing.
    #[inline]
    pub(crate) fn has_unsent(&self) -> bool {
        match self {
            Self::Tcp(_) | Self::Unix(_) => false,
            Self::Tls(stream) => stream.has_unsent(),
            Self::Polled(stream) => stream.has_unsent,
        }
    }

    /// Closes the sending side: sends close_notify if there is TLS, then a FIN. Returns `false` if the socket must
    /// become writable first; then call this again. Errors are ignored, because the peer may have disconnected already.
    pub(crate) fn shutdown_write(&mut self) -> bool {
        match self {
            Self::Tcp(stream) => drop(stream.shutdown(Shutdown::Write)),
            Self::Unix(stream) => drop(stream.shutdown(Shutdown::Write)),
            Self::Tls(stream) => return stream.shutdown_write(),
            Self::Polled(stream) => return stream.shutdown_write(),
        }
        true
    }

    pub(crate) fn peer_addr(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(stream) => stream.peer_addr().ok(),
            Self::Unix(_) => None,
            Self::Tls(stream) => stream.socket.peer_addr(),
            Self::Polled(stream) => stream.peer_addr,
        }
    }

    /// The progress of the delivery to the peer, if the operating system reports it.
    pub(crate) fn delivery(&self) -> Option<Delivery> {
        let socket = match self {
            Self::Tcp(stream) => stream,
            Self::Tls(stream) => {
                let Socket::Tcp(stream) = &stream.socket else { return None };
                stream
            }
            Self::Unix(_) | Self::Polled(_) => return None,
        };
        delivery(socket.local_addr().ok()?, socket.peer_addr().ok()?)
    }

    /// Call this after the PROXY header. `early` is the input after it. If the stream uses TLS, its session starts now
    /// and takes `early`, and this returns `true`.
    pub(crate) fn end_preamble(&mut self, early: &[u8]) -> bool {
        match self {
            Self::Tcp(_) | Self::Unix(_) | Self::Polled(_) => false,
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

impl From<Socket> for Stream {
    fn from(socket: Socket) -> Self {
        match socket {
            Socket::Tcp(stream) => Self::Tcp(stream),
            Socket::Unix(stream) => Self::Unix(stream),
        }
    }
}

/// Like the stream's own method, but without the C library. With threads, the library makes each call a cancellation
/// point, which costs four atomic operations a turn.
#[inline]
fn recv(stream: impl AsFd, buffer: &mut [u8]) -> io::Result<Input> {
    let asked = buffer.len();
    let (count, _) = rustix::net::recv(stream, buffer, RecvFlags::empty())?;
    Ok(Input::from_socket(count, asked))
}

#[inline]
pub(crate) fn send(stream: impl AsFd, bytes: &[u8]) -> io::Result<usize> {
    Ok(rustix::net::send(stream, bytes, SendFlags::NOSIGNAL)?)
}
