//! HTTP/2 on the server's own listeners. hyper serves the connection, and mounts answer the extended CONNECT requests
//! (RFC 8441). A WebSocket keeps its `OpenStreamGuard` until it ends, so that the idle timeout does not close the
//! connection below it.

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use http::{Method, StatusCode};
use http_body::Body as _;
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::ReadBuf;

use crate::budget::InputBudget;
use crate::connection::quota::QuotaExceeded;
use crate::http::application::{ApplicationBody, ErasedService};
use crate::http::config::Http2Config;
use crate::http::executor::{Executor, StreamWriter, is_request_refused, keep_with_request};
use crate::http::intake::{Intake, StreamReader, TrackedBody};
use crate::http::permit::HttpPermit;
use crate::http::rewound::RewoundStream;
use crate::http::routed::RoutedUpgrade;
use crate::http::timer::{HyperTimer, sleep};
use crate::http::upgrade::{self, Placement};
use crate::http::{HttpContext, MAX_UNSENT_BYTES, log_end, stopped};
use crate::id::WorkerId;
use crate::mount::http_mount::{BodyError, BodyFeed, ResponseBody};
use crate::mount::refusal::refuse_for_now;
use crate::mount::request::RequestSource;
use crate::observer::limits::note_limit;
use crate::server::descriptors::RESERVE_TIME;
use crate::server::state::ServerState;
use crate::stream::{AsyncStream, Http2Input, HyperRead, Stream};

/// The idle timeout of a connection that opens while the server has no memory for idle ones.
const FULL_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The response of the application (left), or of Wingbeat and its mounts (right).
type Http2Response = http::Response<Either<ApplicationBody, ResponseBody>>;

impl HttpContext {
    /// Serves a connection that begins with the HTTP/2 preface, until it ends or is idle, or the server stops.
    ///
    /// The task lives as long as the connection's WebSockets, so it captures only the values that it needs. The future
    /// of an `async fn` would also keep space for all its arguments, and for the arguments of its callers.
    pub(super) fn spawn_http2(self, mut stream: Stream, early: Bytes, source: RequestSource, permit: HttpPermit) {
        stream.limit_unsent(MAX_UNSENT_BYTES);
        let Ok(stream) = AsyncStream::new(stream) else { return };
        let mut io = RewoundStream::new(early, stream);
        let max_idle_timeout =
            if self.server.quota.has_space_for_idle() { self.max_idle_timeout(&permit) } else { FULL_IDLE_TIMEOUT };
        let idle_timeout = self.server.config.http2.idle_timeout.min(max_idle_timeout);
        let Self { application, server, worker, mut stop } = self;
        let config = server.config.http2;
        let max_head_bytes = server.config.max_head_bytes;
        let counts = Arc::new(StreamCounts::default());
        let is_in_reserve = source.reserve_cause.is_some();
        let stream_counts = counts.clone();
        let timer = HyperTimer::waiting_for(io.watch_progress());
        let io = Intake::new(io, config.intake_limits());
        let acceptor = io.acceptor();
        let service = service_fn(move |request: http::Request<Incoming>| {
            let has_input = request.method() == Method::CONNECT || !request.body().is_end_stream();
            let reader = if has_input { acceptor.accept() } else { None };
            let open_stream = OpenStreamGuard::new(stream_counts.clone());
            answer(application.clone(), server.clone(), worker, source.clone(), request, open_stream, reader)
        });
        let mut connection = builder(config, max_head_bytes, timer).serve_connection(TokioIo::new(io), service);
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = stopped(&mut stop) => {}
                result = &mut connection => return log_end(result),
                () = counts.idle(idle_timeout) => {}
                // Boxed, so that the timer takes memory only in the few connections that have a reserved file
                // descriptor.
                () = async { Box::pin(sleep(RESERVE_TIME)).await }, if is_in_reserve => {}
            }
            Pin::new(&mut connection).graceful_shutdown();
            log_end((&mut connection).await);
            drop(permit);
        });
    }
}

