//! Receives messages: checks their sequence numbers, acknowledges them, and reassembles split bodies.

use std::borrow::Cow;

use tokio::time::Instant;
use wingbeat_channels::Payload;
use wingbeat_channels::pubsub::Envelope;

use super::{EnvelopeTarget, SessionId, Wire, WireSessions};
use crate::cluster::message::{self, WireHead, WireMessage};
use crate::cluster::session::{CallsAhead, Role, SequenceCheck, WireSession};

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
                let session = sessions.entry(id).or_insert_with(|| self.new_session(node.into(), Role::Owner));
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
        if let Some(number) = head.got {
            session.window.handle_ack(number, Instant::now().into_std());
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
