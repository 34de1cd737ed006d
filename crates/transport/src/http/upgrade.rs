//! Answers requests for mounts that hyper has read. The mount's response goes back through hyper. If it opens a
//! WebSocket, the stream is then taken out of hyper, and a worker takes over the connection.

use std::future::ready;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::header::{CONNECTION, CONTENT_LENGTH, COOKIE};
use http::{HeaderValue, StatusCode};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::upgrade::downcast as downcast_auto;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use wingbeat_websocket::handshake::{ConnectError, ConnectRequest};

use crate::budget::{InputBudget, Newcomer};
use crate::connection::quota::{ConnectionPermit, QuotaExceeded};
use crate::event_loop::opening::Adoption;
use crate::http::permit::HttpPermit;
use crate::http::rewound::RewoundStream;
use crate::id::WorkerId;
use crate::mount::decision::{ask, ask_http, decide};
use crate::mount::handshake::protocol;
use crate::mount::http_mount::{BoxError, HttpMount, RequestBody, ResponseBody};
use crate::mount::missing_features::refuse_extended_connect;
use crate::mount::refusal::refuse;
use crate::mount::request::RequestSource;
use crate::mount::{AnyMount, Mount, PathParams, Request, Upgrade};
use crate::observer::RequestHead;
use crate::server::state::ServerState;
use crate::stream::{AsyncStream, ForeignInput, Http2Input, PolledIo, PolledStream, Stream};
use crate::system::{LocalStream, Socket};

/// The HTTP response of a mount, in the form that hyper gets.
pub(crate) type MountResponse = http::Response<ResponseBody>;

/// The worker that gets an accepted WebSocket, and the values that keep the connection counted for the limits and for a
/// shutdown.
pub(crate) struct Placement {
    pub(crate) worker: WorkerId,
    pub(crate) permit: ConnectionPermit,
    /// Keeps the worker from ending until it has taken over the connection. `None` over HTTP/2, where the HTTP
    /// connection stays open and keeps the worker running.
    pub(crate) served: Option<HttpPermit>,
    /// On the server's own HTTP/2 connections: keeps the stream and its waiting input as long as the WebSocket lives.
    pub(crate) guard: Option<Box<dyn Http2Input>>,
}

/// An extended CONNECT breaks the rules of HTTP/2.
pub(crate) struct MalformedConnect;

/// Checks CONNECT requests before a mount gets them. Returns the response if the request must be refused.
///
/// # Errors
/// The request is malformed, so the stream must be reset (RFC 9113 §8.1.1).
pub(crate) fn check_connect(head: &http::request::Parts) -> Result<Option<MountResponse>, MalformedConnect> {
    if head.method != http::Method::CONNECT {
        return Ok(None);
    }
    if let Some(refusal) = refuse_extended_connect(head) {
        return Ok(Some(refusal.map(ResponseBody::new)));
    }
    let Some(protocol) = protocol(head) else {
        return Ok(Some(refuse(StatusCode::BAD_REQUEST, "this server is not a proxy").map(ResponseBody::new)));
    };
    match ConnectRequest::parse(head, protocol) {
        Err(ConnectError::Malformed(why)) => {
            tracing::debug!(why, "an extended CONNECT is malformed");
            Err(MalformedConnect)
        }
        Err(error @ ConnectError::Protocol(_)) => Ok(error.response().map(|response| response.map(ResponseBody::new))),
        // Leave all other errors to the mount, which may want to refuse the request for another reason first.
        Ok(_) | Err(_) => Ok(None),
    }
}

/// Joins all cookies into one field, as in HTTP/1.1. HTTP/2 allows several fields (RFC 9113 §8.2.3).
pub(crate) fn join_cookies(head: &mut http::request::Parts) {
    if head.version < http::Version::HTTP_2 {
        return;
    }
    let fields: Vec<_> = head.headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if fields.len() > 1 {
        let joined = HeaderValue::from_bytes(&fields.join(&b"; "[..])).expect("parts of it were values");
        head.headers.insert(COOKIE, joined);
    }
}

/// The request for a mount, after the header fields of trusted proxies are applied.
pub(crate) fn mount_request(
    server: &ServerState,
    mut head: http::request::Parts,
    path_params: PathParams,
    source: &RequestSource,
) -> Request {
    let RequestSource { peer_addr, scheme, listener, worker, .. } = source.clone();
    join_cookies(&mut head);
    let workers = server.workers.clone();
    let mut request = Request { head, peer_addr, scheme, path_params, workers, counted_for: None, worker };
    server.identify(&mut request, listener);
    request
}

/// Returns `refusal` as the response to a request that the server cannot take now. An HTTP mount may change it first.
pub(crate) fn turn_away(route: &AnyMount, request: &Request, refusal: http::Response<Bytes>) -> MountResponse {
    match route {
        AnyMount::Socket(_) => refusal.map(ResponseBody::new),
        AnyMount::Http(mount) => mount.turn_away(request, refusal),
    }
}

