//! The state of an open socket. It passes the client's messages to their topics, keeps the messages that must wait for
//! a callback, and ends all channels when the connection ends. There may be millions of idle clients, so state that few
//! of them need belongs in [`RareSocketState`].
//!
//! Each topic of the client has a *slot*. A slot is idle, or busy while a callback waits; a busy slot queues further
//! messages in its *mailbox*. `mod.rs` has a diagram of these stages.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use wingbeat_base::bucket::Bucket;
use wingbeat_base::error_throttled;
use wingbeat_phoenix::hooks::PayloadCheck;
use wingbeat_phoenix::{EncodeError, Message, Outgoing, Payload, Ref, Topic, events};
use wingbeat_transport::{self as transport, Cause, Closed, MessageKind};
use wingbeat_websocket::CloseCode;

use super::AcceptedClient;
use super::any_socket::AnySocket;
use super::backpressure::Backpressure;
use super::expiry::Expiry;
use super::first_joins::FirstJoins;
use super::forwarding::Forwarders;
use super::joining::{TOO_LONG, is_too_long};
use super::late_kicks::LateKicks;
use super::listing::unix_seconds;
use super::mailbox::{Mailbox, MailboxItem};
use super::open_questions::OpenQuestions;
use super::slots::{SlotStage, TaskActivity, TopicSlots};
use crate::channel::QueuedWork;
use crate::delivery::{DeliveryLane, Member, MemberId, MemberIndex, RemovalCause, SOCKET};
use crate::limits::{Buckets, CountedConnection};
use crate::online::OnlineSocket;
use crate::pubsub::PubSub;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::{Client, Transport, story};
use crate::telemetry::client_span;
use crate::worker::Deliveries;

const NO_PRESENCE_STATES: &str =
    "this server does not let clients set a presence state; push an event whose handler calls Context::update";

/// The state of a client's open connection.
pub(super) struct SocketState {
    pub(super) slots: TopicSlots,
    /// The last instance number that was given to a join. Each join of this client gets a new number, which identifies
    /// its channel. [`SOCKET`] is reserved for the socket itself.
    instances: u32,
    /// The socket's membership in the topic whose name is the socket's id. Logouts and kicks are broadcast to that
    /// topic.
    member_index: Option<MemberIndex>,
    /// The number of channels in which the client gets positions. With it, a heartbeat visits no channel.
    history_count: Cell<u32>,
    /// The token bucket for the rate limit of this client's joins.
    joins: Bucket,
    first_joins: FirstJoins,
    rare: Option<Box<RareSocketState>>,
}

/// A client and the fields of its [`SocketState`], borrowed for one event.
///
/// This view hides the type of the application's socket, so that applications do not compile the view's methods again.
/// Trait objects in the state would hide the type too, but their wide pointers would make every idle client larger.
pub(super) struct OpenSocket<'a> {
    pub(super) client: &'a Client,
    pub(super) socket: &'a dyn AnySocket,
    pub(super) slots: &'a mut TopicSlots,
    pub(super) instances: &'a mut u32,
    pub(super) member_index: &'a mut Option<MemberIndex>,
    pub(super) history_count: &'a Cell<u32>,
    pub(super) joins: &'a mut Bucket,
    pub(super) first_joins: &'a mut FirstJoins,
    pub(super) rare: &'a mut Option<Box<RareSocketState>>,
    /// Set when all channels have ended with the connection. The `Multiplexer` then drops the socket's state after the
    /// current event.
    pub(super) has_ended: bool,
    /// Set when a first join has found no memory. The client is sent away at the end of the current event, because the
    /// callers of a join expect the slots to stay.
    pub(super) must_leave: bool,
    /// For the log: the cause of the kick, if the current event is one.
    pub(super) removal_cause: RemovalCause,
}

/// State that few clients need. It is boxed to save memory for the other clients. Its larger fields are boxed too,
/// because most clients with this state need only one of the fields.
#[derive(Default)]
pub(super) struct RareSocketState {
    /// The number of malformed messages.
    pub(super) malformed: u32,
    /// Whether the log already has the reason for which the connection is closing.
    pub(super) has_logged_end: bool,
    /// Counts the channels that have left their topics and still run `terminate`: each of them holds a clone of this
    /// `Arc`.
    pub(super) ending: Option<Arc<()>>,
    /// The token buckets for the rate limits of this client's messages and refusals.
    buckets: Option<Box<Buckets>>,
    /// Counts this connection towards `max_connections_per_id`, if that limit is set.
    pub(super) counted: Option<Box<CountedConnection>>,
    /// Counts the user as online while this socket exists, if the endpoint reports who is online.
    pub(super) _online: Option<OnlineSocket>,
    pub(super) expiry: Option<Box<Expiry>>,
    pub(super) backpressure: Option<Box<Backpressure>>,
    pub(super) seldom: Option<Box<SeldomState>>,
}

