//! Sessions between two nodes, over an adapter that may lose messages. The wire numbers, paces and splits the messages.
//!
//! A guest opens one session with each node whose rooms it uses. Both sides give their messages sequence numbers, and
//! repeat the last number in a heartbeat. So either each message arrives once and in order, or the session ends on both
//! sides, and its members join again.
//!
//! A lost message is not sent again. Heartbeats belong to the session, so a quiet room causes no traffic.
//!
//! The *owner* is the node that runs a room, and a *guest* is another node that uses it. A session's *window* limits
//! the bytes that are not yet acknowledged. Further messages wait in a send queue, which has a *lane* for each room.
//! `remote.rs` explains calls that are sent *in line* and *ahead*.

mod receiving;
mod sending;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::LogThrottle;
use wingbeat_channels::Adapter;
use wingbeat_channels::hooks::{EXTENSION_EVENT, ROOMS_GONE_AFTER, ROOMS_HEARTBEAT};
use wingbeat_channels::pubsub::Envelope;
use wingbeat_phoenix::PayloadRef;
use wingbeat_transport::hooks::ServerMemory;

use super::fair_queue::Receipt;
use super::message::{self, WireHead, WireMessage};
use super::session::{CallsAhead, Role, WireSession};
use crate::random_id;

/// The topic of all envelopes about rooms. Nodes recognize these envelopes by their event, whatever their topic.
const TOPIC: &str = "phx_rooms";

/// The largest part of a split body, in bytes. After each part, another room may send.
const MAX_PART_BYTES: usize = 32 << 10;

/// An upper bound for the size of one member id in a message's header, in bytes.
const ID_BYTES: usize = 32;

/// After one and a half heartbeat intervals without a message, the other node has missed a heartbeat.
const HEARTBEAT_OVERDUE: Duration = ROOMS_HEARTBEAT.saturating_mul(3).checked_div(2).unwrap();

/// The id of a session between two nodes: a random number that the guest has chosen.
pub(crate) type SessionId = u64;

/// All sessions of this node.
pub(crate) struct Wire {
    adapter: Arc<dyn Adapter>,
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

/// The nodes that get an envelope.
#[derive(Clone, Copy)]
enum EnvelopeTarget<'a> {
    Node(&'a str),
    /// The nodes that have subscribed to this topic.
    Topic(&'a str),
    All,
}

/// The methods that open, watch and end sessions, and that pass envelopes to the adapter.
impl Wire {
    pub(super) fn new(adapter: Arc<dyn Adapter>, memory: ServerMemory, return_receipt: ReturnReceipt) -> Self {
        Self { adapter, sessions: Mutex::default(), return_receipt, log: LogThrottle::default(), memory }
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
        let role = Role::Guest { calls_ahead: CallsAhead::Paused };
        sessions.insert(id, self.new_session(node.clone(), role));
        Some(id)
    }

    fn new_session(&self, node: Arc<str>, role: Role) -> WireSession {
        WireSession::new(node, role, self.part_bytes(), self.memory.queue())
    }

    pub(super) fn node(&self, session: SessionId) -> Option<Arc<str>> {
        Some(self.sessions.lock().get(&session)?.node.clone())
    }

    /// Whether the other node is silent, or the session has ended.
    pub(crate) fn is_silent(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_none_or(WireSession::is_silent)
    }

    /// Whether a call may be sent ahead now. It may only if the window is open: in the send queue, the calls
    /// of other members would wait behind it, and might time out or find no space.
    pub(crate) fn may_send_ahead(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_some_and(|session| {
            let is_welcome = session.role == Role::Guest { calls_ahead: CallsAhead::Welcome };
            is_welcome && session.window.is_open() && !session.is_silent()
        })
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
        let payload = message::encode(head, body);
        let envelope = Envelope::encode(
            adapter.node_name(),
            TOPIC,
            EXTENSION_EVENT,
            PayloadRef::Binary(&payload),
            adapter.max_envelope_bytes(),
        );
        match (envelope, to) {
            (Ok(envelope), EnvelopeTarget::Node(node)) => adapter.direct_broadcast(node, TOPIC, envelope).is_ok(),
            (Ok(envelope), EnvelopeTarget::Topic(route)) => adapter.topic_broadcast(route, envelope).is_ok(),
            (Ok(envelope), EnvelopeTarget::All) => adapter.broadcast(TOPIC, envelope).is_ok(),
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
            let awaits_ack = session.window.awaits_ack();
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
