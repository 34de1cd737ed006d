//! The body of a request. Its first pieces are kept, so that a request that the server has not processed can be sent
//! again.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
use tokio::sync::{mpsc, oneshot};

/// How many bytes of a streamed request body the client keeps, so that it can send the request again. This is enough
/// for a stream that an HTTP/2 server refuses, because flow control stops its upload long before this size.
const MAX_KEPT_BYTES: usize = 1 << 20;

pub(super) enum Upload {
    Whole(Bytes),
    Pieces(UploadPieces),
}

#[derive(Clone)]
pub(super) enum UploadPiece {
    Data(Bytes),
    /// The end of the body, with its trailers.
    End(Option<HeaderMap>),
}

/// Sends the pieces of a body from the caller to the connection. Each piece comes with a oneshot sender, the receipt,
/// which the connection drops when it has handed the piece to hyper or h2.
pub(super) type PieceSender = mpsc::Sender<(UploadPiece, oneshot::Sender<()>)>;

pub(super) struct UploadPieces {
    /// The pieces from the caller that the connection has not taken yet.
    new: mpsc::Receiver<(UploadPiece, oneshot::Sender<()>)>,
    /// The receipt of the latest piece; see `PieceSender`.
    receipt: Option<oneshot::Sender<()>>,
    /// Copies of all pieces so far, for sending the request again. `None` once they exceed `MAX_KEPT_BYTES`.
    kept: Option<Vec<UploadPiece>>,
    kept_bytes: usize,
    /// The index in `kept` of the next piece to send. It is below the length of `kept` only after `Upload::rewind`.
    next: usize,
}

impl Upload {
    pub(super) const EMPTY: Self = Self::Whole(Bytes::new());

    pub(super) fn in_pieces() -> (Self, PieceSender) {
        let (sender, new) = mpsc::channel(1);
        let pieces = UploadPieces { new, receipt: None, kept: Some(Vec::new()), kept_bytes: 0, next: 0 };
        (Self::Pieces(pieces), sender)
    }

    /// Whether the request is known to have no body.
    pub(super) const fn is_empty(&self) -> bool {
        matches!(self, Self::Whole(body) if body.is_empty())
    }

    /// Restarts the body at its first byte. Returns false if that is impossible, because the sent pieces are no longer
    /// kept.
    pub(super) fn rewind(&mut self) -> bool {
        let Self::Pieces(pieces) = self else { return true };
        pieces.next = 0;
        pieces.kept.is_some()
    }
}

impl UploadPieces {
    /// The next piece; `None` if the caller has cancelled the request.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<UploadPiece>> {
        if let Some(piece) = self.kept.as_ref().and_then(|kept| kept.get(self.next)) {
            self.next += 1;
            return Poll::Ready(Some(piece.clone()));
        }

        // The connection asks for a new piece, so it is done with the previous one.
        self.handle_passed_on();
        if self.kept_bytes > MAX_KEPT_BYTES {
            self.kept = None;
        }
        let Some((piece, receipt)) = ready!(self.new.poll_recv(cx)) else { return Poll::Ready(None) };
        self.receipt = Some(receipt);
        if let Some(kept) = &mut self.kept {
            self.kept_bytes += size_of::<UploadPiece>();
            if let UploadPiece::Data(data) = &piece {
                self.kept_bytes += data.len();
            }
            kept.push(piece.clone());
            self.next += 1;
        }
        Poll::Ready(Some(piece))
    }

    /// Call this when hyper or h2 has taken the latest piece. Drops the oneshot sender that came with the piece, which
    /// lets the caller's `Exchange::send` return.
    pub(super) fn handle_passed_on(&mut self) {
        self.receipt = None;
    }
}
