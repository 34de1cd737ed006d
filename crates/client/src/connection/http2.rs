//! An HTTP/2 connection: parallel streams, each with its own flow control, and Pings. Whoever reads data must release
//! its capacity: otherwise the server stops sending on that stream.

use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use h2::client::{Connection, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, Reason, RecvStream, SendStream};
use http::{Request, Response};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::close_timeout::CloseTimeout;
use super::error::{Lost, RequestError};
use super::exchange::Part;
use super::inner::NotSent;
use super::options::ConnectionOptions;
use super::transfers::Transfers;
use crate::dial::Io;
use crate::grace::idle_timeout;
use crate::websocket::options::PingOptions;

/// The largest flow-control window (RFC 9113 §6.9.1).
const MAX_WINDOW_BYTES: u32 = (1 << 31) - 1;
/// The number of callers that may wait for the answer to a Ping.
const MAX_PING_REQUESTS: usize = 64;

/// The part of the connection that opens streams.
pub(super) struct Http2 {
    requests: SendRequest<Bytes>,
    permits: Arc<Semaphore>,
    ping_requests: mpsc::Sender<PingRequest>,
    /// Cancelled when the first Ping is answered. Then the settings of the server are known, because the server sends
    /// them first (RFC 9113 §3.4).
    settings_received: CancellationToken,
    /// Cancelled when the connection accepts no new streams. Open streams may finish.
    no_new_streams: CancellationToken,
    /// The latest round-trip time in nanoseconds; 0 while it is unknown.
    rtt: Arc<AtomicU64>,
}

/// A caller that waits for the round-trip time.
type PingRequest = oneshot::Sender<Duration>;

/// The part of the connection that transfers data on the socket.
pub(super) struct Http2Session {
    connection: Connection<Box<dyn Io>, Bytes>,
    pings: Pings,
    no_new_streams: CancellationToken,
}

struct Pings {
    pings: PingPong,
    ping_requests: mpsc::Receiver<PingRequest>,
    settings_received: CancellationToken,
    rtt: Arc<AtomicU64>,
    keep_alive: Option<PingOptions>,
    transfers: Arc<Transfers>,
}

/// Starts HTTP/2 on `stream`.
pub(super) async fn open(
    stream: Box<dyn Io>,
    transfers: Arc<Transfers>,
    options: &ConnectionOptions,
) -> io::Result<(Http2, Http2Session)> {
    let mut builder = h2::client::Builder::new();
    let window = options.max_unread_bytes.clamp(1, MAX_WINDOW_BYTES);
    // The window of the connection covers the windows of all streams, so that an unread stream does not block the
    // others.
    let all = window.saturating_mul(u32::from(options.max_streams.max(1))).min(MAX_WINDOW_BYTES);
    builder.initial_window_size(window).initial_connection_window_size(all);
    builder.max_header_list_size(options.max_head_bytes).enable_push(false);
    let (requests, mut connection) = builder.handshake(stream).await.map_err(io::Error::other)?;
    let pings = connection.ping_pong().expect("nobody has taken it before");
    let (ping_sender, ping_requests) = mpsc::channel(MAX_PING_REQUESTS);
    let (settings_received, no_new_streams, rtt) = (CancellationToken::new(), CancellationToken::new(), Arc::default());
    let keep_alive = options.keep_alive;
    let pings = Pings {
        pings,
        ping_requests,
        settings_received: settings_received.clone(),
        rtt: Arc::clone(&rtt),
        keep_alive,
        transfers,
    };
    let session = Http2Session { connection, pings, no_new_streams: no_new_streams.clone() };
    let permits = Arc::new(Semaphore::new(options.max_streams.into()));
    Ok((Http2 { requests, permits, ping_requests: ping_sender, settings_received, no_new_streams, rtt }, session))
}

/// A request that was sent, with the permit for its stream.
pub(super) type Sent = (ResponseFuture, SendStream<Bytes>, OwnedSemaphorePermit);

impl Http2 {
    /// Sends the head of a request when a stream is free. Cancel-safe.
    pub(super) async fn send(&self, request: Request<()>, is_whole: bool) -> Result<Sent, NotSent<Request<()>>> {
        let permit = self.permits.clone().acquire_owned().await.expect("it is never closed");
        let Ok(mut requests) = self.requests.clone().ready().await else {
            self.no_new_streams.cancel();
            return Err(NotSent::Gone(request));
        };
        let (response, output) = match requests.send_request(request.clone(), is_whole) {
            Ok(sent) => sent,
            Err(error) if error.is_go_away() || error.is_io() => return Err(NotSent::Gone(request)),
            Err(error) => return Err(NotSent::Error(RequestError::Invalid(error.to_string()))),
        };
        // If the server allows fewer streams than this client, the request waits until one of them ends.
        match requests.ready().await {
            Ok(_) => Ok((response, output, permit)),
            Err(_) => Err(NotSent::Gone(request)),
        }
    }

