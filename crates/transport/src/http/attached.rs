//! Adds a server to a router that the application serves itself, with its own axum server in this process. The mounts
//! become routes, and a layer lets the extractor `WebSocketUpgrade` work in the application's routes.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::Route;
use axum::routing::future::RouteFuture;
use axum::serve::{Listener, Serve, WithGracefulShutdown};
use futures_util::future::{BoxFuture, Either};
use futures_util::{FutureExt as _, TryFutureExt as _};
use hyper::upgrade::OnUpgrade;
use tower_layer::layer_fn;
use tower_service::Service;

use crate::error::Error;
use crate::http::mounted::Mounted;
use crate::http::routed::RoutedUpgrade;
use crate::id::WorkerId;
use crate::server::Server;
use crate::server::running::Running;

impl Server {
    /// Starts the workers and adds the server to an axum application.
    ///
    /// The returned router also serves the server's mounts, and the handlers in `app` can extract a
    /// [`WebSocketUpgrade`](crate::WebSocketUpgrade).
    ///
    /// ```no_run
    /// use wingbeat_transport::{Drain, Server};
    ///
    /// # type Outcome = Result<(), Box<dyn std::error::Error>>;
    /// async fn serve(listener: tokio::net::TcpListener, app: axum::Router) -> Outcome {
    ///     let (app, running) = Server::default().attach(app)?;
    ///     let running = running.with_axum(axum::serve(listener, app));
    ///     running.drain_at_signal(Drain::default())?.await;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// Call this method after you've added your routes. A layer applies to the mounts only if you add it to the
    /// returned router. See [`into_service`](Self::into_service) for which options apply and how long the workers run.
    ///
    /// Wingbeat takes over plain TCP sockets from axum and sets `TCP_NODELAY` on them. With TLS or HTTP/2, axum keeps
    /// the socket, so call `set_nodelay(true)` yourself in `axum::serve::ListenerExt::tap_io`. Otherwise, small
    /// messages can be delayed by about 40 ms.
    ///
    /// # Errors
    /// Returns the same errors as [`into_service`](Self::into_service).
    ///
    /// # Panics
    /// Panics if `app` has a route at the same path as a mount.
    pub fn attach<S: Clone + Send + Sync + 'static>(self, app: Router<S>) -> Result<(Router<S>, Running), Error> {
        let (mounted, running) = self.into_service()?;
        Ok((mounted.attach(app).merge(mounted.router()), running))
    }
}

impl Running {
    /// Runs an axum server as a task and includes it in every drain or shutdown.
    ///
    /// Once the WebSockets have closed, axum stops accepting connections. The drain then waits for axum's last
    /// responses until it times out, and their handlers can still broadcast. See [`Server::attach`] for an example.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    #[must_use = "axum runs only as long as your runtime; await `drain_at_signal` or `drain_at`"]
    pub fn with_axum<L: Listener, M: 'static, S: 'static>(self, server: Serve<L, M, S>) -> Self
    where
        WithGracefulShutdown<L, M, S, BoxFuture<'static, ()>>: IntoFuture<IntoFuture: Send + 'static>,
    {
        // axum cannot finish while WebSockets are open on its HTTP/2 connections, so they close first.
        let workers = self.workers.clone();
        let closed: BoxFuture<'static, ()> = Box::pin(async move { workers.closed().await });
        let serving = server.with_graceful_shutdown(closed).into_future();
        // axum handles all errors itself, and always returns `Ok`.
        self.workers.task_guard(WorkerId(0)).spawn(serving.map(drop));
        self
    }
}

impl Mounted {
    /// Lets the handlers of `router`, and of the routers nested in it, extract a
    /// [`WebSocketUpgrade`](crate::WebSocketUpgrade). It adds no routes for the mounts, so most programs call
    /// [`Server::attach`] instead.
    pub fn attach<S: Clone + Send + Sync + 'static>(&self, router: Router<S>) -> Router<S> {
        let mounted = Arc::new(self.clone());
        router.layer(layer_fn(move |route| AttachedRoute { mounted: mounted.clone(), route }))
    }
}

/// Wraps a route of the application. For a request that asks for an upgrade, it adds the `RoutedUpgrade` that the
/// extractor needs, and opens the WebSocket once the route has responded. axum clones this value for each request.
#[derive(Clone)]
struct AttachedRoute {
    mounted: Arc<Mounted>,
    route: Route,
}

impl Service<Request> for AttachedRoute {
    type Response = Response;
    type Error = Infallible;
    type Future = Either<RouteFuture<Infallible>, BoxFuture<'static, Result<Response, Infallible>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request>::poll_ready(&mut self.route, cx)
    }

    fn call(&mut self, mut request: Request) -> Self::Future {
        if request.extensions().get::<OnUpgrade>().is_none() {
            return Either::Left(self.route.call(request));
        }
        let mounted = self.mounted.clone();
        let source = mounted.source_of(&request);
        let routed = RoutedUpgrade::begin(&mut request, &mounted.server, &source, mounted.is_stopped());
        let finish = move |response: Response| {
            let refusal = routed.and_then(|routed| routed.finish(&response, |address| mounted.place(address)));
            match refusal {
                Some(refusal) => refusal.map(Body::new),
                None => response,
            }
        };
        Either::Right(self.route.call(request).map_ok(finish).boxed())
    }
}
