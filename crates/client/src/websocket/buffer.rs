//! The input and output buffers of a WebSocket. Positions in the output count from the first byte ever written, so a
//! caller can wait until its own message is written.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use super::life::Backlog;
use super::timer::Instant;
use crate::dial::Io;

/// The initial size of the input buffer.
const MIN_READ_BYTES: usize = 4 << 10;
/// The largest size of the input buffer. It doubles whenever one read fills it.
const MAX_READ_BYTES: usize = 128 << 10;
/// Reads start at a memory address that is a multiple of this many bytes. Without this alignment, a large buffer would
/// start 16 bytes after the start of a page, and the kernel copies from page-aligned memory to such an address at a
/// third of its speed.
const ALIGNMENT: usize = 64;
/// The output buffer of an idle client keeps at most this capacity. A flush of more bytes is a large one.
const KEPT_OUTPUT_BYTES: usize = 64 << 10;
/// Large flushes that follow each other within this time share one buffer. Otherwise the kernel would provide new pages
/// for each message, which doubles the client's CPU time.
const REUSE_WITHIN: Duration = Duration::from_secs(1);

/// Received bytes.
pub(crate) struct InputBuffer {
    pub(super) bytes: Vec<u8>,
    /// The number of bytes at the front that the protocol has processed.
    pub(super) processed: usize,
    /// The index at which the received bytes end.
    pub(super) filled: usize,
    pub(super) backlog: Backlog,
}

impl InputBuffer {
    /// `early` holds the bytes that were read together with the response to the handshake.
    pub(super) fn new(early: &[u8]) -> Self {
        let mut bytes = early.to_vec();
        bytes.resize(early.len().max(MIN_READ_BYTES), 0);
        let backlog = if early.is_empty() { Backlog::Empty } else { Backlog::Unparsed };
        Self { bytes, processed: 0, filled: early.len(), backlog }
    }

    /// Reads from `stream` into the buffer, behind the unprocessed bytes, which are at most a frame header or a control
    /// frame. Returns the number of bytes read, or 0 at the end of the stream.
    pub(super) fn poll_read(&mut self, stream: &mut Box<dyn Io>, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.processed > 0 {
            self.move_unread_to_front();
        }
        let mut buffer = ReadBuf::new(&mut self.bytes[self.filled..]);
        ready!(Pin::new(stream).poll_read(cx, &mut buffer))?;
        let count = buffer.filled().len();
        let is_full = buffer.remaining() == 0;
        self.filled += count;
        self.backlog = if count == 0 { Backlog::Empty } else { Backlog::Unparsed };
        // The read has filled the buffer, so more input probably waits: double the buffer. The unprocessed bytes keep
        // their indices.
        if is_full && self.bytes.len() < MAX_READ_BYTES {
            self.bytes.resize(self.bytes.len() * 2, 0);
        }
        Poll::Ready(Ok(count))
    }

    /// Moves the unprocessed bytes towards the front, so that they end at an aligned address. The next read starts
    /// there.
    #[inline]
    fn move_unread_to_front(&mut self) {
        let unread = self.filled - self.processed;
        // `align_offset` may return `usize::MAX`. The read is then not aligned, but still correct.
        let start = self.bytes.as_ptr().wrapping_add(unread).align_offset(ALIGNMENT).min(ALIGNMENT);
        self.bytes.copy_within(self.processed..self.filled, start);
        self.processed = start;
        self.filled = start + unread;
    }
}

/// Bytes to send.
#[derive(Default)]
pub(super) struct OutputBuffer {
    pub(super) bytes: Vec<u8>,
    /// The number of bytes at the front of `bytes` that the stream has accepted.
    written: usize,
    /// The number of bytes that were written or discarded before the first one in `bytes`.
    pub(super) written_before: u64,
    /// The end of the application's last message, counted from the first byte ever written.
    pub(super) messages_until: u64,
    /// How many of the waiting bytes are automatic answers to the server's frames: Pongs and Close frames.
    pub(super) answer_bytes: usize,
    /// The position up to which the output has reached the operating system. It can be behind the bytes that the stream
    /// has accepted, because TLS and HTTP/2 have buffers of their own.
    flushed_until: u64,
    /// The same position for a flush in the middle of the output, when the stream accepted only a part of it.
    partly_flushed_until: u64,
    /// [`REUSE_WITHIN`] after the latest large flush.
    reuse_until: Option<Instant>,
    /// The error that ended writing.
    write_error: Option<ErrorKind>,
}

impl OutputBuffer {
    pub(super) fn waiting_bytes(&self) -> usize {
        self.bytes.len() - self.written
    }