/// State that exists only after a room has kicked this client, the application has asked it a question, or it has
/// entered a room on another node. The fields share one box to keep [`RareSocketState`] small, because every client
/// with an expiry or a rate limit has a `RareSocketState`.
#[derive(Default)]
pub(super) struct SeldomState {
    pub(super) late_kicks: LateKicks,
    pub(super) questions: OpenQuestions,
    pub(super) forwarders: Forwarders,
}

/// Checks the size of a field that every client has, because there may be millions of idle clients.
const _: () = assert!(size_of::<Option<MemberIndex>>() == 4);
const _: () = assert!(size_of::<SocketState>() <= 56);

/// What happens to the events and infos that wait in mailboxes when the connection ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum QueuedWorkPolicy {
    /// Each channel handles its waiting events and infos before it terminates, as in Phoenix.
    Handle,
    /// The waiting events and infos are dropped, because the client was logged out or has broken a rule.
    Drop,
}

impl SocketState {
    pub(super) fn new(accepted: AcceptedClient, cx: &mut transport::Context<'_>) -> (Client, Self) {
        let AcceptedClient { mounted, id, peer, serializer, transport, catches_up, counted, expiry, .. } = accepted;
        let connection = cx.handle();
        let member_index = id.as_deref().map(|id| {
            let id_of_socket = MemberId { connection: connection.id(), instance: SOCKET };
            let member = Member { id: id_of_socket, serializer, lane: DeliveryLane::FAST };
            let interest = mounted.endpoint.pubsub().add_interest(id, connection.id().worker());
            Deliveries::of(cx.turn()).add_member(&Topic::from(id), member, interest)
        });
        let expiry = expiry.map(|expiry| {
            let (expires_at, request) = *expiry;
            Box::new(Expiry::new(expires_at, request, cx))
        });
        let online = mounted.endpoint.online().and_then(|online| {
            let _client = client_span(peer, id.as_deref()).entered();
            online.sockets.count(id.as_deref()?)
        });

        let client = Client {
            id: id.map(Into::into),
            peer,
            serializer,
            transport,
            catches_up,
            logged_out: false.into(),
            checked: mounted.removals.up_to_now(),
            heartbeat_ms: 0.into(),
            connected_at: unix_seconds(SystemTime::now()),
            connection,
            mounted,
        };
        client.note_heartbeat();
        story::connected(&client);

        let counted = counted.map(Box::new);
        let rare = if counted.is_some() || online.is_some() || expiry.is_some() {
            Some(Box::new(RareSocketState { counted, _online: online, expiry, ..RareSocketState::default() }))
        } else {
            None
        };
        let state = Self {
            slots: TopicSlots::default(),
            instances: SOCKET,
            member_index,
            history_count: Cell::new(0),
            joins: Bucket::default(),
            first_joins: FirstJoins::now(&client),
            rare,
        };
        (client, state)
    }

    #[inline]
    pub(super) fn view<'a>(&'a mut self, client: &'a Client, socket: &'a dyn AnySocket) -> OpenSocket<'a> {
        let Self { slots, instances, member_index, history_count, joins, first_joins, rare } = self;
        OpenSocket {
            client,
            socket,
            slots,
            instances,
            member_index,
            history_count,
            joins,
            first_joins,
            rare,
            has_ended: false,
            must_leave: false,
            removal_cause: RemovalCause::Request,
        }
    }
}

