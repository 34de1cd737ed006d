//! Keeps the first bytes that a server sends. They show what listens at a port, which the Redis library does not say.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const MAX_BYTES: usize = 60;

/// The start of a server's first answer. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct FirstAnswer(Arc<OnceLock<Vec<u8>>>);

/// A stream that fills a [`FirstAnswer`].
pub(crate) struct ObservedStream<S> {
    stream: S,
    answer: FirstAnswer,
}

impl FirstAnswer {
    pub(crate) fn observe<S>(&self, stream: S) -> ObservedStream<S> {
        ObservedStream { stream, answer: self.clone() }
    }

    /// `None` if the server has sent nothing.
    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        self.0.get().map(Vec::as_slice)
    }

    /// Whether to ignore the error of a write. A server that refuses a client says why and closes the connection, often
    /// before the client's first write. The next read gets that reason, or else fails too.
    fn may_explain(&self, error: &io::Error) -> bool {
        self.bytes().is_none() && matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ObservedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, input: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let start = input.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, input))?;
        let new = &input.filled()[start..];
        if !new.is_empty() {
            self.answer.0.get_or_init(|| new[..new.len().min(MAX_BYTES)].to_vec());
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ObservedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, output: &[u8]) -> Poll<io::Result<usize>> {
        match ready!(Pin::new(&mut self.stream).poll_write(context, output)) {
            Err(error) if self.answer.may_explain(&error) => Poll::Ready(Ok(output.len())),
            result => Poll::Ready(result),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match ready!(Pin::new(&mut self.stream).poll_flush(context)) {
            Err(error) if self.answer.may_explain(&error) => Poll::Ready(Ok(())),
            result => Poll::Ready(result),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
