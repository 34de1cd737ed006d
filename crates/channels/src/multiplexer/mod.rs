//! Handles one client: decodes its messages, routes them by topic, and replies (protocol.md, "Routing").
//!
//! ```text
//!            join ok                    message, not waiting
//!  (none) ───────────► Idle ◄──────────────────────────┐
//!     │                 │  ▲                           │
//!     │ join waits      │  └── task done ──┐           │
//!     └──► Busy ◄───────┘ callback waits   │           │
//!           │ └────────────────────────────┘           │
//!           └─ mailbox, in order, after the task ──────┘
//! ```
//!
//! While a callback waits, further messages for its topic go into a mailbox, and are handled by the same rules
//! afterwards. Other topics and heartbeats do not wait, unless the mailboxes are full and `backpressure` stops reading
//! from the client. Tasks report their results through `Handler::handle_info`, so only one thread at a time uses the
//! state of a client.
//!
//! [`Multiplexer`] is generic, so each application compiles it again. It therefore only passes events on to
//! [`OpenSocket`], which is not generic. Most files of this folder add methods to `OpenSocket`.
//!
//! The folder uses these words:
//!
//! - A *slot* holds the state of one topic of the client, as in the diagram.
//! - An *actor* is a joined channel of any type, and an *activation* is the future of one of its callbacks.
//! - An *instance* is the number of a channel within its connection. Each join gets a new number, so a late event for
//!   an ended channel does not reach a newer channel in the same topic.
//! - An *info* is a message for a channel that comes from the application, and not from the client.
//! - A channel is *dismissed* if its client was kicked from the topic or its credentials have expired.

mod access;
mod admission;
mod any_socket;
mod backpressure;
mod callbacks;
mod dropped;
mod ending;
mod expiry;
mod first_joins;
mod forwarding;
mod heartbeats;
mod join_payload;
mod joining;
mod late_kicks;
pub(crate) mod listing;
mod mailbox;
mod membership;
mod open_questions;
mod open_socket;
mod questions;
mod recovery;
mod rejoining;
mod shortcut;
mod slots;

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use admission::Admission;
use expiry::Replacement;
use mailbox::Notification;
use open_socket::{OpenSocket, QueuedWorkPolicy, SocketState};
use wingbeat_phoenix::hooks::{PayloadCheck, UncheckedMessage};
use wingbeat_phoenix::{DecodeError, Serializer as _, V2Json};
use wingbeat_transport::{self as transport, Cause, Closed, Handler};
use wingbeat_websocket::CloseCode;

use crate::callback::discard;
use crate::channel::ChannelCommand;
use crate::delivery::{RemovalCause, SOCKET, SocketCommand};
use crate::info::Info;
use crate::limits::CountedConnection;
use crate::reason::Reason;
use crate::serializers::{SerializerId, with_scratch};
use crate::socket::{Control, KeptRequest, LoginTime, MountState, Socket, Transport, TypedClient, story};
use crate::telemetry::{PeerIp, Telemetry, logged_id};

/// A client that `Socket::connect` has accepted, before its connection is open.
pub(crate) struct AcceptedClient {
    pub(crate) mounted: Arc<MountState>,
    pub(crate) id: Option<String>,
    pub(crate) peer: PeerIp,
    pub(crate) serializer: SerializerId,
    pub(crate) transport: Transport,
    pub(crate) catches_up: bool,
    pub(crate) counted: Option<CountedConnection>,
    pub(crate) expiry: Option<Box<(SystemTime, KeptRequest)>>,
    pub(crate) login_time: LoginTime,
}

/// One client's connection.
pub(crate) struct Multiplexer<S: Socket> {
    phase: SocketPhase<S>,
}

