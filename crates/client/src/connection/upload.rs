//! The body of a request. Its first pieces are kept, so that a request that the server has not processed can be sent
//! again.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Body, Frame, SizeHint};
use tokio::sync::{mpsc, oneshot};

/// How much of a body in pieces is kept, in bytes. Flow control stops a refused stream long before.
const MAX_KEPT_BYTES: usize = 1 << 20;

pub(super) enum Upload {
    Whole(Bytes),
    Pieces(Pieces),
}

#[derive(Clone)]
pub(super) enum Piece {
    Data(Bytes),
    /// The end of the body, with its trailers.
    End(Option<HeaderMap>),
}

/// Takes each piece with a receipt. The connection drops the receipt when it has passed the piece on.
pub(super) type PieceSender = mpsc::Sender<(Piece, oneshot::Sender<()>)>;

pub(super) struct Pieces {
    new: mpsc::Receiver<(Piece, oneshot::Sender<()>)>,
    receipt: Option<oneshot::Sender<()>>,
    /// All pieces so far, until they exceed the limit.
    kept: Option<Vec<Piece>>,
    kept_bytes: usize,
    /// The index of the next piece to send.
    next: usize,
    is_over: bool,
}

impl Upload {
    pub(super) const EMPTY: Self = Self::Whole(Bytes::new());

    pub(super) fn in_pieces() -> (Self, PieceSender) {
        let (sender, new) = mpsc::channel(1);
        let pieces = Pieces { new, receipt: None, kept: Some(Vec::new()), kept_bytes: 0, next: 0, is_over: false };
        (Self::Pieces(pieces), sender)
    }

    /// Goes back to the first byte, if the body is still there.
    pub(super) fn rewind(&mut self) -> bool {
        let Self::Pieces(pieces) = self else { return true };
        (pieces.next, pieces.is_over) = (0, false);
        pieces.kept.is_some()
    }
}

impl Pieces {
    /// The next piece; `None` if the caller has cancelled the request.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Piece>> {
        if let Some(piece) = self.kept.as_ref().and_then(|kept| kept.get(self.next)) {
            self.next += 1;
            return Poll::Ready(Some(piece.clone()));
        }
        self.handle_passed_on();
        self.kept.take_if(|_| self.kept_bytes > MAX_KEPT_BYTES);
        let Some((piece, receipt)) = ready!(self.new.poll_recv(cx)) else { return Poll::Ready(None) };
        self.receipt = Some(receipt);
        if let Some(kept) = &mut self.kept {
            self.kept_bytes += size_of::<Piece>() + if let Piece::Data(data) = &piece { data.len() } else { 0 };
            kept.push(piece.clone());
            self.next += 1;
        }
        Poll::Ready(Some(piece))
    }

    /// Lets the caller continue after the latest piece.
    pub(super) fn handle_passed_on(&mut self) {
        self.receipt = None;
    }
}

/// The application dropped the request before the end of its body. The request must fail, or the server would take the
/// body for complete.
#[derive(Debug, thiserror::Error)]
#[error("the body of the request was cancelled")]
pub(super) struct BodyCancelled;

/// The body as hyper sends it over HTTP/1.1.
impl Body for Upload {
    type Data = Bytes;
    type Error = BodyCancelled;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyCancelled>>> {
        if self.is_end_stream() {
            return Poll::Ready(None);
        }
        Poll::Ready(match &mut *self {
            Self::Whole(bytes) => Some(Ok(Frame::data(std::mem::take(bytes)))),
            Self::Pieces(pieces) => match ready!(pieces.poll_next(cx)) {
                Some(Piece::Data(data)) => Some(Ok(Frame::data(data))),
                Some(Piece::End(trailers)) => {
                    pieces.is_over = true;
                    trailers.map(|trailers| Ok(Frame::trailers(trailers)))
                }
                None => Some(Err(BodyCancelled)),
            },
        })
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(bytes) => bytes.is_empty(),
            Self::Pieces(pieces) => pieces.is_over,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Pieces(_) => SizeHint::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test]
    async fn cl_gn28_a_body_without_its_end_is_an_error() {
        for (end, is_whole) in [(Some(Piece::End(None)), true), (None, false)] {
            let (upload, pieces) = Upload::in_pieces();
            let caller = async move {
                for piece in [Piece::Data(Bytes::from_static(b"half"))].into_iter().chain(end) {
                    assert!(pieces.send((piece, oneshot::channel().0)).await.is_ok());
                }
            };
            assert_eq!(tokio::join!(caller, upload.collect()).1.is_ok(), is_whole);
        }
    }
}
