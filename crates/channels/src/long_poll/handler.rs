//! The handler of a session's connection. It wraps the socket's handler, which need not know about long polling. This
//! wrapper must forward every callback of [`Handler`] except for Pings, or the socket would miss the callback.
//!
//! Other clients get their positions in histories in the replies to their heartbeats, but long-poll clients send no
//! heartbeats. In a quiet topic, such a client would keep an old position, and get a gap when it reconnects. So the
//! server sends a long-poll client its positions from time to time while it polls.

use std::any::Any;
use std::sync::Weak;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::Instant;
use wingbeat_transport::{Closed, Context, Fragment, Handler, Info, Message};

use super::session::PollSession;
use super::sessions::{PollSessionId, PollSessions};
use crate::over_http::SocketHooks;

/// A complete message is both its first and its final part.
const WHOLE: FragmentPosition = FragmentPosition { is_first: true, is_final: true };

/// Whether a fragment is the first of its message, and whether it is the last.
#[derive(Clone, Copy)]
struct FragmentPosition {
    is_first: bool,
    is_final: bool,
}

/// Wraps the handler of a long-poll connection. Reports to the session which of the client's messages were handled, and
/// to `PollSessions` when the connection has ended. Does not forward Pings, because they come from [`PollSession`], not
/// from the client.
pub(crate) struct SessionHandler {
    pub(super) handler: Box<dyn Handler>,
    pub(super) sessions: Weak<PollSessions>,
    pub(super) session: Weak<PollSession>,
    pub(super) id: PollSessionId,
    /// Runs the timer that removes the session some time after its connection has ended.
    pub(super) runtime: Handle,
    /// Whether a worker has opened the connection.
    pub(super) is_open: bool,
    /// Whether the fragments of the current message are passed to the handler. `false` between messages, and for a
    /// message that is skipped.
    pub(super) is_in_message: bool,
    /// The state for sending the client its positions in histories; `None` for a raw handler, which has no channels.
    pub(super) socket: Option<PolledSocket>,
}

/// The state with which a long-poll session sends its client the positions in histories, once in each `interval`.
pub(super) struct PolledSocket {
    pub(super) hooks: SocketHooks,
    pub(super) interval: Duration,
    pub(super) sent_at: Instant,
}

impl SessionHandler {
    /// The socket's handler, if it is an `H`.
    pub(crate) fn handler_of<H: Handler>(&self) -> Option<&H> {
        let handler: &dyn Any = &*self.handler;
        handler.downcast_ref()
    }

    /// Passes a message or a fragment to the socket's handler, unless the message's POST has stopped waiting for it or
    /// the session has ended.
    fn pass_on(
        &mut self,
        part: FragmentPosition,
        cx: &mut Context<'_>,
        handle: impl FnOnce(&mut dyn Handler, &mut Context<'_>),
    ) {
        let Some(session) = self.session.upgrade() else { return };
        if part.is_first {
            self.end_intake_if_closing(cx);
            self.is_in_message = session.intake.begin_message();
        }
        if !self.is_in_message {
            return;
        }
        handle(&mut *self.handler, cx);
        if part.is_final {
            self.is_in_message = false;
            let is_refused = self.socket.as_ref().is_some_and(|socket| (socket.hooks.has_ended)(&*self.handler));
            // This comes first, because the POST responds as soon as it learns that its message is not accepted.
            self.note_if_sent_away(&session);
            session.intake.end_message(!is_refused);
            self.end_intake_if_closing(cx);
        }
    }

    /// If the connection is closing, makes the session refuse further POSTs. This cannot wait until the session reads
    /// the Close frame, which may be queued behind many messages.
    fn end_intake_if_closing(&mut self, cx: &Context<'_>) {
        if !cx.is_open()
            && let Some(session) = self.session.upgrade()
        {
            self.is_in_message = false;
            self.note_if_sent_away(&session);
            session.intake.handle_end();
        }
    }

    fn note_if_sent_away(&self, session: &PollSession) {
        if self.socket.as_ref().is_some_and(|socket| (socket.hooks.is_sent_away)(&*self.handler)) {
            session.intake.handle_sent_away();
        }
    }
}

impl Handler for SessionHandler {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        self.is_open = true;
        self.handler.handle_open(cx);
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        self.pass_on(WHOLE, cx, |handler, cx| handler.handle_message(message, cx));
    }

    fn handle_fragment(&mut self, fragment: Fragment<'_>, cx: &mut Context<'_>) {
        let part = FragmentPosition { is_first: fragment.is_first, is_final: fragment.is_final };
        self.pass_on(part, cx, |handler, cx| handler.handle_fragment(fragment, cx));
    }

    fn handle_unchecked_text(&mut self, text: &[u8], cx: &mut Context<'_>) {
        self.pass_on(WHOLE, cx, |handler, cx| handler.handle_unchecked_text(text, cx));
    }

    /// Sends the client its positions in histories if they are due. A Ping shows that the client is still there: the
    /// session sends one whenever the client polls.
    fn handle_ping(&mut self, _: &[u8], cx: &mut Context<'_>) {
        if let Some(socket) = &mut self.socket
            && socket.sent_at.elapsed() >= socket.interval
        {
            socket.sent_at = Instant::now();
            (socket.hooks.send_positions)(&mut *self.handler, cx);
        }
    }

    fn handle_pong(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        self.handler.handle_pong(payload, cx);
    }

    fn handle_info(&mut self, info: Info, cx: &mut Context<'_>) {
        self.handler.handle_info(info, cx);
        self.end_intake_if_closing(cx);
    }

    fn handle_drained(&mut self, cx: &mut Context<'_>) {
        self.handler.handle_drained(cx);
    }

    fn handle_close(&mut self, closed: Closed, cx: &mut Context<'_>) {
        self.end_intake_if_closing(cx);
        self.handler.handle_close(closed, cx);
    }

    fn note_closing(&mut self, closed: &Closed) {
        self.handler.note_closing(closed);
    }

    fn name(&self) -> &'static str {
        self.handler.name()
    }

    fn socket_id(&self) -> Option<&str> {
        self.handler.socket_id()
    }
}

impl Drop for SessionHandler {
    fn drop(&mut self) {
        if let Some(sessions) = self.sessions.upgrade() {
            if self.is_open {
                sessions.handle_end(self.id, &self.runtime);
            } else {
                sessions.remove(self.id);
            }
        }
    }
}
