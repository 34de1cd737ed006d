//! This node as a guest of others: the requests that wait for an answer, and the members here of rooms elsewhere.
//!
//! A broadcast reaches all channels of its topic on this node. So members of one topic all have the same generation from
//! the same session, and they are ended before a broadcast of any other is delivered.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use wingbeat_channels::hooks::{self, Follower};
use wingbeat_channels::{EndpointHandle, Outcome, Payload, Topic};

use super::message::{self, BodyKind, Message};
use super::snapshots::{PART_BYTES, WINDOW_BYTES};
use super::wire::{SessionId, Wire};
use crate::lock;
use crate::member::Member;
use crate::request::Answer;

/// How often a join that waits checks whether the owner is silent.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The guest side of all sessions.
pub(crate) struct Guest {
    wire: Arc<Wire>,
    endpoint: EndpointHandle,
    /// Locked before the wire and the directory of rooms, never after them.
    state: Mutex<State>,
    /// The bytes of snapshots that may still be asked for.
    window: Semaphore,
}

#[derive(Default)]
struct State {
    requests: HashMap<u64, Waiting>,
    mirrors: HashMap<Topic, Mirror>,
}

/// A request without an answer.
struct Waiting {
    session: SessionId,
    sender: oneshot::Sender<Answer>,
    /// Set for a join.
    joiner: Option<(Topic, Follower)>,
}

/// The members on this node of a room on another.
pub(crate) struct Mirror {
    session: SessionId,
    generation: u64,
    members: HashMap<u64, Follower>,
}

/// Forgets a request when its caller is gone.
struct Asked<'a>(&'a Guest, u64);

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).requests.remove(&self.1);
    }
}

/// Requests of this node.
impl Guest {
    pub(super) fn new(wire: Arc<Wire>, endpoint: EndpointHandle) -> Self {
        Self { wire, endpoint, state: Mutex::default(), window: Semaphore::new(WINDOW_BYTES) }
    }

    /// The node that has the room of `topic`, if it has members here.
    pub(crate) fn owner(&self, topic: &str) -> Option<Arc<str>> {
        self.wire.node(lock(&self.state).mirrors.get(topic)?.session)
    }

    /// A join may be repeated, so it misses whenever the owner does not answer. Call [`leave`](Self::leave) in any case.
    pub(crate) async fn join(&self, session: SessionId, topic: &Topic, member: &Member, follower: Follower) -> Answer {
        let (id, socket_id) = (member.id, member.socket_id().map(Into::into));
        let join = Message::Join { id, topic: topic.as_str().into(), socket_id };
        match self.request((session, id), (&join, Some(&member.meta)), Some((topic.clone(), follower))).await {
            Answer::Entered(bytes) => self.fetch(session, id, bytes).await.map_or(Answer::MISS, Answer::Outcome),
            answer => answer,
        }
    }

    /// Fetches a snapshot. Meanwhile the member's follower keeps the broadcasts that come after it.
    async fn fetch(&self, session: SessionId, member: u64, bytes: usize) -> Option<Outcome> {
        // For the whole snapshot: if all joins of a crowd took turns, none would end in time.
        let _window = self.window.acquire_many(bytes.min(PART_BYTES) as u32).await.ok()?;
        let mut snapshot = Vec::new();
        while snapshot.len() < bytes {
            let answer = self.request((session, member), (&Message::Fetch { member }, None), None).await;
            let Answer::Outcome(Outcome::Reply(part)) = answer else { return None };
            snapshot.extend_from_slice(hooks::into_parts(part).1?.as_binary()?);
        }
        message::payload(BodyKind::Json, &snapshot).ok().map(Outcome::ok)
    }

