//! The mounts as a tower service, for a *host server*: the application's own axum, tower or hyper server in this
//! process.
//!
//! The host server accepts connections, handles TLS and HTTP, and routes requests. The response that opens a WebSocket
//! also passes through that server. Then the stream is taken out of that server and passed to a worker. The workers
//! still have their own threads: a connection is never shared between threads, so it needs no lock, but cannot run on a
//! multi-threaded runtime.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use http::StatusCode;
use http::uri::Scheme;
use tokio::sync::watch;
use tower_service::Service;

use crate::connection::quota::QuotaExceeded;
use crate::error::Error;
use crate::http::permit::HttpPermit;
use crate::http::upgrade::{self, MountResponse, Placement};
use crate::id::WorkerId;
use crate::mount::http_mount::ResponseBody;
use crate::mount::refusal::{GOING_DOWN, refuse};
use crate::mount::request::RequestSource;
use crate::server::Server;
use crate::server::running::Running;
use crate::server::service_hold::ServiceHold;
use crate::server::state::ServerState;
use crate::worker::workers::Workers;

/// A tower service that serves the mounts of a [`Server`].
///
/// Use it with hyper or in a tower stack. With axum, use [`Server::attach`] instead. The service accepts any request
/// body type and returns 404 for all other paths. Cloning is cheap, and all clones share the same workers.
///
/// In a nested router, paths are relative to the router's prefix. To get the full path, read axum's `OriginalUri` from
/// the extensions of [`Request::head`](crate::mount::Request::head).
#[derive(Clone, Debug)]
pub struct Mounted {
    pub(super) server: Arc<ServerState>,
    /// Unlike the workers in `server`, this handle keeps the service running.
    workers: Workers,
    paths: Arc<[String]>,
    next: Arc<AtomicUsize>,
    stopped: watch::Receiver<bool>,
    source: RequestSource,
}

impl Server {
    /// Starts the workers without a listener, and returns a service for your own hyper, tower or axum server.
    ///
    /// ```
    /// # use wingbeat_transport::{Error, Server, SocketOptions, WebSocket};
    /// # async fn echo(_: WebSocket) {}
    /// # fn example() -> Result<(), Error> {
    /// let server = Server::default().socket("/echo", SocketOptions::default(), echo);
    /// // `mounted` is a tower service. With axum, call `server.attach(app)` instead.
    /// let (mounted, running) = server.into_service()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Your server handles listening and HTTP, so options such as [`Config::listen`](crate::Config::listen) are
    /// ignored. Connection limits such as [`Config::max_connections`](crate::Config::max_connections) apply when a
    /// WebSocket opens.
    ///
    /// # When the workers stop
    ///
    /// To close WebSockets gracefully when your server shuts down, use [`Running::drain_at`] or
    /// [`Running::drain_at_signal`].
    ///
    /// Each worker has its own tokio runtime, which owns the network sockets and tasks created in callbacks. These
    /// runtimes shut down when your runtime does, even if a drain finished earlier. They stop before that only if you
    /// call [`Running::drain`] or [`Running::shutdown`], or if the process receives a second signal. Your runtime waits
    /// for the callbacks' destructors, so tests need no cleanup.
    ///
    /// The workers keep serving after your runtime shuts down if you still hold any of these handles, until you drop
    /// the last one or the process exits:
    ///
    /// - the [`Running`]
    /// - a [`Mounted`], or a router created from it or returned by `attach`
    /// - a clone of [`Workers`]
    /// - a handle from `Endpoint::handle`, including its clones and any subscriptions created from it
    ///
    /// Once all handles have been dropped and all clients have disconnected, the workers drain automatically. Binding a
    /// value to `_` drops it immediately.
    ///
    /// # Errors
    /// Returns an error if a path can't be mounted or a worker can't be started.
    pub fn into_service(self) -> Result<(Mounted, Running), Error> {
        let paths = self.paths();
        let (mut running, stopped) = self.start_workers(Vec::new(), |_, _, _| {
            // The function that passes a connection to hyper can be empty, because these workers get only open
            // WebSockets.
            Box::new(|_, _, _, _| {})
        })?;
        let source =
            RequestSource { peer_addr: None, scheme: Scheme::HTTP, listener: None, reserve_cause: None, worker: None };
        let server = running.server.clone();
        let hold = ServiceHold::new(&server);
        running.workers.hold = Some(Arc::new(hold));
        let workers = running.workers.clone();
        Ok((Mounted { server, workers, paths, next: Arc::default(), stopped, source }, running))
    }
}

impl Mounted {
    /// Sets the client's address for the requests on one connection.
    ///
    /// With axum, you can use `into_make_service_with_connect_info::<SocketAddr>()` instead.
    #[must_use]
    pub fn with_peer_addr(mut self, peer_addr: SocketAddr) -> Self {
        self.source.peer_addr = Some(peer_addr);
        self
    }

