//! Sessions between two nodes, over an adapter that may lose messages.
//!
//! A guest opens one session with each node whose rooms it uses. Both sides number their messages, and repeat the last
//! number in a heartbeat. So each message arrives once and in order, or the session ends on both sides: its members join
//! again. Nothing but a kick is ever sent twice, and quiet rooms cost nothing.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::LogThrottle;
use wingbeat_channels::hooks::EXTENSION_EVENT;
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Adapter, Payload};
use wingbeat_phoenix::PayloadRef;

use super::kicks::SentKicks;
use super::message::{self, Head, Message};
use super::session::{Pacing, Session};
use super::snapshots::Snapshots;
use super::turns::{Lane, Piece, Turns};
use super::window::Window;
use crate::random_id;

pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// A session that is silent for this long ends. The lease of a dead node is over by then.
const MAX_SILENCE: Duration = Duration::from_secs(11);

/// The most bytes that a room sends in one turn.
const MAX_PART_BYTES: usize = 32 << 10;

/// The size of the heads of a message, roughly.
const HEAD_BYTES: usize = 200;

/// More than a member's id takes in a head, in bytes.
const ID_BYTES: usize = 32;

/// A random number that the guest has chosen.
pub(crate) type SessionId = u64;

/// All sessions of this node.
pub(crate) struct Wire {
    adapter: Arc<dyn Adapter>,
    /// The topic of this node's envelopes. It is random, so no client of an earlier release can have joined it.
    topic: String,
    /// Locked while a message is numbered and passed to the adapter, so that both have the same order.
    sessions: Mutex<Sessions>,
    pub(crate) snapshots: Snapshots,
    /// Locked after the sessions.
    kicks: Mutex<SentKicks>,
    log: LogThrottle,
}

type Sessions = BTreeMap<SessionId, Session>;

