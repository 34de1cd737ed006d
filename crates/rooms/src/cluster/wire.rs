//! Sessions between two nodes, over an adapter that may lose messages.
//!
//! A guest opens one session with each node whose rooms it uses. Both sides number their messages, and repeat the last
//! number in a heartbeat. So each message arrives once and in order, or the session ends on both sides: its members join
//! again. Nothing is ever sent twice, and quiet rooms cost nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_channels::hooks::EXTENSION_EVENT;
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Adapter, Payload};
use wingbeat_phoenix::PayloadRef;

use super::message::{self, Head, Message};
use super::snapshots::Snapshots;
use crate::{lock, random_id};

pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// A node that is silent for this long gets no new requests. They can then be refused safely, or wait for a new owner.
const SILENCE: Duration = Duration::from_millis(2500);

/// A session that is silent for this long ends. The lease of a dead node is over by then.
const MAX_SILENCE: Duration = Duration::from_secs(11);

/// The largest body, in bytes. A larger one ends its session.
const MAX_BODY_BYTES: usize = 64 << 20;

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
}

type Sessions = BTreeMap<SessionId, Session>;

struct Session {
    node: Arc<str>,
    /// Whether this node has opened it.
    is_guest: bool,
    sent: u64,
    received: u64,
    heard_at: Instant,
    /// The beginning of a large body.
    parts: Vec<u8>,
}

/// The result of one envelope.
#[derive(Default)]
pub(crate) struct Received {
    /// Sessions that have ended. Handle them before the message.
    pub(crate) ended: Vec<SessionId>,
    /// The session of the message. A broadcast has none if its room has no members on this node.
    pub(crate) session: Option<SessionId>,
    pub(crate) message: Option<(Message<'static>, Option<Payload>)>,
}

impl Session {
    fn new(node: Arc<str>, is_guest: bool) -> Self {
        Self { node, is_guest, sent: 0, received: 0, heard_at: Instant::now(), parts: Vec::new() }
    }

    fn is_silent(&self) -> bool {
        self.heard_at.elapsed() > SILENCE
    }
}

/// Sending.
impl Wire {
    pub(super) fn new(adapter: Arc<dyn Adapter>) -> Self {
        Self {
            adapter,
            topic: format!("{:x}", random_id()),
            sessions: Mutex::default(),
            snapshots: Snapshots::default(),
        }
    }

    /// The session in which this node is a guest of `node`. Opens one if needed. `None` if `node` cannot be asked now.
    pub(crate) fn session_with(&self, node: &Arc<str>) -> Option<SessionId> {
        let mut sessions = lock(&self.sessions);
        if let Some((id, session)) = sessions.iter().find(|(_, session)| session.is_guest && session.node == *node) {
            return (!session.is_silent()).then_some(*id);
        }
        let id = random_id();
        self.transmit(Some(node), &head(vec![(id, 0)], &Message::Open), &[]).then(|| {
            sessions.insert(id, Session::new(node.clone(), true));
            id
        })
    }

    pub(super) fn node(&self, session: SessionId) -> Option<Arc<str>> {
        Some(lock(&self.sessions).get(&session)?.node.clone())
    }

    /// Whether the other node is silent, or the session has ended.
    pub(crate) fn is_silent(&self, session: SessionId) -> bool {
        lock(&self.sessions).get(&session).is_none_or(Session::is_silent)
    }

    /// Returns `false` if the message will certainly not arrive.
    pub(crate) fn send(&self, id: SessionId, message: &Message<'_>, body: Option<&Payload>) -> bool {
        let mut sessions = lock(&self.sessions);
        let Some(session) = sessions.get(&id) else { return false };
        let (node, before) = (session.node.clone(), session.sent);
        let is_sent = self.send_parts(&mut sessions, (&[id], Some(&node)), message, body);
        // The caller of a request learns that it has failed, so it need not leave a hole that ends the session.
        if !is_sent && matches!(message, Message::Join { .. } | Message::Call { .. }) {
            sessions.entry(id).and_modify(|session| session.sent -= u64::from(session.sent == before + 1));
        }
        is_sent
    }

    /// Sends one message to all nodes. It has a number in each of the sessions `ids`.
    pub(crate) fn send_to_all(&self, ids: impl Iterator<Item = SessionId>, message: &Message<'_>, body: &Payload) {
        let ids: Vec<_> = ids.collect();
        self.send_parts(&mut lock(&self.sessions), (&ids, None), message, Some(body));
    }

    fn send_parts(
        &self,
        sessions: &mut Sessions,
        (ids, node): (&[SessionId], Option<&str>),
        message: &Message<'_>,
        body: Option<&Payload>,
    ) -> bool {
        let mut number = |id: &SessionId| {
            let session = sessions.get_mut(id)?;
            session.sent += 1;
            Some((*id, session.sent))
        };
        let mut numbered =
            |message| Head { all: node.is_none(), ..head(ids.iter().filter_map(&mut number).collect(), message) };
        // The last eighth of an envelope is for the heads.
        let part_bytes = (self.adapter.max_envelope_bytes() / 8 * 7).max(1);
        let (body, mut rest) = message::body(body);
        let split = rest.len() > part_bytes;
        while rest.len() > part_bytes {
            if !self.transmit(node, &numbered(&Message::Part), &rest[..part_bytes]) {
                return false;
            }
            rest = &rest[part_bytes..];
        }
        self.transmit(node, &Head { split, body, ..numbered(message) }, rest)
    }

