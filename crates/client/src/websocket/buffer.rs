//! The input and output buffers of a WebSocket. Positions in the output count from the first byte ever written, so a
//! caller can wait until its own message is written.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use crate::dial::Io;

/// The initial size of the input buffer.
const MIN_READ_BYTES: usize = 4 << 10;
/// The largest size of the input buffer. It doubles whenever one read fills it.
const MAX_READ_BYTES: usize = 128 << 10;
/// Reads start at a memory address that is a multiple of this many bytes. Without this alignment, a large buffer would
/// start 16 bytes after the start of a page, and the kernel copies from page-aligned memory to such an address at a
/// third of its speed.
const ALIGNMENT: usize = 64;
/// The output buffer keeps at most this capacity after everything is written.
const KEPT_OUTPUT_BYTES: usize = 64 << 10;

/// Received bytes.
pub(crate) struct InputBuffer {
    pub(super) bytes: Vec<u8>,
    /// The number of bytes at the front that the protocol has processed.
    pub(super) processed: usize,
    pub(super) filled: usize,
    /// Whether the parser needs more bytes before it can return a message or a control frame.
    pub(super) needs_more: bool,
}

impl InputBuffer {
    pub(super) fn new(early: &[u8]) -> Self {
        let mut bytes = early.to_vec();
        bytes.resize(early.len().max(MIN_READ_BYTES), 0);
        Self { bytes, processed: 0, filled: early.len(), needs_more: early.is_empty() }
    }

    /// Reads from `stream` into the buffer, behind the unprocessed bytes, which are at most a frame header or a control
    /// frame. Returns the number of bytes read, or 0 at the end of the stream.
    pub(super) fn poll_read(&mut self, stream: &mut Box<dyn Io>, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.processed > 0 {
            let unread = self.filled - self.processed;
            let start = self.bytes.as_ptr().wrapping_add(unread).align_offset(ALIGNMENT).min(ALIGNMENT);
            self.bytes.copy_within(self.processed..self.filled, start);
            (self.processed, self.filled) = (start, start + unread);
        }
        let mut buffer = ReadBuf::new(&mut self.bytes[self.filled..]);
        ready!(Pin::new(stream).poll_read(cx, &mut buffer))?;
        let (count, is_full) = (buffer.filled().len(), buffer.remaining() == 0);
        self.filled += count;
        self.needs_more = count == 0;
        // The read has filled the buffer, so more input probably waits: double the buffer. The unprocessed bytes keep
        // their indices.
        if is_full && self.bytes.len() < MAX_READ_BYTES {
            self.bytes.resize(self.bytes.len() * 2, 0);
        }
        Poll::Ready(Ok(count))
    }
}

/// Bytes to send.
#[derive(Default)]
pub(super) struct OutputBuffer {
    pub(super) bytes: Vec<u8>,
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
        (self.bytes, self.written, self.answer_bytes) = (Vec::new(), 0, 0);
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
            self.bytes.shrink_to(KEPT_OUTPUT_BYTES);
            (self.written, self.answer_bytes) = (0, 0);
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

    /// Call this when the stream has flushed, and no output waits.
    pub(super) const fn handle_flushed(&mut self) {
        self.flushed_until = self.written_before;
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
