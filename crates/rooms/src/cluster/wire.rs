//! Sessions between two nodes, over an adapter that may lose messages.
//!
//! A guest opens one session with each node whose rooms it uses. Both sides give their messages sequence numbers, and
//! repeat the last number in a heartbeat. So either each message arrives once and in order, or the session ends on both
//! sides, and its members join again.
//!
//! A lost message is not sent again. Heartbeats belong to the session, so a quiet room causes no traffic.
//!
//! The *owner* is the node that runs a room, and a *guest* is another node that uses it. A session is *paced* if it has
//! flow control: its *window* limits the bytes that are not yet acknowledged, and further messages wait in a send
//! queue, which has a *lane* for each room. `remote.rs` explains calls that are sent *in line* and *ahead*.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::{LogThrottle, warn_throttled};
use wingbeat_channels::hooks::{EXTENSION_EVENT, ROOMS_GONE_AFTER, ROOMS_HEARTBEAT};
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Adapter, Payload};
use wingbeat_phoenix::PayloadRef;
use wingbeat_transport::hooks::ServerMemory;

use super::fair_queue::{FairQueue, MessagePiece, Receipt, SendLane};
use super::message::{self, WireHead, WireMessage};
use super::session::{CallsAhead, Pacing, Role, SequenceCheck, WireSession};
use super::window::SendWindow;
use crate::random_id;

/// The largest part of a split body, in bytes. After each part, another room may send.
const MAX_PART_BYTES: usize = 32 << 10;

/// The approximate size of the headers of a message and of its envelope, in bytes.
const HEAD_BYTES: usize = 200;

/// An upper bound for the size of one member id in a message's header, in bytes.
const ID_BYTES: usize = 32;

/// After one and a half heartbeat intervals without a message, the other node has missed a heartbeat.
const HEARTBEAT_OVERDUE: Duration = ROOMS_HEARTBEAT.saturating_mul(3).checked_div(2).unwrap();

/// The id of a session between two nodes: a random number that the guest has chosen.
pub(crate) type SessionId = u64;

/// All sessions of this node.
pub(crate) struct Wire {
    adapter: Arc<dyn Adapter>,
    /// The topic that this node puts into its envelopes about rooms. An early build of 0.1.0 may deliver them as
    /// ordinary broadcasts, so the topic is random: no client can have joined it.
    topic: String,
    /// The lock is held while a message gets its sequence number and is passed to the adapter. The adapter therefore
    /// gets the messages in the order of their numbers.
    sessions: Mutex<WireSessions>,
    return_receipt: ReturnReceipt,
    log: LogThrottle,
    memory: ServerMemory,
}

/// Gets the receipt of each message that has left. It runs while the sessions are locked, so it must not call the wire.
type ReturnReceipt = Box<dyn Fn(SessionId, Receipt) + Send + Sync>;

type WireSessions = BTreeMap<SessionId, WireSession>;

