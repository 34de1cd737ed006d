//! The body of a request. Its first pieces are kept, so that a request that the server has not processed can be sent
//! again.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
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
}

impl Upload {
    pub(super) const EMPTY: Self = Self::Whole(Bytes::new());

    pub(super) fn in_pieces() -> (Self, PieceSender) {
        let (sender, new) = mpsc::channel(1);
        let pieces = Pieces { new, receipt: None, kept: Some(Vec::new()), kept_bytes: 0, next: 0 };
        (Self::Pieces(pieces), sender)
    }

    /// Whether the request is known to have no body.
    pub(super) const fn is_empty(&self) -> bool {
        matches!(self, Self::Whole(body) if body.is_empty())
    }

    /// Goes back to the first byte, if the body is still there.
    pub(super) fn rewind(&mut self) -> bool {
        let Self::Pieces(pieces) = self else { return true };
        pieces.next = 0;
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
