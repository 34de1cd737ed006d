//! Decodes received messages, passes them to the session, and calls the listeners of each message's channel.
//!
//! An event whose text before the payload equals that of the previous event skips the serializer and the session
//! ([`RecentEvent`]). This shortcut is correct only while the channels stay the same, so the driver must call
//! [`Dispatcher::forget_recent`] before it handles a command.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use tokio::sync::oneshot;
use wingbeat_phoenix::{ClientSerializer, Incoming, Payload, RawPayload, Topic, events};
use wingbeat_websocket::Received;

use crate::error::{ChannelError, PushError, SocketError, payload_text};
use crate::history::HistoryState;
use crate::inbox::{Inbox, Responder};
use crate::listeners::{ChannelListener, ChannelListeners, SocketListeners};
use crate::outage::{ConnectionLoss, Outage, shown};
use crate::param_source::ParamSource;
use crate::questions::{HandlerAnswer, RunningHandlers, ServerQuestion};
use crate::queue::{EventStreamQueue, ReceivedEvent};
use crate::session::{ChannelId, ProtocolSession, RefusalKind, SessionAction, is_refusal};
use crate::state::{ConnectionEnd, SocketState};
use crate::system::{Instant, now};

/// After a large message, the reused buffers for encoding and decoding shrink to this capacity, in bytes.
pub(crate) const MAX_KEPT_BYTES: usize = 64 << 10;

/// Decodes the received messages of a socket, passes them to the protocol's state machine (`ProtocolSession`), and
/// calls the application's callbacks. It owns the state machine and the callbacks.
pub(crate) struct Dispatcher {
    pub(crate) serializer: Arc<dyn ClientSerializer>,
    recent: RecentEvent,
    pub(crate) session: ProtocolSession<Responder>,
    pub(crate) channels: BTreeMap<ChannelId, ChannelEntry>,
    pub(crate) listeners: SocketListeners,
    pub(crate) outage: Outage,
    /// Whether any channel has ever set a hook with `Channel::on_message`. From then on, no event is cached in
    /// `recent`.
    pub(crate) has_hooks: bool,
    /// The queues of `Events` streams that the latest message has filled. The socket's task takes this list, and stops
    /// reading until the application has made space in these queues.
    pub(crate) full_queues: Vec<Arc<EventStreamQueue>>,
    pub(crate) handlers: RunningHandlers,
    /// A reused buffer for decoding messages.
    scratch: Vec<u8>,
}

/// A cache of the last received event, to dispatch a series of similar messages faster. If the next message has the
/// same text before its payload, it has the same channel and the same event name. Then the serializer need not decode
/// it, and the channel need not be looked up.
#[derive(Default)]
struct RecentEvent {
    /// The channel that received the recent event. `None` if there was no event yet, or if a command or another message
    /// was handled after the event.
    channel: Option<ChannelId>,
    /// The frame's text before the payload.
    head: String,
    event: String,
    join_ref: Option<u64>,
}

impl RecentEvent {
    fn remember(&mut self, incoming: &Incoming<'_>, channel: ChannelId, join_ref: Option<u64>) {
        let Some(head) = incoming.head else { return };
        self.head.clear();
        self.head.push_str(head);
        self.event.clear();
        self.event.push_str(&incoming.event);
        self.channel = Some(channel);
        self.join_ref = join_ref;
    }
}

/// The parts of a channel that belong to the application: its callbacks and its join payload. `ProtocolSession`
/// has the channel's protocol state.
pub(crate) struct ChannelEntry {
    pub(crate) topic: Topic,
    /// How many attempts to join have failed since the last success.
    pub(crate) failed_joins: u32,
    pub(crate) listeners: ChannelListeners,
    pub(crate) payload: ParamSource<Payload>,
    /// Dropping this sender cancels the running call to the application's function that makes the join payload.
    pub(crate) payload_call: Option<oneshot::Sender<()>>,
    /// Each running call of that function for a renewal holds a clone, so that the calls can be counted.
    pub(crate) renewal_calls: Arc<()>,
}

impl ChannelEntry {
    fn handle_joined(&mut self, answer: &Result<Payload, PushError>) {
        self.failed_joins = if answer.is_ok() { 0 } else { self.failed_joins.saturating_add(1) };
        // The caller of `join` gets the first failure, and the outage of a connection has its own warning.
        if let Err(error) = answer
            && !matches!(error, PushError::NotSent(_))
            && !self.listeners.has(|listener| matches!(listener, ChannelListener::Join(..)))
        {
            if matches!(error, PushError::AlreadyJoined(_)) {
                // This channel makes no second attempt, and the caller may not await the join.
                self.warn(&shown(error), "cannot join the channel");
            } else if RefusalKind::of(error) == RefusalKind::TooManyChannels {
                self.warn(&shown(error), "cannot join the channel until another one is left");
            } else if self.failed_joins == 2 {
                self.warn(&shown(error), "cannot join the channel; retrying");
            }
        }
        self.listeners.handle_joined(answer);
    }