enum SocketPhase<S: Socket> {
    /// The connection is not open yet. The field is an `Option` only so that `handle_open` can move its value out.
    Opening(Option<Box<(AcceptedClient, S)>>),
    Open(Arc<TypedClient<S>>, SocketState),
    /// The client broke a rule, was logged out, has expired or has disconnected, and its messages are ignored.
    Closed {
        /// `Some` until the telemetry has counted the disconnect.
        telemetry: Option<Arc<Telemetry>>,
        /// For the transport's last log lines about the connection.
        socket_id: Option<Box<str>>,
        /// Whether the node had no memory for the client; see `first_joins.rs`.
        is_sent_away: bool,
    },
}

impl<S: Socket> Multiplexer<S> {
    pub(crate) fn new(accepted: AcceptedClient, socket: S) -> Self {
        Self { phase: SocketPhase::Opening(Some(Box::new((accepted, socket)))) }
    }

    /// Sends the client of `handler`, which must be a multiplexer, its position in each topic with history.
    pub(crate) fn send_positions(handler: &mut dyn Handler, cx: &mut transport::Context<'_>) {
        let handler: &mut dyn Any = handler;
        if let Some(multiplexer) = handler.downcast_mut::<Self>() {
            multiplexer.with_open(|open| open.send_positions(cx));
        }
    }

    /// Whether `handler`, which must be a multiplexer, ignores the messages of its client.
    pub(crate) fn has_ended(handler: &dyn Handler) -> bool {
        let handler: &dyn Any = handler;
        matches!(handler.downcast_ref(), Some(Self { phase: SocketPhase::Closed { .. } }))
    }

    /// Whether `handler`, which must be a multiplexer, has told its client to try again later, for lack of memory.
    pub(crate) fn is_sent_away(handler: &dyn Handler) -> bool {
        let handler: &dyn Any = handler;
        matches!(handler.downcast_ref(), Some(Self { phase: SocketPhase::Closed { is_sent_away: true, .. } }))
    }

    /// Calls `handle` if the socket is open. Drops the socket's state afterwards if `handle` has ended the socket.
    #[inline]
    fn with_open(&mut self, handle: impl FnOnce(&mut OpenSocket<'_>)) {
        let SocketPhase::Open(client, state) = &mut self.phase else { return };
        let mut open = state.view(client, client);
        handle(&mut open);
        if open.has_ended {
            let is_sent_away = open.must_leave;
            self.close(is_sent_away);
        }
    }

    fn close(&mut self, is_sent_away: bool) {
        if let SocketPhase::Open(client, _) = &self.phase {
            let telemetry = Some(client.telemetry().clone());
            let closed = SocketPhase::Closed { telemetry, socket_id: client.id.clone(), is_sent_away };
            discard(std::mem::replace(&mut self.phase, closed));
        }
    }

    #[cold]
    fn replace_socket(&mut self, Replacement { socket, old_deadline }: Replacement, cx: &mut transport::Context<'_>) {
        let SocketPhase::Open(client, _) = &mut self.phase else { return };
        let socket = socket.take().expect("a renewal returns a socket of the same type");
        let renewed = Arc::new(client.with_socket(socket));
        discard(std::mem::replace(client, renewed));
        self.with_open(|open| open.handle_new_socket(old_deadline, cx));
    }

    fn handle_control(&self, control: Control<'_>) {
        if let SocketPhase::Open(client, _) = &self.phase {
            client.socket.handle_control(control);
        }
    }
}

impl<S: Socket> Handler for Multiplexer<S> {
    fn handle_open(&mut self, cx: &mut transport::Context<'_>) {
        if let SocketPhase::Opening(opening) = &mut self.phase
            && let Some(opening) = opening.take()
        {
            let (accepted, socket) = *opening;
            let login_time = accepted.login_time;
            let (client, state) = SocketState::new(accepted, cx);
            self.phase = SocketPhase::Open(Arc::new(TypedClient::new(client, socket)), state);
            self.with_open(|open| open.check_login(login_time, cx));
        }
    }

    fn handle_message(&mut self, message: transport::Message<'_>, cx: &mut transport::Context<'_>) {
        self.with_open(|open| open.handle_message(message, cx));
    }

