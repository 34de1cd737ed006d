//! Reads the PROXY header and the request head on connections of the server's own listeners. Requests that are not for
//! a WebSocket mount are passed to hyper. After a refused request, all further input is ignored, because it may be a
//! smuggled second request.
//!
//! The *preamble* is the PROXY header. A *reserve* is a small number of connections beyond the limits, each for one
//! short request; see `server/reserve.rs`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use wingbeat_base::warn_throttled;
use wingbeat_websocket::handshake::may_complete_head;
use wingbeat_websocket::hooks::parse_head_lazily;

use crate::budget::Newcomer;
use crate::connection::life::{EndAction, OpeningStep};
use crate::connection::quota::QuotaExceeded;
use crate::connection::{Connection, ConnectionMut};
use crate::context::Context;
use crate::event_loop::opening::{handle_answer, respond};
use crate::http::config::PREFACE;
use crate::http::permit::HttpPermit;
use crate::mount::decision::ask;
use crate::mount::missing_features::refuse_protocol;
use crate::mount::refusal::{TOO_MANY, refuse};
use crate::mount::request::RequestSource;
use crate::mount::{AnyMount, Request, proxy_protocol};
use crate::server::descriptors::RESERVE_TIME;
use crate::server::state::ServerState;
use crate::stream::Stream;
use crate::worker::watchdog::WorkerActivity;

/// The response to a client with too many connections, before its request is read.
pub(crate) fn too_many_response() -> String {
    let length = TOO_MANY.len();
    // Pages of any origin may read it, because the request may be a long poll or for server-sent events.
    let fields = format!("access-control-allow-origin: *\r\ncontent-length: {length}\r\nconnection: close");
    format!("HTTP/1.1 429 Too Many Requests\r\n{fields}\r\n\r\n{TOO_MANY}")
}

/// How long a client may stay connected after a full server has refused it.
const REFUSED_IN_RESERVE: Duration = Duration::from_millis(100);

/// Serves a connection with hyper, beginning with the bytes that were already read.
pub(crate) type ServeHttp = Box<dyn Fn(Stream, Bytes, RequestSource, HttpPermit) + Send>;

/// The parts of the server that a worker needs to open connections.
pub(crate) struct Handshakes {
    pub(crate) server: Arc<ServerState>,
    pub(crate) serve_http: ServeHttp,
}

impl Handshakes {
    /// Parses the PROXY header. Returns how many bytes of `input` it used, or `None` if the header is incomplete.
    pub(crate) fn take_preamble(&self, mut cx: Context<'_>, input: &[u8]) -> Option<usize> {
        let header = match proxy_protocol::parse(input) {
            Ok(header) => header?,
            Err(error) => {
                let peer = cx.connection_ref().stream.peer_addr();
                tracing::debug!(?peer, %error, "refused a connection without a valid PROXY header");
                cx.end(EndAction::Lose);
                return Some(input.len());
            }
        };
        let mut connection = cx.connection();
        connection.life.set_opening_step(OpeningStep::Head);
        if let Some(client) = header.client
            && self.admit_proxied_client(&mut connection, client).is_err()
        {
            // No response is possible before a TLS handshake.
            let is_told =
                !connection.stream.is_encrypted() && connection.stream.write(too_many_response().as_bytes()).is_ok();
            cx.end(if is_told { EndAction::Finish } else { EndAction::Lose });
            return Some(input.len());
        }

        // With TLS, the session begins with the bytes after the header.
        let has_tls_taken_rest = connection.stream.end_preamble(&input[header.bytes..]);
        connection.readable |= has_tls_taken_rest;
        Some(if has_tls_taken_rest { input.len() } else { header.bytes })
    }

    /// Records the client's address from a PROXY header, and counts the connection for it. Fails if that address has
    /// too many connections and the reserve is full, too.
    #[inline]
    fn admit_proxied_client(
        &self,
        connection: &mut ConnectionMut<'_>,
        client: SocketAddr,
    ) -> Result<(), QuotaExceeded> {
        connection.rare_mut().peer_addr = Some(client);

        // Another trusted proxy is not counted: the client's address comes with the request.
        let trust = &self.server.listener(connection.listener).trust;
        if trust.as_ref().is_some_and(|trust| trust.includes(Some(client))) {
            return Ok(());
        }
        let is_within_limit = self.server.quota.assign(&mut connection.permit, client.ip());
        if is_within_limit {
            return Ok(());
        }

        // The address has too many connections. Let this one into the reserve, with a short timeout.
        let reserve = &self.server.reserves[usize::from(connection.listener)];
        let Ok(permit) = reserve.take(QuotaExceeded::Address) else { return Err(QuotaExceeded::Address) };
        connection.permit = permit;
        let timeout = RESERVE_TIME.min(self.server.config.handshake_timeout);
        connection.change_life(|life| life.begin_handshake(OpeningStep::Head, timeout));
        Ok(())
    }

