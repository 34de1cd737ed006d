//! Handshakes that the application's router answers, with the extractor `WebSocketUpgrade`.
//!
//! The extractor only records its decision. The WebSocket opens when the response has come back out of the router,
//! because the handler or a layer may still replace the response, and hyper would hand over the stream even then.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http::{StatusCode, Uri};
use hyper::upgrade::OnUpgrade;
use parking_lot::Mutex;
use wingbeat_base::warn_throttled;

use crate::connection::quota::QuotaExceeded;
use crate::http::upgrade::{MountResponse, PendingHandshake, Placement};
use crate::mount::Upgrade;
use crate::mount::request::RequestSource;
use crate::server::state::ServerState;

/// Connects the extractor with the server. It passes through the router in the extensions of the request.
#[cfg_attr(not(feature = "axum"), allow(dead_code, reason = "only the extractor reads some fields"))]
pub(super) struct RoutedUpgrade {
    pub(super) server: Arc<ServerState>,
    pub(super) source: RequestSource,
    /// Wingbeat had already stopped when the application's own HTTP server passed it this request.
    pub(super) is_stopped: bool,
    /// Yields the connection's stream after hyper has sent the response.
    upgrading: OnUpgrade,
    uri: Uri,
    /// `None` until the extractor runs. The application may also upgrade the connection without Wingbeat.
    pub(super) handshake: Mutex<Option<PendingHandshake>>,
    /// `None` until the extractor accepts or refuses the request.
    pub(super) decision: Mutex<Option<Result<Upgrade, http::Response<Bytes>>>>,
}

impl RoutedUpgrade {
    /// Adds a new value to `request` if the request asks for an upgrade. Other requests cost only one lookup.
    pub(super) fn begin<B>(
        request: &mut http::Request<B>,
        server: &Arc<ServerState>,
        source: &RequestSource,
        is_stopped: bool,
    ) -> Option<Arc<Self>> {
        let upgrading = request.extensions().get::<OnUpgrade>()?.clone();
        let routed = Arc::new(Self {
            server: server.clone(),
            source: source.clone(),
            is_stopped,
            upgrading,
            uri: request.uri().clone(),
            handshake: Mutex::default(),
            decision: Mutex::default(),
        });
        // The callback in `decision` may own these extensions, so a strong reference would be a cycle.
        request.extensions_mut().insert(Arc::downgrade(&routed));
        Some(routed)
    }

    /// Opens the WebSocket if the router's `response` accepts it, and reports a refusal otherwise.
    ///
    /// `place` chooses the WebSocket's worker, and counts it towards the connection limits. If `place` fails, this
    /// returns the refusal that must replace `response`.
    pub(super) fn finish<B>(
        &self,
        response: &http::Response<B>,
        place: impl FnOnce(Option<IpAddr>) -> Result<Placement, QuotaExceeded>,
    ) -> Option<MountResponse> {
        if response.status() == StatusCode::NOT_FOUND
            && let Some(path) = self.socket_path()
        {
            warn_throttled!(path, "a WebSocket client got 404: add /websocket to the path of its URL");
        }
        let handshake = self.handshake.lock().take()?;
        let decision = self.decision.lock().take();
        let status = response.status();
        // The extractor's decision holds only if the response still has the status that the extractor gave it.
        let body = match decision {
            Some(Ok(mut upgrade)) if upgrade.response.status() == status => {
                let headers = upgrade.response.headers_mut();
                headers.clone_from(response.headers());
                // axum adds this field, but hyper does not send it.
                headers.remove(CONTENT_LENGTH);
                return handshake.open(&self.server, upgrade, self.upgrading.clone(), place);
            }
            Some(Err(refusal)) if refusal.status() == status => refusal.into_body(),
            // The application has served the request in another way, for example with a page.
            _ if status.is_success() || status.is_informational() => return None,
            _ => Bytes::new(),
        };
        let mut refusal = http::Response::new(body);
        *refusal.status_mut() = status;
        refusal.headers_mut().clone_from(response.headers());
        handshake.refuse(&self.server, refusal);
        None
    }

    /// The request's path with `/websocket` and without secrets, if that is a mount. Channels clients append this
    /// segment by themselves, so users of plain clients easily miss it.
    fn socket_path(&self) -> Option<String> {
        let path = format!("{}/websocket", self.uri.path().trim_end_matches('/'));
        let (_, params) = self.server.find_route(&path, self.source.listener)?;
        Some(self.server.config.redaction.target(&path.parse().ok()?, &params))
    }
}
