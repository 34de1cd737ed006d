//! A request and its response, piece by piece. If an exchange is dropped before its end, the request is cancelled; over
//! HTTP/1.1 this closes the connection.

use std::fmt;

use bytes::{Bytes, BytesMut};
use h2::Reason;
use http::{HeaderMap, Response};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::oneshot;
use tokio::time::Instant;
use wingbeat_base::grace::{Grace, deadline_after};
use wingbeat_websocket::hooks::redact::Redacted;

use super::error::RequestError;
use super::event::{ObserverEvent, Protocol, StreamId};
use super::framing::BodyFraming;
use super::http2::Http2Body;
use super::job::{JobReply, RequestTicket, cut};
use super::upload::{PieceSender, UploadPiece};

/// An HTTP request in progress, whose response you can read piece by piece.
///
/// Over HTTP/1.1, other requests wait until you have read the response. Over HTTP/2, they continue.
///
/// The exchange ends once the response has ended and the request body has been written, in either order. Dropping it
/// sooner cancels the request. Over HTTP/2, this resets the stream. HTTP/1.1 can't cancel a request, so the client
/// closes the connection and reconnects.
pub struct Exchange {
    ticket: RequestTicket,
    /// Passes further pieces of the request's body to the connection. `None` if no more pieces follow.
    pieces: Option<PieceSender>,
    framing: BodyFraming,
    http2_body: Option<Http2Body>,
    /// When the caller began to wait for the next part.
    waits_since: Option<Instant>,
    grace: Grace,
    head: Option<Response<()>>,
    stage: ResponseStage,
}

/// How far the caller has received the response.
#[derive(Debug)]
enum ResponseStage {
    Receiving,
    /// The last part of the response has arrived. `Exchange::recv` returns `None` only once the body of the request is
    /// written.
    Uploading,
    Ended,
    /// The request has failed or was cancelled before `Exchange::recv` reached the end of the response.
    Failed(RequestError),
}

/// What has become of a piece of the request's body.
enum PieceOutcome {
    Queued,
    /// The connection no longer takes pieces of the body.
    QueueClosed,
}

/// A part of a response, in the order in which they arrive.
#[derive(Clone)]
pub enum Part {
    /// An interim response (1xx). There can be none or several.
    Interim(Response<()>),
    /// Status and headers of the response.
    Head(Response<()>),
    /// A piece of the body.
    Data(Bytes),
    /// The trailers after the body.
    Trailers(HeaderMap),
}

impl Exchange {
    pub(super) fn new(ticket: RequestTicket, pieces: Option<PieceSender>, framing: BodyFraming) -> Self {
        Self {
            ticket,
            pieces,
            framing,
            http2_body: None,
            waits_since: None,
            grace: Grace::default(),
            head: None,
            stage: ResponseStage::Receiving,
        }
    }

    /// Returns the ID of the request in the events of its connection.
    #[must_use]
    pub const fn id(&self) -> StreamId {
        self.ticket.id
    }

    /// Waits for the next part of the response. Returns `None` after the last one. This method is cancel-safe.
    ///
    /// A server may respond before it has read the body of the request. After a 2xx status, this method returns `None`
    /// only once the request body has been written, or an HTTP/2 server has declined the rest of it (RFC 9113 §8.1). It
    /// doesn't wait for a streamed body that you haven't finished. To wait for that, call [`finish`](Self::finish).
    /// After any other status, the end of the response cancels the rest of the body.
    ///
    /// # Errors
    /// Returns an error if the request failed, the server did not respond in time, or it reported success and the body
    /// could not be written. No more parts follow.
    pub async fn recv(&mut self) -> Result<Option<Part>, RequestError> {
        if matches!(self.stage, ResponseStage::Receiving) {
            match self.recv_in_time().await.map_err(|error| self.fail(error))? {
                Some(part) => {
                    self.handle_part(&part);
                    return Ok(Some(part));
                }
                None => {
                    self.stage = ResponseStage::Uploading;
                    self.http2_body = None;
                }
            }
        }
        if matches!(self.stage, ResponseStage::Uploading) {
            let is_accepted = self.head.as_ref().is_some_and(|head| head.status().is_success());
            if !is_accepted {
                // Cancel the upload after a status other than 2xx. The server may never read the rest of the body,
                // which would block the next request (RFC 9112 §9.5).
                self.ticket.cancel();
                self.pieces = None;
            } else if self.has_body_ended() {
                match self.ticket.written().await {
                    Ok(()) | Err(RequestError::Reset(Reason::NO_ERROR)) => {}
                    Err(error) => return Err(self.fail(error)),
                }
            }
            self.stage = ResponseStage::Ended;
        }
        Ok(None)
    }

