//! The routes with which a load balancer or Kubernetes checks a node.

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use http::StatusCode;

use crate::handle::EndpointHandle;

impl EndpointHandle {
    /// Returns health check routes that you can merge into your router.
    ///
    /// `GET /ready` returns 200 if the node [is ready](Self::is_ready), and `GET /live` returns 200 if it [is
    /// alive](Self::is_alive). Otherwise, they return 503.
    pub fn probes(&self) -> Router {
        let live = async |State(handle): State<Self>| {
            if handle.is_alive() { (StatusCode::OK, "alive\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "stuck\n") }
        };
        let ready = async |State(handle): State<Self>| {
            if handle.is_ready() {
                (StatusCode::OK, "ready\n")
            } else {
                (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
            }
        };
        Router::new().route("/ready", get(ready)).route("/live", get(live)).with_state(self.clone())
    }
}
