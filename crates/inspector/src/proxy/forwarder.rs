//! Forwards requests to the target, and responses to the client. It refuses requests that a page of another website may
//! have caused: such a page in the user's browser must not reach the target through the proxy.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{ACCEPT, CONNECTION, CONTENT_TYPE, HOST, HeaderName, HeaderValue, ORIGIN, TE, UPGRADE};
use http::{HeaderMap, Method, Request, Response, StatusCode, Version};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use wingbeat_base::warn_throttled;

use super::ProxyContext;
use super::handshake::HandshakeRequest;
use super::options::{ProxyOptions, Refused};
use super::recorded_body::RecordedBody;
use super::tunnel::TunnelRecording;

/// The body of a response.
type ForwardedBody = UnsyncBoxBody<Bytes, hyper::Error>;

/// Forwards the requests of one client.
pub(super) struct Forwarder {
    context: Arc<ProxyContext>,
    client: SocketAddr,
    /// The HTTP connection to the target that the client's last request used. The next request reuses it.
    connection: Mutex<Option<SendRequest<Incoming>>>,
    opened: Mutex<Option<AcceptedUpgrade>>,
}

/// A WebSocket that the target has accepted.
pub(super) struct AcceptedUpgrade {
    pub(super) client: OnUpgrade,
    pub(super) server: OnUpgrade,
    pub(super) record: TunnelRecording,
}

/// The status and the body of the response to a refused request.
struct Denial {
    status: StatusCode,
    text: &'static str,
}

impl Forwarder {
    pub(super) fn new(context: Arc<ProxyContext>, client: SocketAddr) -> Self {
        Self { context, client, connection: Mutex::new(None), opened: Mutex::new(None) }
    }

    /// The WebSocket that the last request has opened, if there is one.
    pub(super) fn take_opened(&self) -> Option<AcceptedUpgrade> {
        self.opened.lock().take()
    }

    /// Returns the target's response. URLs of the target in its headers are replaced by those of the proxy.
    pub(super) async fn answer(&self, request: Request<Incoming>) -> Result<Response<ForwardedBody>, Infallible> {
        let target = &self.context.target;
        if request.method() == Method::CONNECT {
            let text = format!("This proxy only forwards requests to {target:?}.\n");
            return Ok(plain(StatusCode::METHOD_NOT_ALLOWED, text));
        }
        if let Some(answer) = self.refuse(&request) {
            return Ok(answer);
        }
        let requested = request.headers().get(HOST).cloned();
        // Browsers send this header only to addresses that they treat as secure.
        let is_trusted = request.headers().contains_key("sec-fetch-site");
        let mut answer = self.forward(request).await;
        if let Some(requested) = requested.as_ref().and_then(|requested| requested.to_str().ok()) {
            target.rewrite_response(answer.headers_mut(), requested, self.context.options.tls.is_some(), is_trusted);
        }
        Ok(answer)
    }

    /// Refuses requests whose `Host` is not an allowed name for the proxy, or that come from a page of another website.
    fn refuse(&self, request: &Request<Incoming>) -> Option<Response<ForwardedBody>> {
        let Err(Denial { status, text }) = self.check_host_and_origin(request.headers()) else { return None };
        let answer = plain(status, text.to_owned());
        // Record a refused WebSocket, so that the user sees it in the inspector.
        if requests_websocket(request.headers()) && request.uri().authority().is_none() {
            let (parts, body) = answer.into_parts();
            HandshakeRequest::new(request, self.client).refused(&self.context, &parts, text.as_bytes().to_vec());
            return Some(Response::from_parts(parts, body));
        }
        Some(answer)
    }

    /// Checks the headers `Host` and `Origin`, and reports a refused one to the callback in the options.
    fn check_host_and_origin(&self, headers: &HeaderMap) -> Result<(), Denial> {
        let ProxyOptions { names, headers: added, refused, .. } = &self.context.options;
        let target = &self.context.target;
        let field = |name| headers.get(name).map(|value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()));
        let host = field(HOST);
        let origin = field(ORIGIN);

        if let Some(host) = host.as_deref()
            && !target.is_allowed_host(host, names)
        {
            refused.call(Refused::Name(host));
            let text = "This host name is not allowed for this proxy. Use localhost or its address, or allow the name with \
                        wingbeat inspect --name HOST.\n";
            return Err(Denial { status: StatusCode::MISDIRECTED_REQUEST, text });
        }

