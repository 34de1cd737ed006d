//! A connection in memory, with the stream traits of all compared crates. It returns the same frames repeatedly, copies
//! output once, as a socket does, and is always ready: the crates run without a runtime, so a future that waits is an
//! error.

use std::io::{self, Error, IoSlice, Read, Write};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wtx::stream::{StreamReader, StreamWriter};

use crate::frames::Frames;

/// The size of the buffer for output. When it is full, it is overwritten.
const SINK_BYTES: usize = 256 << 10;

/// The server's end of the connection.
#[derive(Debug)]
pub struct Pipe {
    frames: Vec<u8>,
    at: usize,
    sink: Vec<u8>,
    check: Option<OutputCheck>,
}

/// Counts the output, and compares it with the expected bytes if there are any.
#[derive(Debug)]
struct OutputCheck {
    expected: Vec<u8>,
    checked: Arc<AtomicUsize>,
}

impl Pipe {
    /// A pipe that returns the frames repeatedly, without end.
    pub fn new(frames: &Frames) -> Self {
        Self { frames: frames.sent.clone(), at: 0, sink: Vec::with_capacity(SINK_BYTES), check: None }
    }

    /// Like `new`, but the pipe also compares the output with the expected echo. The returned counter has the number of
    /// bytes that were compared.
    pub fn checked(frames: &Frames) -> (Self, Arc<AtomicUsize>) {
        let checked = Arc::new(AtomicUsize::new(0));
        let check = OutputCheck { expected: frames.echoed.clone(), checked: Arc::clone(&checked) };
        (Self { check: Some(check), ..Self::new(frames) }, checked)
    }

    /// A pipe without input. The counter has the number of written bytes.
    pub fn counted() -> (Self, Arc<AtomicUsize>) {
        let written = Arc::new(AtomicUsize::new(0));
        let check = OutputCheck { expected: Vec::new(), checked: Arc::clone(&written) };
        (Self { frames: Vec::new(), at: 0, sink: Vec::with_capacity(SINK_BYTES), check: Some(check) }, written)
    }

    /// Returns the next bytes of input: at most `most`, and none beyond the last frame. After the last frame, the input
    /// begins again.
    fn next(&mut self, most: usize) -> &[u8] {
        let begin = self.at;
        let end = self.frames.len().min(begin.saturating_add(most));
        self.at = if end == self.frames.len() { 0 } else { end };
        &self.frames[begin..end]
    }

    /// Copies the next bytes of input into `buffer`, up to the end of the last frame. Returns their number.
    pub fn fill(&mut self, buffer: &mut [u8]) -> usize {
        let next = self.next(buffer.len());
        buffer[..next.len()].copy_from_slice(next);
        next.len()
    }

    /// Accepts all of `bytes` as output.
    pub fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Some(OutputCheck { expected, checked }) = &self.check {
            let at = checked.fetch_add(bytes.len(), Ordering::Relaxed) % expected.len().max(1);
            if !expected.is_empty() && !bytes.iter().eq(expected.iter().cycle().skip(at).take(bytes.len())) {
                return Err(Error::other("the echo is not what was sent"));
            }
        }
        if self.sink.len() + bytes.len() > SINK_BYTES {
            self.sink.clear();
        }
        self.sink.extend_from_slice(bytes);
        Ok(())
    }

    fn put_all(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        parts.iter().try_fold(0, |written, part| self.put(part).map(|()| written + part.len()))
    }
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(self.fill(buffer))
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.put(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for Pipe {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let next = self.next(buffer.remaining());
        buffer.put_slice(next);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(self.put(bytes).map(|()| bytes.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.put_all(parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl StreamReader for Pipe {
    async fn read(&mut self, buffer: &mut [u8]) -> wtx::Result<usize> {
        Ok(self.fill(buffer))
    }
}

impl StreamWriter for Pipe {
    async fn write_all(&mut self, bytes: &[u8]) -> wtx::Result<()> {
        Ok(self.put(bytes)?)
    }

    async fn write_all_vectored(&mut self, parts: &[&[u8]]) -> wtx::Result<()> {
        for part in parts {
            self.put(part)?;
        }
        Ok(())
    }
}
