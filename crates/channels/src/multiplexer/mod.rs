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
//! [`OpenSocket`], which is not generic. Most files of this folder add methods to `OpenSocket`. A push passes through
//! `receiving.rs`, `admission.rs`, `routing.rs` and `callbacks.rs`, in this order.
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
mod closing;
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
mod presence_lists;
mod questions;
mod queueing;
mod receiving;
mod recovery;
mod rejoining;
mod replies;
mod routing;
mod slots;

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use mailbox::Notification;
use open_socket::{OpenSocket, SocketState};
use wingbeat_transport::{self as transport, Cause, Closed, Handler};

use crate::access::{LoginTime, SessionId};
use crate::callback::discard;
use crate::channel::ChannelCommand;
use crate::delivery::{SOCKET, SocketCommand};
use crate::info::Info;
use crate::limits::CountedConnection;
use crate::serializers::SerializerId;
use crate::socket::{Control, KeptRequest, MountState, Socket, Transport, TypedClient, story};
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
    pub(crate) session: SessionId,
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

    fn handle_info(&mut self, info: transport::Info, cx: &mut transport::Context<'_>) {
        self.with_open(|open| open.handle_info(info, cx));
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
            open.request_list(cx);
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
    fn handle_info(&mut self, info: transport::Info, cx: &mut transport::Context<'_>) {
        self.dispatch(info, cx);
        if self.must_leave && !self.has_ended {
            self.send_away(cx);
        }
        if !self.has_ended && self.has_backpressure() {
            self.apply_backpressure(cx);
        }
        if self.must_reconnect() && !self.has_ended {
            self.close_when_answered(cx);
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
            ChannelCommand::NoteList(instance, size) => self.note_list(instance, size, cx),
            ChannelCommand::ReplaceList(instance, presences) => self.replace_list(instance, &presences, cx),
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
                self.handle_logout(cause, cx);
            }
            SocketCommand::FallenBehind => self.handle_fallen_behind(cx),
            SocketCommand::Describe(question) if cx.is_open() => question.answer(|| self.describe(cx)),
            // A closing connection gets no more messages.
            SocketCommand::Describe(_) => {}
        }
    }
}