    fn handle_error(&mut self, error: &ChannelError) {
        if matches!(error, ChannelError::Server(_) | ChannelError::Revoked)
            && !self.listeners.has(|listener| matches!(listener, ChannelListener::Error(..)))
        {
            self.warn(&shown(error), "the channel has failed; rejoining");
        }
        self.listeners.handle_error(error);
    }

    fn handle_dismissal(&self, payload: &Payload) {
        if !self.listeners.has(|listener| matches!(listener, ChannelListener::Close(..))) {
            self.warn(&payload_text(payload), "the server has closed the channel, which won't rejoin");
        }
    }

    fn warn(&self, cause: &str, message: &'static str) {
        tracing::warn!(topic = self.topic.as_str(), cause, "{message}");
    }
}

impl Dispatcher {
    pub(crate) fn new(
        serializer: Arc<dyn ClientSerializer>,
        session: ProtocolSession<Responder>,
        inbox: Arc<Inbox>,
        outage: Outage,
    ) -> Self {
        Self {
            serializer,
            recent: RecentEvent::default(),
            session,
            channels: BTreeMap::new(),
            listeners: SocketListeners::new(inbox),
            outage,
            has_hooks: false,
            full_queues: Vec::new(),
            handlers: RunningHandlers::default(),
            scratch: Vec::new(),
        }
    }

    /// Clears the cached `RecentEvent`. Call this before handling a command, because a command can change which channel
    /// receives an event. The driver also calls it after each batch of received messages.
    pub(crate) fn forget_recent(&mut self) {
        self.recent.channel = None;
    }

    #[inline]
    pub(crate) fn handle_received(&mut self, received: &Received<'_>, now: Instant) {
        if let Received::Text(text) = received
            && let Some(channel) = self.recent.channel
            && let Some(payload) = RawPayload::behind(&self.recent.head, text)
        {
            let RecentEvent { event, join_ref, .. } = &self.recent;
            if let Some(entry) = self.channels.get_mut(&channel) {
                let join_ref = *join_ref;
                let received = ReceivedEvent { event, payload, join_ref, is_early: false, position: None };
                entry.listeners.handle_event(&received, &mut self.full_queues);
            }
            return;
        }
        self.handle_other(received, now);
    }

    /// Decodes and dispatches a message whose text before the payload differs from that of the recent event.
    fn handle_other(&mut self, received: &Received<'_>, now: Instant) {
        self.recent.channel = None;
        // Take the scratch buffer out of `self`, because the decoded message may borrow from the buffer while `self`
        // changes.
        let mut scratch = mem::take(&mut self.scratch);
        let read = match received {
            Received::Text(text) => self.serializer.read_text(text, &mut scratch),
            Received::Binary(bytes) => self.serializer.read_binary(bytes, &mut scratch),
            Received::Ping(_) | Received::Pong(_) | Received::Close(_) => return,
        };
        match read {
            Ok(incoming) if self.has_hooks => self.handle_with_hook(incoming, now),
            Ok(incoming) => {
                let channel = self.handle_message(&incoming, now);
                // Cache only an ordinary event, which needs nothing but the listeners of its channel.
                if let Some(channel) = channel
                    && incoming.message_ref.is_none()
                    && incoming.event != events::ASK
                    && !self.listeners.want_messages()
                    && !self.session.is_joining(channel)
                {
                    self.recent.remember(&incoming, channel, self.session.join_ref(channel));
                }
            }
            Err(error) => {
                tracing::debug!(error = error.outline(), "skipped a malformed message");
                self.listeners.handle_error(&error.into());
            }
        }
        scratch.clear();
        scratch.shrink_to(MAX_KEPT_BYTES);
        self.scratch = scratch;
    }

    /// Lets the channel's `on_message` hook change the payload, then handles the message.
    fn handle_with_hook(&mut self, incoming: Incoming<'_>, now: Instant) {
        let channel = self.session.channel_for(&incoming);
        let entry = channel.and_then(|channel| self.channels.get_mut(&channel));
        let changed = entry.and_then(|entry| entry.listeners.apply_hook(&incoming.event, incoming.payload));
        let mut incoming = incoming;
        if let Some(changed) = &changed {
            incoming.payload = changed.borrow().into();
        }
        self.handle_message(&incoming, now);
    }

    /// Passes a decoded message to the protocol's state machine, and then to the application's callbacks and event
    /// queues. Returns the channel whose callbacks and queues got the message, if any.
    fn handle_message(&mut self, incoming: &Incoming<'_>, now: Instant) -> Option<ChannelId> {
        if incoming.status.is_some() {
            self.outage.handle_reply();
        }
        let mut channel = self.session.handle_message(incoming, now);
        if let Some(id) = channel
            && incoming.event == events::ASK
            && self.take_question(id, incoming)
        {
            // A handler has got the question, so the channel's callbacks do not get it.
            channel = None;
        }
        if let Some(channel) = channel
            && let Some(entry) = self.channels.get_mut(&channel)
        {
            let received = ReceivedEvent {
                event: &incoming.event,
                payload: incoming.payload,
                join_ref: self.session.join_ref(channel),
                is_early: self.session.is_joining(channel),
                position: incoming.message_ref.as_deref(),
            };
            entry.listeners.handle_event(&received, &mut self.full_queues);
        }
        self.listeners.handle_message(incoming);
        channel
    }