/// Calls the mount and returns its response. If the mount accepts a WebSocket, `place` is called to choose a worker and
/// take a permit. If `place` fails, the request is refused and no permit is taken.
///
/// Each `async fn` would copy the request into its future, so only the rarer requests for WebSockets pass through one.
pub(crate) fn answer<B, P>(
    server: &Arc<ServerState>,
    route: &AnyMount,
    path_params: PathParams,
    mut request: http::Request<B>,
    source: &RequestSource,
    place: P,
) -> impl Future<Output = MountResponse> + use<B, P>
where
    B: http_body::Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
    P: FnOnce(Option<IpAddr>) -> Result<Placement, QuotaExceeded>,
{
    // Each arm has another type of future. `left_future` and `right_future` wrap them in one nested `Either`.
    match route {
        AnyMount::Http(mount) if source.reserve_cause.is_none() || mount.serves_backend() => {
            let (head, body) = request.into_parts();
            let body = RequestBody::new(body, &head, budget_of(server, Some(route)));
            answer_http(server.clone(), &**mount, mount_request(server, head, path_params, source), body).left_future()
        }
        AnyMount::Socket(mount) if admits_socket(server, source) => {
            let upgrading = hyper::upgrade::on(&mut request);
            let request = mount_request(server, request.into_parts().0, path_params, source);
            Box::pin(answer_socket(server.clone(), mount.clone(), request, upgrading, place))
                .left_future()
                .right_future()
        }
        _ => {
            let request = mount_request(server, request.into_parts().0, path_params, source);
            Box::pin(ready(refuse_as_full(server, source, route, &request))).right_future().right_future()
        }
    }
}

/// The budget for the input of a request to `route`, or to the application.
pub(super) fn budget_of(server: &ServerState, route: Option<&AnyMount>) -> Arc<InputBudget> {
    match route {
        Some(AnyMount::Http(mount)) if mount.serves_backend() => server.workers.budgets().backend.clone(),
        _ => server.workers.budgets().clients.clone(),
    }
}

/// Whether the server has space for another WebSocket, so that the application may be asked.
pub(super) fn admits_socket(server: &ServerState, source: &RequestSource) -> bool {
    source.reserve_cause.is_none() && server.quota.admits(Newcomer::Client)
}

/// Counts a request that a limit on connections or memory refuses, and returns the response.
pub(super) fn count_as_turned_away(
    server: &ServerState,
    source: &RequestSource,
    request: &Request,
) -> http::Response<Bytes> {
    let _ = server.workers.run(request.worker.unwrap_or(WorkerId(0)), |turn| turn.state.stats.turned_away += 1);
    source.reserve_cause.unwrap_or(QuotaExceeded::Server).refusal()
}

fn refuse_as_full(server: &ServerState, source: &RequestSource, route: &AnyMount, request: &Request) -> MountResponse {
    let refusal = count_as_turned_away(server, source, request);
    server.note_refusal(server.note_request(request).as_deref(), &refusal);
    turn_away(route, request, refusal)
}

async fn answer_socket(
    server: Arc<ServerState>,
    mount: Arc<dyn Mount>,
    request: Request,
    upgrading: OnUpgrade,
    place: impl FnOnce(Option<IpAddr>) -> Result<Placement, QuotaExceeded>,
) -> MountResponse {
    let handshake = PendingHandshake::new(&server, &request);
    let asks_for_head = request.head.method == http::Method::HEAD;
    let within = server.config.handshake_timeout;
    let decision = crate::clock::timeout(within, decide(ask(&mount, request, &server.config.redaction)));
    match decision.await {
        Err(_) => {
            handshake.refuse(&server, refuse(StatusCode::SERVICE_UNAVAILABLE, "the request was not decided in time"))
        }
        Ok(Err(mut response)) => {
            // Over HTTP/2, hyper would send the body.
            if asks_for_head && !response.body().is_empty() {
                let body = std::mem::take(response.body_mut());
                response.headers_mut().insert(CONTENT_LENGTH, body.len().into());
            }
            handshake.refuse(&server, response)
        }
        Ok(Ok(upgrade)) => {
            let response = upgrade.response.clone().map(|()| ResponseBody::default());
            handshake.open(&server, upgrade, upgrading, place).unwrap_or(response)
        }
    }
}

/// The parts of a request for a WebSocket that the server keeps while the application decides.
pub(super) struct PendingHandshake {
    peer_addr: Option<SocketAddr>,
    counted_for: Option<IpAddr>,
    request_head: Option<Box<RequestHead>>,
}

impl PendingHandshake {
    pub(super) fn new(server: &ServerState, request: &Request) -> Self {
        Self {
            peer_addr: request.peer_addr,
            counted_for: request.counted_for,
            request_head: server.note_request(request),
        }
    }

    /// Reports `refusal` to the log, the statistics and the observer, and returns it.
    pub(super) fn refuse(self, server: &ServerState, refusal: http::Response<Bytes>) -> MountResponse {
        server.note_refusal(self.request_head.as_deref(), &refusal);
        refusal.map(ResponseBody::new)
    }

