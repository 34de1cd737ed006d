//! The byte stream to the server, shared by the HTTP code and the timeouts. It records the times of its last read and
//! write, because the timeouts count any transferred byte as a sign that the server is alive.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};
use wingbeat_base::grace::{Grace, deadline_after, idle_timeout, timeout};

use super::inner::ConnectionInner;
use crate::dial::Io;

/// The byte stream to the server, with the times of its last read and write. Clones share the stream, which closes when
/// the last clone is dropped.
#[derive(Clone)]
pub(super) struct SharedStream(Arc<Mutex<SharedStreamState>>);

/// A queue for callers that want to know when their output is written. A caller adds a oneshot sender, and the
/// `SharedStream` sends `()` to it after the next flush. If the stream closes first, it drops the sender.
pub(super) type Receipts = mpsc::UnboundedSender<oneshot::Sender<()>>;

struct SharedStreamState {
    /// The stream to the server. `None` after `close_timeout` or `delivery_timeout` has forced it to close.
    stream: Option<Box<dyn Io>>,
    /// The tasks that wait to read and to write, at the indexes `READ` and `WRITE`.
    wakers: [Option<Waker>; 2],
    receipts: mpsc::UnboundedReceiver<oneshot::Sender<()>>,
    read_bytes: usize,
    last_read: Instant,
    last_write: Instant,
    /// When the stream stopped accepting output; `None` while it accepts output.
    blocked_since: Option<Instant>,
    /// Whether a read or write has failed because the server has reset the connection.
    is_reset: bool,
    /// The meaning of the TLS alert with which the server has ended the connection.
    alert: Option<Box<str>>,
}

const READ: usize = 0;
const WRITE: usize = 1;

impl SharedStream {
    pub(super) fn new(stream: Box<dyn Io>) -> (Self, Receipts) {
        let now = Instant::now();
        let (sender, receipts) = mpsc::unbounded_channel();
        let state = SharedStreamState {
            stream: Some(stream),
            wakers: [None, None],
            receipts,
            read_bytes: 0,
            last_read: now,
            last_write: now,
            blocked_since: None,
            is_reset: false,
            alert: None,
        };
        (Self(Arc::new(Mutex::new(state))), sender)
    }

    fn lock(&self) -> MutexGuard<'_, SharedStreamState> {
        self.0.lock()
    }

    pub(super) fn read_bytes(&self) -> usize {
        self.lock().read_bytes
    }

    pub(super) fn last_read(&self) -> Instant {
        self.lock().last_read
    }

    /// The meaning of the TLS alert with which the server has ended the connection, if it has sent one.
    pub(super) fn alert(&self) -> Option<String> {
        self.lock().alert.as_deref().map(str::to_owned)
    }

    /// Whether the latest write or flush returned `Pending`.
    pub(super) fn is_blocked(&self) -> bool {
        self.lock().blocked_since.is_some()
    }

    /// Drops the oneshot senders that wait for the next flush, so that their receivers get an error. Call this when no
    /// flush will follow, or the receivers would wait forever.
    pub(super) fn drop_receipts(&self) {
        let receipts = &mut self.lock().receipts;
        receipts.close();
        while receipts.try_recv().is_ok() {}
    }

    /// Runs `session`, the future that speaks HTTP on this stream. After the application has closed the connection, the
    /// future may continue until no byte is transferred for `close_timeout`, or until `delivery_timeout` is over. Then
    /// the stream is closed, even if a WebSocket or tunnel still uses it.
    pub(super) async fn run(self, inner: Arc<ConnectionInner>, session: impl Future<Output = ()>) {
        let mut session = pin!(session);
        if inner.closing.run_until_cancelled(&mut session).await.is_some() {
            return;
        }
        let last_transfer = || {
            let state = self.lock();
            state.last_read.max(state.last_write)
        };
        let finishing = idle_timeout(inner.options.close_timeout, last_transfer, session);
        let delivery_timeout = inner.options.delivery_timeout.unwrap_or(Duration::MAX);
        let has_finished = matches!(timeout(delivery_timeout, finishing).await, Ok(Ok(())));
        if !has_finished {
            // Close the stream, and wake the tasks that wait for it, so that they get an error.
            let mut state = self.lock();
            state.stream = None;
            for slot in &mut state.wakers {
                if let Some(waker) = slot.take() {
                    waker.wake();
                }
            }
        }
    }

    /// Returns when the stream has accepted no output for `limit`.
    pub(super) async fn stalled(&self, limit: Duration) {
        loop {
            let since = self.lock().blocked_since;
            // Nothing wakes this task when the stream stops accepting output. So while the stream is not blocked, check
            // `blocked_since` again after each `limit`.
            let deadline = deadline_after(since.unwrap_or_else(Instant::now), limit);
            Grace::default().until(Some(deadline)).await;
            if since.is_some() && since == self.lock().blocked_since {
                return;
            }
        }
    }

    /// Whether the server has reset the connection, which is how TCP reports input that was never read (RFC 9293
    /// §3.6.1). Call this after the stream has ended. `round_trip` is `None` if the stream is not TCP.
    pub(super) async fn was_reset(&mut self, round_trip: Option<Duration>) -> bool {
        let is_known = self.lock().is_reset;
        if !is_known && let Some(round_trip) = round_trip {
            // If the server closed before the request arrived, its reset follows its FIN, and only a write reveals the
            // reset. So wait one round trip and write an empty line, which servers ignore (RFC 9112 §2.2).
            sleep(round_trip).await;
            let _ = self.write(b"\r\n").now_or_never();
        }
        self.lock().is_reset
    }
}

