//! Requests that are not for a WebSocket mount. hyper serves them, beginning with the bytes that the worker has already
//! read.
//!
//! A later request on such a connection may still open a WebSocket. The connection then goes back to a worker.

pub(crate) mod application;
pub(crate) mod config;
pub(crate) mod endless;
mod executor;
mod fed_response;
pub(crate) mod http2;
pub(crate) mod mounted;
pub(crate) mod permit;
pub(crate) mod rewound;
pub(crate) mod timer;
pub(crate) mod upgrade;

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tower_service::Service;

use crate::budget::Claim;
use crate::connection::quota::QuotaExceeded;
use crate::http::application::ErasedService;
use crate::http::config::PREFACE;
use crate::http::endless::MaybeEndless;
use crate::http::fed_response::FedResponse;
use crate::http::permit::HttpPermit;
use crate::http::rewound::RewoundStream;
use crate::http::timer::HyperTimer;
use crate::http::upgrade::Placement;
use crate::id::WorkerId;
use crate::mount::refusal::refuse;
use crate::mount::request::RequestSource;
use crate::server::state::ServerState;
use crate::stream::{AsyncStream, Stream};

/// The longest idle timeout that is passed to hyper. hyper adds the timeout to the current time, and the sum must not
/// overflow.
const MAX_IDLE_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The idle timeout of an HTTP connection that opens while a connection limit is nearly reached. It is short, so that
/// idle connections cannot keep new clients out.
const CROWDED_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The service that [`Server::start`](crate::Server::start) uses for all requests that are not for a mount: an
/// `axum::Router`, or any tower service with these types.
///
/// A router that has no state yet does not implement this trait:
///
/// ```compile_fail,E0277
/// use axum::{Router, extract::State, routing::get};
/// use wingbeat_transport::{Config, Server};
///
/// let router = Router::new().route("/", get(async |State(name): State<String>| name)); // no `.with_state(..)`
/// Server::new(Config::default()).start(router);
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot serve the HTTP requests that no WebSocket comes of",
    label = "expected an `axum::Router`, `not_found()`, or a cloneable tower service that never fails",
    note = "an `axum::Router<S>` becomes a service once it has its state: call `.with_state(state)`"
)]
pub trait HttpService<B>:
    Service<http::Request<Incoming>, Response = http::Response<B>, Error = Infallible, Future: Send>
    + Clone
    + Send
    + 'static
{
}

impl<S, B> HttpService<B> for S where
    S: Service<http::Request<Incoming>, Response = http::Response<B>, Error = Infallible, Future: Send>
        + Clone
        + Send
        + 'static
{
}

/// What hyper needs to serve a connection.
#[derive(Clone)]
pub(crate) struct HttpContext {
    pub(crate) application: ErasedService,
    pub(crate) server: Arc<ServerState>,
    pub(crate) worker: WorkerId,
    pub(crate) stop: watch::Receiver<bool>,
}

/// The state that the requests of an HTTP/1.1 connection share with the connection's task.
#[derive(Default)]
struct Http1State {
    /// The connection's permit; `None` once a WebSocket has taken the permit over.
    permit: Option<HttpPermit>,
    /// A streamed response that the server writes itself, after it has taken the connection out of hyper.
    fed: Option<Box<FedResponse>>,
}

