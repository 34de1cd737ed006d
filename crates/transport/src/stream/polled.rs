//! Streams whose socket the worker does not own, or that have none: an HTTP/2 stream, a stream in memory, or a TLS
//! session of a host server (the application's own hyper or axum server in this process).
//!
//! The worker polls such a stream instead of a socket. The stream's waker sends a command to the worker's inbox. So
//! there is no task in between, and a paused handler delays the WINDOW_UPDATE of its HTTP/2 stream (RFC 8441).

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop::unconstrained;

use crate::budget::InputBudget;
use crate::stream::Http2Input;
use crate::stream::memory::MemoryStream;
use crate::system::ReadOutcome;

/// The maximum size of one write. hyper buffers up to three writes for each HTTP/2 stream, whatever their size.
const MAX_PIECE_BYTES: usize = 16 << 10;

/// A stream that can be polled.
pub(crate) trait PollableIo: AsyncRead + AsyncWrite + Send + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + 'static> PollableIo for T {}

/// Where a [`PolledStream`] leads.
pub(crate) enum PolledIo {
    /// An HTTP/2 stream, or a connection that cannot be taken out of the application's own HTTP server.
    Upgraded(TokioIo<Upgraded>),
    /// A long-poll session.
    LongPoll(MemoryStream),
    /// A stream of server-sent events.
    Events(MemoryStream),
    /// A stream of the application, from `Workers::open`.
    Other(Pin<Box<dyn PollableIo>>),
}

impl PolledIo {
    fn as_mut(&mut self) -> Pin<&mut dyn PollableIo> {
        match self {
            Self::Upgraded(io) => Pin::<&mut TokioIo<Upgraded>>::new(io),
            Self::LongPoll(stream) | Self::Events(stream) => Pin::<&mut MemoryStream>::new(stream),
            Self::Other(io) => io.as_mut(),
        }
    }
}

/// A stream that the worker cannot register as a socket, such as an HTTP/2 stream. The worker polls it through
/// `AsyncRead` and `AsyncWrite`.
pub(crate) struct PolledStream {
    pub(super) io: PolledIo,
    pub(super) peer_addr: Option<SocketAddr>,
    /// Called when the stream is ready.
    pub(super) waker: Waker,
    /// The number of written bytes, modulo 2^32.
    pub(super) written: u32,
    /// The written data is not completely flushed.
    pub(super) has_unsent: bool,
    /// Tracks the waiting input if this is an HTTP/2 stream.
    pub(super) http2: Option<Box<dyn Http2Input>>,
}

impl PolledStream {
    pub(crate) fn new(io: PolledIo, peer_addr: Option<SocketAddr>, http2: Option<Box<dyn Http2Input>>) -> Self {
        let waker = Waker::noop().clone();
        Self { io, peer_addr, waker, written: 0, has_unsent: false, http2 }
    }

    /// Reads until the buffer is full or the stream has no more data. In the second case, the waker is called when more
    /// data arrives.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<ReadOutcome> {
        let mut buffer = ReadBuf::new(buffer);
        while buffer.remaining() > 0 {
            let before = buffer.filled().len();
            match self.poll_read(&mut buffer) {
                Poll::Ready(Ok(())) if buffer.filled().len() == before => break,
                Poll::Ready(Ok(())) => {}
                // Return the data first. The next read finds the error.
                Poll::Ready(Err(_)) if before > 0 => break,
                Poll::Ready(Err(error)) => return Err(error),
                Poll::Pending if before == 0 => return Err(ErrorKind::WouldBlock.into()),
                Poll::Pending => return Ok(ReadOutcome { count: before, is_drained: true }),
            }
        }
        Ok(ReadOutcome { count: buffer.filled().len(), is_drained: false })
    }

    /// Writes until everything is written or the stream accepts no more. After a short write, the waker is called when
    /// the stream accepts data again.
    pub(crate) fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut written = 0;
        for piece in slices.iter().flat_map(|slice| slice.chunks(MAX_PIECE_BYTES)) {
            let mut rest = piece;
            while !rest.is_empty() {
                match self.poll_output(|io, cx| io.poll_write(cx, rest)) {
                    Poll::Ready(Ok(0)) => return Err(ErrorKind::WriteZero.into()),
                    Poll::Ready(Ok(count)) => {
                        self.written = self.written.wrapping_add(count as u32);
                        written += count;
                        rest = &rest[count..];
                    }
                    Poll::Ready(Err(error)) => return Err(error),
                    Poll::Pending if written == 0 => return Err(ErrorKind::WouldBlock.into()),
                    Poll::Pending => return Ok(written),
                }
            }
        }
        match self.poll_output(AsyncWrite::poll_flush) {
            Poll::Ready(result) => {
                result?;
                self.has_unsent = false;
            }
            Poll::Pending => self.has_unsent = true,
        }
        Ok(written)
    }

    /// Closes the sending side, with END_STREAM, close_notify or FIN, whatever the stream uses. If this returns
    /// `false`, call it again after the waker was called.
    pub(crate) fn shutdown_write(&mut self) -> bool {
        self.poll_output(AsyncWrite::poll_shutdown).is_ready()
    }

    /// The stream of a long-poll session or of server-sent events, if this is one.
    pub(super) fn in_memory(&self) -> Option<&MemoryStream> {
        match &self.io {
            PolledIo::LongPoll(stream) | PolledIo::Events(stream) => Some(stream),
            PolledIo::Upgraded(_) | PolledIo::Other(_) => None,
        }
    }

    /// Charges the input that waits in an HTTP/2 stream to `budget`. Returns `false` if the budget has refused it: the
    /// input is then discarded, and the caller must end the connection.
    pub(crate) fn count_waiting_input(&mut self, budget: &Arc<InputBudget>, reads_ahead: bool) -> bool {
        // Take `http2` out for a moment, because the closure below borrows all of `self`.
        let Some(mut http2) = self.http2.take() else { return true };
        if reads_ahead {
            http2.read_ahead(&mut |buffer| self.poll(|io, cx| io.poll_read(cx, buffer)));
        }
        self.http2.insert(http2).try_charge(budget, &self.waker)
    }

    fn poll_read(&mut self, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Some(mut http2) = self.http2.take() else { return self.poll(|io, cx| io.poll_read(cx, buffer)) };
        let read = http2.poll_read(buffer, &mut |buffer| self.poll(|io, cx| io.poll_read(cx, buffer)));
        self.http2 = Some(http2);
        read
    }

    /// As [`poll`](Self::poll), but outside of tokio's cooperative budget, like a write to a socket of the worker.
    /// Otherwise a task that has used up its budget would find every stream full.
    fn poll_output<T>(
        &mut self,
        mut poll: impl FnMut(Pin<&mut dyn PollableIo>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        self.poll(|mut io, cx| Pin::new(&mut unconstrained(poll_fn(|cx| poll(io.as_mut(), cx)))).poll(cx))
    }

    /// Polls the stream. If its code panics, only this connection ends, not the worker.
    fn poll<T>(
        &mut self,
        poll: impl FnOnce(Pin<&mut dyn PollableIo>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let io = self.io.as_mut();
        let waker = &self.waker;
        catch_unwind(AssertUnwindSafe(|| poll(io, &mut Context::from_waker(waker)))).unwrap_or_else(|_| {
            tracing::error!("a stream panicked; its connection is lost");
            Poll::Ready(Err(io::Error::other("the stream panicked")))
        })
    }
}