        // The origin matters only if the proxy adds headers, which may identify a user.
        if !added.is_empty()
            && let Some(origin) = origin.as_deref()
            && !target.is_allowed_origin(origin, host.as_deref().unwrap_or_default(), names)
        {
            refused.call(Refused::Origin(origin));
            let text = "This proxy adds headers to requests, so it rejects pages of this origin. Allow the origin with \
                        wingbeat inspect --name HOST.\n";
            return Err(Denial { status: StatusCode::FORBIDDEN, text });
        }
        Ok(())
    }

    async fn forward(&self, mut request: Request<Incoming>) -> Response<ForwardedBody> {
        let target = &self.context.target;
        *request.uri_mut() = target.resource(request.uri());
        target.rewrite_request(request.headers_mut());
        // The configured headers replace the client's headers of the same name, because `extend` overwrites them.
        request.headers_mut().extend(self.context.options.headers.clone());
        if requests_websocket(request.headers()) {
            return self.upgrade(request).await;
        }
        if replaces_websocket(&request) {
            self.context.recorder.note_http_client();
        }
        remove_hop_headers(request.headers_mut());
        *request.version_mut() = Version::HTTP_11;
        let connection = self.connection.lock().take();
        let (connection, answer) = match self.send(connection, request).await {
            Ok(answered) => answered,
            Err(error) => return self.unreachable(&error),
        };
        *self.connection.lock() = Some(connection);
        let mut answer = answer.map(BodyExt::boxed_unsync);
        remove_hop_headers(answer.headers_mut());
        answer
    }

    /// Requests a WebSocket on a new connection.
    async fn upgrade(&self, mut request: Request<Incoming>) -> Response<ForwardedBody> {
        let client = hyper::upgrade::on(&mut request);
        let requested = HandshakeRequest::new(&request, self.client);
        let mut answer = match self.send(None, request).await {
            Ok((_, answer)) => answer,
            Err(error) => {
                let answer = self.unreachable(&error);
                let (parts, body) = answer.into_parts();
                requested.refused(&self.context, &parts, error.to_string().into_bytes());
                return Response::from_parts(parts, body);
            }
        };
        if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
            let (parts, body) = answer.into_parts();
            let context = self.context.clone();
            let head = parts.clone();
            let record = move |recorded| requested.refused(&context, &head, recorded);
            let body = RecordedBody::new(body, self.context.options.max_refusal_bytes, record);
            return Response::from_parts(parts, body.boxed_unsync());
        }
        let server = hyper::upgrade::on(&mut answer);
        let (parts, _) = answer.into_parts();
        let record = requested.accepted(&self.context, &parts);
        *self.opened.lock() = Some(AcceptedUpgrade { client, server, record });
        Response::from_parts(parts, empty())
    }

    /// Sends a request to the target, on `connection` if it is still open.
    async fn send(
        &self,
        connection: Option<SendRequest<Incoming>>,
        mut request: Request<Incoming>,
    ) -> Result<(SendRequest<Incoming>, Response<Incoming>), Box<dyn std::error::Error + Send + Sync>> {
        if let Some(mut connection) = connection
            && connection.ready().await.is_ok()
        {
            match connection.try_send_request(request).await {
                Ok(answer) => return Ok((connection, answer)),
                // If the connection closed before the request was sent, take the request back and send it on a new
                // connection.
                Err(mut error) => match error.take_message() {
                    Some(unsent) => request = unsent,
                    None => return Err(error.into_error().into()),
                },
            }
        }
        let stream = self.context.options.dial.connect(&self.context.target.websocket_origin()).await?;
        let mut builder = Builder::new();
        let (mut sender, connection) = builder.preserve_header_case(true).handshake(TokioIo::new(stream)).await?;
        // This task drives the connection. It ends when the connection's last `SendRequest` is dropped.
        tokio::spawn(async move {
            if let Err(error) = connection.with_upgrades().await {
                tracing::debug!(%error, "the connection of the proxy to its target ended with an error");
            }
        });
        let answer = sender.send_request(request).await?;
        Ok((sender, answer))
    }

    fn unreachable(&self, error: &dyn std::fmt::Display) -> Response<ForwardedBody> {
        let target = &self.context.target;
        warn_throttled!(?target, %error, "the target of the proxy does not answer");
        plain(StatusCode::BAD_GATEWAY, format!("The proxy got no answer from {target:?}: {error}\n"))
    }
}

fn plain(status: StatusCode, text: String) -> Response<ForwardedBody> {
    let mut answer = Response::new(Full::from(text).map_err(|never| match never {}).boxed_unsync());
    *answer.status_mut() = status;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    answer
}

fn empty() -> ForwardedBody {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}

/// The items of a header with a list, which may have several lines.
fn items<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h [u8]> {
    let lines = headers.get_all(name).into_iter();
    lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// Whether the request tries to open a WebSocket, even if it is invalid.
fn requests_websocket(headers: &HeaderMap) -> bool {
    items(headers, &UPGRADE).any(|item| item.eq_ignore_ascii_case(b"websocket"))
}

/// Whether the request is for server-sent events, or a long poll of Phoenix, Socket.IO or SockJS.
fn replaces_websocket<B>(request: &Request<B>) -> bool {
    let last_segment = request.uri().path().rsplit('/').next();
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    matches!(last_segment, Some("longpoll" | "xhr_send" | "xhr_streaming"))
        || parameters.any(|parameter| parameter == "transport=polling")
        || items(request.headers(), &ACCEPT).any(|item| item == b"text/event-stream")
}

/// Removes headers that are only for the next hop (RFC 9110 §7.6.1). hyper sets the length of the body again.
fn remove_hop_headers(headers: &mut HeaderMap) {
    let named: Vec<_> = items(headers, &CONNECTION).filter_map(|name| HeaderName::from_bytes(name).ok()).collect();
    let always = [CONNECTION, UPGRADE, TE];
    let known = ["keep-alive", "proxy-connection"].map(HeaderName::from_static);
    for name in named.into_iter().chain(always).chain(known) {
        headers.remove(name);
    }
}