/// The result of one envelope.
#[derive(Default)]
pub(crate) struct Received {
    /// Sessions that have ended. Handle them before the message.
    pub(crate) ended: Vec<SessionId>,
    /// Members on this node that were kicked in a session that has ended.
    pub(crate) kicked: Vec<u64>,
    /// The session of the message. A broadcast has none if its room has no members on this node.
    pub(crate) session: Option<SessionId>,
    pub(crate) message: Option<(Message<'static>, Option<Payload>)>,
}

/// The nodes that get an envelope.
#[derive(Clone, Copy)]
enum To<'a> {
    Node(&'a str),
    /// Those that have subscribed to this topic.
    Topic(&'a str),
    All,
}

/// Sending.
impl Wire {
    pub(super) fn new(adapter: Arc<dyn Adapter>) -> Self {
        let (sessions, snapshots, kicks, log) = Default::default();
        Self { adapter, topic: format!("{:x}", random_id()), sessions, snapshots, kicks, log }
    }

    /// The session in which this node is a guest of `node`. Opens one if needed. `None` if `node` cannot be asked now.
    pub(crate) fn session_with(&self, node: &Arc<str>) -> Option<SessionId> {
        let mut sessions = self.sessions.lock();
        if let Some((id, session)) = sessions.iter().find(|(_, session)| session.is_guest && session.node == *node) {
            return (!session.is_silent()).then_some(*id);
        }
        let id = random_id();
        self.transmit(To::Node(node), &Head { ack: true, ..Head::new(vec![(id, 0)], &Message::Open) }, &[]).then(|| {
            sessions.insert(id, Session::new(node.clone(), true));
            id
        })
    }

    pub(super) fn node(&self, session: SessionId) -> Option<Arc<str>> {
        Some(self.sessions.lock().get(&session)?.node.clone())
    }

    /// Whether the other node is silent, or the session has ended.
    pub(crate) fn is_silent(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_none_or(Session::is_silent)
    }

    /// Whether the session has a window, so that large messages do no harm.
    pub(crate) fn is_paced(&self, session: SessionId) -> bool {
        self.sessions.lock().get(&session).is_some_and(|session| session.pacing.is_some())
    }

    /// Sends a message, behind the others of its lane. Returns `false` if it will certainly not arrive.
    pub(crate) fn send(&self, id: SessionId, lane: Lane, message: &Message<'_>, body: Option<&Payload>) -> bool {
        self.sessions.lock().get_mut(&id).is_some_and(|session| self.send_in(id, session, lane, message, body))
    }

    /// Drops what is left of the snapshot of `member`, which has left.
    pub(crate) fn cancel_snapshot(&self, id: SessionId, lane: Lane, member: u64) {
        if let Some(pacing) = self.sessions.lock().get_mut(&id).and_then(|session| session.pacing.as_mut()) {
            pacing.turns.cut_answer(lane.for_snapshots(), member);
        }
    }

    /// Drops a call that still waits for its turn. Returns whether it has.
    pub(super) fn cancel_call(&self, id: SessionId, lane: Lane, call: u64) -> bool {
        let mut sessions = self.sessions.lock();
        sessions
            .get_mut(&id)
            .and_then(|session| session.pacing.as_mut())
            .is_some_and(|it| it.turns.cut_call(lane, call))
    }

    /// Sends a broadcast to the sessions `ids`, which have members, and to the nodes with other subscribers of `topic`.
    /// Returns the sessions that will not get it.
    ///
    /// Usually one envelope for all nodes does both. A session gets a message of its own if the broadcast must wait for
    /// its turn there. So does each session if the broker routes by topic, because a routed envelope may overtake others.
    pub(crate) fn broadcast(
        &self,
        ids: impl Iterator<Item = SessionId>,
        topic: &str,
        message: &Message<'_>,
        body: &Payload,
    ) -> Vec<SessionId> {
        let (is_routed, is_large) = (self.adapter.routes_by_topic(), body.borrow().len() > self.max_body_bytes());
        let (mut sessions, lane) = (self.sessions.lock(), LazyCell::new(|| Lane::of(topic)));
        let (mut together, mut apart, mut missed) = (Vec::new(), Vec::new(), Vec::new());
        for id in ids {
            let Some(session) = sessions.get_mut(&id) else { continue };
            let must_wait = |it: &Pacing| !it.turns.is_empty() && it.turns.has(*lane) && !planted!(BroadcastOvertakes);
            if !session.pacing.as_ref().is_some_and(|pacing| is_routed || is_large || must_wait(pacing)) {
                together.push(id);
                continue;
            }
            apart.push(id);
            if !self.send_in(id, session, *lane, message, Some(body)) {
                missed.push(id);
            }
        }
        // Only a session can put the parts of a body together.
        if is_large && together.is_empty() {
            return missed;
        }
        let to = if is_routed && together.is_empty() { To::Topic(topic) } else { To::All };
        self.split(message, Some(body), |head, body| {
            let mut number = |id: &SessionId| {
                let session = sessions.get_mut(id)?;
                session.sent += 1;
                Some((*id, session.sent))
            };
            let numbers = together.iter().filter_map(&mut number).collect();
            self.transmit(to, &Head { to: numbers, all: true, apart: apart.clone(), ..head }, body)
        });
        missed
    }

    fn send_in(
        &self,
        id: SessionId,
        session: &mut Session,
        lane: Lane,
        message: &Message<'_>,
        body: Option<&Payload>,
    ) -> bool {
        let (kind, bytes) = message::body(body);
        if let Some(Pacing { window, turns }) = &mut session.pacing
            && (!window.is_open() || bytes.len() > self.part_bytes())
        {
            let body = body.and_then(Payload::as_binary).cloned().unwrap_or_else(|| Bytes::copy_from_slice(bytes));
            let is_queued = turns.push(lane, Piece { message: message.to_static(), kind, body, stream: None });
            self.send_turns(id, session);
            return is_queued;
        }
        let before = session.sent;
        let is_sent = self.split(message, body, |head, body| self.transmit_next(id, session, head, body));
        // The caller of a request learns that it has failed, so it need not leave a hole that ends the session.
        if !is_sent && matches!(message, Message::Join { .. } | Message::Call { .. }) {
            session.sent -= u64::from(session.sent == before + 1);
        }
        is_sent
    }

    /// Sends the messages that wait, until none is left or the window is full.
    fn send_turns(&self, id: SessionId, session: &mut Session) {
        while let Some(Pacing { turns, .. }) = session.pacing.as_mut().filter(|pacing| pacing.window.is_open())
            && let Some(Piece { message, kind, body, stream }) = turns.pop()
        {
            let split = stream.is_some() && message != Message::Part;
            self.transmit_next(
                id,
                session,
                Head { split, body: kind, stream, ..Head::new(Vec::new(), &message) },
                &body,
            );
        }
    }

    /// Calls `transmit` for each envelope that a message needs, until that fails.
    fn split(
        &self,
        message: &Message<'_>,
        body: Option<&Payload>,
        mut transmit: impl FnMut(Head<&Message<'_>>, &[u8]) -> bool,
    ) -> bool {
        let ((kind, mut rest), max_bytes) = (message::body(body), self.max_body_bytes());
        let split = rest.len() > max_bytes;
        while rest.len() > max_bytes {
            if !transmit(Head::new(Vec::new(), &Message::Part), &rest[..max_bytes]) {
                return false;
            }
            rest = &rest[max_bytes..];
        }
        transmit(Head { split, body: kind, ..Head::new(Vec::new(), message) }, rest)
    }

    /// Transmits the next message of a session. If that fails, its number leaves a hole.
    fn transmit_next(&self, id: SessionId, session: &mut Session, head: Head<&Message<'_>>, body: &[u8]) -> bool {
        session.sent += 1;
        let (window, bytes) = (session.pacing.as_mut().map(|pacing| &mut pacing.window), HEAD_BYTES + body.len());
        let ack = window.as_ref().is_some_and(|window| window.wants_ack(bytes));
        let is_sent = self.transmit(To::Node(&session.node), &Head { to: vec![(id, session.sent)], ack, ..head }, body);
        if let Some(window) = window.filter(|_| is_sent) {
            window.handle_sent(session.sent, bytes, || Instant::now().into_std());
        }
        is_sent
    }

    /// The largest body in one envelope, whose last eighth is for the heads.
    fn max_body_bytes(&self) -> usize {
        (self.adapter.max_envelope_bytes() / 8 * 7).max(1)
    }

    fn part_bytes(&self) -> usize {
        self.max_body_bytes().min(MAX_PART_BYTES)
    }

    /// Passes one envelope to the adapter, which logs why it cannot take it.
    fn transmit(&self, to: To<'_>, head: &Head<&Message<'_>>, body: &[u8]) -> bool {
        let (adapter, topic) = (&self.adapter, &self.topic);
        let payload = message::encode(head, body);
        let envelope = Envelope::encode(
            adapter.node_name(),
            topic,
            EXTENSION_EVENT,
            PayloadRef::Binary(&payload),
            adapter.max_envelope_bytes(),
        );
        match (envelope, to) {
            (Ok(envelope), To::Node(node)) => adapter.direct_broadcast(node, topic, envelope).is_ok(),
            (Ok(envelope), To::Topic(route)) => adapter.topic_broadcast(route, envelope).is_ok(),
            (Ok(envelope), To::All) => adapter.broadcast(topic, envelope).is_ok(),
            (Err(error), _) => {
                if let Some(suppressed) = self.log.admit() {
                    let text = "a message of a room has a topic or an event that is too long for the adapter";
                    tracing::error!(error = error.to_string(), suppressed, "{text}");
                }
                false
            }
        }
    }

    /// Sends one heartbeat for all sessions. Returns those that have ended, because the other node is silent.
    pub(crate) fn beat(&self) -> Vec<SessionId> {
        let mut sessions = self.sessions.lock();
        let silent = sessions.iter().filter(|(_, session)| session.heard_at.elapsed() > MAX_SILENCE);
        let ended: Vec<_> = silent.map(|(id, _)| *id).collect();
        for id in &ended {
            if let Some(session) = sessions.remove(id) {
                tracing::info!(node = &*session.node, "a node that shares rooms with this one is gone");
                self.reset(&session.node, *id);
            }
        }
        for (id, session) in &*sessions {
            // A new process with the same name ignores heartbeats to all, but answers this one with a reset. It also asks
            // again for an acknowledgement that was lost.
            let ack = session.pacing.as_ref().is_some_and(|it| it.window.awaits_ack());
            if ack || session.heard_at.elapsed() > HEARTBEAT_INTERVAL * 3 / 2 {
                let head = Head { ack, ..Head::new(vec![(*id, session.sent)], &Message::Heartbeat) };
                self.transmit(To::Node(&session.node), &head, &[]);
            }
        }
        if !sessions.is_empty() {
            let to = sessions.iter().map(|(id, session)| (*id, session.sent)).collect();
            self.transmit(To::All, &Head { all: true, ..Head::new(to, &Message::Heartbeat) }, &[]);
        }
        self.repeat_kicks(&sessions);
        ended
    }

    /// Ends the sessions of all guests, because this node has no room left. They would otherwise wait for its answers
    /// until it has been silent for some time.
    pub(crate) fn end_guests(&self) {
        let mut sessions = self.sessions.lock();
        sessions
            .iter()
            .filter(|(_, session)| !session.is_guest)
            .for_each(|(id, session)| self.reset(&session.node, *id));
        sessions.retain(|_, session| session.is_guest);
        self.repeat_kicks(&sessions);
    }

    /// Makes sure that the guest learns of a kick, even if the session ends first.
    pub(crate) fn note_kick(&self, session: SessionId, member: u64) {
        let sessions = self.sessions.lock();
        self.kicks.lock().add(session, member);
        if !sessions.contains_key(&session) {
            self.send_kicks(session, &[member]);
        }
    }

    fn repeat_kicks(&self, sessions: &Sessions) {
        let in_doubt = self.kicks.lock().in_doubt(|id| Some(sessions.get(&id)?.heard_at));
        in_doubt.into_iter().for_each(|(session, members)| self.send_kicks(session, &members));
    }

    /// The session has ended, and the name of its node with it. So all nodes get the message.
    fn send_kicks(&self, session: SessionId, members: &[u64]) {
        for kicked in members.chunks(self.max_body_bytes().div_ceil(ID_BYTES)).map(<[_]>::to_vec) {
            self.transmit(To::All, &Head { kicked, ..Head::new(vec![(session, 0)], &Message::Reset) }, &[]);
        }
    }

    fn reset(&self, node: &str, id: SessionId) {
        self.transmit(To::Node(node), &Head::new(vec![(id, 0)], &Message::Reset), &[]);
    }
}

/// Receiving.
impl Wire {
    /// Checks the numbers of an envelope, and puts its body together.
    pub(crate) fn receive(&self, envelope: &Envelope) -> Received {
        let (node, mut received) = (envelope.origin(), Received::default());
        let (mut head, body) = match message::decode(envelope.payload().as_binary().map_or(&[], |bytes| bytes)) {
            Ok(decoded) => decoded,
            Err(error) => {
                tracing::warn!(
                    node,
                    error = error.to_string(),
                    "ignoring a malformed message about rooms from another node"
                );
                return received;
            }
        };
        received.kicked = std::mem::take(&mut head.kicked);
        let mut sessions = self.sessions.lock();
        if head.apart.iter().any(|id| sessions.contains_key(id)) {
            return received;
        }
        for &(id, number) in &head.to {
            if head.message == Message::Open {
                received.ended.extend(self.end_earlier_session(&mut sessions, node, id));
                self.handle_acks(id, sessions.entry(id).or_insert_with(|| Session::new(node.into(), false)), &head);
                continue;
            }
            let is_intact = match sessions.get_mut(&id).filter(|session| *session.node == *node) {
                Some(session) => session.accept(&head, number, body).map(|is_next| {
                    received.session = is_next.then_some(id);
                    self.handle_acks(id, session, &head);
                }),
                None if head.all || head.message == Message::Reset => continue,
                None => {
                    self.reset(node, id);
                    continue;
                }
            };
            if is_intact.is_none() {
                sessions.remove(&id);
                received.ended.push(id);
                if head.message == Message::Reset {
                    tracing::info!(node, "another node no longer shares its rooms with this one; members join again");
                } else {
                    tracing::warn!(
                        node,
                        "messages about rooms were lost between this node and another; members join again"
                    );
                    self.reset(node, id);
                }
            }
        }
        let parts = match received.session.and_then(|id| sessions.get_mut(&id)) {
            _ if head.message == Message::Part => return received,
            Some(session) if head.split => session.take_body(head.stream),
            Some(_) => Vec::new(),
            None if head.all && !head.split && head.message != Message::Heartbeat => Vec::new(),
            None => return received,
        };
        drop(sessions);
        match head.body.map(|kind| message::payload(kind, if head.split { &parts } else { body })).transpose() {
            Ok(body) => received.message = Some((head.message, body)),
            Err(error) => {
                tracing::warn!(
                    node,
                    error = error.to_string(),
                    "a message about rooms from another node has a malformed body"
                );
                received.ended.extend(received.session.inspect(|id| drop(self.sessions.lock().remove(id))));
            }
        }
        received
    }

    /// A guest that opens the session `id` has ended its earlier one. The members of that session must leave, and their
    /// kicks must arrive, before their clients join again.
    fn end_earlier_session(&self, sessions: &mut Sessions, node: &str, id: SessionId) -> Option<SessionId> {
        let earlier = sessions.iter().find(|(other, it)| **other != id && !it.is_guest && *it.node == *node);
        let earlier = earlier.map(|(earlier, _)| *earlier);
        if let Some(earlier) = earlier {
            sessions.remove(&earlier);
            self.reset(node, earlier);
        }
        self.repeat_kicks(sessions);
        earlier
    }

    /// Acknowledges a message if it asks for that, and uses the acknowledgement that it brings.
    fn handle_acks(&self, id: SessionId, session: &mut Session, head: &Head<Message<'_>>) {
        if !head.ack && head.got.is_none() {
            return;
        }
        if head.ack {
            let ack = Head { got: Some(session.received), ..Head::new(vec![(id, session.sent)], &Message::Heartbeat) };
            self.transmit(To::Node(&session.node), &ack, &[]);
        }
        let new = || Pacing { window: Window::new(self.part_bytes()), turns: Turns::new(self.part_bytes()) };
        let pacing = session.pacing.get_or_insert_with(new);
        if let Some(number) = head.got {
            pacing.window.handle_ack(number, Instant::now().into_std());
            self.send_turns(id, session);
        }
    }
}