    /// Whether the server supports WebSockets over HTTP/2 (RFC 8441 §3). Waits for its settings.
    pub(super) async fn supports_websockets(&self) -> bool {
        self.settings_received.cancelled().await;
        self.requests.is_extended_connect_protocol_enabled()
    }

    /// Whether the server supports WebSockets over HTTP/2; `None` before its settings have arrived.
    pub(super) fn websockets(&self) -> Option<bool> {
        self.settings_received.is_cancelled().then(|| self.requests.is_extended_connect_protocol_enabled())
    }

    /// Sends a Ping, and returns the round-trip time. `None` if the connection ends before the answer.
    pub(super) async fn ping(&self) -> Option<Duration> {
        let (request, answer) = oneshot::channel();
        self.ping_requests.send(request).await.ok()?;
        answer.await.ok()
    }

    pub(super) fn rtt(&self) -> Option<Duration> {
        Some(self.rtt.load(Relaxed)).filter(|&nanos| nanos > 0).map(Duration::from_nanos)
    }
}

impl Http2Session {
    /// Transfers data until the connection ends, and returns why; `None` if the application closed it. In that case it
    /// calls `on_closing`, which must drop the [`Http2`] side. If the server accepts no new streams, this returns at
    /// once, and a task serves the open streams to their end.
    pub(super) async fn run(
        self,
        closing: &CancellationToken,
        close_timeout: &CloseTimeout,
        on_closing: impl Fn(),
    ) -> Option<Lost> {
        let Self { mut connection, pings, no_new_streams } = self;
        {
            let mut pings = pin!(pings.run());
            tokio::select! {
                result = &mut connection => {
                    return match result {
                        _ if closing.is_cancelled() => None,
                        Ok(()) => Some(Lost::HungUp),
                        Err(error) => Some(lost(&error)),
                    };
                }
                () = &mut pings => return Some(Lost::Silent),
                () = closing.cancelled() => {}
                () = no_new_streams.cancelled() => {}
            }
        }
        // When the last stream has ended and no other can start, h2 sends GOAWAY and closes the connection.
        if closing.is_cancelled() {
            on_closing();
            let _ = close_timeout.wait(connection).await;
            return None;
        }
        let close_timeout = close_timeout.clone();
        tokio::spawn(async move { close_timeout.wait(connection).await });
        Some(Lost::GoAway)
    }
}

fn lost(error: &h2::Error) -> Lost {
    let is_gone = error.get_io().is_some_and(|error| {
        matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
    });
    let is_goodbye = error.is_go_away() && error.is_remote() && error.reason() == Some(Reason::NO_ERROR);
    if is_gone || is_goodbye { Lost::HungUp } else { Lost::Broken(error.to_string()) }
}

impl Pings {
    /// Sends Pings regularly and on request. Returns if the server sends nothing after one.
    async fn run(mut self) {
        let PingOptions { interval, timeout: answer_timeout, .. } = self.keep_alive.unwrap_or(PingOptions::DEFAULT);
        let mut waiting: Vec<PingRequest> = Vec::new();
        loop {
            let begin = Instant::now();
            // On a slow link the answer waits behind other frames.
            match idle_timeout(answer_timeout, || self.transfers.last_read(), self.pings.ping(Ping::opaque())).await {
                Ok(Ok(_)) => {}
                // The connection has failed, and returns the reason itself.
                Ok(Err(_)) => return std::future::pending().await,
                Err(_) => return,
            }
            let rtt = begin.elapsed();
            self.rtt.store(u64::try_from(rtt.as_nanos()).unwrap_or(u64::MAX).max(1), Relaxed);
            self.settings_received.cancel();
            for request in waiting.drain(..) {
                let _ = request.send(rtt);
            }
            tokio::select! {
                () = sleep(interval), if self.keep_alive.is_some() => {}
                Some(request) = self.ping_requests.recv() => waiting.push(request),
                else => return std::future::pending().await,
            }
            while let Ok(request) = self.ping_requests.try_recv() {
                waiting.push(request);
            }
        }
    }
}

/// A running request.
pub(super) struct Http2Stream {
    answer: Answer,
    output: SendStream<Bytes>,
}

enum Answer {
    Awaited(ResponseFuture),
    Body(RecvStream),
    Trailers(RecvStream),
    Over,
}

impl Http2Stream {
    pub(super) fn new(response: ResponseFuture, output: SendStream<Bytes>) -> Self {
        Self { answer: Answer::Awaited(response), output }
    }

