//! A request and its response, piece by piece. If an exchange is dropped before its end, the request is cancelled; over
//! HTTP/1.1 this closes the connection.

use std::fmt;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Response};
use tokio::sync::mpsc;
use tokio::time::Instant;
use wingbeat_websocket::handshake::redact::Redacted;

use super::error::RequestError;
use super::event::{ObserverEvent, StreamId};
use super::http1::{Http1Stream, Piece};
use super::http2::Http2Stream;
use super::inner::OpenStream;
use super::options::ConnectionOptions;
use crate::grace::{Grace, TimedOut, deadline_after, idle_timeout, timeout};

/// A request whose response arrives piece by piece. Unread parts block the other requests on HTTP/1.1, but not on
/// HTTP/2.
///
/// Dropping it before its end cancels the request. HTTP/2 resets the stream. HTTP/1.1 has no message for that, so the
/// connection is closed and opened again.
pub struct Exchange {
    source: Option<ExchangeStream>,
    stream: OpenStream,
    limits: ExchangeLimits,
    /// When the caller began to wait for the next part.
    waits_since: Option<Instant>,
    grace: Grace,
    has_head: bool,
}

pub(super) enum ExchangeStream {
    /// The sender takes the rest of the body, if there is any.
    Http1(Http1Stream, Option<mpsc::Sender<Piece>>),
    Http2(Http2Stream),
}

#[derive(Clone, Copy)]
struct ExchangeLimits {
    response_timeout: Duration,
    body_timeout: Duration,
    write_timeout: Duration,
    max_body_bytes: usize,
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
    pub(super) fn new(source: ExchangeStream, stream: OpenStream, options: &ConnectionOptions) -> Self {
        let ConnectionOptions { response_timeout, body_timeout, write_timeout, max_body_bytes, .. } = *options;
        let limits = ExchangeLimits { response_timeout, body_timeout, write_timeout, max_body_bytes };
        Self { source: Some(source), stream, limits, waits_since: None, grace: Grace::default(), has_head: false }
    }

    /// The ID of the request in the events of its connection.
    #[must_use]
    pub const fn id(&self) -> StreamId {
        self.stream.id
    }

    /// Waits for the next part of the response; `None` after the last one. Cancel-safe.
    ///
    /// # Errors
    /// The request failed, or the server did not respond in time. No more parts follow.
    pub async fn recv(&mut self) -> Result<Option<Part>, RequestError> {
        let limit = if self.has_head { self.limits.body_timeout } else { self.limits.response_timeout };
        let since = *self.waits_since.get_or_insert_with(Instant::now);
        let Self { source, grace, .. } = self;
        let receiving = poll_fn(|cx| match source {
            None => Poll::Ready(Ok(None)),
            Some(ExchangeStream::Http1(source, _)) => source.poll_recv(cx),
            Some(ExchangeStream::Http2(source)) => source.poll_recv(cx),
        });
        let Ok(received) = grace.timeout_at(deadline_after(since, limit), receiving).await else {
            self.cancel();
            return Err(RequestError::TimedOut(limit));
        };
        // Interim responses do not restart the timeout.
        if !matches!(received, Ok(Some(Part::Interim(_)))) {
            self.waits_since = None;
        }
        self.handle_received(&received);
        received
    }

    fn handle_received(&mut self, received: &Result<Option<Part>, RequestError>) {
        let id = self.stream.id;
        match received {
            Ok(Some(Part::Interim(head))) => self.stream.handle_response_head(head),
            Ok(Some(Part::Head(head))) => {
                self.has_head = true;
                self.stream.handle_response_head(head);
            }
            Ok(Some(Part::Data(data))) => self.stream.notify(&ObserverEvent::Data(id, data.len())),
            Ok(Some(Part::Trailers(trailers))) => self.stream.notify(&ObserverEvent::Trailers(id, trailers)),
            Ok(None) => self.source = None,
            Err(error) => self.handle_error(error),
        }
    }

