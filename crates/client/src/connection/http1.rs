//! An HTTP/1.1 connection on hyper: one request after the other, and in the end perhaps a WebSocket or tunnel.
//!
//! A *job* is a request from the connection's queue, with the channel for the replies to its caller. Each of these
//! functions calls the next, and watches for something else meanwhile:
//!
//! | Function        | Runs                             | Also waits for                                    |
//! |-----------------|----------------------------------|---------------------------------------------------|
//! | `run`           | the whole connection             | `transfer`, in which hyper reads and writes       |
//! | `send_requests` | one job after the other          | the caller's cancellation, and the write timeout  |
//! | `exchange`      | one job                          | the end of the request's body                     |
//! | `ask`           | one request and its response     |                                                   |
//!
//! If the server accepts an upgrade, hyper stops, and `lend_socket` gives the socket to the caller.

use std::error::Error as _;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::{Method, Response, StatusCode, Version};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, Connection, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::oneshot;
use wingbeat_base::Sentence;

use super::error::{Lost, RequestError};
use super::event::Protocol;
use super::exchange::Part;
use super::framing::{BodyFraming, remove_chunking};
use super::head::RequestKind;
use super::http1_body::Http1Body;
use super::inner::ConnectionInner;
use super::job::{JobReply, RequestJob, UpgradedStream, send_interim};
use super::link::{HttpLink, ListedStream};
use super::socket::{Receipts, SharedStream, is_hang_up};
use super::upload::Upload;

/// The largest number of headers in a response.
const MAX_HEADERS: usize = 200;

pub(super) struct Http1Session {
    pub(super) inner: Arc<ConnectionInner>,
    pub(super) link: Arc<HttpLink>,
    pub(super) socket: SharedStream,
    pub(super) receipts: Receipts,
    /// An upper bound of the round-trip time; `None` if the stream is not TCP.
    pub(super) round_trip: Option<Duration>,
}

/// Why the connection takes no more requests.
enum Http1End {
    /// hyper has finished with the connection, or the queue is closed. The result of `transfer` says whether there was
    /// an error.
    Closed,
    Lost(Lost),
    /// The server has accepted a WebSocket or tunnel.
    Upgraded(Box<AcceptedUpgrade>),
}

/// A request for a WebSocket or tunnel, and the response that has accepted it.
struct AcceptedUpgrade {
    job: RequestJob,
    response: Response<()>,
}

impl Http1Session {
    /// Sends the requests of the queue until the connection ends, and returns why.
    pub(super) async fn run(mut self) -> Lost {
        let mut builder = Builder::new();
        // hyper panics if the buffer size is below 8 KiB.
        builder.max_buf_size((self.inner.options.max_head_bytes as usize).max(8 << 10)).max_headers(MAX_HEADERS);
        // Write header names in title case, as in `Content-Length`. Some old servers and proxies accept only that
        // spelling.
        builder.title_case_headers(true);
        let (sender, connection) = match builder.handshake(TokioIo::new(self.socket.clone())).await {
            Ok(opened) => opened,
            Err(error) => return lost(&error),
        };

        // Two futures run side by side: `transfer` drives hyper, and `requests` gives it the requests of the queue.
        // Dropping `done` tells `requests` that hyper has finished.
        let (done, is_done) = oneshot::channel();
        let mut transfer = pin!(transfer(connection, self.socket.clone()).inspect(move |_| drop(done)));
        let (end, result) = {
            let mut requests = pin!(self.send_requests(sender, is_done));
            tokio::select! {
                biased;
                result = &mut transfer => (requests.await, Some(result)),
                end = &mut requests => (end, None),
            }
        };

        // `requests` has ended. Let hyper finish too, unless the connection is lost anyway.
        let result = match (&end, result) {
            (Http1End::Lost(reason), _) => return reason.clone(),
            (_, Some(result)) => result,
            (_, None) => transfer.await,
        };
        match (end, result) {
            (_, Err(error)) => lost(&error),
            (Http1End::Upgraded(upgraded), Ok(early)) => self.lend_socket(upgraded.job, upgraded.response, early).await,
            _ => {
                let _ = self.socket.shutdown().now_or_never();
                Lost::HungUp
            }
        }
    }