    fn handle_unchecked_text(&mut self, text: &[u8], cx: &mut transport::Context<'_>) {
        self.with_open(|open| open.handle_unchecked_text(text, cx));
    }

    fn handle_info(&mut self, info: transport::Info, cx: &mut transport::Context<'_>) {
        let mut replacement = None;
        self.with_open(|open| {
            open.handle_info(info, cx);
            replacement = open.take_replacement();
        });
        if let Some(replacement) = replacement {
            self.replace_socket(*replacement, cx);
        }
    }

    fn handle_ping(&mut self, payload: &[u8], _: &mut transport::Context<'_>) {
        self.handle_control(Control::Ping(payload));
    }

    fn handle_pong(&mut self, payload: &[u8], _: &mut transport::Context<'_>) {
        self.handle_control(Control::Pong(payload));
    }

    fn handle_drained(&mut self, cx: &mut transport::Context<'_>) {
        self.with_open(|open| {
            open.report_dropped(cx);
            open.continue_recovery(cx);
        });
    }

    fn handle_close(&mut self, closed: Closed, cx: &mut transport::Context<'_>) {
        self.with_open(|open| {
            open.count_dropped(cx);
            open.end_with(&closed, cx);
        });
        if let SocketPhase::Closed { telemetry, .. } = &mut self.phase
            && let Some(telemetry) = telemetry.take()
        {
            telemetry.note_disconnect(cx.id(), &closed);
        }
    }

    fn note_closing(&mut self, closed: &Closed) {
        // After a Close of its own, the socket logs a more exact reason.
        if story::is_enabled() && closed.cause != Cause::Local {
            self.with_open(|open| {
                open.log_end(|client| story::closed(client, closed));
                open.rare().has_logged_end = true;
            });
        }
    }

    fn socket_id(&self) -> Option<&str> {
        match &self.phase {
            SocketPhase::Opening(opening) => {
                let (accepted, _) = opening.as_deref()?;
                accepted.id.as_deref().map(logged_id)
            }
            SocketPhase::Open(client, _) => client.id.as_deref().map(logged_id),
            SocketPhase::Closed { socket_id, .. } => socket_id.as_deref().map(logged_id),
        }
    }
}

impl OpenSocket<'_> {
    fn handle_message(&mut self, message: transport::Message<'_>, cx: &mut transport::Context<'_>) {
        if self.has_expired() {
            return self.expire(cx);
        }
        if self.ignores_messages(cx) {
            return;
        }

        // Try the fast path first: split the message into its fields, without checking that its payload is JSON.
        let unchecked = match message {
            transport::Message::Text(text) => self.client.serializer().decode_unchecked(text),
            transport::Message::Binary(_) => None,
        };
        if let Some(unchecked) = &unchecked
            && self.take_shortcut(unchecked, cx)
        {
            return;
        }

        let handled = with_scratch(|scratch| {
            // Reuse those fields if a scan accepts the payload. Otherwise decode the whole message.
            let scanned = unchecked.and_then(UncheckedMessage::scan);
            let check = if scanned.is_some() { PayloadCheck::Readable } else { PayloadCheck::Valid };
            let message = match (scanned, message) {
                (Some(scanned), _) => scanned,
                (None, transport::Message::Text(text)) => self.client.serializer().decode_text(text, scratch)?,
                (None, transport::Message::Binary(bytes)) => self.client.serializer().decode_binary(bytes, scratch)?,
            };
            // An answer to a question of the application needs neither the rate limits nor routing.
            if self.take_answer(&message, cx) {
                return Ok(Admission::Admitted);
            }
            let admission = self.admit(&message, cx);
            if admission == Admission::Admitted {
                self.handle(&message, check, cx);
                self.apply_backpressure_if_large(message.len(), cx);
            }
            Ok::<_, DecodeError>(admission)
        });
        match handled {
            Ok(Admission::TooMany) => self.disconnect(CloseCode::POLICY, "rate limited", cx),
            Ok(_) if self.must_leave => self.send_away(cx),
            Ok(_) => {}
            Err(error) => self.handle_malformed(&error.outline(), self.advice(message, &error), cx),
        }
    }

