//! Records when a connection last read and wrote. Timeouts ask for these times, because any byte shows that the server
//! is alive.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use crate::dial::Io;

/// The times of the last transfers of one connection.
pub(super) struct Transfers {
    begin: Instant,
    /// The nanoseconds from `begin` to the last read and the last write.
    read_nanos: AtomicU64,
    write_nanos: AtomicU64,
}

impl Transfers {
    /// Wraps `stream` to record when data is transferred.
    pub(super) fn watch(stream: Box<dyn Io>) -> (Box<dyn Io>, Arc<Self>) {
        let transfers = Arc::new(Self { begin: Instant::now(), read_nanos: 0.into(), write_nanos: 0.into() });
        (Box::new(TimedStream { stream, transfers: transfers.clone() }), transfers)
    }

    pub(super) fn last_read(&self) -> Instant {
        self.begin + Duration::from_nanos(self.read_nanos.load(Relaxed))
    }

    pub(super) fn last_write(&self) -> Instant {
        self.begin + Duration::from_nanos(self.write_nanos.load(Relaxed))
    }

    fn record(&self, nanos: &AtomicU64, count: usize) {
        if count > 0 {
            nanos.store(u64::try_from(self.begin.elapsed().as_nanos()).unwrap_or(u64::MAX), Relaxed);
        }
    }
}

struct TimedStream {
    stream: Box<dyn Io>,
    transfers: Arc<Transfers>,
}

impl AsyncRead for TimedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        self.transfers.record(&self.transfers.read_nanos, buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TimedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        self.transfers.record(&self.transfers.write_nanos, count);
        Poll::Ready(Ok(count))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, bytes))?;
        self.transfers.record(&self.transfers.write_nanos, count);
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