/// Passes a request to its mount or to the application.
///
/// `open_stream` counts the request as open. `reader` reports how much of the stream's input was read, so that the
/// rest counts in the input budget. An accepted WebSocket takes over both. Any request but a CONNECT gives `reader` to
/// its body instead.
#[expect(clippy::manual_async_fn, reason = "the future of an `async fn` would keep space for its arguments twice")]
fn answer(
    application: ErasedService,
    server: Arc<ServerState>,
    worker: WorkerId,
    source: RequestSource,
    request: http::Request<Incoming>,
    open_stream: OpenStreamGuard,
    mut reader: Option<StreamReader>,
) -> impl Future<Output = Result<Http2Response, h2::Error>> {
    async move {
        let (mut head, body) = request.into_parts();
        upgrade::join_cookies(&mut head);
        if let Some(response) = upgrade::check_connect(&head).map_err(|_| h2::Reason::PROTOCOL_ERROR)? {
            return Ok(response.map(Either::Right));
        }
        let mut request = http::Request::from_parts(head, body);

        // The route decides in which input budget the stream counts.
        let found = server.find_route(request.uri().path(), source.listener);
        if let Some(reader) = &reader {
            let route = found.as_ref().map(|(route, _)| *route);
            keep_with_request(reader.count_in(upgrade::budget_of(&server, route)));
        }
        // The input of a CONNECT is for its WebSocket, and that of any other request for its body.
        let body_reader = if request.method() == Method::CONNECT { None } else { reader.take() };

        // `place` runs only if the request becomes a WebSocket.
        let mut open_stream = Some(open_stream);
        let place = |counted_for| place_websocket(&server, worker, counted_for, &mut reader, &mut open_stream);

        let Some((route, params)) = found else {
            // No mount has this path, so the application answers.
            #[cfg(feature = "axum")]
            server.add_connect_info(&mut request, &source);
            let routed = RoutedUpgrade::begin(&mut request, &server, &source, false);
            let response = application.respond_over_http2(request, body_reader).await;
            if let Some(refusal) = routed.and_then(|routed| routed.finish(&response, place)) {
                return Ok(refusal.map(Either::Right));
            }
            return Ok(finish_application_response(response, &mut reader));
        };

        // The mount answers. A streamed response (a `feed`) keeps the request counted as open until it ends.
        let request = request.map(|body| match body_reader {
            Some(reader) => Either::Left(TrackedBody::new(body, reader)),
            None => Either::Right(body),
        });
        let mut response = upgrade::answer(&server, route, params, request, &source, place).await;
        if let Some(feed) = &mut response.body_mut().feed {
            keep_until_closed(feed, (open_stream, StreamWriter::of_request()));
        }
        Ok(response.map(Either::Right))
    }
}

/// Places a new WebSocket on `worker`, where it counts as a connection of its own. If the limits allow that, the
/// WebSocket takes over `reader` and `open_stream`.
#[inline]
fn place_websocket(
    server: &ServerState,
    worker: WorkerId,
    counted_for: Option<IpAddr>,
    reader: &mut Option<StreamReader>,
    open_stream: &mut Option<OpenStreamGuard>,
) -> Result<Placement, QuotaExceeded> {
    let permit = server.quota.take_for(counted_for)?;
    let guard = reader.take().map(|reader| -> Box<dyn Http2Input> {
        Box::new(WebSocketStream {
            reader,
            has_reported_refusal: false,
            _open: open_stream.take(),
            _writer: StreamWriter::of_request(),
        })
    });
    Ok(Placement { worker, permit, served: None, guard })
}

/// Prepares the application's response for hyper. `connect_reader` is the reader of a CONNECT that no WebSocket of
/// Wingbeat has taken over.
#[inline]
fn finish_application_response(
    response: http::Response<ApplicationBody>,
    connect_reader: &mut Option<StreamReader>,
) -> Http2Response {
    // axum's extractors answer 400 for any body that fails. If the input budget has refused the stream, the client is
    // not at fault, so tell it to try again later.
    let may_need_input = response.status() == StatusCode::BAD_REQUEST || connect_reader.is_some();
    if may_need_input && is_request_refused() {
        note_limit("input_budget", None);
        return refuse_for_now(&BodyError::Busy.to_string()).map(ResponseBody::new).map(Either::Right);
    }

    // The application may have accepted the CONNECT without Wingbeat.
    if let Some(reader) = connect_reader.take() {
        reader.leave_to_h2();
    }
    response.map(Either::Left)
}