impl HttpContext {
    /// Serves `stream` until it ends, is upgraded, or the server stops. HTTP/2 continues in a task of its own.
    pub(crate) async fn serve(self, mut stream: Stream, early: Bytes, source: RequestSource, permit: HttpPermit) {
        let is_http2 = early.starts_with(PREFACE);
        if is_http2 {
            stream.limit_unsent(http2::MAX_UNSENT_BYTES);
        }
        let Ok(stream) = AsyncStream::new(stream) else { return };
        if is_http2 {
            return self.spawn_http2(RewoundStream::new(early, stream), source, permit);
        }
        let idle_timeout = self.server.config.http_idle_timeout.min(self.max_idle_timeout(&permit));
        let served = Arc::new(parking_lot::Mutex::new(Http1State { permit: Some(permit), fed: None }));
        let Self { application, server, worker, mut stop } = self;
        let (half_close, is_in_reserve) = (server.config.half_close, source.is_in_reserve);
        // Limit hyper's read buffer: hyper never shrinks it, so an idle connection keeps the size that its largest
        // request has needed.
        let max_buffer_bytes = server.config.max_head_bytes.max(Claim::UNCOUNTED_BYTES);
        let shared = served.clone();
        let answer = service_fn(move |request: http::Request<Incoming>| {
            let (application, server, served, source) =
                (application.clone(), server.clone(), shared.clone(), source.clone());
            async move {
                let found = server
                    .find_route(request.uri().path(), source.listener)
                    .map(|(mount, params)| (mount.clone(), params));
                let Some((route, params)) = found else {
                    let response = application.respond(request).await;
                    return Ok(response.map(|body| Either::Left(MaybeEndless::new(body, server))));
                };
                // The WebSocket takes over the permit of the HTTP connection.
                let (quota, version) = (server.clone(), request.version());
                let place = |counted_for| {
                    let kept = &mut served.lock().permit;
                    let permit = kept.as_mut().ok_or(QuotaExceeded::Server)?.take_for(counted_for, &quota.quota)?;
                    Ok(Placement { worker, permit, served: kept.take(), guard: None })
                };
                {
                    let mut response = upgrade::answer(server, route, params, request, source, place).await;
                    let Some(fed) = FedResponse::take(&mut response, version) else {
                        return Ok::<_, Infallible>(response.map(Either::Right));
                    };
                    served.lock().fed = Some(Box::new(fed));
                }
                std::future::pending().await
            }
        });
        let io = TokioIo::new(RewoundStream::new(early, stream));
        let mut builder = hyper::server::conn::http1::Builder::new();
        builder.timer(HyperTimer::default()).half_close(half_close).keep_alive(!is_in_reserve);
        builder.header_read_timeout(idle_timeout).max_buf_size(max_buffer_bytes);
        let mut connection = builder.serve_connection(io, answer).with_upgrades();
        let mut is_stopping = false;
        loop {
            let ended = poll_fn(|cx| match Pin::new(&mut connection).poll(cx) {
                Poll::Pending if served.lock().fed.is_some() => Poll::Ready(Ok(())),
                polled => polled,
            });
            tokio::select! {
                result = ended => break log_end(result),
                () = stopped(&mut stop), if !is_stopping => is_stopping = true,
            }
            Pin::new(&mut connection).graceful_shutdown();
        }
        let Http1State { permit, fed } = std::mem::take(&mut *served.lock());
        if let (Some(fed), Some(permit), Some(parts)) = (fed, permit, connection.into_parts()) {
            fed.spawn(parts.io.into_inner(), permit, half_close);
        }
    }

    fn max_idle_timeout(&self, permit: &HttpPermit) -> Duration {
        let is_crowded = |permit| self.server.quota.is_nearly_used_up(permit, self.server.descriptors.limit());
        if permit.connection().is_some_and(is_crowded) { CROWDED_IDLE_TIMEOUT } else { MAX_IDLE_TIMEOUT }
    }
}

/// Waits until the server stops. The guard that `wait_for` returns must not be kept, because it locks the channel.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await.map(drop);
}

pub(crate) fn log_end(result: hyper::Result<()>) {
    if let Err(error) = result {
        tracing::debug!(%error, "an HTTP connection ended");
    }
}

/// A service that responds with 404 to all requests, for servers that have only mounts.
#[must_use]
pub fn not_found() -> NotFound {
    NotFound
}

/// A service that responds with 404 to all requests; see [`not_found`].
#[derive(Clone, Copy, Debug)]
pub struct NotFound;

impl Service<http::Request<Incoming>> for NotFound {
    type Response = http::Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = std::future::Ready<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: http::Request<Incoming>) -> Self::Future {
        let response = refuse(http::StatusCode::NOT_FOUND, "not found").map(Full::new);
        std::future::ready(Ok(response))
    }
}
