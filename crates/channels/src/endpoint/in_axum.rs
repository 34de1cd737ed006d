//! Starts an endpoint inside the application's own axum server.

use axum::Router;

use super::{Endpoint, Running};
use crate::error::Error;

impl<A: Send + Sync + 'static> Endpoint<A> {
    /// Starts the endpoint, and adds it to an axum application. The returned router also serves the endpoint's paths,
    /// and the handlers of `app` can extract a [`WebSocketUpgrade`](wingbeat_transport::WebSocketUpgrade). All
    /// WebSockets share the workers, the limits and the drain.
    ///
    /// ```no_run
    /// # use wingbeat_channels::{Config, Endpoint, Socket};
    /// # use wingbeat_transport::Drain;
    /// # async fn example<S: Socket<State = ()>>(app: axum::Router) -> Result<(), Box<dyn std::error::Error>> {
    /// let endpoint = Endpoint::new(Config::from_env()?).socket::<S>("/socket");
    /// let (app, running) = endpoint.attach(app)?;
    ///
    /// let listener = tokio::net::TcpListener::bind("127.0.0.1:4000").await?;
    /// let running = running.with_axum(axum::serve(listener, app));
    /// running.drain_at_signal(Drain::default())?.await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Call this after you have added your routes. A layer applies to the endpoint's paths only if you add it to the
    /// returned router. [`into_service`](Self::into_service) says how long the workers run.
    ///
    /// # Errors
    /// As [`into_service`](Self::into_service).
    ///
    /// # Panics
    /// If `app` has a route at one of the endpoint's paths.
    pub fn attach<S: Clone + Send + Sync + 'static>(self, app: Router<S>) -> Result<(Router<S>, Running), Error> {
        let (mounted, running) = self.into_service()?;
        Ok((mounted.attach(app).merge(mounted.router()), running))
    }

    /// As [`attach`](Self::attach) with an empty router. Prefer `attach`: the routes that you merge with this router
    /// cannot extract a `WebSocketUpgrade`.
    ///
    /// # Errors
    /// As [`into_service`](Self::into_service).
    pub fn router<S: Clone + Send + Sync + 'static>(self) -> Result<(Router<S>, Running), Error> {
        let (mounted, running) = self.into_service()?;
        Ok((mounted.router(), running))
    }
}