/// The result of `Wire::receive` for one envelope.
#[derive(Default)]
pub(crate) struct DecodedEnvelope {
    /// Sessions that have ended. Handle them before the message.
    pub(crate) ended: Vec<SessionId>,
    /// Whether a guest has opened a session.
    pub(crate) has_opened: bool,
    /// Members on this node that were kicked in a session that has ended.
    pub(crate) kicked: Vec<u64>,
    /// The session of the message. A broadcast has none if its room has no members on this node.
    pub(crate) session: Option<SessionId>,
    pub(crate) message: Option<(WireMessage<'static>, Option<Payload>)>,
}

/// The nodes that get an envelope.
#[derive(Clone, Copy)]
enum EnvelopeTarget<'a> {
    Node(&'a str),
    /// The nodes that have subscribed to this topic.
    Topic(&'a str),
    All,
}

/// The methods that send messages to other nodes.
impl Wire {
    pub(super) fn new(adapter: Arc<dyn Adapter>, memory: ServerMemory, return_receipt: ReturnReceipt) -> Self {
        Self {
            adapter,
            topic: format!("{:x}", random_id()),
            sessions: Mutex::default(),
            return_receipt,
            log: LogThrottle::default(),
            memory,
        }
    }

    /// Returns the session in which this node is a guest of `node`, and opens it if needed. Returns `None` if `node`
    /// has stopped answering, or if the adapter refuses the first message.
    pub(crate) fn session_with(&self, node: &Arc<str>) -> Option<SessionId> {
        let mut sessions = self.sessions.lock();
        if let Some((id, session)) = sessions.iter().find(|(_, session)| session.is_guest() && session.node == *node) {
            return (!session.is_silent()).then_some(*id);
        }
        let id = random_id();
        let head = WireHead { ack: true, ..WireHead::new(vec![(id, 0)], &WireMessage::Open) };
        if !self.transmit(EnvelopeTarget::Node(node), &head, &[]) {
            return None;
        }
        let role = Role::Guest { calls_ahead: CallsAhead::Unsupported };
        sessions.insert(id, WireSession::new(node.clone(), role));
        Some(id)
    }

    pub(super) fn node(&self, session: SessionId) -> Option<Arc<str>> {
        Some(self.sessions.lock().get(&session)?.node.clone())
    }

    /// Whether the other node is silent, or the session has ended.
    pub(crate) fn is_silent(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_none_or(WireSession::is_silent)
    }

    /// Whether the session has flow control, so that a large message cannot fill the link to the broker.
    pub(crate) fn is_paced(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_some_and(|session| session.pacing.is_some())
    }

    /// Whether the owner has announced that it holds the calls that are sent in line.
    pub(crate) fn holds_calls(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_some_and(|session| {
            matches!(session.role, Role::Guest { calls_ahead: CallsAhead::Welcome | CallsAhead::Paused })
        })
    }

    /// Whether a call may be sent ahead now. It may only if the window is open: in the send queue, the calls
    /// of other members would wait behind it, and might time out or find no space.
    pub(crate) fn may_send_ahead(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_some_and(|session| {
            let is_open = session.pacing.as_ref().is_some_and(|pacing| pacing.window.is_open());
            is_open && matches!(session.role, Role::Guest { calls_ahead: CallsAhead::Welcome }) && !session.is_silent()
        })
    }

    /// Sends a message, after the queued messages of the same `lane`. Returns `false` if the message will certainly not
    /// arrive.
    pub(crate) fn send(
        &self,
        id: SessionId,
        lane: SendLane,
        message: &WireMessage<'_>,
        body: Option<&Payload>,
    ) -> bool {
        self.send_with_receipt(id, lane, message, body, None)
    }

    /// As [`send`](Self::send), and returns the `receipt` once the message has left: when its last envelope goes to the
    /// adapter, even if the adapter refuses it. If the message is dropped before that, so is its receipt.
    pub(super) fn send_with_receipt(
        &self,
        id: SessionId,
        lane: SendLane,
        message: &WireMessage<'_>,
        body: Option<&Payload>,
        receipt: Option<Receipt>,
    ) -> bool {
        let mut sessions = self.sessions.lock();
        let Some(session) = sessions.get_mut(&id) else { return false };
        self.send_in(id, session, lane, message, body, receipt)
    }

    /// Drops the unsent part of the body of the queued answer to `request`.
    pub(crate) fn cancel_answer(&self, id: SessionId, lane: SendLane, request: u64) {
        if let Some(pacing) = self.sessions.lock().get_mut(&id).and_then(|session| session.pacing.as_mut()) {
            pacing.queue.cut_answer(lane, request);
        }
    }

    /// Cancels a call that is still in the session's send queue. Returns whether the call was cancelled.
    pub(super) fn cancel_call(&self, id: SessionId, lane: SendLane, call: u64) -> bool {
        let mut sessions = self.sessions.lock();
        sessions
            .get_mut(&id)
            .and_then(|session| session.pacing.as_mut())
            .is_some_and(|pacing| pacing.queue.cut_call(lane, call))
    }

    /// Sends a broadcast to the sessions `ids`, which have members, and to the nodes with other subscribers of `topic`.
    /// Returns the sessions that will not get it.
    ///
    /// Usually one envelope to all nodes serves both groups. A session with flow control gets a separate message if the
    /// broadcast must be split, or if earlier messages of the room are still in the session's send queue. It also gets
    /// one if the broker routes by topic, because a routed envelope may overtake others.
    pub(crate) fn broadcast(
        &self,
        ids: impl Iterator<Item = SessionId>,
        topic: &str,
        message: &WireMessage<'_>,
        body: &Payload,
    ) -> Vec<SessionId> {
        let is_routed = self.adapter.routes_by_topic();
        let is_large = body.borrow().len() > self.max_body_bytes();
        let mut sessions = self.sessions.lock();
        let lane = LazyCell::new(|| SendLane::of(topic));
        // The sessions in `together` share one envelope, and each one in `apart` gets a message of its own.
        let mut together = Vec::new();
        let mut apart = Vec::new();
        let mut missed = Vec::new();
        for id in ids {
            let Some(session) = sessions.get_mut(&id) else { continue };
            let needs_own_message = match &session.pacing {
                None => false,
                Some(_) if is_routed || is_large => true,
                // The shared envelope would overtake the room's messages in the send queue.
                Some(Pacing { queue, .. }) => !queue.is_empty() && queue.has(*lane) && !planted!(BroadcastOvertakes),
            };
            if needs_own_message {
                apart.push(id);
                let is_sent = self.send_in(id, session, *lane, message, Some(body), None);
                if !is_sent {
                    missed.push(id);
                }
            } else {
                together.push(id);
            }
        }

        // A body that needs several envelopes can only be reassembled within a session. So a node that has subscribers
        // of the topic, but no members of the room, does not get such a broadcast.
        if is_large && together.is_empty() {
            return missed;
        }
        let target = if is_routed && together.is_empty() { EnvelopeTarget::Topic(topic) } else { EnvelopeTarget::All };
        self.split(message, Some(body), |head, part| {
            let to = take_next_numbers(&mut sessions, &together);
            self.transmit(target, &WireHead { to, all: true, apart: apart.clone(), ..head }, part)
        });
        missed
    }

    /// Sends a message in one session. With flow control, the message goes through the send queue if the window is
    /// full, or its body is larger than one part. Returns `false` if it will certainly not arrive.
    fn send_in(
        &self,
        id: SessionId,
        session: &mut WireSession,
        lane: SendLane,
        message: &WireMessage<'_>,
        body: Option<&Payload>,
        receipt: Option<Receipt>,
    ) -> bool {
        let (kind, bytes) = message::body(body);
        if let Some(Pacing { window, queue }) = &mut session.pacing
            && (!window.is_open() || bytes.len() > self.part_bytes())
        {
            let body = body.and_then(Payload::as_binary).cloned().unwrap_or_else(|| Bytes::copy_from_slice(bytes));
            let piece = MessagePiece { message: message.to_static(), kind, body, stream: None, receipt };
            let is_queued = queue.push(lane, piece);
            if !is_queued {
                warn_throttled!(node = &*session.node, "a message of a room is dropped: the queue to a node is full");
            }
            self.send_queued(id, session);
            return is_queued;
        }

        let sent_before = session.sent;
        let is_sent = self.split(message, body, |head, body| {
            let receipt = if *head.message == WireMessage::Part { None } else { receipt };
            self.transmit_next(id, session, head, body, receipt)
        });
        // If no part of a join or a call was sent, its sequence number is used again. The caller gets the failure as
        // the result, so the session need not end, as it would after a missing number.
        let is_request = matches!(message, WireMessage::Join { .. } | WireMessage::Call { .. });
        if !is_sent && is_request && session.sent == sent_before + 1 {
            session.sent = sent_before;
        }
        is_sent
    }

    /// Sends the queued messages of a session, until none is left or the window is full.
    fn send_queued(&self, id: SessionId, session: &mut WireSession) {
        while let Some(Pacing { queue, .. }) = session.pacing.as_mut().filter(|pacing| pacing.window.is_open())
            && let Some(MessagePiece { message, kind, body, stream, receipt }) = queue.pop()
        {
            let split = stream.is_some() && message != WireMessage::Part;
            let head = WireHead { split, body: kind, stream, ..WireHead::new(Vec::new(), &message) };
            self.transmit_next(id, session, head, &body, receipt);
        }
    }

    /// Splits a message into as many envelopes as it needs, and calls `transmit` for each. Stops and returns `false` at
    /// the first failure.
    fn split(
        &self,
        message: &WireMessage<'_>,
        body: Option<&Payload>,
        mut transmit: impl FnMut(WireHead<&WireMessage<'_>>, &[u8]) -> bool,
    ) -> bool {
        let (kind, mut rest) = message::body(body);
        let max_bytes = self.max_body_bytes();
        let split = rest.len() > max_bytes;
        while rest.len() > max_bytes {
            if !transmit(WireHead::new(Vec::new(), &WireMessage::Part), &rest[..max_bytes]) {
                return false;
            }
            rest = &rest[max_bytes..];
        }
        transmit(WireHead { split, body: kind, ..WireHead::new(Vec::new(), message) }, rest)
    }

    /// Transmits a message with the session's next sequence number. If that fails, the other node detects the missing
    /// number, and ends the session.
    fn transmit_next(
        &self,
        id: SessionId,
        session: &mut WireSession,
        head: WireHead<&WireMessage<'_>>,
        body: &[u8],
        receipt: Option<Receipt>,
    ) -> bool {
        session.sent += 1;
        let window = session.pacing.as_mut().map(|pacing| &mut pacing.window);
        let bytes = HEAD_BYTES + body.len();
        let ack = window.as_ref().is_some_and(|window| window.wants_ack(bytes));
        let head = WireHead { to: vec![(id, session.sent)], ack, ..head };
        let is_sent = self.transmit(EnvelopeTarget::Node(&session.node), &head, body);
        if is_sent && let Some(window) = window {
            window.handle_sent(session.sent, bytes, || Instant::now().into_std());
        }
        if let Some(receipt) = receipt {
            (self.return_receipt)(id, receipt);
        }
        is_sent
    }

    /// The size of the largest body in one envelope. An eighth of the envelope is reserved for headers.
    fn max_body_bytes(&self) -> usize {
        (self.adapter.max_envelope_bytes() / 8 * 7).max(1)
    }

    fn part_bytes(&self) -> usize {
        self.max_body_bytes().min(MAX_PART_BYTES)
    }

    /// Passes one envelope to the adapter, and returns whether the adapter has accepted it. The adapter logs its own
    /// errors.
    fn transmit(&self, to: EnvelopeTarget<'_>, head: &WireHead<&WireMessage<'_>>, body: &[u8]) -> bool {
        let adapter = &self.adapter;
        let topic = &self.topic;
        let payload = message::encode(head, body);
        let envelope = Envelope::encode(
            adapter.node_name(),
            topic,
            EXTENSION_EVENT,
            PayloadRef::Binary(&payload),
            adapter.max_envelope_bytes(),
        );
        match (envelope, to) {
            (Ok(envelope), EnvelopeTarget::Node(node)) => adapter.direct_broadcast(node, topic, envelope).is_ok(),
            (Ok(envelope), EnvelopeTarget::Topic(route)) => adapter.topic_broadcast(route, envelope).is_ok(),
            (Ok(envelope), EnvelopeTarget::All) => adapter.broadcast(topic, envelope).is_ok(),
            (Err(error), _) => {
                if let Some(suppressed) = self.log.admit() {
                    let text = "a message of a room has a topic or an event that is too long for the adapter";
                    tracing::error!(error = error.to_string(), suppressed, "{text}");
                }
                false
            }
        }
    }

    /// Sends one heartbeat for all sessions. Ends the sessions whose other node has been silent for too long, and
    /// returns their ids.
    pub(crate) fn beat(&self) -> Vec<SessionId> {
        let mut sessions = self.sessions.lock();
        let silent = sessions.iter().filter(|(_, session)| session.received_at.elapsed() > ROOMS_GONE_AFTER);
        let ended: Vec<_> = silent.map(|(id, _)| *id).collect();
        for id in &ended {
            if let Some(session) = sessions.remove(id) {
                tracing::info!(node = &*session.node, "a node that shares rooms with this one is gone");
                self.reset(&session.node, *id);
            }
        }
        for (id, session) in &*sessions {
            // A direct heartbeat has two uses. It asks for an acknowledgement, if one may be lost or the owner may have
            // space for calls again. And if the other node has restarted under the same name, that node answers with a
            // `Reset`, while it ignores the heartbeat to all nodes.
            let awaits_ack = session.pacing.as_ref().is_some_and(|pacing| pacing.window.awaits_ack());
            let ack = awaits_ack || matches!(session.role, Role::Guest { calls_ahead: CallsAhead::Paused });
            if ack || session.received_at.elapsed() > HEARTBEAT_OVERDUE {
                let head = WireHead { ack, ..WireHead::new(vec![(*id, session.sent)], &WireMessage::Heartbeat) };
                self.transmit(EnvelopeTarget::Node(&session.node), &head, &[]);
            }
        }
        if !sessions.is_empty() {
            let to = sessions.iter().map(|(id, session)| (*id, session.sent)).collect();
            let head = WireHead { all: true, ..WireHead::new(to, &WireMessage::Heartbeat) };
            self.transmit(EnvelopeTarget::All, &head, &[]);
        }
        ended
    }

    /// Ends the sessions of all guests, and tells these nodes.
    pub(super) fn end_guests(&self) {
        let mut sessions = self.sessions.lock();
        for (id, session) in &*sessions {
            if session.role == Role::Owner {
                self.reset(&session.node, *id);
            }
        }
        sessions.retain(|_, session| session.is_guest());
    }

    /// The time of the last received message, for each session that has not ended.
    pub(super) fn received_times(&self) -> BTreeMap<SessionId, Instant> {
        self.sessions.lock().iter().map(|(id, session)| (*id, session.received_at)).collect()
    }

    /// Repeats the `Reset` of a session that has ended, with the ids of its kicked `members`, in as many envelopes as
    /// they need. These go to all nodes, because the name of the guest was dropped with the session.
    pub(super) fn repeat_reset(&self, session: SessionId, members: &[u64]) {
        for kicked in members.chunks(self.max_body_bytes().div_ceil(ID_BYTES)).map(<[_]>::to_vec) {
            let head = WireHead { kicked, ..WireHead::new(vec![(session, 0)], &WireMessage::Reset) };
            self.transmit(EnvelopeTarget::All, &head, &[]);
        }
    }

    /// Tells `node` that the session `id` has ended. This does not remove the session on this node.
    fn reset(&self, node: &str, id: SessionId) {
        self.transmit(EnvelopeTarget::Node(node), &WireHead::new(vec![(id, 0)], &WireMessage::Reset), &[]);
    }
}

/// Uses up the next sequence number of each of the sessions `ids`. Returns each id with its number, for `WireHead::to`.
fn take_next_numbers(sessions: &mut WireSessions, ids: &[SessionId]) -> Vec<(SessionId, u64)> {
    let mut numbers = Vec::new();
    for &id in ids {
        if let Some(session) = sessions.get_mut(&id) {
            session.sent += 1;
            numbers.push((id, session.sent));
        }
    }
    numbers
}

/// The methods that receive messages from other nodes.
impl Wire {
    /// Decodes an envelope, checks its sequence numbers, and reassembles a split body. If a guest asks for an
    /// acknowledgement, that also tells it whether this node `has_space` for calls that are sent ahead.
    pub(crate) fn receive(&self, envelope: &Envelope, has_space: &dyn Fn() -> bool) -> DecodedEnvelope {
        let node = envelope.origin();
        let mut received = DecodedEnvelope::default();
        let Some((mut head, body)) = decode_or_warn(envelope) else { return received };
        received.kicked = std::mem::take(&mut head.kicked);
        let mut sessions = self.sessions.lock();
        // This node gets the broadcast in a message of its own, so ignore this shared copy.
        if head.apart.iter().any(|id| sessions.contains_key(id)) {
            return received;
        }
        self.update_sessions(&mut sessions, node, &head, body, has_space, &mut received);
        let Some(body) = whole_body(&mut sessions, received.session, &head, body) else { return received };
        drop(sessions);

        match head.body.map(|kind| message::payload(kind, &body)).transpose() {
            Ok(body) => received.message = Some((head.message, body)),
            Err(error) => {
                tracing::warn!(
                    node,
                    error = error.to_string(),
                    "a message about rooms from another node has a malformed body"
                );
                if let Some(id) = received.session {
                    self.sessions.lock().remove(&id);
                    received.ended.push(id);
                }
            }
        }
        received
    }

    /// Applies a message from `node` to each session that it names. Records in `received` which sessions have ended,
    /// and in which session the message is the next one.
    fn update_sessions(
        &self,
        sessions: &mut WireSessions,
        node: &str,
        head: &WireHead<WireMessage<'_>>,
        body: &[u8],
        has_space: &dyn Fn() -> bool,
        received: &mut DecodedEnvelope,
    ) {
        for &(id, number) in &head.to {
            if head.message == WireMessage::Open {
                received.has_opened = true;
                if let Some(earlier) = self.end_earlier_session(sessions, node, id) {
                    received.ended.push(earlier);
                }
                // The node that opens a session is its guest, so this node is the owner.
                let session = sessions.entry(id).or_insert_with(|| WireSession::new(node.into(), Role::Owner));
                self.handle_acks(id, session, head, has_space);
                continue;
            }
            let Some(session) = sessions.get_mut(&id).filter(|session| *session.node == *node) else {
                self.handle_unknown_session(node, id, head);
                continue;
            };
            match session.accept(head, number, body) {
                SequenceCheck::Next => {
                    received.session = Some(id);
                    self.handle_acks(id, session, head, has_space);
                }
                SequenceCheck::Seen => {
                    received.session = None;
                    self.handle_acks(id, session, head, has_space);
                }
                SequenceCheck::MustEnd => {
                    sessions.remove(&id);
                    received.ended.push(id);
                    self.report_end(node, id, &head.message);
                }
            }
        }
    }

    /// Tells `node` that this node does not know the session `id`, which its message has named.
    fn handle_unknown_session(&self, node: &str, id: SessionId, head: &WireHead<WireMessage<'_>>) {
        // A message to all nodes may name the sessions of others. And a `Reset` is never answered with another one.
        if head.all || head.message == WireMessage::Reset {
            return;
        }
        self.reset(node, id);
    }

    /// Logs that `message` has ended the session `id`. Tells the other node, unless that node has ended it itself.
    fn report_end(&self, node: &str, id: SessionId, message: &WireMessage<'_>) {
        if *message == WireMessage::Reset {
            tracing::info!(node, "another node no longer shares its rooms with this one; members join again");
        } else {
            tracing::warn!(node, "messages about rooms were lost between this node and another; members join again");
            self.reset(node, id);
        }
    }

    /// Ends the earlier session of a guest that opens the session `id`, and returns the earlier id. The members of the
    /// earlier session must leave before their clients join again.
    fn end_earlier_session(&self, sessions: &mut WireSessions, node: &str, id: SessionId) -> Option<SessionId> {
        let earlier = sessions
            .iter()
            .find(|(other, session)| **other != id && session.role == Role::Owner && *session.node == *node);
        let earlier = earlier.map(|(earlier, _)| *earlier);
        if let Some(earlier) = earlier {
            sessions.remove(&earlier);
            self.reset(node, earlier);
        }
        earlier
    }

    /// Sends an acknowledgement if a received message asks for one. If the message contains an acknowledgement, frees
    /// that space in the window, and sends queued messages.
    fn handle_acks(
        &self,
        id: SessionId,
        session: &mut WireSession,
        head: &WireHead<WireMessage<'_>>,
        has_space: &dyn Fn() -> bool,
    ) {
        if !head.ack && head.got.is_none() {
            return;
        }
        if head.ack {
            let ack = WireHead {
                got: Some(session.received),
                ahead: (session.role == Role::Owner).then(has_space),
                ..WireHead::new(vec![(id, session.sent)], &WireMessage::Heartbeat)
            };
            self.transmit(EnvelopeTarget::Node(&session.node), &ack, &[]);
        }
        if let Some(is_welcome) = head.ahead
            && let Role::Guest { calls_ahead } = &mut session.role
        {
            *calls_ahead = if is_welcome { CallsAhead::Welcome } else { CallsAhead::Paused };
        }
        // The other node uses acknowledgements, so the session has flow control from now on.
        let new = || Pacing {
            window: SendWindow::new(self.part_bytes()),
            queue: FairQueue::new(self.part_bytes(), self.memory.queue()),
        };
        let pacing = session.pacing.get_or_insert_with(new);
        if let Some(number) = head.got {
            pacing.window.handle_ack(number, Instant::now().into_std());
            self.send_queued(id, session);
        }
    }
}

/// Returns the head and the body of an envelope. Logs a warning if it is malformed.
fn decode_or_warn(envelope: &Envelope) -> Option<(WireHead<WireMessage<'static>>, &[u8])> {
    match message::decode(envelope.payload().as_binary().map_or(&[], |bytes| bytes)) {
        Ok(decoded) => Some(decoded),
        Err(error) => {
            let node = envelope.origin();
            tracing::warn!(
                node,
                error = error.to_string(),
                "ignoring a malformed message about rooms from another node"
            );
            None
        }
    }
}

/// Returns the whole body of a received message, or `None` if there is no message to pass on. `accepted_in` is the
/// session in which the message is the next one.
fn whole_body<'a>(
    sessions: &mut WireSessions,
    accepted_in: Option<SessionId>,
    head: &WireHead<WireMessage<'_>>,
    body: &'a [u8],
) -> Option<Cow<'a, [u8]>> {
    // The session has stored this part of a split body. The message itself comes with the last part.
    if head.message == WireMessage::Part {
        return None;
    }
    match accepted_in.and_then(|id| sessions.get_mut(&id)) {
        Some(session) if head.split => Some(Cow::Owned(session.take_body(head.stream))),
        Some(_) => Some(Cow::Borrowed(body)),
        // Only a session has the earlier parts of a split body, and a heartbeat is only about sessions.
        None if head.split || head.message == WireMessage::Heartbeat => None,
        // A broadcast to all nodes needs no session.
        None if head.all => Some(Cow::Borrowed(body)),
        None => None,
    }
}
