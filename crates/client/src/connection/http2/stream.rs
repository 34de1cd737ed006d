//! Runs one request on an HTTP/2 stream: sends its body, and passes the head of the response to the caller. The caller
//! then reads the body of the response through `Http2Body`.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::client::ResponseFuture;
use h2::{Reason, RecvStream, SendStream};
use http::Response;
use tokio::time::sleep;
use wingbeat_base::random_fraction;

use super::body_sender::BodySender;
use super::byte_stream::{Http2Bytes, OutputChunk};
use crate::connection::error::RequestError;
use crate::connection::exchange::Part;
use crate::connection::head::RequestKind;
use crate::connection::inner::ConnectionInner;
use crate::connection::job::{JobReply, RequestJob, UpgradedStream, send_interim};
use crate::connection::link::{HttpLink, ListedStream};
use crate::connection::socket::Receipts;

pub(super) struct Http2Stream {
    pub(super) inner: Arc<ConnectionInner>,
    pub(super) link: Arc<HttpLink>,
    pub(super) receipts: Receipts,
    pub(super) output: SendStream<OutputChunk>,
    pub(super) open_stream: Arc<ListedStream>,
}

/// The outcomes of a request, other than an ordinary response, that `Http2Stream::run` must still handle.
enum StreamExit {
    /// The server has accepted a WebSocket or tunnel.
    Upgraded(Response<RecvStream>),
    /// The server has said that it did not process the request.
    Unprocessed(h2::Error),
    Failed(RequestError),
}

impl Http2Stream {
    /// Runs the request of `job`. If the caller cancels the request, this method returns and drops the stream, which
    /// makes h2 reset it.
    pub(super) async fn run(mut self, mut job: RequestJob, response: ResponseFuture) {
        let replies = job.replies.clone();
        let outcome = tokio::select! {
            biased;
            () = replies.closed() => return,
            outcome = self.exchange(&mut job, response) => outcome,
        };
        match outcome {
            Ok(()) => {}
            Err(StreamExit::Upgraded(response)) => {
                let (head, input) = response.into_parts();
                let stream = Box::new(Http2Bytes::new(input, self.output, self.receipts));
                let upgraded = UpgradedStream { stream, early: Bytes::new(), open_stream: self.open_stream, end: None };
                job.is_answered = true;
                let _ = replies.try_send(JobReply::Upgraded(Response::from_parts(head, ()), upgraded));
            }
            // `rewind` restarts the body, so the next two arms can send the request again.
            Err(StreamExit::Unprocessed(error)) if !job.rewind() => job.fail(failed(&error)),
            Err(StreamExit::Unprocessed(error)) if error.is_go_away() => self.inner.queue.put_back(job),
            Err(StreamExit::Unprocessed(_)) => {
                // The server has sent `REFUSED_STREAM`. Retry at once the first time, because the usual cause is a
                // stream limit that the client did not know yet. After further refusals, wait with a backoff.
                let inner = self.inner;
                let delay = if job.refusals == 0 {
                    Duration::ZERO
                } else {
                    inner.options.retry.backoff.delay(job.refusals, random_fraction())
                };
                job.refusals += 1;
                tokio::spawn(async move {
                    inner.closing.run_until_cancelled(sleep(delay)).await;
                    inner.queue.put_back(job);
                });
            }
            Err(StreamExit::Failed(error)) => {
                if matches!(error, RequestError::Lost(_)) {
                    self.open_stream.handle_lost();
                }
                job.fail(error);
                self.output.send_reset(Reason::CANCEL);
            }
        }
    }

