//! Starts an endpoint inside the application's own axum server.

use axum::Router;

use super::{Endpoint, Running};
use crate::error::Error;

impl<A: Send + Sync + 'static> Endpoint<A> {
    /// Starts the endpoint and adds it to an axum application.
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
    /// The returned router serves the endpoint's paths as well as your routes, and the handlers in `app` can extract a
    /// [`WebSocketUpgrade`](wingbeat_transport::WebSocketUpgrade). All WebSockets share the same workers and limits,
    /// and they drain together.
    ///
    /// Call this method after you have added your routes. A layer applies to the endpoint's paths only if you add it to
    /// the returned router. See [`into_service`](Self::into_service) for how long the workers run.
    ///
    /// # Errors
    /// Returns the same errors as [`into_service`](Self::into_service).
    ///
    /// # Panics
    /// Panics if `app` already has a route at one of the endpoint's paths.
    pub fn attach<S: Clone + Send + Sync + 'static>(self, app: Router<S>) -> Result<(Router<S>, Running), Error> {
        let (mounted, running) = self.into_service()?;
        Ok((mounted.attach(app).merge(mounted.router()), running))
    }
}
