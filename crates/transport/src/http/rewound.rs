//! A stream for hyper, from which the worker has already read some bytes. When a WebSocket opens, `upgrade.rs` finds
//! this stream in hyper by its type, `TokioIo<RewoundStream>`. With any other wrapper around it, the WebSocket would
//! still work, but its worker would poll the wrapper instead of the socket.

use std::io::{self, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::http::timer::WriteProgress;
use crate::stream::AsyncStream;

/// Slices with at most this many bytes together are copied into one, because the kernel takes longer for a vector.
const MAX_JOINED_BYTES: usize = 512;

/// A stream that first returns the bytes that were already read from it.
pub(crate) struct RewoundStream {
    /// The bytes that the worker has read before it passed the stream to hyper.
    pub(super) early: Bytes,
    pub(super) stream: AsyncStream,
    /// The end of the stream was seen.
    has_ended: bool,
    /// The next write does not ask tokio, which learns only at its next poll of all sockets that a new one is writable.
    pub(super) writes_at_once: bool,
    /// The stream had no space for the last write.
    pub(super) is_blocked: bool,
    progress: Option<WriteProgress>,
}

impl RewoundStream {
    pub(crate) fn new(early: Bytes, stream: AsyncStream) -> Self {
        Self { early, stream, has_ended: false, writes_at_once: false, is_blocked: false, progress: None }
    }

    /// Counts from now on how often the stream accepts output again after it was full.
    pub(super) fn watch_progress(&mut self) -> WriteProgress {
        self.progress.get_or_insert_default().clone()
    }

    fn note_write(&mut self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let was_blocked = std::mem::replace(&mut self.is_blocked, written.is_pending());
        if was_blocked
            && written.is_ready()
            && let Some(progress) = &self.progress
        {
            progress.note_write();
        }
        written
    }
}

impl AsyncRead for RewoundStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.has_ended {
            return Poll::Ready(Ok(()));
        }
        if self.early.is_empty() {
            let before = buf.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
            self.has_ended = buf.filled().len() == before && buf.remaining() > 0;
            if self.has_ended {
                // hyper looks for the end of the stream before it calls the service, and does not call it after the
                // end. So report the end one poll later: a client that closes its half right after a request then still
                // gets a response that is ready at once.
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            return Poll::Ready(Ok(()));
        }
        let count = self.early.len().min(buf.remaining());
        // Unlike `advance`, `split_to` frees the buffer once its last byte is read.
        buf.put_slice(&self.early.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for RewoundStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.note_write(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // After an error, tokio's write waits or reports it.
        if std::mem::take(&mut self.writes_at_once)
            && let AsyncStream::Tcp(stream) = &self.stream
            && let Ok(count) = SockRef::from(stream).send_vectored(slices)
        {
            return Poll::Ready(Ok(count));
        }
        if slices.iter().map(|slice| slice.len()).sum::<usize>() <= MAX_JOINED_BYTES {
            let mut joined = [0; MAX_JOINED_BYTES];
            let count = (&mut joined[..]).write_vectored(slices)?;
            return self.poll_write(cx, &joined[..count]);
        }
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.note_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // hyper drops the stream next. After the client's FIN, closing a TCP socket does the same as a shutdown.
        if self.has_ended && matches!(self.stream, AsyncStream::Tcp(_)) {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