    pub(super) fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Part>, RequestError>> {
        loop {
            match &mut self.answer {
                Answer::Awaited(response) => {
                    if let Poll::Ready(Some(interim)) = response.poll_informational(cx) {
                        return Poll::Ready(interim.map(|interim| Some(Part::Interim(interim))).map_err(failed));
                    }
                    let (parts, body) = ready!(Pin::new(response).poll(cx)).map_err(failed)?.into_parts();
                    self.answer = Answer::Body(body);
                    return Poll::Ready(Ok(Some(Part::Head(Response::from_parts(parts, ())))));
                }
                Answer::Body(body) => match ready!(body.poll_data(cx)) {
                    Some(Ok(data)) => {
                        let _ = body.flow_control().release_capacity(data.len());
                        return Poll::Ready(Ok(Some(Part::Data(data))));
                    }
                    Some(Err(error)) => return Poll::Ready(Err(failed(error))),
                    None => {
                        let Answer::Body(body) = std::mem::replace(&mut self.answer, Answer::Over) else {
                            unreachable!("just seen")
                        };
                        self.answer = Answer::Trailers(body);
                    }
                },
                Answer::Trailers(body) => {
                    let trailers = ready!(body.poll_trailers(cx)).map_err(failed)?;
                    self.answer = Answer::Over;
                    return Poll::Ready(Ok(trailers.map(Part::Trailers)));
                }
                Answer::Over => return Poll::Ready(Ok(None)),
            }
        }
    }

    /// Sends as much of `data` as flow control allows. Ready when something was sent.
    pub(super) fn poll_send(&mut self, cx: &mut Context<'_>, data: &mut Bytes) -> Poll<Result<(), RequestError>> {
        let count = ready!(poll_capacity(&mut self.output, cx, data.len())).map_err(failed)?;
        Poll::Ready(self.output.send_data(data.split_to(count), false).map_err(failed))
    }

    /// Sends the end of the body. h2 buffers `data` if flow control does not allow it yet: it is in memory anyway.
    pub(super) fn finish(&mut self, data: Bytes, trailers: Option<http::HeaderMap>) -> Result<(), RequestError> {
        let sent = match trailers {
            None => self.output.send_data(data, true),
            Some(trailers) => self.output.send_trailers(trailers),
        };
        sent.map_err(failed)
    }

    pub(super) fn cancel(&mut self) {
        self.output.send_reset(Reason::CANCEL);
    }
}

/// Waits until flow control allows to send, and returns how many of the `wanted` bytes.
fn poll_capacity(
    output: &mut SendStream<Bytes>,
    cx: &mut Context<'_>,
    wanted: usize,
) -> Poll<Result<usize, h2::Error>> {
    output.reserve_capacity(wanted);
    while output.capacity() == 0 {
        match ready!(output.poll_capacity(cx)) {
            Some(Ok(_)) => {}
            Some(Err(error)) => return Poll::Ready(Err(error)),
            None => return Poll::Ready(Err(Reason::STREAM_CLOSED.into())),
        }
    }
    Poll::Ready(Ok(output.capacity().min(wanted)))
}

pub(super) fn failed(error: h2::Error) -> RequestError {
    match error.reason() {
        Some(reason) if !error.is_go_away() => RequestError::Reset(reason),
        None if !error.is_io() => RequestError::Invalid(error.to_string()),
        _ => RequestError::Lost(error.to_string()),
    }
}

/// An HTTP/2 stream as a byte stream, after a successful CONNECT.
pub(super) struct Http2Bytes {
    input: RecvStream,
    /// Received bytes that were not read yet.
    rest: Bytes,
    output: SendStream<Bytes>,
}

impl Http2Bytes {
    pub(super) const fn new(input: RecvStream, output: SendStream<Bytes>) -> Self {
        Self { input, rest: Bytes::new(), output }
    }
}

/// `ConnectionReset` if the server reset the stream, `ConnectionAborted` if the connection ended.
fn io_error(error: h2::Error) -> io::Error {
    match failed(error) {
        RequestError::Reset(reason) => io::Error::new(ErrorKind::ConnectionReset, reason.to_string()),
        error => io::Error::new(ErrorKind::ConnectionAborted, error),
    }
}

impl AsyncRead for Http2Bytes {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while self.rest.is_empty() {
            match ready!(self.input.poll_data(cx)) {
                Some(data) => self.rest = data.map_err(io_error)?,
                None => return Poll::Ready(Ok(())),
            }
        }
        let count = self.rest.len().min(buffer.remaining());
        buffer.put_slice(&self.rest[..count]);
        self.rest.advance(count);
        let _ = self.input.flow_control().release_capacity(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Http2Bytes {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let count = ready!(poll_capacity(&mut self.output, cx, bytes.len())).map_err(io_error)?;
        self.output.send_data(Bytes::copy_from_slice(&bytes[..count]), false).map_err(io_error)?;
        Poll::Ready(Ok(count))
    }

    /// The connection's task writes and flushes.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.output.send_data(Bytes::new(), true).map_err(io_error))
    }
}