    /// Whether the caller has supplied the whole body of the request. Over HTTP/1.1, a body that has reached its
    /// `Content-Length` is complete without a call of `finish`.
    fn has_body_ended(&self) -> bool {
        self.pieces.is_none() || (self.framing.is_complete() && self.ticket.protocol() == Some(Protocol::Http1))
    }

    async fn recv_in_time(&mut self) -> Result<Option<Part>, RequestError> {
        let options = &self.ticket.inner.options;
        let limit = if self.head.is_some() { options.body_timeout } else { options.response_timeout };
        let since = *self.waits_since.get_or_insert_with(Instant::now);
        let receiving = recv_part(&mut self.ticket, &mut self.http2_body);
        let received = self.grace.timeout_at(deadline_after(since, limit), receiving).await;
        received.map_err(|_| RequestError::TimedOut(limit))?
    }

    fn handle_part(&mut self, part: &Part) {
        // Interim responses do not restart the timeout.
        if !matches!(part, Part::Interim(_)) {
            self.waits_since = None;
        }
        let RequestTicket { id, inner, .. } = &self.ticket;
        match part {
            Part::Interim(head) => self.ticket.handle_response_head(head),
            Part::Head(head) => {
                self.head = Some(head.clone());
                self.ticket.handle_response_head(head);
            }
            Part::Data(data) => inner.notify(&ObserverEvent::Data(*id, data.len())),
            Part::Trailers(trailers) => inner.notify(&ObserverEvent::Trailers(*id, trailers)),
        }
    }

    /// Receives the complete response, without interim responses and trailers. The body omits any pieces that
    /// [`recv`](Self::recv) has already returned. This method is not cancel-safe: dropping the future cancels the
    /// request.
    ///
    /// This drops the exchange, so it cancels a body that you have not finished.
    ///
    /// # Errors
    /// Returns the same errors as [`recv`](Self::recv), and [`RequestError::TooLarge`] if the body exceeds
    /// [`max_body_bytes`](super::ConnectionOptions::with_max_body_bytes). It also fails if the request has already
    /// failed or was canceled.
    pub async fn response(mut self) -> Result<Response<Bytes>, RequestError> {
        if self.framing.is_complete() {
            self.try_queue_end();
        }
        let mut body = BytesMut::new();
        let max_bytes = self.ticket.inner.options.max_body_bytes;
        while let Some(part) = self.recv().await? {
            match part {
                Part::Data(data) if body.len() + data.len() > max_bytes => {
                    return Err(RequestError::TooLarge(max_bytes));
                }
                Part::Data(data) => body.extend_from_slice(&data),
                Part::Interim(_) | Part::Head(_) | Part::Trailers(_) => {}
            }
        }
        if let ResponseStage::Failed(error) = self.stage {
            return Err(error);
        }
        Ok(self.head.ok_or_else(cut)?.map(|()| body.freeze()))
    }

    /// Queues the end of a body that has reached its `Content-Length`, if the queue has space.
    ///
    /// It does not wait until the end is sent: the server may refuse the body, or may read more of it only after the
    /// client has read the response. If the end cannot be sent, `recv` returns the error.
    fn try_queue_end(&mut self) {
        let Some(pieces) = &self.pieces else { return };
        let (receipt, _) = oneshot::channel();
        let is_queue_full = matches!(pieces.try_send((UploadPiece::End(None), receipt)), Err(TrySendError::Full(_)));
        if !is_queue_full {
            self.pieces = None;
        }
    }

    /// Sends a piece of the body, and waits until the connection has space for it. This also works after the end of a
    /// response with a 2xx status. This method is not cancel-safe: part of it may have been sent.
    ///
    /// # Errors
    /// Returns an error if the request has failed, the body was [finished](Self::finish) or would exceed its
    /// `Content-Length`, or the server did not read in time. If the server has stopped the upload, you can still
    /// receive its response.
    pub async fn send(&mut self, data: Bytes) -> Result<(), RequestError> {
        self.send_piece(UploadPiece::Data(data)).await
    }

