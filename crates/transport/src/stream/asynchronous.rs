//! A stream with the traits of tokio, while hyper serves it.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::coop;

use super::{Stream, TlsStream};

/// A stream that tokio polls, after it was deregistered from its worker. [`into_stream`](Self::into_stream) turns it
/// back into a [`Stream`]; a TLS session continues.
pub(crate) enum AsyncStream {
    Tcp(TcpStream),
    Unix(UnixStream),
    Tls(AsyncTls),
}

/// A TLS session that tokio polls.
pub(crate) struct AsyncTls {
    stream: AsyncFd<Box<TlsStream>>,
    /// The last read has [drained](super::Input::is_drained) the stream, so the next one waits for the socket.
    is_drained: bool,
}

impl AsyncStream {
    #[expect(deprecated, reason = "its replacement is unsafe; a stream never changes its descriptor while it lives")]
    pub(crate) fn new(stream: Stream) -> io::Result<Self> {
        match stream {
            Stream::Tcp(stream) => TcpStream::from_std(stream.into()).map(Self::Tcp),
            Stream::Unix(stream) => UnixStream::from_std(stream.into()).map(Self::Unix),
            Stream::Tls(stream) => AsyncFd::new(stream).map(|stream| Self::Tls(AsyncTls { stream, is_drained: false })),
            // Polled streams come from hyper, and are never given to it.
            Stream::Polled(_) => Err(ErrorKind::Unsupported.into()),
        }
    }

    /// Takes the stream from tokio, so that it can be registered with a worker.
    pub(crate) fn into_stream(self) -> io::Result<Stream> {
        Ok(match self {
            Self::Tcp(stream) => Stream::Tcp(mio::net::TcpStream::from_std(stream.into_std()?)),
            Self::Unix(stream) => Stream::Unix(mio::net::UnixStream::from_std(stream.into_std()?)),
            Self::Tls(tls) => Stream::Tls(tls.stream.into_inner()),
        })
    }
}

impl AsyncTls {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // A peer that sends without a pause must leave time for the other tasks.
        let budget = ready!(coop::poll_proceed(cx));
        loop {
            if self.is_drained {
                ready!(self.stream.poll_read_ready(cx))?.clear_ready();
            }
            match self.stream.get_mut().read(buffer.initialize_unfilled()) {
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

    /// Calls `attempt` when the socket is writable, until it no longer returns `WouldBlock`.
    fn poll_writable<R>(
        &mut self,
        cx: &mut Context<'_>,
        mut attempt: impl FnMut(&mut TlsStream) -> io::Result<R>,
    ) -> Poll<io::Result<R>> {
        loop {
            let mut guard = ready!(self.stream.poll_write_ready_mut(cx))?;
            if let Ok(result) = guard.try_io(|stream| attempt(stream.get_mut())) {
                return Poll::Ready(result);
            }
        }
    }
}

impl AsyncRead for AsyncStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Unix(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Tls(tls) => tls.poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for AsyncStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Unix(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(_) if bytes.is_empty() => Poll::Ready(Ok(0)),
            Self::Tls(tls) => tls.poll_writable(cx, |stream| stream.write(&[IoSlice::new(bytes)])),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Unix(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Tls(_) if slices.iter().all(|slice| slice.is_empty()) => Poll::Ready(Ok(0)),
            Self::Tls(tls) => tls.poll_writable(cx, |stream| stream.write(slices)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            Self::Unix(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(tls) if !tls.stream.get_ref().has_unsent() => Poll::Ready(Ok(())),
            Self::Tls(tls) => tls.poll_writable(cx, |stream| {
                stream.flush()?;
                if stream.has_unsent() { Err(ErrorKind::WouldBlock.into()) } else { Ok(()) }
            }),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Unix(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(tls) => {
                tls.poll_writable(
                    cx,
                    |stream| {
                        if stream.shutdown_write() { Ok(()) } else { Err(ErrorKind::WouldBlock.into()) }
                    },
                )
            }
        }
    }
}