impl OpenSocket<'_> {
    /// The index of the slot whose topic the client calls `name`. The name differs from the topic if the socket
    /// overrides `Socket::scope`.
    pub(super) fn find_slot(&self, name: &str) -> Option<usize> {
        self.socket.find_slot(self.slots, name)
    }

    pub(super) fn rare(&mut self) -> &mut RareSocketState {
        self.rare.get_or_insert_default()
    }

    pub(super) fn seldom(&mut self) -> &mut SeldomState {
        self.rare().seldom.get_or_insert_default()
    }

    pub(super) fn buckets(&mut self) -> &mut Buckets {
        self.rare().buckets.get_or_insert_default()
    }

    pub(super) fn pubsub(&self) -> &PubSub {
        self.client.mounted.endpoint.pubsub()
    }

    /// Handles a message according to the table in protocol.md, "Routing".
    pub(super) fn handle(&mut self, message: &Message<'_>, check: PayloadCheck, cx: &mut transport::Context<'_>) {
        let topic = message.topic.as_str();
        let event = message.event.as_str();
        if topic == Some(events::PHOENIX) {
            match event {
                Some(events::HEARTBEAT) => return self.handle_heartbeat(message, cx),
                Some(events::REAUTH) if self.expiry().is_some() && self.lost_right(None).is_none() => {
                    return self.reauth(message, cx);
                }
                _ => {}
            }
        }

        let index = topic.and_then(|topic| self.find_slot(topic));
        if let Some(reason) = self.lost_right(index.map(|index| &*self.slots[index].topic)) {
            return self.refuse_removed(message, reason, cx);
        }
        let Some(index) = index else {
            return match event {
                Some(events::JOIN) => self.join(message, cx),
                Some(events::LEAVE) => self.reply(&message.join_ref, message, "ok", None, cx),
                _ => self.refuse(&Ref::NULL, message, "unmatched topic", cx),
            };
        };
        if event == Some(events::ANSWER) && self.ignore_answer(index, message, cx) {
            return;
        }
        // Refuse a join that is too long before it can replace the topic's present channel.
        if event == Some(events::JOIN) && is_too_long(message) {
            return self.refuse(&message.join_ref, message, TOO_LONG, cx);
        }
        // A channel that does not know this event would crash, or relay it.
        if event == Some(events::PRESENCE) && !self.client.mounted.options.takes_presence_states {
            return self.refuse(&message.join_ref, message, NO_PRESENCE_STATES, cx);
        }

        match self.slots.take(index) {
            SlotStage::Busy(busy) => {
                self.slots[index].stage = SlotStage::Busy(busy);
                self.queue_message(index, message, cx);
            }
            SlotStage::Idle(join, actor) if event == Some(events::JOIN) => {
                self.rejoin_idle(index, join, actor, message, cx);
            }
            SlotStage::Idle(join, actor) => {
                if !join.join_ref.accepts(&message.join_ref) {
                    // The message is for an earlier join of the topic, so ignore it.
                    self.slots[index].stage = SlotStage::Idle(join, actor);
                } else if event == Some(events::LEAVE) {
                    self.leave(index, join, actor, message, cx);
                } else {
                    self.deliver(index, join, actor, message, check, cx);
                }
            }
            SlotStage::Vacant => {}
        }
    }

    /// Puts a message into the mailbox of a topic whose callback waits.
    ///
    /// A second join does not wait: it replaces the channel, and the mailbox is dropped. But if the mailbox has a
    /// recent leave and other messages, the join waits, so that the pushes before the leave are not lost. If the
    /// callback hangs, the client repeats its join after a timeout, and that join replaces the channel.
    pub(super) fn queue_message(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let has_space = self.has_space_for(message);
        let options = &self.client.mounted.options;
        let SlotStage::Busy(busy) = &mut self.slots[index].stage else { return };
        let is_rejoin =
            message.event.as_str() == Some(events::JOIN) && matches!(busy.activity, TaskActivity::Handling(..));
        // A new join waits behind a queued leave only for `shutdown_grace`, because the running callback may hang. That
        // limit does not apply while the channel only waits for its client to read.
        let grace = if busy.task.output_wait.is_some() { Duration::MAX } else { options.shutdown_grace };
        let may_wait = !is_rejoin || busy.mailbox.is_leaving_within(grace);
        if may_wait && has_space && busy.mailbox.push_message(message, options) {
            if message.event.as_str() == Some(events::LEAVE)
                && busy.activity.join_ref().is_none_or(|join_ref| join_ref.accepts(&message.join_ref))
            {
                self.end_questions_early(index);
            }
            self.forward_pushes(index);
            self.apply_backpressure(cx);
        } else if is_rejoin {
            self.rejoin_busy(index, message, cx);
        } else {
            self.refuse_as_busy(message, cx);
        }
    }

    /// Call this when a leave or a `Notification::End` has entered a channel's mailbox. Fails the channel's open
    /// questions: the client will not answer them, so the running callback must not wait for an answer.
    pub(super) fn end_questions_early(&mut self, index: usize) {
        let SlotStage::Busy(busy) = &self.slots[index].stage else { return };
        self.end_questions(busy.instance);
    }

    /// Refuses a message beyond a limit that the application has set for waiting messages.
    pub(super) fn refuse_as_busy(&self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        self.client.note_limit("mailbox", message.topic.as_str());
        self.refuse(&message.join_ref, message, "busy", cx);
    }

    /// Whether the message fits into the memory that the application allows for waiting messages of this client, in
    /// mailboxes and in callbacks.
    pub(super) fn has_space_for(&self, message: &Message<'_>) -> bool {
        let max_bytes = self.client.mounted.options.max_waiting_bytes;
        if max_bytes == usize::MAX {
            return true;
        }
        let waiting_bytes = self.slots.waiting_bytes();
        waiting_bytes == 0 || waiting_bytes + message.len() <= max_bytes
    }

    /// Handles the items that have waited in the mailbox of `topic`. If a callback has to wait again, or the client
    /// does not read the replies, the remaining items stay in the mailbox.
    pub(super) fn process_mailbox(&mut self, topic: &Topic, mut mailbox: Mailbox, cx: &mut transport::Context<'_>) {
        while !mailbox.is_empty() {
            if let Some(index) = self.slots.find(topic) {
                if matches!(self.slots[index].stage, SlotStage::Idle(..))
                    && mailbox.may_wait_for_output()
                    && let Some(space) = cx.wait_for_space()
                {
                    self.wait_for_output(index, space, cx);
                }
                if let SlotStage::Busy(busy) = &mut self.slots[index].stage {
                    busy.mailbox.prepend(mailbox);
                    return self.forward_pushes(index);
                }
            }
            if let Some((message, outcome)) = mailbox.pop_forwarded() {
                self.await_forwarded(topic, &message, outcome, cx);
                continue;
            }
            match mailbox.pop() {
                Some(MailboxItem::Message(message)) => {
                    self.handle(&message.to_message(self.socket.unscope(topic)), PayloadCheck::Valid, cx);
                }
                Some(MailboxItem::Notification(instance, notification)) => self.notify(instance, notification, cx),
                None => {}
            }
        }
    }

    /// Calls `log` unless the log has an earlier reason for the connection's end. The first reason is the real one.
    pub(super) fn log_end(&self, log: impl FnOnce(&Client)) {
        if !self.rare.as_ref().is_some_and(|rare| rare.has_logged_end) {
            log(self.client);
        }
    }

    /// Ends every channel after the connection has closed.
    pub(super) fn end_with(&mut self, closed: &Closed, cx: &mut transport::Context<'_>) {
        self.log_end(|client| story::closed(client, closed));
        let is_closed_by_server = matches!(closed.cause, Cause::Local | Cause::Shutdown);
        let is_draining = is_closed_by_server && closed.sent.unwrap_or(closed.code) == CloseCode::SERVICE_RESTART;
        let is_inactive = closed.cause == Cause::Idle && self.client.transport == Transport::LongPoll;
        let reason = if is_draining {
            Reason::Draining
        } else if is_inactive {
            Reason::Inactive
        } else {
            Reason::Closed
        };

        // A client has not misbehaved if the server merely lacked the memory for its newest message. Its earlier
        // messages are still handled.
        let has_lacked_memory = closed.sent == Some(CloseCode::TRY_AGAIN_LATER) && !cx.charge_input().is_ended();
        let has_misbehaved =
            matches!(closed.cause, Cause::Protocol | Cause::Encoding | Cause::TooBig) && !has_lacked_memory;
        let queued = if has_misbehaved || self.client.is_logged_out() {
            QueuedWorkPolicy::Drop
        } else {
            QueuedWorkPolicy::Handle
        };
        self.end(&reason, queued, cx);
    }

    /// Ends every channel, because the connection is closed or about to be.
    pub(super) fn end(&mut self, reason: &Reason, queued: QueuedWorkPolicy, cx: &mut transport::Context<'_>) {
        self.has_ended = true;
        let deliveries = Deliveries::of(cx.turn());
        let connection = self.client.connection.id();
        deliveries.forget_dismissals(connection);
        let id = self.client.id.as_deref().map(Topic::from);
        if let Some(member_index) = self.member_index.take()
            && let Some(id) = id
        {
            deliveries.remove_member(&id, MemberId { connection, instance: SOCKET }, member_index);
        }

        // The permits keep the ended connection counted in the limits on connections while its queued pushes run.
        // All channels with queued pushes share them, and the first of these channels creates them.
        let mut permits = None;
        for slot in self.slots.drain() {
            match slot.stage {
                SlotStage::Idle(join, actor) => {
                    self.leave_topic(&slot.topic, &join, cx);
                    self.terminate(&slot.topic, join.instance, actor, reason);
                }
                SlotStage::Busy(mut busy) => {
                    if let Some(join) = busy.activity.member() {
                        self.leave_topic(&slot.topic, join, cx);
                    }
                    self.end_presences_if_dismissed(&slot.topic, busy.instance, reason);
                    let mut right = self.access_right(&slot.topic, busy.instance);
                    // An ending channel does not repeat its `join`, so it keeps the permissions of its old socket.
                    if let Some(deadline) = busy.mailbox.old_socket_deadline() {
                        right.limit_to(deadline);
                    }
                    if queued == QueuedWorkPolicy::Drop {
                        busy.mailbox = Mailbox::default();
                    }
                    let mut work = self.charge_for_task(busy.memory_bytes() - busy.handed_over_bytes(), cx);
                    work.queued = busy.take_work();
                    let is_push = |work: &QueuedWork| matches!(work, QueuedWork::Event(_) | QueuedWork::Forwarded(_));
                    if work.queued.iter().any(is_push) {
                        work.permits = Some(permits.get_or_insert_with(|| self.keep_permits(cx)).clone());
                    }
                    busy.task.cancel_after(work, right, reason.clone());
                }
                SlotStage::Vacant => {}
            }
        }
        self.end_backpressure();
    }

    /// Keeps this connection counted for the server, its address and its socket id, as long as the result exists.
    fn keep_permits(&mut self, cx: &transport::Context<'_>) -> Arc<dyn Send + Sync> {
        let of_id = self.rare.as_mut().and_then(|rare| rare.counted.take());
        Arc::new((cx.count_as_connection(), of_id))
    }

    pub(super) fn reply(
        &self,
        join_ref: &Ref<'_>,
        message: &Message<'_>,
        status: &str,
        payload: Option<&Payload>,
        cx: &mut transport::Context<'_>,
    ) {
        if status != "ok" && story::is_enabled() {
            self.log_refusal(message, payload);
        }
        let join_ref = join_ref.clone();
        let message_ref = message.message_ref.clone();
        self.send(&Outgoing::Reply { join_ref, message_ref, topic: &message.topic, status, payload }, cx);
    }

    /// Logs that the server itself has refused `message` with this `payload`, if it is a join or a renewal.
    #[cold]
    pub(super) fn log_refusal(&self, message: &Message<'_>, payload: Option<&Payload>) {
        let refusal = || payload.cloned().map_or_else(Refusal::plain, Refusal::with);
        let topic = message.topic.as_str();
        match message.event.as_str() {
            Some(events::JOIN) => story::refused_join(self.client, topic, &refusal().to_string()),
            Some(events::REAUTH) => {
                let topic = topic.filter(|topic| *topic != events::PHOENIX);
                story::refused_renewal(self.client, topic, &refusal(), &Payload::empty());
            }
            _ => {}
        }
    }

    /// Sends an error reply to a malformed message, whose refs and topic are unknown.
    pub(super) fn refuse_malformed(&self, cx: &mut transport::Context<'_>) {
        let refusal = Refusal::reason("malformed message");
        let topic = &events::PHOENIX.into();
        let payload = refusal.payload();
        let reply = Outgoing::Reply { join_ref: Ref::NULL, message_ref: Ref::NULL, topic, status: "error", payload };
        self.send(&reply, cx);
    }

    /// Sends an error reply without calling a channel.
    pub(super) fn refuse(
        &self,
        join_ref: &Ref<'_>,
        message: &Message<'_>,
        reason: &str,
        cx: &mut transport::Context<'_>,
    ) {
        let refusal = Refusal::reason(reason);
        self.reply(join_ref, message, "error", refusal.payload(), cx);
    }

    /// Writes a message directly to the connection's output. The pushes of channels go through
    /// [`transport::ConnectionHandle`] instead. The transport keeps the messages of both paths in order.
    pub(super) fn send(&self, outgoing: &Outgoing<'_>, cx: &mut transport::Context<'_>) {
        if let Err(error) = self.try_send(outgoing, cx) {
            let _client = self.client.name_in_log();
            error_throttled!(error = error.to_string(), "cannot send a message to a client");
        }
    }

    /// Like [`send`](Self::send), but returns an error if the client's serializer cannot encode the message.
    pub(super) fn try_send(&self, outgoing: &Outgoing<'_>, cx: &mut transport::Context<'_>) -> Result<(), EncodeError> {
        let serializer = self.client.serializer();
        let kind = if serializer.is_binary(outgoing) { MessageKind::Binary } else { MessageKind::Text };
        // Ignore a full output or a closed connection: in both cases, `handle_close` will end the channels.
        cx.try_send_with(kind, |output| serializer.encode(outgoing, output)).unwrap_or(Ok(()))
    }
}