    /// Sends a request of a join, and waits for its answer until the owner is silent.
    async fn request(
        &self,
        (session, id): (SessionId, u64),
        (message, body): (&Message<'_>, Option<&Payload>),
        joiner: Option<(Topic, Follower)>,
    ) -> Answer {
        let (_asked, mut answer) = self.ask((session, id), joiner);
        if !self.wire.send(session, message, body) {
            return Answer::MISS;
        }
        while !self.wire.is_silent(session) {
            if let Ok(answer) = timeout(CHECK_INTERVAL, &mut answer).await {
                return answer.unwrap_or(Answer::MISS);
            }
        }
        Answer::MISS
    }

    /// `None` if the session has ended, so that the call may have run.
    pub(crate) async fn call(
        &self,
        (session, id): (SessionId, u64),
        topic: &str,
        member: Option<u64>,
        call: &Payload,
    ) -> Option<Answer> {
        let (_asked, answer) = self.ask((session, id), None);
        let is_sent = self.wire.send(session, &Message::Call { id, topic: topic.into(), member }, Some(call));
        if is_sent { answer.await.ok() } else { Some(Answer::MISS) }
    }

    fn ask(
        &self,
        (session, id): (SessionId, u64),
        joiner: Option<(Topic, Follower)>,
    ) -> (Asked<'_>, oneshot::Receiver<Answer>) {
        let (sender, answer) = oneshot::channel();
        lock(&self.state).requests.insert(id, Waiting { session, sender, joiner });
        (Asked(self, id), answer)
    }

    pub(crate) fn leave(&self, session: SessionId, topic: &str, member: u64) {
        let mut state = lock(&self.state);
        state.requests.remove(&member);
        if let Some(mirror) = state.mirrors.get_mut(topic)
            && mirror.members.remove(&member).is_some()
            && mirror.members.is_empty()
        {
            state.mirrors.remove(topic);
        }
        self.wire.send(session, &Message::Leave { member }, None);
    }

    /// Ends the members of `topic`, if `is_due` says so.
    pub(crate) fn end_mirror(&self, topic: &str, is_due: impl Fn(&Mirror) -> bool) {
        lock(&self.state).end_mirror(topic, is_due);
    }

    /// Ends the members and the requests of a session.
    pub(crate) fn end_session(&self, session: SessionId) {
        let mut state = lock(&self.state);
        state.requests.retain(|_, waiting| waiting.session != session);
        state.mirrors.extract_if(|_, mirror| mirror.session == session).for_each(|(_, mirror)| mirror.fail());
    }
}

/// Messages of owners.
impl Guest {
    /// `is_owned` gets a topic and a generation of another node, and returns whether this node has that room.
    pub(crate) fn handle_message(
        &self,
        message: Message<'_>,
        session: Option<SessionId>,
        body: Option<Payload>,
        is_owned: impl Fn(&str, u64) -> bool,
    ) {
        let mut state = lock(&self.state);
        match (message, session, body) {
            (Message::Broadcast { topic, generation, event, except }, session, Some(payload)) => {
                if let Ok(payload) = hooks::check(&event, payload)
                    && !is_owned(&topic, generation)
                    && state.admit(&topic, session, generation)
                {
                    self.deliver(&mut state, &Topic::from(&*topic), (&event, payload), except);
                }
            }
            (Message::Entered { id, generation, bytes }, Some(session), snapshot) => {
                let answer =
                    snapshot.map(|snapshot| Answer::Outcome(Outcome::ok(snapshot))).or(bytes.map(Answer::Entered));
                // If the sender is dropped, the join misses.
                if let Some(Waiting { sender, joiner: Some((topic, follower)), .. }) = state.requests.remove(&id)
                    && let Some(answer) = answer
                    && !is_owned(&topic, generation)
                    && state.admit(&topic, Some(session), generation)
                    && follower.begin()
                {
                    let _ = sender.send(answer);
                    let mirror =
                        state.mirrors.entry(topic).or_insert(Mirror { session, generation, members: HashMap::new() });
                    mirror.members.insert(id, follower);
                }
            }
            (Message::Answer { id, status, stop }, Some(_), body) => {
                state.answer(id, Answer::Outcome(message::outcome(status, stop, body)));
            }
            (Message::Miss { id }, Some(_), _) => state.answer(id, Answer::MISS),
            (Message::Push { topic, member, event }, Some(_), Some(payload)) => {
                let follower = state.mirrors.get(&*topic).and_then(|mirror| mirror.members.get(&member));
                if let Some((follower, payload)) = follower.zip(hooks::check(&event, payload).ok()) {
                    follower.push(&event, payload);
                }
            }
            (Message::Ended { topic, generation }, Some(_), _) => {
                state.end_mirror(&topic, |mirror| mirror.generation == generation);
            }
            _ => {}
        }
    }

    fn deliver(&self, state: &mut State, topic: &Topic, message: (&str, Payload), except: Option<u64>) {
        let except = except.and_then(|id| state.mirrors.get(topic)?.members.get(&id));
        if !hooks::deliver(&self.endpoint, topic, message, except) {
            state.end_mirror(topic, |_| true);
        }
    }
}

impl State {
    /// Returns whether a broadcast or a snapshot may be delivered. If it does not follow what the members here have, it
    /// is outdated, or they are.
    fn admit(&mut self, topic: &str, session: Option<SessionId>, generation: u64) -> bool {
        if self.mirrors.get(topic).is_some_and(|mirror| generation < mirror.generation) {
            return false;
        }
        self.end_mirror(topic, |mirror| (Some(mirror.session), mirror.generation) != (session, generation));
        true
    }

    fn end_mirror(&mut self, topic: &str, is_due: impl Fn(&Mirror) -> bool) {
        if self.mirrors.get(topic).is_some_and(is_due)
            && let Some(mirror) = self.mirrors.remove(topic)
        {
            mirror.fail();
        }
    }

    fn answer(&mut self, id: u64, answer: Answer) {
        if let Some(waiting) = self.requests.remove(&id) {
            let _ = waiting.sender.send(answer);
        }
    }
}

impl Mirror {
    fn fail(self) {
        self.members.values().for_each(Follower::fail);
    }
}