    /// Passes a question of the server (`phx_ask`) to the handler that `Channel::answer` has set, and returns whether
    /// there is such a handler. Without a handler, the channel's callbacks get the question as an ordinary event. The
    /// server then gets an error as the answer, unless the application has a callback for `phx_ask` and so answers by
    /// itself.
    #[cold]
    fn take_question(&mut self, channel: ChannelId, incoming: &Incoming<'_>) -> bool {
        let Some(question) = ServerQuestion::read(incoming.payload) else { return false };
        let Some(join_ref) = self.session.accepted_join(channel) else { return false };
        let Some(entry) = self.channels.get_mut(&channel) else { return false };
        let has_callback = entry.listeners.has_callback(events::ASK);
        let handler = entry.listeners.handler(&question.event);
        let has_handler = handler.is_some();
        if (has_handler || !has_callback)
            && let Some(answer) = self.handlers.start(channel, join_ref, &question, handler)
        {
            self.send_answer(answer);
        }
        has_handler
    }

    pub(crate) fn send_answer(&mut self, answer: HandlerAnswer) {
        self.session.answer(answer.channel, answer.join_ref, answer.into_payload());
    }

    /// Carries out an action that needs no IO, such as calling a callback or handing over a reply. The driver carries
    /// out the actions with IO.
    pub(crate) fn notify(&mut self, action: SessionAction<Responder>) {
        match action {
            SessionAction::Answer(to, answer) => to.respond(answer, now()),
            SessionAction::Joined(channel, answer) => self.with_entry(channel, |entry| entry.handle_joined(&answer)),
            SessionAction::Errored(channel, error) => self.with_entry(channel, |entry| entry.handle_error(&error)),
            SessionAction::HistoryMoved { channel, at, state } => self.handle_moved(channel, &at, state),
            SessionAction::Dismissed(channel, why) => self.with_entry(channel, |entry| entry.handle_dismissal(&why)),
            SessionAction::Closed(channel) => {
                self.with_entry(channel, |entry| entry.listeners.handle_close());
                self.channels.remove(&channel);
            }
            SessionAction::Report(error) => self.report(&error),
            SessionAction::Connect { .. }
            | SessionAction::Close(..)
            | SessionAction::HangUp(..)
            | SessionAction::Release
            | SessionAction::Send(_)
            | SessionAction::CancelCredentials
            | SessionAction::RequestCredentials(_)
            | SessionAction::RequestRenewal(_)
            | SessionAction::RequestPayload { .. } => {}
        }
    }

    /// Passes an error of the socket to the application, or else to the log.
    pub(crate) fn report(&mut self, error: &SocketError) {
        if self.listeners.want_errors() {
            return self.listeners.handle_error(error);
        }
        match error {
            SocketError::Connect(_) | SocketError::Params(_) | SocketError::TokenRefused => {
                let is_rejection =
                    matches!(error, SocketError::TokenRefused) || matches!(error.status(), Some(401 | 403));
                self.outage.handle_failure(error, is_rejection);
            }
            _ => tracing::warn!(cause = shown(error).as_str(), "a renewal has failed"),
        }
    }

    /// Call this after the session has handled the end of a connection that the application still wanted.
    pub(crate) fn handle_loss(&mut self, end: ConnectionEnd) {
        let is_rejection = is_refusal(end.code);
        let loss = ConnectionLoss(end);
        if !self.listeners.want_ends() && self.session.state() != SocketState::Disconnected {
            self.outage.handle_failure(&loss, is_rejection);
        }
        self.session.failure = Some(Arc::new(loss));
    }

    /// Reports a channel's new position, and logs a gap that the application does not learn of.
    fn handle_moved(&mut self, channel: ChannelId, at: &str, state: Option<HistoryState>) {
        let Some(entry) = self.channels.get_mut(&channel) else { return };
        let Some((topic, is_explicit)) = self.session.history_request(channel) else { return };
        // A reader that has not requested the history does not expect an error in its stream, and might stop at it.
        let state_for_streams = if is_explicit { state } else { None };
        let mut is_reported = entry.listeners.move_streams(at, state_for_streams, &mut self.full_queues) && is_explicit;
        if let Some(state) = state {
            is_reported |= entry.listeners.handle_history(state);
        }
        if !is_reported && matches!(state, Some(HistoryState::Gap { .. })) {
            tracing::warn!(
                topic = topic.as_str(),
                "the channel may have missed messages that the server cannot replay; use on_history to handle this gap"
            );
        }
    }

    fn with_entry(&mut self, channel: ChannelId, notify: impl FnOnce(&mut ChannelEntry)) {
        if let Some(entry) = self.channels.get_mut(&channel) {
            notify(entry);
        }
    }
}