    /// Marks this service's requests as having arrived over HTTPS.
    ///
    /// [`CheckOrigin::SameOrigin`](crate::options::CheckOrigin::SameOrigin) needs this for HTTP/1.1. HTTP/2 requests
    /// include their scheme.
    #[must_use]
    pub fn with_https(mut self) -> Self {
        self.source.scheme = Scheme::HTTPS;
        self
    }

    /// Returns the workers that run the connections.
    #[must_use]
    pub fn workers(&self) -> &Workers {
        &self.workers
    }

    /// Returns the paths of all mounts, as they were given, to register them with a router.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.paths.iter().map(String::as_str)
    }

    /// Returns an axum router with one route for each mount.
    ///
    /// You can merge or nest it into a router with any state type. Layers see the request and its response, but not
    /// WebSocket messages.
    #[cfg(feature = "axum")]
    pub fn router<S: Clone + Send + Sync + 'static>(&self) -> axum::Router<S> {
        let mut router = axum::Router::new();
        for path in self.paths() {
            router = router.route_service(&axum_path(path), self.clone());
        }
        router
    }

    /// Chooses the workers round-robin, so that they get about the same number of connections.
    fn next_worker(&self) -> WorkerId {
        let count = self.next.fetch_add(1, Ordering::Relaxed);
        let at = count % self.server.workers.len();
        self.server.workers.ids().nth(at).expect("there is at least one worker")
    }

    /// Chooses a worker for a new WebSocket, and counts the connection towards the limits.
    pub(super) fn place(&self, counted_for: Option<IpAddr>) -> Result<Placement, QuotaExceeded> {
        let permit = self.server.quota.take_for(counted_for)?;
        if let Some(runtimes) = &self.server.kept_runtimes {
            runtimes.handle_use();
        }
        let worker = self.next_worker();
        // Announce the connection to its worker, so that a shutdown waits for it and then closes it like any other
        // connection.
        let served =
            HttpPermit::announce(self.server.workers.inbox(worker).clone()).map_err(|_| QuotaExceeded::Server)?;
        Ok(Placement { worker, permit, served: Some(served), guard: None })
    }

    pub(super) fn is_stopped(&self) -> bool {
        *self.stopped.borrow()
    }

    pub(super) fn source_of<B>(&self, request: &http::Request<B>) -> RequestSource {
        let mut source = self.source.clone();
        #[cfg(feature = "axum")]
        if let Some(info) = request.extensions().get::<axum::extract::ConnectInfo<SocketAddr>>() {
            source.peer_addr = Some(info.0);
        }
        if let Some(scheme) = request.uri().scheme() {
            source.scheme = scheme.clone();
        }
        source
    }

    async fn answer<B>(self, request: http::Request<B>) -> MountResponse
    where
        B: http_body::Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        let source = self.source_of(&request);
        let (head, body) = request.into_parts();
        let Some((route, params)) = self.server.routes.find(head.uri.path()) else {
            return refuse(StatusCode::NOT_FOUND, "not found").map(ResponseBody::new);
        };
        match upgrade::check_connect(&head) {
            Ok(None) => {}
            Ok(Some(response)) => return response,
            // The stream belongs to the host server and cannot be reset here, so respond with 400.
            Err(_) => {
                return refuse(StatusCode::BAD_REQUEST, "the extended CONNECT is malformed").map(ResponseBody::new);
            }
        }
        if self.is_stopped() {
            let refusal = refuse(StatusCode::SERVICE_UNAVAILABLE, GOING_DOWN);
            return upgrade::turn_away(route, &upgrade::mount_request(&self.server, head, params, &source), refusal);
        }
        let place = |counted_for| self.place(counted_for);
        upgrade::answer(&self.server, route, params, http::Request::from_parts(head, body), &source, place).await
    }
}

impl<B> Service<http::Request<B>> for Mounted
where
    B: http_body::Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    type Response = http::Response<ResponseBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let answer = self.clone().answer(request);
        Box::pin(async move { Ok(answer.await) })
    }
}

/// Converts a path to axum's syntax: `:name` becomes `{name}`, and braces are doubled.
#[cfg(feature = "axum")]
fn axum_path(path: &str) -> String {
    let segment = |segment: &str| match segment.strip_prefix(':') {
        Some(name) => format!("{{{name}}}"),
        None => segment.replace('{', "{{").replace('}', "}}"),
    };
    path.split('/').map(segment).collect::<Vec<_>>().join("/")
}

#[cfg(all(test, feature = "axum"))]
mod tests {
    use super::*;

    #[test]
    fn paths_in_axums_words() {
        for (ours, theirs) in
            [("/", "/"), ("/ws/:uid/websocket", "/ws/{uid}/websocket"), ("/:_any/", "/{_any}/"), ("/a{b}", "/a{{b}}")]
        {
            assert_eq!(axum_path(ours), theirs);
        }
    }
}
