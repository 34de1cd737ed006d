//! Sends messages: gives each its sequence number, queues it while the window is full, and splits a large body.

use std::cell::LazyCell;

use bytes::Bytes;
use tokio::time::Instant;
use wingbeat_base::warn_throttled;
use wingbeat_channels::Payload;

use super::{EnvelopeTarget, SessionId, Wire, WireSessions};
use crate::cluster::fair_queue::{MessagePiece, Receipt, SendLane};
use crate::cluster::message::{self, WireHead, WireMessage};
use crate::cluster::session::{Pacing, WireSession};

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
        let sessions = self.sessions.lock();
        sessions.get(&id).and_then(|session| session.pacing.as_ref()).is_some_and(|pacing| pacing.queue.has(lane))
    }

    /// Drops the unsent part of the body of the queued answer to `request`.
    pub(crate) fn cancel_answer(&self, id: SessionId, lane: SendLane, request: u64) {
        if let Some(pacing) = self.sessions.lock().get_mut(&id).and_then(|session| session.pacing.as_mut()) {
            pacing.queue.cut_answer(lane, request);
        }
    }

    /// Cancels a call that is still in the session's send queue. Returns whether the call was cancelled.
    pub(in crate::cluster) fn cancel_call(&self, id: SessionId, lane: SendLane, call: u64) -> bool {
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
                Some(Pacing { queue, .. }) => !queue.is_empty() && queue.has(*lane),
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
    pub(super) fn send_queued(&self, id: SessionId, session: &mut WireSession) {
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
