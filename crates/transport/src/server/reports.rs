//! Reports each handshake, accepted or refused, to the log, the statistics and the observer.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, StatusCode, header};

use crate::connection::ConnectionMut;
use crate::handler::Handler;
use crate::id::ConnectionId;
use crate::mount::Request;
use crate::observer::redaction::Redaction;
use crate::observer::{Exchange, RequestHead};
use crate::server::state::ServerState;
use crate::worker::client_log::{ResponseSocketId, socket_id_of};

/// The request with its secrets masked; `None` if neither the log nor an observer needs it.
fn report(request: &Request, redaction: &Redaction, is_watched: bool) -> Option<Box<RequestHead>> {
    let head = &request.head;
    let is_wanted = is_watched || tracing::enabled!(tracing::Level::DEBUG);
    if !is_wanted {
        return None;
    }
    Some(Box::new(RequestHead {
        peer_addr: request.peer_addr,
        scheme: request.scheme.clone(),
        method: head.method.clone(),
        target: redaction.target(&head.uri, &request.path_params),
        version: head.version,
        headers: redaction.headers(&head.headers, None),
    }))
}

fn log_refusal(
    connection: Option<ConnectionId>,
    request: Option<&RequestHead>,
    status: StatusCode,
    socket_id: Option<&str>,
) {
    tracing::debug!(
        connection = connection.map(tracing::field::display),
        peer = request.and_then(|request| request.peer_addr).map(tracing::field::display),
        target = request.map(|request| request.target.as_str()),
        status = status.as_u16(),
        socket_id,
        "a handshake was refused"
    );
}

/// Methods that report the handshakes whose request hyper has read.
impl ServerState {
    pub(crate) fn note_request(&self, request: &Request) -> Option<Box<RequestHead>> {
        report(request, &self.config.redaction, self.observer.is_some())
    }

    /// Reports that a request for a mount was refused. This may run on any thread, so the refusal is counted for the
    /// first worker. Any worker would do, because the statistics are the sum over all workers.
    pub(crate) fn note_refusal(&self, request: Option<&RequestHead>, response: &http::Response<Bytes>) {
        let status = response.status();
        let socket_id = response.extensions().get().map(|ResponseSocketId(id)| id.as_str());
        log_refusal(None, request, status, socket_id);
        if let Some(worker) = self.workers.ids().next() {
            self.workers.inbox(worker).count_refusal(status);
        }
        let Some(observer) = &self.observer else { return };
        let headers = &self.config.redaction.headers(response.headers(), None);
        let at = Instant::now();
        let body = response.body();
        let exchange = Exchange { connection: None, at, request, status, headers, body };
        if catch_unwind(AssertUnwindSafe(|| observer.handle_refusal(&exchange))).is_err() {
            tracing::error!("the observer panicked");
        }
    }
}

/// Methods that report the handshakes whose request the worker itself has read, and every connection that opens.
impl ConnectionMut<'_> {
    pub(crate) fn note_request(&mut self, request: &Request) {
        if let Some(request) = report(request, &self.turn.redaction, self.turn.watcher.is_on()) {
            self.rare_mut().request = Some(request);
        }
    }

    /// Reports that the connection opens. Call this before anything else is added to the output: the observer skips the
    /// bytes that are there now, because they are the handshake response.
    pub(crate) fn note_open(
        &mut self,
        response: &http::Response<()>,
        request: Option<Box<RequestHead>>,
        handler: &dyn Handler,
    ) {
        let stats = &mut self.turn.stats;
        stats.count_handshake(response.status());
        stats.connections += 1;
        stats.connections_opened += 1;
        let Some(request) = request.or_else(|| self.take_request()) else { return };
        let agreed = response.headers().get(header::SEC_WEBSOCKET_PROTOCOL);
        let headers = self.turn.redaction.headers(response.headers(), agreed);
        let id = self.id();
        let exchange = exchange(id, Some(&request), response.status(), &headers, &[]);
        tracing::debug!(
            connection = %id,
            peer = request.peer_addr.map(tracing::field::display),
            socket_id = socket_id_of(handler),
            target = request.target,
            subprotocol = exchange.subprotocol(),
            extensions = exchange.extensions(),
            user_agent = request.user_agent(),
            "a connection opened"
        );
        let head_bytes = self.output.len();
        self.turn.watcher.open(id, head_bytes, &exchange);
    }

    /// Reports that the request was refused.
    pub(crate) fn note_refusal(&mut self, status: StatusCode, headers: &HeaderMap, body: &[u8]) {
        self.turn.stats.count_handshake(status);
        let id = self.id();
        let request = self.take_request();
        log_refusal(Some(id), request.as_deref(), status, None);
        if self.turn.watcher.is_on() {
            let headers = self.turn.redaction.headers(headers, None);
            let exchange = exchange(id, request.as_deref(), status, &headers, body);
            self.turn.watcher.tell(|observer| observer.handle_refusal(&exchange));
        }
    }

    fn take_request(&mut self) -> Option<Box<RequestHead>> {
        let request = self.rare.as_mut()?.request.take();
        self.trim_rare();
        request
    }
}

fn exchange<'a>(
    id: ConnectionId,
    request: Option<&'a RequestHead>,
    status: StatusCode,
    headers: &'a HeaderMap,
    body: &'a [u8],
) -> Exchange<'a> {
    Exchange { connection: Some(id), at: Instant::now(), request, status, headers, body }
}
