//! A stream that stands for the operating system: it counts the bytes that it has accepted, and the test can block it.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

/// Lets a test observe the client's streams.
#[derive(Clone, Default)]
pub(super) struct Gauge(Arc<Mutex<Readings>>);

#[derive(Default)]
pub(super) struct Readings {
    pub(super) dials: usize,
    pub(super) written_bytes: usize,
    pub(super) is_shut_down: bool,
    is_blocked: bool,
    writer: Option<Waker>,
}

impl Gauge {
    pub(super) fn read(&self) -> MutexGuard<'_, Readings> {
        self.0.lock().unwrap()
    }

    pub(super) fn set_blocked(&self, is_blocked: bool) {
        let mut readings = self.read();
        readings.is_blocked = is_blocked;
        if let Some(writer) = readings.writer.take() {
            writer.wake();
        }
    }
}

pub(super) struct Wire(pub(super) DuplexStream, pub(super) Gauge);

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Self(stream, gauge) = self.get_mut();
        let mut readings = gauge.read();
        if readings.is_blocked {
            readings.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let count = ready!(Pin::new(stream).poll_write(cx, bytes))?;
        readings.written_bytes += count;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.1.read().is_shut_down = true;
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