/// Keeps `guard` until the connection of `feed` has ended. That needs a task, because hyper does not poll a body while
/// its client reads nothing.
fn keep_until_closed(feed: &mut BodyFeed, guard: impl Send + 'static) {
    let closed = std::mem::replace(&mut feed.closed, Box::pin(std::future::pending()));
    tokio::spawn(async move {
        closed.await;
        drop(guard);
    });
}

pub(super) fn builder(
    config: Http2Config,
    max_head_bytes: usize,
    timer: HyperTimer,
) -> hyper::server::conn::http2::Builder<Executor> {
    let mut builder = hyper::server::conn::http2::Builder::new(Executor);
    builder
        .timer(timer)
        .max_concurrent_streams(config.max_concurrent_streams)
        .max_send_buf_size(MAX_UNSENT_BYTES as usize)
        .initial_stream_window_size(config.stream_window_bytes())
        .initial_connection_window_size(config.connection_window_bytes())
        .max_header_list_size(u32::try_from(max_head_bytes).unwrap_or(u32::MAX))
        .keep_alive_interval(config.keep_alive_interval)
        .keep_alive_timeout(config.keep_alive_timeout);
    if config.has_websockets {
        builder.enable_connect_protocol();
    }
    builder
}

/// Counts the requests and WebSockets of a connection: how many are open now, and how many have started in total.
#[derive(Debug, Default)]
struct StreamCounts {
    open: AtomicUsize,
    begun: AtomicU64,
    /// Wakes the connection's task when the last open one ends.
    task: AtomicWaker,
}

impl StreamCounts {
    /// Waits until no request or WebSocket has been open for `timeout`. Requests begin in the connection's task without
    /// waking it, so that task must poll this future after the connection.
    async fn idle(&self, timeout: Duration) {
        loop {
            poll_fn(|cx| self.poll_all_ended(cx)).await;
            let begun = self.begun.load(Ordering::Relaxed);
            // Boxed, so that the timer takes no memory while a WebSocket is open.
            let mut timer = Box::pin(sleep(timeout));
            let has_expired = poll_fn(|cx| {
                if self.begun.load(Ordering::Relaxed) != begun {
                    return Poll::Ready(false);
                }
                timer.as_mut().poll(cx).map(|()| true)
            });
            if has_expired.await {
                return;
            }
        }
    }

    fn poll_all_ended(&self, cx: &Context<'_>) -> Poll<()> {
        self.task.register(cx.waker());
        if self.open.load(Ordering::Relaxed) == 0 { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Keeps the stream of a WebSocket counted as open, and hyper's task for it running.
struct WebSocketStream {
    reader: StreamReader,
    has_reported_refusal: bool,
    _open: Option<OpenStreamGuard>,
    _writer: Option<StreamWriter>,
}

impl Http2Input for WebSocketStream {
    fn set_waker(&self, waker: &Waker) {
        self.reader.wake_at_refusal(waker);
    }

    fn poll_read(&mut self, buffer: &mut ReadBuf<'_>, read: HyperRead<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let Poll::Ready(result) = read(buffer) else {
            self.reader.note_waiting();
            return Poll::Pending;
        };
        if buffer.filled().len() > before {
            self.reader.note_taken(buffer.filled().len() - before);
            return Poll::Ready(result);
        }
        if let Some(piece) = self.reader.take_rest(buffer.remaining()) {
            buffer.put_slice(&piece);
            return Poll::Ready(Ok(()));
        }
        // Input was dropped before this end. The worker must learn that first, so that its Close tells the client.
        if !self.has_reported_refusal && self.reader.is_refused() {
            return Poll::Pending;
        }
        Poll::Ready(result)
    }

    /// Only reports a refusal, because the connection's `Intake` charges the input as it arrives.
    fn try_charge(&mut self, _: &Arc<InputBudget>, _: &Waker) -> bool {
        self.has_reported_refusal = self.reader.is_refused();
        !self.has_reported_refusal
    }
}

/// An open request or WebSocket.
struct OpenStreamGuard(Arc<StreamCounts>);

impl OpenStreamGuard {
    fn new(counts: Arc<StreamCounts>) -> Self {
        counts.open.fetch_add(1, Ordering::Relaxed);
        counts.begun.fetch_add(1, Ordering::Relaxed);
        Self(counts)
    }
}

impl Drop for OpenStreamGuard {
    fn drop(&mut self) {
        if self.0.open.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.0.task.wake();
        }
    }
}