    /// Takes jobs from the queue and runs them one at a time, until the connection can take no more. `is_done`
    /// completes when hyper has finished with the connection.
    async fn send_requests(&self, mut sender: SendRequest<Http1Body>, mut is_done: oneshot::Receiver<()>) -> Http1End {
        let limit = self.inner.options.write_timeout;
        // Whether the caller has cancelled the latest request. If hyper then closes the connection, that is the reason.
        let mut is_cancelled = false;
        loop {
            // Wait until hyper can take a request.
            tokio::select! {
                biased;
                ready = sender.ready() => if ready.is_err() { break },
                // hyper is not ready, because the server has not read the last bytes of a cancelled request within the
                // write timeout.
                () = self.socket.stalled(limit) => return Http1End::Lost(Lost::Cancelled),
            }

            // Wait for the next job.
            let job = tokio::select! {
                biased;
                _ = &mut is_done => None,
                job = self.inner.queue.next() => job,
            };
            let Some(mut job) = job else { return Http1End::Closed };

            // Run the job until it ends, its caller cancels it, or the server stops reading.
            let replies = job.replies.clone();
            let outcome = tokio::select! {
                biased;
                outcome = self.exchange(&mut sender, &mut job) => outcome,
                () = replies.closed() => self.outcome_of_cancellation(),
                () = self.socket.stalled(limit) => RequestOutcome::Failed(RequestError::TimedOut(limit), Lost::Cancelled),
            };
            match outcome {
                RequestOutcome::Done => is_cancelled = !job.is_answered,
                RequestOutcome::Unprocessed => {
                    job.rewind();
                    self.inner.queue.put_back(job);
                    return Http1End::Lost(Lost::HungUp);
                }
                RequestOutcome::Failed(error, reason) => {
                    job.fail(error);
                    return Http1End::Lost(reason);
                }
                RequestOutcome::Upgraded(response) => {
                    return Http1End::Upgraded(Box::new(AcceptedUpgrade { job, response }));
                }
            }
        }
        if is_cancelled { Http1End::Lost(Lost::Cancelled) } else { Http1End::Closed }
    }

    /// Decides whether the connection can go on after the caller has cancelled the running request.
    fn outcome_of_cancellation(&self) -> RequestOutcome {
        if self.socket.is_blocked() {
            // End the connection, or hyper would go on writing the body that it has buffered.
            RequestOutcome::Failed(RequestError::Over(None), Lost::Cancelled)
        } else {
            // hyper keeps the connection if the rest of the response has already arrived, and closes it otherwise.
            RequestOutcome::Done
        }
    }

    /// Runs one request until its response has ended and its body is written. Either can happen first.
    async fn exchange(&self, sender: &mut SendRequest<Http1Body>, job: &mut RequestJob) -> RequestOutcome {
        let (receipt, written) = oneshot::channel();
        let report = job.upload_reporter();
        let mut writing = written.map(|written| report(written.is_ok()));
        let outcome = {
            let mut asking = pin!(self.ask(sender, job, receipt));
            tokio::select! {
                biased;
                outcome = &mut asking => outcome,
                // The upload has ended first, as usual. Only the response is left.
                () = &mut writing => return asking.await,
            }
        };
        // The server has answered before it has read the whole body. Finish the upload before the next request.
        if job.is_answered {
            writing.await;
        }
        outcome
    }

    /// Hands one request to hyper, and passes its response to the caller. `receipt` gets `()` when the request's body
    /// is written.
    async fn ask(
        &self,
        sender: &mut SendRequest<Http1Body>,
        job: &mut RequestJob,
        receipt: oneshot::Sender<()>,
    ) -> RequestOutcome {
        let replies = job.replies.clone();
        let read_bytes = self.socket.read_bytes();
        let is_whole = matches!(job.upload, Upload::Whole(_));
        let id = job.id;
        let link = &self.link;
        let is_http10 = self.link.lock().is_http10;
        let started = job.start(&self.inner, Protocol::Http1, |mut request, upload| {
            if is_http10 {
                remove_chunking(request.headers_mut(), upload)?;
            }
            let framing = BodyFraming::new(request.headers(), upload)?;
            let upload = match upload {
                Upload::Whole(body) => Upload::Whole(body.clone()),
                Upload::Pieces(_) => std::mem::replace(upload, Upload::EMPTY),
            };
            let mut request = request.map(|()| Http1Body::new(upload, framing, receipt, self.receipts.clone()));
            hyper::ext::on_informational(&mut request, move |interim| {
                let mut response = Response::new(());
                *response.status_mut() = interim.status();
                *response.headers_mut() = interim.headers().clone();
                send_interim(&replies, response);
            });
            Ok((sender.try_send_request(request), link.open_stream(id)))
        });
        let Some((response, stream)) = started else { return RequestOutcome::Done };

        let response = match response.await {
            Ok(response) => response,
            Err(mut error) => {
                if let Some(unsent) = error.take_message() {
                    job.upload = unsent.into_body().upload;
                    return RequestOutcome::Unprocessed;
                }
                // A server may close an idle connection while a request is on its way (RFC 9112 §9.6). The client then
                // sees only a TCP reset. But a server that aborts after it has read the request also causes a reset. So
                // the client repeats only requests with a safe method, and only once (RFC 9110 §9.2.2).
                let may_repeat = is_whole && job.head.request.method().is_safe() && job.refusals == 0;
                let is_unanswered = self.socket.read_bytes() == read_bytes;
                if may_repeat && is_unanswered && self.socket.clone().was_reset(self.round_trip).await {
                    job.refusals += 1;
                    return RequestOutcome::Unprocessed;
                }
                return failed(&stream, error.error());
            }
        };

        // `answered` is a cancellation token that serves as a signal: the server has answered on this connection.
        self.link.answered.cancel();
        let (head, body) = response.into_parts();
        self.link.lock().is_http10 = head.version == Version::HTTP_10;
        let is_accepted = match job.head.kind {
            RequestKind::Request => false,
            RequestKind::Tunnel if job.head.request.method() == Method::CONNECT => head.status.is_success(),
            RequestKind::Tunnel | RequestKind::WebSocket(_) => head.status == StatusCode::SWITCHING_PROTOCOLS,
        };
        if is_accepted {
            return RequestOutcome::Upgraded(Response::from_parts(head, ()));
        }
        if let Err(error) = pass_on(job, Response::from_parts(head, ()), body).await {
            return failed(&stream, &error);
        }
        drop(stream);
        job.is_answered = true;
        let _ = job.replies.send(JobReply::End).await;
        RequestOutcome::Done
    }