    /// Ends the body, with trailers if there are any, and waits until all of it is written to the socket.
    ///
    /// Over HTTP/1.1, a request with trailers must name them in its `Trailer` header, and must have no
    /// `Content-Length`.
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send), and [`RequestError::Invalid`] if the body is shorter than its
    /// `Content-Length`, or the trailers cannot be sent. In that case, the body stays open. The server may already have
    /// the request, without the trailers.
    pub async fn finish(&mut self, trailers: Option<HeaderMap>) -> Result<(), RequestError> {
        let trailers = trailers.filter(|trailers| !trailers.is_empty());
        self.framing.check_end(trailers.as_ref(), self.ticket.protocol().unwrap_or(Protocol::Http1))?;
        self.send_piece(UploadPiece::End(trailers)).await?;
        self.ticket.written().await.map_err(|error| self.handle_upload_error(error))
    }

    async fn send_piece(&mut self, piece: UploadPiece) -> Result<(), RequestError> {
        let pieces = self.pieces.as_ref().ok_or_else(body_finished)?;
        let is_end = matches!(piece, UploadPiece::End(_));
        let (receipt, passed_on) = oneshot::channel();
        let sending = async {
            // Add the piece to `framing` only after the queue has space for it. If this future were dropped between
            // counting and queueing, `recv` could wait for bytes that are never written.
            let permit = pieces.reserve().await;
            if let UploadPiece::Data(data) = &piece {
                self.framing.add_piece(data.len())?;
            }
            let outcome = if permit.is_ok() { PieceOutcome::Queued } else { PieceOutcome::QueueClosed };
            match permit {
                Ok(permit) => permit.send((piece, receipt)),
                // Without its sender, `passed_on` returns at once.
                Err(_) => drop((piece, receipt)),
            }
            let _ = passed_on.await;
            Ok(outcome)
        };
        let sent = self.ticket.run(sending).await.and_then(|sent| sent);
        if is_end {
            self.pieces = None;
        }
        // A failure of the request takes precedence over the result for this piece.
        let sent = match self.ticket.error() {
            Some(error) => Err(error),
            None => sent,
        };
        let sent = match sent {
            Ok(PieceOutcome::Queued) => Ok(()),
            // hyper drops the receiver of the pieces when the body has reached its `Content-Length`, and when the
            // connection ends. `written` succeeds in the first case, and fails in the second.
            Ok(PieceOutcome::QueueClosed) => self.ticket.written().await,
            Err(error) => Err(error),
        };
        sent.map_err(|error| self.handle_upload_error(error))
    }

    /// Cancels the request if the upload has timed out. After any other error of the upload, the caller can still read
    /// the response.
    fn handle_upload_error(&mut self, error: RequestError) -> RequestError {
        if matches!(error, RequestError::TimedOut(_)) { self.fail(error) } else { error }
    }

    /// Cancels the request, like dropping it.
    pub fn cancel(&mut self) {
        self.fail(RequestError::Over(None));
    }

    /// Cancels the request, keeps `error` for [`response`](Self::response), and returns it.
    fn fail(&mut self, error: RequestError) -> RequestError {
        self.ticket.cancel();
        self.pieces = None;
        self.http2_body = None;
        if matches!(self.stage, ResponseStage::Receiving | ResponseStage::Uploading) {
            self.stage = ResponseStage::Failed(error.clone());
        }
        error
    }
}

/// Waits for the next part of a response. Over HTTP/2, the parts after the head come from `http2_body`. Cancel-safe.
pub(super) async fn recv_part(
    ticket: &mut RequestTicket,
    http2_body: &mut Option<Http2Body>,
) -> Result<Option<Part>, RequestError> {
    if let Some(body) = http2_body {
        return body.recv().await;
    }
    Ok(match ticket.recv().await? {
        JobReply::Part(part) => Some(part),
        JobReply::Http2(head, body) => {
            *http2_body = Some(body);
            Some(Part::Head(head))
        }
        JobReply::End | JobReply::Upgraded(..) | JobReply::NoWebSockets => None,
    })
}

fn body_finished() -> RequestError {
    RequestError::Invalid("its body is over".to_owned())
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").field("id", &self.ticket.id).field("stage", &self.stage).finish_non_exhaustive()
    }
}

/// Leaves out the values of headers that may be secrets.
impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interim(head) => f.debug_tuple("Interim").field(&Redacted::Response(head)).finish(),
            Self::Head(head) => f.debug_tuple("Head").field(&Redacted::Response(head)).finish(),
            Self::Data(data) => f.debug_tuple("Data").field(data).finish(),
            Self::Trailers(trailers) => f.debug_tuple("Trailers").field(&Redacted::ResponseHeaders(trailers)).finish(),
        }
    }
}
