//! The axum extractor that opens a WebSocket. It checks and accepts a request with the functions of the mounts, and
//! leaves the rest to `routed.rs`.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::sync::{Arc, Weak};

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use hyper::upgrade::OnUpgrade;
use wingbeat_base::warn_throttled;

use crate::http::routed::RoutedUpgrade;
use crate::http::upgrade::{self, PendingHandshake};
use crate::mount::accept::Accept;
use crate::mount::handshake::Handshake;
use crate::mount::missing_features::refuse_extended_connect;
use crate::mount::refusal::{GOING_DOWN, refuse};
use crate::mount::{PathParams, Request, raw};
use crate::options::SocketOptions;
#[cfg(feature = "axum-ws")]
use crate::recv_loop::axum_socket::AxumSocket;
use crate::recv_loop::websocket::WebSocket;

const NOT_ATTACHED: &str = "WebSocketUpgrade found no Wingbeat server for this route. After you have added the route, \
    call `let (app, running) = endpoint.attach(app)?;` instead of `Endpoint::into_service`. \
    Without channels, call `Server::attach`";

const NOT_UPGRADABLE: &str = "WebSocketUpgrade expected a request from a connection that hyper can upgrade. In a test, \
    listen on a port instead of calling the router";

/// An axum extractor that opens a [`WebSocket`]. It works alongside other extractors and behind layers.
///
/// ```no_run
/// use axum::{Router, extract::Path, response::Response, routing::any};
/// use wingbeat_transport::{Message, Server, WebSocketUpgrade};
///
/// async fn greet(upgrade: WebSocketUpgrade, Path(name): Path<String>) -> Response {
///     upgrade.on_upgrade(async move |socket| {
///         let _ = socket.send(Message::Text(&format!("hello, {name}"))).await;
///     })
/// }
///
/// let running = Server::default().start(Router::new().route("/greet/{name}", any(greet)))?;
/// # Ok::<(), wingbeat_transport::Error>(())
/// ```
///
/// With Wingbeat's built-in server, as in this example, the extractor needs no setup. If axum runs the server, pass the
/// router to [`Server::attach`](crate::Server::attach), or to `Endpoint::attach` if you have channels. Register the
/// route with `any`, because an HTTP/2 handshake isn't a GET request.
///
/// The server's connection limits, drain, statistics and observer all apply to these WebSockets. The [handshake
/// timeout](crate::Config::with_handshake_timeout) doesn't apply to your axum handler.
///
/// # Differences from axum's extractor
///
/// This extractor has axum's subprotocol methods but lacks the following:
///
/// | axum | Wingbeat |
/// |---|---|
/// | `max_message_size`, `max_frame_size` | [`with_options`](Self::with_options) and [`SocketOptions::with_limits`] |
/// | the three buffer size options | no equivalent; connections on a worker share buffers |
/// | `accept_unmasked_frames` | no equivalent; RFC 6455 forbids these frames |
/// | `on_failed_upgrade` | no equivalent; if the upgrade fails, your callback is dropped without being called |
/// | the rejection enum | [`WebSocketUpgradeRejection`], a struct without variants or `body_text` |
///
/// For differences in behavior, see `AxumSocket`.
#[must_use = "call `on_upgrade`, and return its response"]
pub struct WebSocketUpgrade {
    routed: Arc<RoutedUpgrade>,
    request: Request,
    handshake: Handshake,
    options: Arc<SocketOptions>,
    offered: BTreeSet<HeaderValue>,
    subprotocol: Option<HeaderValue>,
}

/// The rejection returned when a request can't be extracted as a [`WebSocketUpgrade`].
///
/// The status is 4xx if the handshake is invalid, 503 if the server is full or has stopped, and 500 if the router isn't
/// attached to a server. To respond to these requests yourself, extract
/// `Result<WebSocketUpgrade, WebSocketUpgradeRejection>`.
#[derive(Debug, thiserror::Error)]
#[error("{}", String::from_utf8_lossy(.0.body()))]
pub struct WebSocketUpgradeRejection(Box<http::Response<Bytes>>);

impl WebSocketUpgrade {
    /// Sets the connection's options, including the allowed origins.
    ///
    /// Default: [`SocketOptions::default`]. Pass an `Arc` to share one copy between all connections.
    pub fn with_options(self, options: impl Into<Arc<SocketOptions>>) -> Self {
        Self { options: options.into(), ..self }
    }

    /// Selects the first subprotocol in `ours` that the client offers.
    ///
    /// [`WebSocket::subprotocol`] returns the result. If the client offers none of them, the connection opens without a
    /// subprotocol.
    pub fn protocols(self, ours: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let subprotocol =
            ours.into_iter().find_map(|name| self.offered.iter().find(|offered| *offered == name.as_ref()).cloned());
        Self { subprotocol, ..self }
    }

    /// Returns the subprotocols that the client offers. As in axum, they are sorted by name.
    pub fn requested_protocols(&self) -> impl Iterator<Item = &HeaderValue> {
        self.offered.iter()
    }

    /// Selects a subprotocol.
    ///
    /// If the client didn't offer it, the server returns 500, because the client would have to abort the connection
    /// (RFC 6455 §4.1).
    pub fn set_selected_protocol(&mut self, protocol: HeaderValue) {
        self.subprotocol = Some(protocol);
    }

    /// Returns the subprotocol that [`protocols`](Self::protocols) or
    /// [`set_selected_protocol`](Self::set_selected_protocol) has chosen.
    #[must_use]
    pub fn selected_protocol(&self) -> Option<&HeaderValue> {
        self.subprotocol.as_ref()
    }

