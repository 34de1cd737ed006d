//! Carries out what a mount has answered: opens the connection, or refuses the request. Also opens connections whose
//! handshake hyper or the application has already done.
//!
//! A *mount* is what the application serves at a path. The HTTP responses here are queued with `write_corked(0, ..)`,
//! where 0 says that the bytes contain no WebSocket message.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::task::{Context as TaskContext, Poll, Waker};

use bytes::Bytes;
use http::{HeaderValue, StatusCode, header};
use wingbeat_websocket::handshake::write_response_head;
use wingbeat_websocket::{self as websocket, Role};

use crate::connection::InputVolume;
use crate::connection::life::OpeningStep;
use crate::connection::quota::ConnectionPermit;
use crate::context::Context;
use crate::id::WorkerId;
use crate::mount::decision::{LaterAnswer, poll_answer};
use crate::mount::{Answer, Upgrade};
use crate::send_error::SendError;
use crate::server::shutdown::Shutdown;
use crate::stream::Stream;
use crate::worker::command::Command;
use crate::worker::turn::Turn;
use crate::worker::watchdog::WorkerActivity;
use crate::worker::workers::Workers;

/// Carries out the answer of a mount. If the answer is not ready, a task waits for it.
pub(crate) fn handle_answer(cx: &mut Context<'_>, answer: Answer) {
    match answer {
        Answer::Upgrade(upgrade) => {
            cx.connection().write_corked(0, |_, cork| write_response_head(&upgrade.response, cork));
            open(cx, upgrade);
            cx.turn.carry_out();
        }
        Answer::Respond(response) => respond(cx, response),
        Answer::Later(mut future) => {
            // Most answers are ready at the first poll, so spawn a task only if this poll is pending.
            match poll_answer(&mut future, &mut TaskContext::from_waker(Waker::noop())) {
                Poll::Ready(answer) => handle_answer(cx, answer),
                Poll::Pending => decide_later(cx, future),
            }
        }
    }
}

fn decide_later(cx: &Context<'_>, mut future: LaterAnswer) {
    let to = cx.id();
    let inbox = cx.turn.workers.inbox(cx.turn.worker()).clone();
    tokio::spawn(async move {
        let answer = poll_fn(|cx| poll_answer(&mut future, cx)).await;
        let _ = inbox.post_always(Command::RunLater(Box::new(move |turn| {
            if let Some(mut cx) = turn.context_of(to)
                && cx.connection_ref().life.opening_step() == Some(OpeningStep::Deciding)
            {
                handle_answer(&mut cx, answer);
            }
        })));
    });
}

/// Opens a connection. Its handshake response is already sent, or in the output.
fn open(cx: &mut Context<'_>, upgrade: Upgrade) {
    let mut connection = cx.connection();
    let options = upgrade.options;
    connection.protocol = websocket::Connection::new(Role::Server, options.limits);
    if let Some((params, grant)) = upgrade.deflate
        && let Some(config) = options.deflate
    {
        connection.protocol.set_deflate(params, grant);
        connection.pool = Some(connection.turn.pools.find(config));
    }
    let subprotocol = upgrade.response.headers().get(header::SEC_WEBSOCKET_PROTOCOL);
    if let Some(subprotocol) = subprotocol.and_then(|subprotocol| subprotocol.to_str().ok()) {
        connection.rare_mut().subprotocol = Some(subprotocol.into());
    }
    connection.takes_parts = options.has_fragments || !options.checks_text;
    connection.options = options;
    connection.volume = InputVolume::Unknown;
    connection.change_life(|life| life.open());
    connection.note_open(&upgrade.response, upgrade.request_head, &*upgrade.handler);
    connection.read_again();
    cx.turn.slots[cx.index as usize].handler = Some(upgrade.handler);
    cx.call(WorkerActivity::Open, |handler, cx| {
        cx.turn.watchdog.note_handler(cx.index, handler.name());
        handler.handle_open(cx);
    });
}

/// Sends an HTTP response and closes the connection after it.
pub(crate) fn respond(cx: &mut Context<'_>, response: http::Response<Bytes>) {
    let (mut parts, mut body) = response.into_parts();
    // The body is sent without a transfer encoding.
    parts.headers.remove(header::TRANSFER_ENCODING);
    match parts.status {
        // Responses with 204 or 304 have no body. Of the two, only 304 may have a Content-Length (RFC 9110 §8.6).
        StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED => {
            body.clear();
            if parts.status == StatusCode::NO_CONTENT {
                parts.headers.remove(header::CONTENT_LENGTH);
            }
        }
        _ => {
            parts.headers.insert(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
        }
    }
    if let header::Entry::Vacant(date) = parts.headers.entry(header::DATE) {
        // Responses need a Date (RFC 9110 §6.6.1).
        let now = httpdate::fmt_http_date(std::time::SystemTime::now());
        date.insert(HeaderValue::try_from(now).expect("a date is text"));
    }
    // If there is an Upgrade field, as in a 426 (RFC 9110 §15.5.22), Connection must name it, too.
    let connection_field = if parts.headers.contains_key(header::UPGRADE) { "upgrade, close" } else { "close" };
    parts.headers.insert(header::CONNECTION, HeaderValue::from_static(connection_field));

    let mut connection = cx.connection();
    connection.note_refusal(parts.status, &parts.headers, &body);
    let head = http::Response::from_parts(parts, ());
    connection.write_corked(0, |connection, cork| {
        write_response_head(&head, cork);
        // A response to HEAD has the Content-Length, but no body (RFC 9110 §9.3.2).
        if !connection.asks_for_head {
            cork.extend_from_slice(&body);
        }
    });
    cx.finish_unanswered();
}

/// A connection that a worker takes over after the handshake.
pub(crate) struct Adoption {
    pub(crate) stream: Stream,
    /// Input that was read, but not used by the handshake.
    pub(crate) early: Vec<u8>,
    pub(crate) upgrade: Upgrade,
    /// The client's address, as in the request.
    pub(crate) peer_addr: Option<SocketAddr>,
    pub(crate) permit: ConnectionPermit,
}

impl Adoption {
    /// Passes the connection to a worker. `guard` is dropped when the worker has taken it over.
    pub(crate) fn post(self, workers: &Workers, worker: WorkerId, guard: impl Send + 'static) -> Result<(), SendError> {
        let adopt = move |turn: &mut Turn| {
            self.open(turn);
            drop(guard);
        };
        workers.inbox(worker).post_always(Command::RunLater(Box::new(adopt)))
    }

    fn open(self, turn: &mut Turn) {
        let Self { stream, early, upgrade, peer_addr, permit } = self;
        stream.count_in(&turn.state.store.ledger);
        let mut connection = turn.insert(stream, upgrade.options.clone(), permit);
        connection.left_over = !early.is_empty();
        connection.rest = early;
        connection.readable = true;
        if peer_addr.is_some() && peer_addr != connection.stream.peer_addr() {
            connection.rare_mut().peer_addr = peer_addr;
        }
        let id = connection.id();
        turn.register(id.index);
        if let Some(mut cx) = turn.context_of(id) {
            open(&mut cx, upgrade);
        }
        let shutdown = turn.local::<Shutdown>();
        if let Some(mut cx) = turn.context_of(id) {
            // This closes the connection only if the server is shutting down.
            shutdown.send_away(&mut cx);
        }
    }
}
