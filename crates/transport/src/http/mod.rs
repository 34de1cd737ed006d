//! Requests that are not for a WebSocket mount. hyper serves them, beginning with the bytes that the worker has already
//! read.
//!
//! A later request on such a connection may still open a WebSocket. The connection then goes back to a worker.
//!
//! - `http1.rs`, `http2.rs`: serve one connection of the server's own listeners.
//! - `mounted.rs`, `attached.rs`: serve the requests that a host server has read. A *host server* is the application's
//!   own hyper or axum server in this process, which passes requests to Wingbeat.
//! - `upgrade.rs`: passes a request to its mount, and an accepted WebSocket to a worker.
//! - `extractor.rs`, `routed.rs`: the same for a WebSocket that an axum handler accepts.
//! - `intake/`: keeps the unread input of HTTP/2 streams, and charges it to the input budget.
//! - `application.rs`: the application's own service, which gets all other requests.

pub(crate) mod application;
#[cfg(feature = "axum")]
mod attached;
pub(crate) mod config;
#[cfg(feature = "http2")]
mod executor;
#[cfg(feature = "axum")]
pub(crate) mod extractor;
mod fed_response;
mod http1;
#[cfg(feature = "http2")]
pub(crate) mod http2;
mod idle_timer;
#[cfg(feature = "http2")]
pub(crate) mod intake;
pub(crate) mod mounted;
pub(crate) mod permit;
pub(crate) mod rewound;
mod routed;
pub(crate) mod timer;
pub(crate) mod upgrade;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use tokio::sync::watch;
use tower_service::Service;

use crate::http::application::ErasedService;
use crate::http::permit::HttpPermit;
use crate::http::rewound::RewoundStream;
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

/// How many unsent bytes the kernel may buffer for an HTTP/2 connection or a streamed response, and hyper for each
/// HTTP/2 stream. All further output stays in the output queue, where the limits apply and the worker sees the progress
/// of a slow client.
const MAX_UNSENT_BYTES: u32 = 32 << 10;

/// A service that handles the HTTP requests that don't match a mount.
///
/// Pass it to [`Server::start`](crate::Server::start). This trait is implemented for `axum::Router` and for any other
/// tower service with matching types.
///
/// A router that is still missing its state does not implement this trait:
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

/// The values that hyper needs to serve a connection.
#[derive(Clone)]
pub(crate) struct HttpContext {
    pub(crate) application: ErasedService,
    pub(crate) server: Arc<ServerState>,
    pub(crate) worker: WorkerId,
    pub(crate) stop: watch::Receiver<bool>,
}

impl HttpContext {
    /// Serves `stream` in a new task, until it ends, is upgraded, or the server stops. `early` has the bytes that the
    /// worker has already read.
    pub(crate) fn spawn(self, stream: Stream, early: Bytes, source: RequestSource, permit: HttpPermit) {
        #[cfg(feature = "http2")]
        if early.starts_with(config::PREFACE) {
            return self.spawn_http2(stream, early, source, permit);
        }
        let Ok(stream) = AsyncStream::new(stream) else { return };
        self.spawn_http1(RewoundStream::new(early, stream), source, permit);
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

/// Creates a service that returns 404 for every request. Use it if your server has only WebSockets.
#[must_use]
pub fn not_found() -> NotFound {
    NotFound
}

/// A service that returns 404 for every request. Create it with [`not_found`].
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