    fn handle_error(&mut self, error: &RequestError) {
        if matches!(error, RequestError::Lost(_)) {
            self.stream.handle_lost();
        }
        self.source = None;
    }

    /// Receives the complete response, without interim responses and trailers. Not cancel-safe: dropping the future
    /// cancels the request.
    ///
    /// # Errors
    /// The same as [`recv`](Self::recv), and [`RequestError::TooLarge`] if the body exceeds
    /// [`max_body_bytes`](ConnectionOptions::max_body_bytes).
    pub async fn response(mut self) -> Result<Response<Bytes>, RequestError> {
        let (mut head, mut body) = (Response::new(()), BytesMut::new());
        while let Some(part) = self.recv().await? {
            match part {
                Part::Head(response) => head = response,
                Part::Data(data) if body.len() + data.len() > self.limits.max_body_bytes => {
                    return Err(RequestError::TooLarge(self.limits.max_body_bytes));
                }
                Part::Data(data) => body.extend_from_slice(&data),
                Part::Interim(_) | Part::Trailers(_) => {}
            }
        }
        Ok(head.map(|()| body.freeze()))
    }

    /// Sends a piece of the body, and waits until the server accepts it. Not cancel-safe: part of it may have been
    /// sent.
    ///
    /// # Errors
    /// The request has ended, the body was [finished](Self::finish), or the server did not read in time.
    pub async fn send(&mut self, data: Bytes) -> Result<(), RequestError> {
        let limit = self.limits.write_timeout;
        let sent = match &mut self.source {
            Some(ExchangeStream::Http1(_, Some(body))) => {
                let sent =
                    idle_timeout(limit, || self.stream.streams.transfers.last_write(), body.send(Piece::Data(data)));
                sent.await.map(|sent| sent.map_err(|_| body_finished()))
            }
            Some(ExchangeStream::Http2(stream)) => send_http2(stream, data, limit).await,
            _ => return Err(body_finished()),
        };
        if sent.is_err() {
            self.cancel();
        }
        sent.unwrap_or(Err(RequestError::TimedOut(limit)))
    }

    /// Ends the body, with trailers if there are any.
    ///
    /// # Errors
    /// The same as [`send`](Self::send).
    pub async fn finish(&mut self, trailers: Option<HeaderMap>) -> Result<(), RequestError> {
        let limit = self.limits.write_timeout;
        match &mut self.source {
            Some(ExchangeStream::Http1(_, body)) => {
                let body = body.take().ok_or_else(body_finished)?;
                let last_write = || self.stream.streams.transfers.last_write();
                let sent = idle_timeout(limit, last_write, body.send(Piece::End(trailers))).await;
                sent.map_err(|_| RequestError::TimedOut(limit))?.map_err(|_| body_finished())
            }
            Some(ExchangeStream::Http2(stream)) => stream.finish(Bytes::new(), trailers),
            None => Err(body_finished()),
        }
    }

    /// Cancels the request, like dropping it.
    pub fn cancel(&mut self) {
        match self.source.take() {
            Some(ExchangeStream::Http2(mut stream)) => stream.cancel(),
            Some(ExchangeStream::Http1(stream, _)) if !stream.is_over() => self.stream.streams.handle_cancel(),
            Some(ExchangeStream::Http1(..)) | None => {}
        }
    }
}

/// Each part of `data` that the server accepts restarts the timeout.
async fn send_http2(
    stream: &mut Http2Stream,
    mut data: Bytes,
    limit: Duration,
) -> Result<Result<(), RequestError>, TimedOut> {
    while !data.is_empty() {
        if let Err(error) = timeout(limit, poll_fn(|cx| stream.poll_send(cx, &mut data))).await? {
            return Ok(Err(error));
        }
    }
    Ok(Ok(()))
}

fn body_finished() -> RequestError {
    RequestError::Invalid("its body is over".to_owned())
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange")
            .field("id", &self.stream.id)
            .field("is_over", &self.source.is_none())
            .finish_non_exhaustive()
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