    fn handle_unchecked_text(&mut self, text: &[u8], cx: &mut transport::Context<'_>) {
        match std::str::from_utf8(text) {
            Ok(text) => self.handle_message(transport::Message::Text(text), cx),
            Err(error) => self.handle_malformed(&error, None, cx),
        }
    }

    fn handle_info(&mut self, info: transport::Info, cx: &mut transport::Context<'_>) {
        self.dispatch(info, cx);
        if self.must_leave && !self.has_ended {
            self.send_away(cx);
        }
        if !self.has_ended && self.has_backpressure() {
            self.apply_backpressure(cx);
        }
    }

    /// Handles a command that a task, a timer or a broadcast has sent to this connection.
    fn dispatch(&mut self, info: transport::Info, cx: &mut transport::Context<'_>) {
        // This check ends an expired socket, normally when the timer for its deadline fires. It also runs for any other
        // info that arrives after the deadline: the result of a task would otherwise start the callbacks for the
        // messages in its channel's mailbox.
        if self.has_expired() {
            return self.expire(cx);
        }
        match info.downcast::<ChannelCommand>() {
            Ok(command) => self.handle_channel_command(*command, cx),
            Err(info) => {
                if let Ok(command) = info.downcast::<SocketCommand>() {
                    self.handle_socket_command(*command, cx);
                }
            }
        }
    }

    fn handle_channel_command(&mut self, command: ChannelCommand, cx: &mut transport::Context<'_>) {
        match command {
            ChannelCommand::HandleInfo(instance, info) => self.notify(instance, Notification::Info(info), cx),
            ChannelCommand::HandleExpiryAlarm => self.handle_expiry_alarm(cx),
            // This alarm belongs to the socket and not to a channel: a pause in reading has reached its time limit.
            ChannelCommand::HandleAlarm(SOCKET, alarm) => {
                if let Err(code) = self.end_pause(&alarm, cx) {
                    self.disconnect(code, "too many pushes", cx);
                }
            }
            ChannelCommand::HandleAlarm(instance, alarm) => self.notify(instance, Notification::Alarm(alarm), cx),
            ChannelCommand::WatchExpiry(expiry) => {
                if let Some(expiry) = expiry.upgrade() {
                    expiry.set_next_alarm(cx);
                }
            }
            ChannelCommand::HandleChannelExpiryAlarm(expiry) => self.handle_channel_expiry_alarm(expiry, cx),
            ChannelCommand::Finish(finished) => self.handle_finished(finished, cx),
            ChannelCommand::Checked(checked) => self.finish_reauth(*checked, cx),
            ChannelCommand::Ask(question) => self.ask(*question, cx),
            ChannelCommand::ForgetQuestions => self.forget_questions(),
            ChannelCommand::AddForwarder(instance, forwarder) => self.add_forwarder(instance, forwarder),
        }
    }

    fn handle_socket_command(&mut self, command: SocketCommand, cx: &mut transport::Context<'_>) {
        match command {
            SocketCommand::HandleInfo(instance, broadcast) => {
                self.notify(instance, Notification::Info(Info::new(broadcast)), cx);
            }
            SocketCommand::HandleOut(instance, intercepted) => {
                self.notify(instance, Notification::Broadcast(intercepted), cx);
            }
            SocketCommand::End(instance, reason) => self.notify(instance, Notification::End(reason), cx),
            SocketCommand::Kick(topic, time, cause) => self.handle_kick(&topic, time, cause, cx),
            SocketCommand::LateKick(topic) => self.handle_late_kick(topic, cx),
            SocketCommand::Disconnect(cause) => {
                self.client.logged_out.store(true, Ordering::Relaxed);
                self.log_out(cause, cx);
            }
            SocketCommand::FallenBehind => self.handle_fallen_behind(cx),
            SocketCommand::Describe(question) if cx.is_open() => question.answer(|| self.describe(cx)),
            // A closing connection gets no more messages.
            SocketCommand::Describe(_) => {}
        }
    }

