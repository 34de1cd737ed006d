//! Sends the body of a request over HTTP/2, as fast as flow control allows, until its last byte is written.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::SendStream;
use tokio::sync::oneshot;
use tokio::time::Instant;
use wingbeat_base::grace::{deadline_after, idle_timeout};

use super::byte_stream::OutputChunk;
use super::stream::{failed, poll_capacity};
use crate::connection::error::RequestError;
use crate::connection::job::cut;
use crate::connection::link::HttpLink;
use crate::connection::options::ConnectionOptions;
use crate::connection::socket::Receipts;
use crate::connection::upload::{Upload, UploadPiece, UploadPieces};

pub(super) struct BodySender<'a> {
    pub(super) output: &'a mut SendStream<OutputChunk>,
    pub(super) link: &'a HttpLink,
    pub(super) receipts: &'a Receipts,
    pub(super) options: &'a ConnectionOptions,
}

/// Resolves when a chunk of the body is written to the socket. `None` if there was nothing to write.
type Receipt = Option<oneshot::Receiver<()>>;

/// How the application has supplied the body.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BodyKind {
    /// All at once, so its last chunk ends the stream.
    Whole,
    /// Piece by piece, with a separate end.
    Pieces,
}

impl BodySender<'_> {
    pub(super) async fn send(mut self, upload: &mut Upload) -> Result<(), RequestError> {
        match upload {
            Upload::Whole(body) => {
                let receipt = self.send_data(body.clone(), BodyKind::Whole).await?;
                self.written(receipt, BodyKind::Whole).await
            }
            Upload::Pieces(pieces) => self.send_pieces(pieces).await,
        }
    }

    async fn send_pieces(&mut self, pieces: &mut UploadPieces) -> Result<(), RequestError> {
        let mut last_receipt = None;
        let trailers = loop {
            let piece = poll_fn(|cx| match poll_reset(self.output, cx) {
                Poll::Ready(error) => Poll::Ready(Err(error)),
                Poll::Pending => pieces.poll_next(cx).map(|piece| piece.ok_or(RequestError::Over(None))),
            });
            match piece.await? {
                UploadPiece::Data(data) => {
                    if let Some(receipt) = self.send_data(data, BodyKind::Pieces).await? {
                        last_receipt = Some(receipt);
                    }
                }
                UploadPiece::End(trailers) => break trailers,
            }
        };
        // h2 does not report when it has written trailers. So first wait until all data is written; the next flush of
        // the socket then includes the trailers.
        self.written(last_receipt, BodyKind::Pieces).await?;
        let ended = match trailers {
            // An empty DATA frame with END_STREAM.
            None => self.output.send_data(Bytes::new().into(), true),
            Some(trailers) => self.output.send_trailers(trailers),
        };
        ended.map_err(|error| failed(&error))?;
        pieces.handle_passed_on();
        let (receipt, flushed) = oneshot::channel();
        let _ = self.receipts.send(receipt);
        self.written(Some(flushed), BodyKind::Pieces).await
    }

    /// Passes `data` to h2 in chunks that flow control allows. Returns the receipt of the last chunk.
    async fn send_data(&mut self, mut data: Bytes, kind: BodyKind) -> Result<Receipt, RequestError> {
        let mut receipt = None;
        while !data.is_empty() {
            let capacity = self.wait(kind, |output, cx| poll_capacity(output, cx, data.len())).await?;
            let (chunk, written) = OutputChunk::with_receipt(data.split_to(capacity), self.receipts);
            self.link.lock().uploaded_at = Some(Instant::now());
            self.output.send_data(chunk, kind == BodyKind::Whole && data.is_empty()).map_err(|error| failed(&error))?;
            receipt = Some(written);
        }
        Ok(receipt)
    }

    /// Waits until the chunk of `receipt` is written to the socket.
    async fn written(&mut self, receipt: Receipt, kind: BodyKind) -> Result<(), RequestError> {
        let Some(mut receipt) = receipt else { return Ok(()) };
        self.wait(kind, |output, cx| {
            let written = ready!(Pin::new(&mut receipt).poll(cx));
            if written.is_ok() {
                return Poll::Ready(Ok(()));
            }
            // The output was dropped before it was written. Report the stream's error, if it has one.
            match poll_reset(output, cx) {
                Poll::Ready(error) => Poll::Ready(Err(error)),
                Poll::Pending => Poll::Ready(Err(cut())),
            }
        })
        .await
    }

    /// Waits until `poll` is ready, and fails after the write timeout. For a body that was given in one piece
    /// (`BodyKind::Whole`), progress in the upload of any other request restarts the timeout, but only during the first
    /// `response_timeout` of the wait.
    async fn wait<T>(
        &mut self,
        kind: BodyKind,
        mut poll: impl FnMut(&mut SendStream<OutputChunk>, &mut Context<'_>) -> Poll<Result<T, RequestError>>,
    ) -> Result<T, RequestError> {
        let begin = Instant::now();
        let limit = self.options.write_timeout;
        let link = self.link;
        let end = deadline_after(begin, self.options.response_timeout);
        let last_progress = || match link.lock().uploaded_at {
            Some(uploaded_at) if kind == BodyKind::Whole => uploaded_at.clamp(begin, end),
            _ => begin,
        };
        let waited = idle_timeout(limit, last_progress, poll_fn(|cx| poll(self.output, cx))).await;
        waited.map_err(|_| RequestError::TimedOut(limit))?
    }
}

/// Ready when the server has reset the stream, or the connection has failed.
fn poll_reset(output: &mut SendStream<OutputChunk>, cx: &mut Context<'_>) -> Poll<RequestError> {
    match ready!(output.poll_reset(cx)) {
        Ok(reason) => Poll::Ready(RequestError::Reset(reason)),
        Err(error) => Poll::Ready(failed(&error)),
    }
}