    /// Sends the body, and passes the head of the response to the caller. `Err` is not always a failure; see
    /// `StreamExit`.
    async fn exchange(&mut self, job: &mut RequestJob, mut response: ResponseFuture) -> Result<(), StreamExit> {
        // Calling `report` tells the caller that the body of the request is written. It is called at most once, so
        // `None` means that the body is already written.
        let mut report = Some(job.upload_reporter());
        let RequestJob { head, upload, replies, is_answered, .. } = job;
        let Self { inner, link, receipts, output, .. } = self;
        let mut sending = pin!(BodySender { output, link, receipts, options: &inner.options }.send(upload));
        let mut has_interim = false;
        let response = poll_fn(|cx| {
            while let Poll::Ready(Some(Ok(interim))) = response.poll_informational(cx) {
                has_interim = true;
                send_interim(replies, interim);
            }
            if let Poll::Ready(response) = Pin::new(&mut response).poll(cx) {
                return Poll::Ready(response.map_err(|error| {
                    if is_unprocessed(&error) && !has_interim {
                        StreamExit::Unprocessed(error)
                    } else {
                        StreamExit::Failed(failed(&error))
                    }
                }));
            }
            // There is no response yet, so go on sending the body.
            if report.is_some() {
                ready!(sending.as_mut().poll(cx)).map_err(StreamExit::Failed)?;
            }
            if let Some(report) = report.take() {
                report(true);
            }
            Poll::Pending
        });
        let response = response.await?;

        // Cancelling this token signals that the server has answered on this connection.
        link.answered.cancel();
        if !matches!(head.kind, RequestKind::Request) && response.status().is_success() {
            return Err(StreamExit::Upgraded(response));
        }
        let (head, input) = response.into_parts();
        let open_stream = (!input.is_end_stream()).then(|| self.open_stream.clone());
        *is_answered = true;
        let _ = replies.try_send(JobReply::Http2(Response::from_parts(head, ()), Http2Body { input, open_stream }));
        let Some(report) = report else { return Ok(()) };
        sending.await.map_err(StreamExit::Failed)?;
        // The response arrived before the request's body was written, so it does not prove that the server has the
        // body. Before reporting the body as written, wait for the answer to a Ping, which does prove it. Otherwise the
        // program could exit too early: the server's next frame would then cause a TCP reset, and the bytes that the
        // server has not read would be lost.
        inner.closing.run_until_cancelled(link.ping()).await;
        report(true);
        Ok(())
    }
}

/// Whether `error` guarantees that the server has not processed the request (RFC 9113 §8.7): the server refused the
/// stream, or sent a GOAWAY whose last stream ID is lower than this stream's. h2 returns a GOAWAY as an error only for
/// such streams.
fn is_unprocessed(error: &h2::Error) -> bool {
    error.is_remote() && (error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM))
}

/// Waits until flow control allows sending, and returns how many of the `wanted` bytes may be sent.
pub(super) fn poll_capacity(
    output: &mut SendStream<OutputChunk>,
    cx: &mut Context<'_>,
    wanted: usize,
) -> Poll<Result<usize, RequestError>> {
    output.reserve_capacity(wanted.min(super::MAX_OUTPUT_BYTES));
    while output.capacity() == 0 {
        if !matches!(ready!(output.poll_capacity(cx)), Some(Ok(_))) {
            return Poll::Ready(Err(match output.poll_reset(cx) {
                Poll::Ready(Err(error)) => failed(&error),
                Poll::Ready(Ok(reason)) => RequestError::Reset(reason),
                Poll::Pending => RequestError::Reset(Reason::STREAM_CLOSED),
            }));
        }
    }
    Poll::Ready(Ok(output.capacity().min(wanted)))
}

/// Converts an error of h2 into the error for the request.
pub(super) fn failed(error: &h2::Error) -> RequestError {
    match error.reason() {
        Some(reason) if !error.is_go_away() => RequestError::Reset(reason),
        None if !error.is_io() => RequestError::Invalid(error.to_string()),
        _ => RequestError::Lost(error.to_string()),
    }
}

/// The body of a response over HTTP/2. Because of flow control, the server sends more of it only when the caller has
/// read earlier pieces.
pub(in crate::connection) struct Http2Body {
    input: RecvStream,
    /// Keeps the stream in its connection's list of open streams. `None` if the response was already complete when its
    /// head was passed to the caller.
    open_stream: Option<Arc<ListedStream>>,
}

impl Http2Body {
    /// The next piece, or the trailers; `None` at the end. Cancel-safe.
    pub(in crate::connection) async fn recv(&mut self) -> Result<Option<Part>, RequestError> {
        let part = match self.input.data().await {
            Some(Ok(data)) => {
                // Let the server send as many bytes as the caller now takes.
                let _ = self.input.flow_control().release_capacity(data.len());
                Ok(Some(Part::Data(data)))
            }
            Some(Err(error)) => Err(error),
            None => self.input.trailers().await.map(|trailers| trailers.map(Part::Trailers)),
        };
        let part = part.map_err(|error| failed(&error));
        if matches!(part, Err(RequestError::Lost(_)))
            && let Some(open_stream) = &self.open_stream
        {
            open_stream.handle_lost();
        }
        part
    }
}