    /// Lets a worker take over the connection after the response. If `place` fails, this returns the refusal to send.
    pub(super) fn open(
        self,
        server: &Arc<ServerState>,
        mut upgrade: Upgrade,
        upgrading: OnUpgrade,
        place: impl FnOnce(Option<IpAddr>) -> Result<Placement, QuotaExceeded>,
    ) -> Option<MountResponse> {
        match place(self.counted_for) {
            Ok(placement) => {
                upgrade.request_head = self.request_head;
                tokio::spawn(pass_to_worker(upgrading, upgrade, server.clone(), placement, self.peer_addr));
                None
            }
            Err(exceeded) => Some(self.refuse(server, exceeded.refusal())),
        }
    }
}

fn answer_http(
    server: Arc<ServerState>,
    mount: &dyn HttpMount,
    request: Request,
    body: RequestBody,
) -> impl Future<Output = MountResponse> + use<> {
    let request_head = server.note_request(&request);
    let may_close = request.head.version < http::Version::HTTP_2 && !mount.serves_backend();
    let is_get = request.head.method == http::Method::GET;
    ask_http(mount, request, body).map(move |mut response| {
        // On a full server, a client keeps only the connection of its polls. Idle ones would take the memory that
        // other long-poll sessions need for their next POST.
        let is_needless = may_close && (!is_get || response.body().refusal.is_some());
        if is_needless && !server.workers.memory().has_space_for(Newcomer::Client) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if let Some(status) = response.body().refusal {
            let mut refusal = http::Response::new(response.body().bytes.clone());
            *refusal.status_mut() = status;
            *refusal.headers_mut() = response.headers().clone();
            *refusal.extensions_mut() = response.extensions().clone();
            server.note_refusal(request_head.as_deref(), &refusal);
        }
        response
    })
}

/// Waits until hyper has written the response, then takes the stream out of hyper and passes it to the worker.
async fn pass_to_worker(
    upgrading: OnUpgrade,
    upgrade: Upgrade,
    server: Arc<ServerState>,
    placement: Placement,
    peer_addr: Option<SocketAddr>,
) {
    let Ok(upgraded) = upgrading.await else { return };
    let Placement { worker, permit, served, guard: mut http2 } = placement;
    // A response other than 101 means HTTP/2. Wingbeat's own listeners have set `http2` then. If it is missing, the
    // stream belongs to the application's own HTTP server.
    if http2.is_none() && upgrade.response.status() != StatusCode::SWITCHING_PROTOCOLS {
        http2 = Some(Box::new(ForeignInput::default()));
    }
    let Ok((stream, early)) = take_out(upgraded, peer_addr, http2) else { return };
    let _ = Adoption { stream, early, upgrade, peer_addr, permit }.post(&server.workers, worker, served);
}

/// Takes the socket itself out of hyper, with the input that hyper has read but not used. Other streams, such as those
/// of HTTP/2, cannot be taken out and are polled.
fn take_out(
    upgraded: Upgraded,
    peer_addr: Option<SocketAddr>,
    http2: Option<Box<dyn Http2Input>>,
) -> std::io::Result<(Stream, Vec<u8>)> {
    let upgraded = match upgraded.downcast::<TokioIo<RewoundStream>>() {
        Ok(parts) => {
            let RewoundStream { stream, early, .. } = parts.io.into_inner();
            return Ok((stream.into_stream()?, [parts.read_buf, early].concat()));
        }
        Err(upgraded) => upgraded,
    };
    let upgraded = match take_socket::<TcpStream>(upgraded) {
        Ok((stream, early)) => {
            // With Nagle's algorithm, a small message would wait until the client acknowledges the one before. The call
            // may fail if the client has left, but its last messages must still be read.
            let _ = stream.set_nodelay(true);
            return Ok((AsyncStream::Tcp(stream).into_stream()?, early));
        }
        Err(upgraded) => upgraded,
    };
    let upgraded = match take_socket::<LocalStream>(upgraded) {
        Ok((stream, early)) => return Ok((Stream::Plain(Socket::local(stream)?), early)),
        Err(upgraded) => upgraded,
    };
    let io = PolledIo::Upgraded(TokioIo::new(upgraded));
    Ok((Stream::Polled(Box::new(PolledStream::new(io, peer_addr, http2))), Vec::new()))
}

/// Takes out a tokio socket, with or without the wrapper that hyper-util puts around it. The unused input is copied,
/// because converting its `Bytes` to a `Vec` would keep hyper's whole buffer until the client sends something.
fn take_socket<T: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    upgraded: Upgraded,
) -> Result<(T, Vec<u8>), Upgraded> {
    match upgraded.downcast::<TokioIo<T>>() {
        Ok(parts) => Ok((parts.io.into_inner(), parts.read_buf.to_vec())),
        Err(upgraded) => {
            let parts = downcast_auto::<TokioIo<T>>(upgraded)?;
            Ok((parts.io.into_inner(), parts.read_buf.to_vec()))
        }
    }
}
