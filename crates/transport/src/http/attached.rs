//! The layer that lets the extractor `WebSocketUpgrade` work in a router that the application serves itself, with its
//! own axum server in this process.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::Route;
use axum::routing::future::RouteFuture;
use futures_util::future::{BoxFuture, Either};
use futures_util::{FutureExt as _, TryFutureExt as _};
use hyper::upgrade::OnUpgrade;
use tower_layer::layer_fn;
use tower_service::Service;

use crate::http::mounted::Mounted;
use crate::http::routed::RoutedUpgrade;

impl Mounted {
    /// Lets the handlers of `router`, and of the routers nested in it, extract a
    /// [`WebSocketUpgrade`](crate::WebSocketUpgrade). Their WebSockets run on this server's workers.
    ///
    /// ```no_run
    /// # use wingbeat_transport::Server;
    /// # let app: axum::Router = axum::Router::new();
    /// let (mounted, running) = Server::default().into_service()?;
    /// let app = mounted.attach(app);
    /// # Ok::<(), wingbeat_transport::Error>(())
    /// ```
    ///
    /// Call this after you have added your routes and layers. Like any layer, it does not cover routes that you add
    /// later. If the server also has mounts, merge [`router`](Self::router), too.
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