    /// Whether all output up to the position `until` is written and flushed. Positions count from the first byte ever
    /// written.
    pub(super) const fn has_written(&self, until: u64) -> bool {
        self.flushed_until >= until
    }

    /// The position up to which the output is known to have reached the operating system, even if more output waits.
    pub(super) fn written_until(&self) -> u64 {
        self.flushed_until.max(self.partly_flushed_until)
    }

    /// Whether all messages of the application are written and flushed.
    pub(super) const fn has_written_messages(&self) -> bool {
        self.has_written(self.messages_until)
    }

    /// Whether a part of a message has not reached the stream yet.
    pub(super) const fn has_waiting_messages(&self) -> bool {
        self.written_before + (self.written as u64) < self.messages_until
    }

    /// Call this when writing has failed. Discards the waiting output; `poll_write` discards later output.
    pub(super) fn handle_write_error(&mut self, kind: ErrorKind) {
        self.write_error = Some(kind);
        self.discard();
    }

    /// Drops the waiting output. `flushed_until` does not advance, so `has_written` stays false for the dropped bytes.
    fn discard(&mut self) {
        self.written_before += self.bytes.len() as u64;
        self.bytes = Vec::new();
        self.written = 0;
        self.answer_bytes = 0;
    }

    /// The error that ended writing, if there was one.
    pub(super) const fn write_error(&self) -> Option<ErrorKind> {
        self.write_error
    }

    /// Writes as much as the stream accepts now. Returns whether nothing is left.
    pub(super) fn poll_write(&mut self, stream: &mut Box<dyn Io>, cx: &mut Context<'_>) -> io::Result<bool> {
        if self.write_error.is_some() {
            self.discard();
            return Ok(true);
        }
        while self.waiting_bytes() > 0 {
            match Pin::new(&mut *stream).poll_write(cx, &self.bytes[self.written..]) {
                Poll::Pending => {
                    self.compact();
                    self.flush_accepted(stream, cx)?;
                    return Ok(false);
                }
                Poll::Ready(Ok(0)) => return Err(ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(count)) => self.written += count,
                Poll::Ready(Err(error)) => return Err(error),
            }
        }
        if self.written > 0 {
            self.written_before += self.written as u64;
            self.bytes.clear();
            self.written = 0;
            self.answer_bytes = 0;
        }
        if self.flushed_until < self.written_before {
            match Pin::new(stream).poll_flush(cx) {
                Poll::Pending => return Ok(false),
                Poll::Ready(flushed) => flushed?,
            }
            self.handle_flushed();
        }
        Ok(true)
    }

    /// Finds out whether the bytes that a blocked stream has accepted have reached the operating system.
    fn flush_accepted(&mut self, stream: &mut Box<dyn Io>, cx: &mut Context<'_>) -> io::Result<()> {
        let accepted = self.written_before + self.written as u64;
        if accepted > self.written_until() && Pin::new(stream).poll_flush(cx)?.is_ready() {
            self.partly_flushed_until = accepted;
        }
        Ok(())
    }

    /// Call this when the stream has flushed, and no output waits.
    pub(super) fn handle_flushed(&mut self) {
        let is_large = self.written_before - self.flushed_until > KEPT_OUTPUT_BYTES as u64;
        self.flushed_until = self.written_before;
        if self.bytes.capacity() <= KEPT_OUTPUT_BYTES {
            return;
        }
        // A single large message keeps no buffer, because the application may not call the WebSocket again for a long
        // time.
        let now = Instant::now();
        if self.reuse_until.is_none_or(|until| until <= now) {
            self.shrink();
        }
        if is_large {
            self.reuse_until = Some(now + REUSE_WITHIN);
        }
    }

    /// When to call [`shrink`](Self::shrink). `None` if the buffer is small, or in use.
    pub(super) fn shrink_at(&self) -> Option<Instant> {
        if self.bytes.capacity() > KEPT_OUTPUT_BYTES && self.bytes.is_empty() { self.reuse_until } else { None }
    }

    /// Frees the memory that large messages have left unused.
    pub(super) fn shrink(&mut self) {
        self.bytes.shrink_to(KEPT_OUTPUT_BYTES);
    }

    /// Frees the memory of written bytes if they are more than half of the buffer.
    fn compact(&mut self) {
        if self.written > self.bytes.len() / 2 {
            self.bytes.drain(..self.written);
            self.written_before += self.written as u64;
            self.written = 0;
        }
        // `answer_bytes` counts a part of the waiting bytes, so it cannot exceed their number.
        self.answer_bytes = self.answer_bytes.min(self.waiting_bytes());
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{SinkExt as _, StreamExt as _};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufWriter, copy, duplex, sink};
    use tokio::sync::oneshot;
    use tokio::time::{sleep, timeout};
    use wingbeat_websocket::handshake::{HeadLimits, UpgradeRequest, parse_head, write_response_head};