impl SharedStreamState {
    /// Calls `poll` on the stream, and records the waker, a reset, and whether output is blocked. `direction` is `READ`
    /// or `WRITE`.
    fn poll<T>(
        &mut self,
        direction: usize,
        cx: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut Box<dyn Io>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let Some(stream) = &mut self.stream else { return Poll::Ready(Err(ErrorKind::ConnectionAborted.into())) };
        let polled = poll(Pin::new(stream), cx);
        match &polled {
            Poll::Pending => self.wakers[direction] = Some(cx.waker().clone()),
            Poll::Ready(result) => self.is_reset |= result.as_ref().is_err_and(is_reset),
        }
        if direction == WRITE {
            if polled.is_pending() {
                self.blocked_since.get_or_insert_with(Instant::now);
            } else {
                self.blocked_since = None;
            }
        }
        polled
    }

    /// Puts the meaning of a TLS alert into the error's text, which is all that `h2` keeps of it. With TLS 1.3, the
    /// alert that refuses a client arrives after the handshake.
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match ready!(self.poll(READ, cx, |stream, cx| stream.poll_read(cx, buffer))) {
            Err(error) if matches!(wingbeat_tls::cause(&error), Some(rustls::Error::AlertReceived(_))) => {
                let alert = wingbeat_tls::explain(&error);
                self.alert = Some(alert.as_str().into());
                Poll::Ready(Err(io::Error::new(error.kind(), alert)))
            }
            result => Poll::Ready(result),
        }
    }

    /// Calls `poll` to write or flush. A server that refuses a client sends an alert and resets the connection, often
    /// before the client's first write. The write then fails with that alert, instead of the reset.
    fn poll_output<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut Box<dyn Io>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let result = ready!(self.poll(WRITE, cx, poll));
        if self.read_bytes == 0
            && result.as_ref().is_err_and(is_reset)
            && let Err(error) = ready!(self.poll_read(cx, &mut ReadBuf::new(&mut [0])))
            && self.alert.is_some()
        {
            return Poll::Ready(Err(error));
        }
        Poll::Ready(result)
    }
}

fn is_reset(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}

/// Whether `error` only says that the server has closed the connection.
pub(super) fn is_hang_up(error: &io::Error) -> bool {
    is_reset(error) || error.kind() == ErrorKind::UnexpectedEof
}

impl AsyncRead for SharedStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        let before = buffer.filled().len();
        ready!(state.poll_read(cx, buffer))?;
        let count = buffer.filled().len() - before;
        if count > 0 {
            state.read_bytes = state.read_bytes.wrapping_add(count);
            state.last_read = Instant::now();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SharedStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.lock();
        let count = ready!(state.poll_output(cx, |stream, cx| match bytes {
            [bytes] => stream.poll_write(cx, bytes),
            _ => stream.poll_write_vectored(cx, bytes),
        }))?;
        state.last_write = Instant::now();
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().stream.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        ready!(state.poll_output(cx, AsyncWrite::poll_flush))?;
        while let Ok(receipt) = state.receipts.try_recv() {
            let _ = receipt.send(());
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().poll(WRITE, cx, AsyncWrite::poll_shutdown)
    }
}