    /// Like [`take_preamble`](Self::take_preamble), for the request head. The first `seen` bytes were checked before.
    pub(crate) fn take_head(&self, mut cx: Context<'_>, input: &[u8], seen: usize) -> Option<usize> {
        if self.server.speaks_http2(cx.connection_ref().listener) {
            if input.starts_with(PREFACE) {
                self.hand_over(cx, input);
                return Some(input.len());
            }
            // The rest of the HTTP/2 preface may still come.
            if PREFACE.starts_with(input) {
                return None;
            }
        }
        if let Some(refusal) = refuse_protocol(input) {
            respond(&mut cx, refusal);
            return Some(input.len());
        }

        let limits = self.server.head_limits;
        // The head ends with the four bytes `\r\n\r\n`, of which up to three may be among the bytes that were checked.
        let fresh = &input[seen.saturating_sub(3).min(input.len())..];
        if !may_complete_head(fresh) && input.len() <= limits.max_bytes() {
            return None;
        }
        let listener = Some(cx.connection_ref().listener);
        // Check the head of a request for hyper, too. hyper would refuse a malformed one without a reason, and close the
        // connection while the body still arrives.
        let is_socket = |path: &str| matches!(self.server.find_route(path, listener), Some((AnyMount::Socket(_), _)));
        match parse_head_lazily(input, limits, is_socket) {
            Ok(Some((request, used))) => self.route(cx, request.into_parts().0, input, used),
            Ok(None) => None,
            Err(error) => {
                respond(&mut cx, refuse(error.status(), &error.to_string()));
                Some(input.len())
            }
        }
    }

    /// Asks the WebSocket mount for the request's path to decide, or passes the connection to hyper if there is none.
    /// `used` is the size of the head in `input`. Returns how many bytes of `input` are handled.
    fn route(&self, mut cx: Context<'_>, head: http::request::Parts, input: &[u8], used: usize) -> Option<usize> {
        let listener = Some(cx.connection_ref().listener);
        let Some((AnyMount::Socket(mount), path_params)) = self.server.find_route(head.uri.path(), listener) else {
            self.hand_over(cx, input);
            return Some(input.len());
        };

        let workers = cx.turn.workers.clone();
        let mut connection = cx.connection();
        let peer_addr = connection.peer_addr();
        let scheme = scheme(connection.stream.is_encrypted());
        // Without a PROXY header, the socket knows the peer's address. Free the stored copy, to save memory.
        if self.server.listener(connection.listener).proxies.is_none() {
            connection.forget_peer_addr();
        }
        let mut request = Request { head, peer_addr, scheme, path_params, workers, counted_for: None, worker: None };
        connection.asks_for_head = request.head.method == http::Method::HEAD;
        // The worker handles no further input until the request is answered.
        connection.life.set_opening_step(OpeningStep::Deciding);
        self.server.identify(&mut request, Some(connection.listener));

        // If a trusted proxy has sent the client's address, count the connection for that address.
        if request.peer_addr != peer_addr
            && let Some(client) = request.peer_addr
        {
            connection.rare_mut().peer_addr = Some(client);
            if !self.server.quota.assign(&mut connection.permit, client.ip()) {
                respond(&mut cx, QuotaExceeded::Address.refusal());
                return Some(used);
            }
        }

        connection.note_request(&request);
        let reserve_cause = self.reserve_cause(&connection);
        if reserve_cause.is_some() || !self.server.quota.admits(Newcomer::Client) {
            cx.turn.state.stats.turned_away += 1;
            respond(&mut cx, reserve_cause.unwrap_or(QuotaExceeded::Server).refusal());
            cx.connection().change_life(|life| life.check_close_after(REFUSED_IN_RESERVE));
            return Some(used);
        }

        cx.turn.watchdog.note_activity(WorkerActivity::Request, cx.index);
        handle_answer(&mut cx, ask(mount, request, &self.server.config.redaction));
        Some(used)
    }

    /// The limit because of which the connection was accepted only into a reserve; `None` for an ordinary connection.
    fn reserve_cause(&self, connection: &Connection) -> Option<QuotaExceeded> {
        self.server.reserve_cause(connection.listener, &connection.permit, connection.stream.descriptor())
    }

    /// Passes the connection to hyper, with the bytes read so far.
    fn hand_over(&self, cx: Context<'_>, input: &[u8]) {
        let mut connection = cx.turn.slots.remove(cx.index as usize).connection;
        if connection.is_registered
            && let Err(error) = connection.stream.deregister(&cx.turn.poller)
        {
            warn_throttled!(%error, "cannot hand a connection over to the HTTP server; it is dropped");
            return;
        }
        let source = RequestSource {
            peer_addr: connection.peer_addr(),
            scheme: scheme(connection.stream.is_encrypted()),
            listener: Some(connection.listener),
            reserve_cause: self.reserve_cause(&connection),
            worker: Some(cx.turn.worker()),
        };
        cx.turn.state.stats.http_connections_opened += 1;
        let permit = HttpPermit::new(connection.permit, cx.turn);
        (self.serve_http)(connection.stream, Bytes::copy_from_slice(input), source, permit);
    }
}

/// The scheme of requests on a connection.
fn scheme(is_encrypted: bool) -> http::uri::Scheme {
    if is_encrypted { http::uri::Scheme::HTTPS } else { http::uri::Scheme::HTTP }
}

/// Ends a connection whose handshake has taken too long.
pub(crate) fn handle_deadline(mut cx: Context<'_>) {
    let connection = cx.connection_ref();
    match connection.life.opening_step() {
        Some(OpeningStep::Head) if !connection.rest.is_empty() => {
            respond(&mut cx, refuse(StatusCode::REQUEST_TIMEOUT, "the request head did not arrive in time"));
        }
        Some(OpeningStep::Deciding) => {
            respond(&mut cx, refuse(StatusCode::SERVICE_UNAVAILABLE, "the request was not decided in time"));
        }
        _ => cx.end(EndAction::Lose),
    }
}
