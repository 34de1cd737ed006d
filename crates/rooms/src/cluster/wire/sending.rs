//! Sends messages: gives each its sequence number, queues it while the window is full, and splits a large body.

use std::cell::LazyCell;

use bytes::Bytes;
use tokio::time::Instant;
use wingbeat_base::warn_throttled;
use wingbeat_channels::Payload;

use super::{EnvelopeTarget, SessionId, Wire, WireSessions};
use crate::cluster::fair_queue::{MessagePiece, Receipt, SendLane};
use crate::cluster::message::{self, WireHead, WireMessage};
use crate::cluster::session::WireSession;

/// The approximate size of the headers of a message and of its envelope, in bytes.
const HEAD_BYTES: usize = 200;

/// The methods that send messages to other nodes.
impl Wire {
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
    pub(in crate::cluster) fn send_with_receipt(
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

    /// Whether messages of `lane` wait in the session's send queue.
    pub(in crate::cluster) fn has_queued(&self, id: SessionId, lane: SendLane) -> bool {
        self.sessions.lock().get(&id).is_some_and(|session| session.queue.has(lane))
    }

    /// Drops the unsent part of the body of the queued answer to `request`.
    pub(crate) fn cancel_answer(&self, id: SessionId, lane: SendLane, request: u64) {
        if let Some(session) = self.sessions.lock().get_mut(&id) {
            session.queue.cut_answer(lane, request);
        }
    }

    /// Cancels a call that is still in the session's send queue. Returns whether the call was cancelled.
    pub(in crate::cluster) fn cancel_call(&self, id: SessionId, lane: SendLane, call: u64) -> bool {
        self.sessions.lock().get_mut(&id).is_some_and(|session| session.queue.cut_call(lane, call))
    }

    /// Sends a broadcast to the sessions `ids`, which have members, and to the nodes with other subscribers of `topic`.
    /// Returns the sessions that will not get it.
    ///
    /// Usually one envelope to all nodes serves both groups. A session gets a separate message if the broadcast must be
    /// split, or if earlier messages of the room are still in the session's send queue. It also gets one if the broker
    /// routes by topic, because a routed envelope may overtake others.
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
            let would_overtake = !session.queue.is_empty() && session.queue.has(*lane);
            if is_routed || is_large || would_overtake {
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
        if is_large {
            return missed;
        }
        let target = if is_routed { EnvelopeTarget::Topic(topic) } else { EnvelopeTarget::All };
        let to = take_next_numbers(&mut sessions, &together);
        let (kind, bytes) = message::body(Some(body));
        self.transmit(target, &WireHead { all: true, apart, body: kind, ..WireHead::new(to, message) }, bytes);
        missed
    }

    /// Sends a message in one session. The message goes through the send queue if the window is full, or its body is
    /// larger than one part. Returns `false` if it will certainly not arrive.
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
        if !session.window.is_open() || bytes.len() > self.part_bytes() {
            let body = body.and_then(Payload::as_binary).cloned().unwrap_or_else(|| Bytes::copy_from_slice(bytes));
            let piece = MessagePiece { message: message.to_static(), kind, body, stream: None, receipt };
            let is_queued = session.queue.push(lane, piece);
            if !is_queued {
                warn_throttled!(node = &*session.node, "a message of a room is dropped: the queue to a node is full");
            }
            self.send_queued(id, session);
            return is_queued;
        }

        let head = WireHead { body: kind, ..WireHead::new(Vec::new(), message) };
        let is_sent = self.transmit_next(id, session, head, bytes, receipt);
        // If a join or a call was not sent, its sequence number is used again. The caller gets the failure as the
        // result, so the session need not end, as it would after a missing number.
        if !is_sent && matches!(message, WireMessage::Join { .. } | WireMessage::Call { .. }) {
            session.sent -= 1;
        }
        is_sent
    }

    /// Sends the queued messages of a session, until none is left or the window is full.
    pub(super) fn send_queued(&self, id: SessionId, session: &mut WireSession) {
        while session.window.is_open()
            && let Some(MessagePiece { message, kind, body, stream, receipt }) = session.queue.pop()
        {
            let split = stream.is_some() && message != WireMessage::Part;
            let head = WireHead { split, body: kind, stream, ..WireHead::new(Vec::new(), &message) };
            self.transmit_next(id, session, head, &body, receipt);
        }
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
        let bytes = HEAD_BYTES + body.len();
        let ack = session.window.wants_ack(bytes);
        let head = WireHead { to: vec![(id, session.sent)], ack, ..head };
        let is_sent = self.transmit(EnvelopeTarget::Node(&session.node), &head, body);
        if is_sent {
            session.window.handle_sent(session.sent, bytes, || Instant::now().into_std());
        }
        if let Some(receipt) = receipt {
            (self.return_receipt)(id, receipt);
        }
        is_sent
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
