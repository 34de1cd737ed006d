//! An HTTP/2 stream as a byte stream, after a successful CONNECT. It behaves like a TCP socket: a flush waits until the
//! operating system has the bytes, and END_STREAM takes the place of FIN (RFC 8441 §5).

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use h2::{RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use wingbeat_base::grace::timeout;

use super::stream::{failed, poll_capacity};
use crate::connection::error::RequestError;
use crate::connection::socket::Receipts;

/// How long the server has to end its side of a dropped stream, before the client resets the stream.
const LINGER: Duration = Duration::from_secs(5);

pub(super) struct Http2Bytes {
    /// The receiving half of the stream. `None` only after `drop` has taken it.
    input: Option<RecvStream>,
    /// Received bytes that were not read yet.
    rest: Bytes,
    output: SendStream<OutputChunk>,
    receipts: Receipts,
    /// Resolves when the operating system has the latest chunk of output.
    written: Option<oneshot::Receiver<()>>,
    /// Whether a chunk was dropped before it was written.
    has_lost_output: bool,
    runtime: Handle,
}

impl Http2Bytes {
    pub(super) fn new(input: RecvStream, output: SendStream<OutputChunk>, receipts: Receipts) -> Self {
        Self {
            input: Some(input),
            rest: Bytes::new(),
            output,
            receipts,
            written: None,
            has_lost_output: false,
            runtime: Handle::current(),
        }
    }

    fn send(&mut self, bytes: Bytes, is_last: bool) -> Result<(), h2::Error> {
        let (chunk, written) = OutputChunk::with_receipt(bytes, &self.receipts);
        self.output.send_data(chunk, is_last)?;
        self.written = Some(written);
        Ok(())
    }
}

/// `ConnectionReset` if the server reset the stream, `ConnectionAborted` if the connection ended.
fn io_error(error: RequestError) -> io::Error {
    match error {
        RequestError::Reset(reason) => io::Error::new(ErrorKind::ConnectionReset, reason.to_string()),
        error => io::Error::new(ErrorKind::ConnectionAborted, error),
    }
}

impl AsyncRead for Http2Bytes {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { input: Some(input), rest, .. } = self.get_mut() else { return Poll::Ready(Ok(())) };
        while rest.is_empty() {
            match ready!(input.poll_data(cx)) {
                Some(data) => *rest = data.map_err(|error| io_error(failed(&error)))?,
                None => return Poll::Ready(Ok(())),
            }
        }
        let count = rest.len().min(buffer.remaining());
        buffer.put_slice(&rest[..count]);
        rest.advance(count);
        let _ = input.flow_control().release_capacity(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Http2Bytes {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let count = ready!(poll_capacity(&mut self.output, cx, bytes.len())).map_err(io_error)?;
        let is_last = false;
        self.send(Bytes::copy_from_slice(&bytes[..count]), is_last).map_err(|error| io_error(failed(&error)))?;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(written) = &mut self.written {
            self.has_lost_output |= ready!(Pin::new(written).poll(cx)).is_err();
            self.written = None;
        }
        if !self.has_lost_output {
            return Poll::Ready(Ok(()));
        }
        Poll::Ready(Err(match self.output.poll_reset(cx) {
            Poll::Ready(Ok(reason)) => io_error(RequestError::Reset(reason)),
            _ => ErrorKind::ConnectionAborted.into(),
        }))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(cx))?;
        // Send END_STREAM and ignore an error, which means that an earlier call or the server has already ended the
        // stream.
        let is_last = true;
        let _ = self.send(Bytes::new(), is_last);
        self.poll_flush(cx)
    }
}

/// Sends END_STREAM, and keeps the stream for up to `LINGER` until the server has ended its side. h2 would otherwise
/// reset the stream, and the server could then drop messages that it has not read yet.
impl Drop for Http2Bytes {
    fn drop(&mut self) {
        let _ = self.output.send_data(Bytes::new().into(), true);
        if let Some(mut input) = self.input.take().filter(|input| !input.is_end_stream()) {
            let draining = async move { while let Some(Ok(_)) = input.data().await {} };
            self.runtime.spawn(async move { timeout(LINGER, draining).await });
        }
    }
}

/// Output for h2 that can report when it is written. h2 itself does not report this, but it flushes the socket only
/// when its buffer is empty. So a chunk counts as written at the first flush after h2 has taken its last byte.
pub(super) struct OutputChunk {
    bytes: Bytes,
    receipt: Option<(oneshot::Sender<()>, Receipts)>,
}

impl OutputChunk {
    /// Creates a chunk and a oneshot receiver. The receiver gets `()` when `bytes` are written to the socket, and an
    /// error if they never will be.
    pub(super) fn with_receipt(bytes: Bytes, receipts: &Receipts) -> (Self, oneshot::Receiver<()>) {
        let (receipt, written) = oneshot::channel();
        (Self { bytes, receipt: Some((receipt, receipts.clone())) }, written)
    }

    /// Once h2 has taken all bytes, passes the oneshot sender to the socket, which notifies it after the next flush.
    fn hand_in_receipt(&mut self) {
        if self.bytes.is_empty()
            && let Some((receipt, receipts)) = self.receipt.take()
        {
            let _ = receipts.send(receipt);
        }
    }
}

impl From<Bytes> for OutputChunk {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, receipt: None }
    }
}

impl Buf for OutputChunk {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        self.hand_in_receipt();
    }
}

/// Makes an empty END_STREAM chunk report when it is written, by passing its oneshot sender to `Receipts`. Other chunks
/// do that in `advance`. h2 never calls `advance` on an empty chunk, but drops the chunk once the frame is in h2's
/// buffer.
impl Drop for OutputChunk {
    fn drop(&mut self) {
        self.hand_in_receipt();
    }
}