    /// Passes one envelope to the adapter, which logs why it cannot take it.
    fn transmit(&self, node: Option<&str>, head: &Head<&Message<'_>>, body: &[u8]) -> bool {
        let (adapter, topic) = (&self.adapter, &self.topic);
        let payload = message::encode(head, body);
        let envelope = Envelope::encode(
            adapter.node_name(),
            topic,
            EXTENSION_EVENT,
            PayloadRef::Binary(&payload),
            adapter.max_envelope_bytes(),
        );
        match (envelope, node) {
            (Ok(envelope), Some(node)) => adapter.direct_broadcast(node, topic, envelope).is_ok(),
            (Ok(envelope), None) => adapter.broadcast(topic, envelope).is_ok(),
            (Err(error), _) => {
                tracing::error!(%error, "a message of a room has a topic or an event that is too long for the adapter");
                false
            }
        }
    }

    /// Sends one heartbeat for all sessions. Returns those that have ended, because the other node is silent.
    pub(crate) fn beat(&self) -> Vec<SessionId> {
        let mut sessions = lock(&self.sessions);
        let silent = sessions.iter().filter(|(_, session)| session.heard_at.elapsed() > MAX_SILENCE);
        let ended: Vec<_> = silent.map(|(id, _)| *id).collect();
        for id in &ended {
            if let Some(session) = sessions.remove(id) {
                tracing::info!(node = &*session.node, "a node that shares rooms with this one is gone");
                self.reset(&session.node, *id);
            }
        }
        // A new process with the same name ignores heartbeats to all, but answers this one with a reset.
        for (id, session) in sessions.iter().filter(|(_, it)| it.heard_at.elapsed() > HEARTBEAT_INTERVAL * 3 / 2) {
            self.transmit(Some(&session.node), &head(vec![(*id, session.sent)], &Message::Heartbeat), &[]);
        }
        if !sessions.is_empty() {
            let to = sessions.iter().map(|(id, session)| (*id, session.sent)).collect();
            self.transmit(None, &Head { all: true, ..head(to, &Message::Heartbeat) }, &[]);
        }
        ended
    }

    fn reset(&self, node: &str, id: SessionId) {
        self.transmit(Some(node), &head(vec![(id, 0)], &Message::Reset), &[]);
    }
}

/// Receiving.
impl Wire {
    /// Checks the numbers of an envelope, and puts its body together.
    pub(crate) fn receive(&self, envelope: &Envelope) -> Received {
        let (node, mut received) = (envelope.origin(), Received::default());
        let (head, body) = match message::decode(envelope.payload().as_binary().map_or(&[], |bytes| bytes)) {
            Ok(decoded) => decoded,
            Err(error) => {
                tracing::warn!(node, %error, "ignoring a malformed message about rooms from another node");
                return received;
            }
        };
        let mut sessions = lock(&self.sessions);
        for &(id, number) in &head.to {
            if head.message == Message::Open {
                sessions.entry(id).or_insert_with(|| Session::new(node.into(), false));
                continue;
            }
            let is_intact = match sessions.get_mut(&id).filter(|session| *session.node == *node) {
                Some(session) => {
                    session.accept(&head, number, body).map(|is_next| received.session = is_next.then_some(id))
                }
                None if head.all || head.message == Message::Reset => continue,
                None => {
                    self.reset(node, id);
                    continue;
                }
            };
            if is_intact.is_none() {
                tracing::warn!(
                    node,
                    "messages about rooms were lost between this node and another; members join again"
                );
                sessions.remove(&id);
                received.ended.push(id);
                if head.message != Message::Reset {
                    self.reset(node, id);
                }
            }
        }
        let parts = match received.session.and_then(|id| sessions.get_mut(&id)) {
            _ if head.message == Message::Part => return received,
            Some(session) => std::mem::take(&mut session.parts),
            None if head.all && !head.split && head.message != Message::Heartbeat => Vec::new(),
            None => return received,
        };
        drop(sessions);
        match head.body.map(|kind| message::payload(kind, if head.split { &parts } else { body })).transpose() {
            Ok(body) => received.message = Some((head.message, body)),
            Err(error) => {
                tracing::warn!(node, %error, "a message about rooms from another node has a malformed body");
                received.ended.extend(received.session.inspect(|id| drop(lock(&self.sessions).remove(id))));
            }
        }
        received
    }
}

impl Session {
    /// Returns whether the message is the next one. `None` if the session must end.
    fn accept(&mut self, head: &Head<Message<'_>>, number: u64, body: &[u8]) -> Option<bool> {
        self.heard_at = Instant::now();
        match head.message {
            Message::Reset => return None,
            _ if number <= self.received => return Some(false),
            Message::Heartbeat if planted!(IgnoresHeartbeatNumber) => return Some(false),
            Message::Heartbeat => return None,
            _ if number > self.received + 1 && !planted!(IgnoresHole) => return None,
            _ => self.received = number,
        }
        if head.split || head.message == Message::Part {
            self.parts.extend_from_slice(body);
        }
        (self.parts.len() <= MAX_BODY_BYTES).then_some(true)
    }
}

fn head<'a>(to: Vec<(SessionId, u64)>, message: &'a Message<'a>) -> Head<&'a Message<'a>> {
    Head { to, all: false, split: false, body: None, message }
}