    /// Finishes the upgrade and calls `serve` with the open socket. Return the response from your handler.
    ///
    /// `serve` runs as a task on the connection's worker thread, so it must not block. If the connection doesn't open,
    /// `serve` is dropped without being called.
    ///
    /// This method checks the origin and returns 403 if it isn't allowed. Any code before this call also runs for pages
    /// on other sites, so act on the user's behalf only inside `serve`.
    ///
    /// If a connection limit is reached, the server replaces the response with 429 or 503 after your layers have seen
    /// it.
    #[must_use = "the connection opens only if the handler returns this response"]
    pub fn on_upgrade<F, Fut>(self, serve: F) -> Response
    where
        F: FnOnce(WebSocket) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.accept(Accept::new(WebSocket::handler(serve)))
    }

    /// Like [`on_upgrade`](Self::on_upgrade), but for a callback written for axum's `WebSocket`.
    ///
    /// Regardless of the options, the callback receives whole messages, validated text, Pings and Pongs.
    #[cfg(feature = "axum-ws")]
    #[must_use = "the connection opens only if the handler returns this response"]
    pub fn on_upgrade_axum<F, Fut>(mut self, serve: F) -> Response
    where
        F: FnOnce(AxumSocket) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        if self.options.has_fragments || !self.options.checks_text {
            let options = Arc::make_mut(&mut self.options);
            options.has_fragments = false;
            options.checks_text = true;
        }
        self.on_upgrade(|socket| serve(AxumSocket::new(socket)))
    }

    fn accept(self, accept: Accept) -> Response {
        let Self { routed, request, handshake, options, subprotocol, .. } = self;
        let subprotocol = subprotocol.map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned());
        let accept = Accept { subprotocol, ..accept };
        let decision = raw::check_origin(&request, &options).and_then(|()| raw::upgrade(accept, handshake, options));
        let response = match &decision {
            Ok(upgrade) => upgrade.response.clone().map(|()| Body::empty()),
            Err(refusal) => refusal.clone().map(Body::from),
        };
        *routed.decision.lock() = Some(decision);
        response
    }

    fn extract(head: &Parts, variables: Option<&RawPathParams>) -> Result<Self, http::Response<Bytes>> {
        let handshake =
            Handshake::parse(head).map_err(|error| refuse_extended_connect(head).unwrap_or_else(|| error.response()));
        let Some(routed) = head.extensions.get::<Weak<RoutedUpgrade>>() else {
            // Report the missing setup only for a valid handshake.
            handshake?;
            let why = if head.extensions.get::<OnUpgrade>().is_some() { NOT_ATTACHED } else { NOT_UPGRADABLE };
            warn_throttled!("{why}");
            return Err(refuse(StatusCode::INTERNAL_SERVER_ERROR, why));
        };
        let routed =
            routed.upgrade().ok_or_else(|| refuse(StatusCode::SERVICE_UNAVAILABLE, "the request has ended"))?;

        let RoutedUpgrade { server, source, .. } = &*routed;
        let params = variables.map(|variables| segments_of(variables, head.uri.path())).unwrap_or_default();
        let request = upgrade::mount_request(server, head.clone(), params, source);
        *routed.handshake.lock() = Some(PendingHandshake::new(server, &request));
        let admitted = handshake.and_then(|handshake| {
            if routed.is_stopped {
                Err(refuse(StatusCode::SERVICE_UNAVAILABLE, GOING_DOWN))
            } else if upgrade::admits_socket(server, source) {
                Ok(handshake)
            } else {
                Err(upgrade::count_as_turned_away(server, source, &request))
            }
        });
        if let Err(refusal) = &admitted {
            *routed.decision.lock() = Some(Err(refusal.clone()));
        }
        let handshake = admitted?;

        let options = server.default_options.clone();
        let offered = request.subprotocols().flat_map(HeaderValue::from_str).collect();
        Ok(Self { routed, request, handshake, options, offered, subprotocol: None })
    }
}

impl<S: Sync> FromRequestParts<S> for WebSocketUpgrade {
    type Rejection = WebSocketUpgradeRejection;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        let variables = RawPathParams::from_request_parts(head, &()).await.ok();
        Self::extract(head, variables.as_ref()).map_err(|refusal| WebSocketUpgradeRejection(Box::new(refusal)))
    }
}

impl fmt::Debug for WebSocketUpgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebSocketUpgrade").field("request", &self.request).finish_non_exhaustive()
    }
}

impl WebSocketUpgradeRejection {
    /// Returns the response status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.0.status()
    }
}

impl IntoResponse for WebSocketUpgradeRejection {
    fn into_response(self) -> Response {
        self.0.map(Body::from)
    }
}

/// The segments of `path` that may belong to each variable of the route, so that the log and the observer can mask a
/// variable such as `{token}`. axum has decoded the values, so a segment with an escape counts for every variable.
fn segments_of(variables: &RawPathParams, path: &str) -> PathParams {
    let mut params = PathParams::new();
    for (name, value) in variables {
        let parts: HashSet<_> = value.split('/').collect();
        let may_belong = |segment: &&str| segment.contains('%') || segment.ends_with(value) || parts.contains(segment);
        let segments = path.split('/').filter(|segment| !segment.is_empty()).filter(may_belong);
        params.extend(segments.map(|segment| (name.to_owned(), segment.to_owned())));
    }
    params
}