    /// Returns advice for a client that speaks version 2 of the protocol without having asked for it. A client that
    /// has joined a topic does speak the version of its connection.
    #[cold]
    fn advice(&self, message: transport::Message<'_>, error: &DecodeError) -> Option<&'static str> {
        let transport::Message::Text(text) = message else { return None };
        if !matches!(error, DecodeError::Json(_)) {
            return None;
        }
        let speaks_version_2 = self.slots.len() == 0 && V2Json.decode_text(text, &mut Vec::new()).is_ok();
        speaks_version_2.then_some("add vsn=2.0.0 to the URL")
    }

    /// Handles a malformed message: replies with an error, or closes the connection if the client has exceeded
    /// `max_malformed`.
    fn handle_malformed(
        &mut self,
        error: &dyn std::fmt::Display,
        advice: Option<&str>,
        cx: &mut transport::Context<'_>,
    ) {
        let limit = self.client.mounted.options.max_malformed;
        let malformed = self.rare.as_ref().map_or(0, |rare| rare.malformed);
        if malformed < limit {
            self.rare().malformed += 1;
            let client = self.client.name_in_log();
            tracing::debug!(error = error.to_string(), advice, "ignoring a malformed message from a client");
            client.exit();
            return self.refuse_malformed(cx);
        }
        let code = if limit == 0 { CloseCode::INTERNAL_ERROR } else { CloseCode::POLICY };
        if let Some(suppressed) = transport::hooks::count_limit("malformed") {
            let _client = self.client.name_in_log();
            tracing::warn!(
                error = error.to_string(), advice, %code, suppressed,
                "closing the connection: the client sent a malformed message"
            );
        }
        self.disconnect_for("malformed message", code, advice.unwrap_or_default(), cx);
    }

    /// Ends a socket whose credentials have expired. Every Phoenix client reconnects after this close code.
    #[cold]
    fn expire(&mut self, cx: &mut transport::Context<'_>) {
        self.client.logged_out.store(true, Ordering::Relaxed);
        self.log_end(|client| story::closing(client, story::EXPIRED, CloseCode::GOING_AWAY));
        cx.close(CloseCode::GOING_AWAY, Reason::Expired.error());
        self.end_now(&Reason::Expired, cx);
    }

    /// Closes the connection because the node may have missed a broadcast for this client, or the client's logout.
    #[cold]
    fn handle_fallen_behind(&mut self, cx: &mut transport::Context<'_>) {
        self.disconnect(CloseCode::TRY_AGAIN_LATER, "node fell behind", cx);
    }

    fn log_out(&mut self, cause: RemovalCause, cx: &mut transport::Context<'_>) {
        self.disconnect_for(story::logout_reason(cause), CloseCode::GOING_AWAY, "", cx);
    }

    /// Closes the connection. The client and the log get the same `reason`.
    fn disconnect(&mut self, code: CloseCode, reason: &str, cx: &mut transport::Context<'_>) {
        self.disconnect_for(reason, code, reason, cx);
    }

    /// Closes the connection. The log gets `cause`, and the client gets `reason`.
    fn disconnect_for(&mut self, cause: &str, code: CloseCode, reason: &str, cx: &mut transport::Context<'_>) {
        self.log_end(|client| story::closing(client, cause, code));
        cx.close(code, reason);
        self.end_now(&Reason::Closed, cx);
    }

    /// Ends the channels of a closing connection at once, and ignores further messages. This does not wait for the
    /// client, which may need a long time to read the Close frame.
    fn end_now(&mut self, reason: &Reason, cx: &mut transport::Context<'_>) {
        self.count_dropped(cx);
        self.end(reason, QueuedWorkPolicy::Drop, cx);
    }
}
