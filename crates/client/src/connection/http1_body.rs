//! The body of a request, in the form that hyper needs for HTTP/1.1. hyper does not report when it has written a body,
//! but it flushes the socket only when its buffer is empty. So the body counts as written at the first flush after
//! hyper has taken the last piece.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame};
use tokio::sync::oneshot;

use super::error::RequestError;
use super::event::Protocol;
use super::framing::BodyFraming;
use super::socket::Receipts;
use super::upload::{Upload, UploadPiece};

pub(super) struct Http1Body {
    pub(super) upload: Upload,
    framing: BodyFraming,
    /// Gets `()` when the whole body is written. At the end of the body, this sender is passed to the `SharedStream`
    /// through `receipts`, and the stream sends `()` after its next flush.
    receipt: Option<oneshot::Sender<()>>,
    receipts: Receipts,
}

impl Http1Body {
    pub(super) fn new(upload: Upload, framing: BodyFraming, receipt: oneshot::Sender<()>, receipts: Receipts) -> Self {
        let mut body = Self { upload, framing, receipt: Some(receipt), receipts };
        if body.upload.is_empty() || body.framing.is_complete() {
            body.handle_end();
        }
        body
    }

    fn handle_end(&mut self) {
        if let Some(receipt) = self.receipt.take() {
            let _ = self.receipts.send(receipt);
        }
    }

    /// `piece` is `None` if the application has dropped the request before the end of its body. The request must fail
    /// then, or the server would take the body for complete.
    fn frame(&mut self, piece: Option<UploadPiece>) -> Result<Option<Frame<Bytes>>, RequestError> {
        match piece.ok_or(RequestError::Over(None))? {
            UploadPiece::Data(data) => {
                self.framing.add_piece(data.len())?;
                if self.framing.is_complete() || matches!(self.upload, Upload::Whole(_)) {
                    self.handle_end();
                }
                Ok(Some(Frame::data(data)))
            }
            UploadPiece::End(trailers) => {
                // Check the trailers again, with the rules of HTTP/1.1. If an earlier HTTP/2 connection has refused
                // this request, `Exchange::finish` has checked them only for HTTP/2.
                self.framing.check_end(trailers.as_ref(), Protocol::Http1)?;
                self.handle_end();
                Ok(trailers.map(Frame::trailers))
            }
        }
    }
}

impl Body for Http1Body {
    type Data = Bytes;
    type Error = RequestError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, RequestError>>> {
        if self.is_end_stream() {
            return Poll::Ready(None);
        }
        let piece = match &mut self.upload {
            Upload::Whole(body) => Some(UploadPiece::Data(body.clone())),
            Upload::Pieces(pieces) => ready!(pieces.poll_next(cx)),
        };
        Poll::Ready(self.frame(piece).transpose())
    }

    fn is_end_stream(&self) -> bool {
        self.receipt.is_none()
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn cl_gn28_a_body_without_its_end_is_an_error() {
        for (end, is_whole) in [(Some(UploadPiece::End(None)), true), (None, false)] {
            let (upload, pieces) = Upload::in_pieces();
            let body =
                Http1Body::new(upload, BodyFraming::default(), oneshot::channel().0, mpsc::unbounded_channel().0);
            let caller = async move {
                for piece in [UploadPiece::Data(Bytes::from_static(b"half"))].into_iter().chain(end) {
                    assert!(pieces.send((piece, oneshot::channel().0)).await.is_ok());
                }
            };
            assert_eq!(tokio::join!(caller, body.collect()).1.is_ok(), is_whole);
        }
    }
}