    use super::*;
    use crate::{CloseCode, Message, OwnedMessage, WebSocket, WebSocketOptions};

    const LARGE_BYTES: usize = 4 * KEPT_OUTPUT_BYTES;
    const MOMENT: Duration = Duration::from_millis(10);

    /// A WebSocket without Pings, whose server discards all input. Like TLS and HTTP/2, its stream accepts a large
    /// message in pieces, and has a buffer of its own.
    async fn open() -> WebSocket {
        let (ours, mut theirs) = duplex(2 * KEPT_OUTPUT_BYTES);
        tokio::spawn(async move {
            let mut head = Vec::with_capacity(1 << 10);
            theirs.read_buf(&mut head).await?;
            let request = parse_head(&head, HeadLimits::DEFAULT).unwrap().unwrap().0.into_parts().0;
            let mut answer = Vec::new();
            write_response_head(&UpgradeRequest::parse(&request).unwrap().accept(None).unwrap(), &mut answer);
            theirs.write_all(&answer).await?;
            copy(&mut theirs, &mut sink()).await
        });
        let options = WebSocketOptions::default().with_keep_alive(None);
        WebSocket::open(BufWriter::new(ours), "ws://test", &options).await.unwrap()
    }

    async fn send(socket: &mut WebSocket, sizes: &[usize]) {
        for &size in sizes {
            socket.send(Message::Binary(&vec![7; size])).await.unwrap();
        }
    }

    fn has_large_buffer(socket: &WebSocket) -> bool {
        socket.state.output.bytes.capacity() > KEPT_OUTPUT_BYTES
    }

    #[tokio::test(start_paused = true)]
    async fn a_single_large_message_keeps_no_buffer() {
        let mut socket = open().await;
        for _ in 0..3 {
            send(&mut socket, &[LARGE_BYTES]).await;
            assert!(!has_large_buffer(&socket));
            sleep(REUSE_WITHIN).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn large_messages_share_a_buffer_also_with_small_ones_between_them() {
        let mut socket = open().await;
        send(&mut socket, &[LARGE_BYTES]).await;
        for size in [LARGE_BYTES, 10].repeat(5) {
            send(&mut socket, &[size]).await;
            assert!(timeout(REUSE_WITHIN / 3, socket.recv()).await.is_err());
            assert!(has_large_buffer(&socket));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn small_messages_do_not_keep_a_large_buffer() {
        let mut socket = open().await;
        send(&mut socket, &[LARGE_BYTES; 2]).await;
        for _ in 0..2 {
            assert!(has_large_buffer(&socket));
            sleep(REUSE_WITHIN / 2).await;
            send(&mut socket, &[10]).await;
        }
        assert!(!has_large_buffer(&socket));
    }

    /// Waits for input in a task of its own, which only the WebSocket wakes. Runs `meanwhile`, and returns the stream
    /// without polling it again.
    async fn receive_during<S>(mut stream: S, meanwhile: impl Future<Output = ()>) -> S
    where
        S: futures_util::Stream + Unpin + Send + 'static,
    {
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                _ = stream.next() => panic!("the server sends nothing"),
            }
            stream
        });
        meanwhile.await;
        stop.send(()).unwrap();
        task.await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_waits_for_input_returns_the_buffer() {
        let mut socket = open().await;
        send(&mut socket, &[LARGE_BYTES; 2]).await;
        let socket = receive_during(socket, sleep(REUSE_WITHIN - MOMENT)).await;
        assert!(has_large_buffer(&socket));
        let socket = receive_during(socket, sleep(2 * MOMENT)).await;
        assert!(!has_large_buffer(&socket));
    }

    #[tokio::test(start_paused = true)]
    async fn the_receiving_half_returns_the_buffer_of_the_sending_half() {
        let (mut sending, receiving) = open().await.split();
        let receiving = receive_during(receiving, async {
            // The stream takes the second message without waiting, so its write does not wake the receiving half.
            for _ in 0..2 {
                sleep(MOMENT).await;
                sending.send(OwnedMessage::Binary(vec![7; KEPT_OUTPUT_BYTES + 1])).await.unwrap();
            }
            sleep(REUSE_WITHIN + MOMENT).await;
        });
        let receiving = receiving.await;
        assert!(!has_large_buffer(&sending.reunite(receiving).unwrap()));
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_of_the_connection_returns_the_buffer() {
        let mut socket = open().await;
        send(&mut socket, &[LARGE_BYTES; 2]).await;
        socket.abandon(CloseCode::GOING_AWAY, "");
        assert!(!has_large_buffer(&socket));
    }
}