    /// Gives the socket to the caller of `job`, and refuses other requests until the caller is done with it. `early`
    /// has the bytes that hyper has read beyond the response.
    async fn lend_socket(self, mut job: RequestJob, response: Response<()>, early: Bytes) -> Lost {
        let (end, mut ended) = oneshot::channel();
        let stream = Box::new(self.socket);
        let open_stream = self.link.open_stream(job.id);
        self.link.lock().is_taken = true;
        job.is_answered = true;
        let _ = job
            .replies
            .send(JobReply::Upgraded(response, UpgradedStream { stream, early, open_stream, end: Some(end) }))
            .await;
        drop(job);

        // A closed queue does not end the WebSocket or tunnel, so `next_job` then never completes.
        let next_job = async || match self.inner.queue.next().await {
            Some(job) => job,
            None => pending().await,
        };
        let end = loop {
            let job = tokio::select! {
                end = &mut ended => break end.ok(),
                job = next_job() => job,
            };
            // If the WebSocket or tunnel has ended meanwhile, do not refuse the request: keep it for the next
            // connection.
            match ended.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => job.fail(RequestError::Taken),
                end => {
                    self.inner.queue.put_back(job);
                    break end.ok();
                }
            }
        };
        end.map_or(Lost::HungUp, Lost::WebSocket)
    }
}

/// Runs hyper until it is done with the connection. Returns the bytes that it has read beyond the last response.
async fn transfer(
    mut connection: Connection<TokioIo<SharedStream>, Http1Body>,
    socket: SharedStream,
) -> hyper::Result<Bytes> {
    let result = poll_fn(|cx| {
        // Do not let hyper shut the socket down: `SharedStream::was_reset` may still have to write to it, to detect a
        // TCP reset.
        ready!(connection.poll_without_shutdown(cx))?;
        // After a response with `Connection: close`, hyper reports that it has finished even if its buffer still holds
        // part of the request's body. hyper writes more of the body at each poll, so keep polling while the socket is
        // blocked.
        if socket.is_blocked() { Poll::Pending } else { Poll::Ready(Ok(())) }
    })
    .await;
    socket.drop_receipts();
    result.map(|()| connection.into_parts().read_buf)
}

/// The result of sending one request on this connection.
enum RequestOutcome {
    /// The request was answered, or its caller has cancelled it.
    Done,
    /// The connection has ended before the server processed the request. The next connection sends the request again.
    Unprocessed,
    Failed(RequestError, Lost),
    Upgraded(Response<()>),
}

/// Passes the head, the body and the trailers of a response to the caller. Reads the body only as fast as the caller
/// receives it.
async fn pass_on(job: &RequestJob, head: Response<()>, mut body: Incoming) -> hyper::Result<()> {
    let _ = job.replies.send(JobReply::Part(Part::Head(head))).await;
    while let Some(frame) = body.frame().await {
        // A frame is either data or trailers. Any other kind is skipped.
        if let Ok(part) = frame?.into_data().map(Part::Data).or_else(|frame| frame.into_trailers().map(Part::Trailers))
            && job.replies.send(JobReply::Part(part)).await.is_err()
        {
            // The caller has cancelled the request, and `send_requests` drops this future.
            return pending().await;
        }
    }
    Ok(())
}

/// The outcome of a request that hyper has ended with `error`. Also marks its stream as lost, unless the client itself
/// is the cause.
fn failed(stream: &ListedStream, error: &hyper::Error) -> RequestOutcome {
    let reason = lost(error);
    if reason != Lost::Cancelled {
        stream.handle_lost();
    }
    RequestOutcome::Failed(RequestError::Lost(Sentence(error).to_string()), reason)
}

/// Translates an error of hyper into the reason why the connection has ended.
fn lost(error: &hyper::Error) -> Lost {
    let io_error = error.source().and_then(|source| source.downcast_ref());
    if error.is_incomplete_message() || io_error.is_some_and(is_hang_up) {
        Lost::HungUp
    } else if error.is_user() {
        Lost::Cancelled
    } else {
        Lost::Broken(Sentence(error).to_string())
    }
}
