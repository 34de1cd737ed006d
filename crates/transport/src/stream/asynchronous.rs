//! Gives a stream tokio's `AsyncRead` and `AsyncWrite`, so that hyper can serve it.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::coop;

use super::Stream;
use crate::system::{Readiness, Socket};

/// A stream that tokio polls, after it was deregistered from its worker. [`into_stream`](Self::into_stream) turns it
/// back into a [`Stream`]; a TLS session continues.
pub(crate) enum AsyncStream {
    Tcp(TcpStream),
    Watched(WatchedStream),
}

/// A TLS session or a Unix socket, whose readiness tokio reports.
pub(crate) struct WatchedStream {
    /// This field comes first, so that it is dropped before the socket.
    readiness: Readiness,
    stream: Stream,
    /// The last read has [drained](crate::system::ReadOutcome::is_drained) the stream, so the next one waits for the
    /// socket.
    is_drained: bool,
}

impl AsyncStream {
    pub(crate) fn new(stream: Stream) -> io::Result<Self> {
        let mut stream = match stream {
            Stream::Plain(socket) => match socket.into_tcp() {
                Ok(stream) => return TcpStream::from_std(stream).map(Self::Tcp),
                Err(socket) => Stream::Plain(socket),
            },
            other => other,
        };
        let readiness = Readiness::new(socket_of(&mut stream)?)?;
        Ok(Self::Watched(WatchedStream { readiness, stream, is_drained: false }))
    }

    /// Takes the stream from tokio, so that it can be registered with a worker.
    pub(crate) fn into_stream(self) -> io::Result<Stream> {
        match self {
            Self::Tcp(stream) => Ok(Stream::Plain(Socket::tcp(stream.into_std()?))),
            Self::Watched(mut watched) => {
                watched.readiness.release(socket_of(&mut watched.stream)?)?;
                Ok(watched.stream)
            }
        }
    }
}

/// The socket under `stream`. Only polled streams have none, and they are never passed to hyper.
fn socket_of(stream: &mut Stream) -> io::Result<&mut Socket> {
    stream.socket().ok_or_else(|| ErrorKind::Unsupported.into())
}

impl WatchedStream {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // Use tokio's cooperative budget, so that a peer that sends without a pause cannot starve the other tasks.
        let budget = ready!(coop::poll_proceed(cx));
        loop {
            if self.is_drained {
                ready!(self.readiness.poll_readable(socket_of(&mut self.stream)?, cx))?;
            }
            match self.stream.read(buffer.initialize_unfilled()) {
                Ok(input) => {
                    self.is_drained = input.is_drained;
                    buffer.advance(input.count);
                    budget.made_progress();
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.is_drained = true,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// Calls `attempt` until it no longer returns `WouldBlock`, and waits for the socket in between.
    fn poll_writable<R>(
        &mut self,
        cx: &mut Context<'_>,
        mut attempt: impl FnMut(&mut Stream) -> io::Result<R>,
    ) -> Poll<io::Result<R>> {
        let budget = ready!(coop::poll_proceed(cx));
        loop {
            match attempt(&mut self.stream) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(self.readiness.poll_writable(socket_of(&mut self.stream)?, cx))?;
                }
                result => {
                    budget.made_progress();
                    return Poll::Ready(result);
                }
            }
        }
    }
}

impl AsyncRead for AsyncStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Watched(watched) => watched.poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for AsyncStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Watched(_) if bytes.is_empty() => Poll::Ready(Ok(0)),
            Self::Watched(watched) => watched.poll_writable(cx, |stream| stream.write(bytes)),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Watched(_) if slices.iter().all(|slice| slice.is_empty()) => Poll::Ready(Ok(0)),
            Self::Watched(watched) => watched.poll_writable(cx, |stream| stream.write_vectored(slices)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            Self::Watched(watched) if !watched.stream.has_unsent() => Poll::Ready(Ok(())),
            Self::Watched(watched) => watched.poll_writable(cx, |stream| {
                // An empty write flushes the bytes that the stream has buffered.
                stream.write(&[])?;
                if stream.has_unsent() { Err(ErrorKind::WouldBlock.into()) } else { Ok(()) }
            }),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Watched(watched) => watched.poll_writable(cx, |stream| {
                if stream.shutdown_write() { Ok(()) } else { Err(ErrorKind::WouldBlock.into()) }
            }),
        }
    }
}
