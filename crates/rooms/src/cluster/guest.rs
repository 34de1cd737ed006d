//! This node as a guest of others: the requests that wait for an answer, and the members here of rooms elsewhere.
//!
//! A broadcast reaches all channels of its topic on this node. So members of one topic all have the same generation from
//! the same session, and they are ended before a broadcast of any other is delivered.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use wingbeat_channels::hooks::{self, Recipient};
use wingbeat_channels::{EndpointHandle, Outcome, Payload, Topic};

use super::kicks::FailedMembers;
use super::message::{self, BodyKind, Dismissal, Message};
use super::snapshots::PART_BYTES;
use super::turns::Lane;
use super::wire::{SessionId, Wire};
use crate::Map;
use crate::member::Member;
use crate::request::{Answer, Origin};

/// How often a join that waits checks whether the owner is silent.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The guest side of all sessions.
pub(crate) struct Guest {
    wire: Arc<Wire>,
    endpoint: EndpointHandle,
    /// Locked before the wire and the directory of rooms, never after them.
    state: Mutex<State>,
    /// The bytes of snapshots that may still be asked for in sessions without a window.
    window: Semaphore,
}

#[derive(Default)]
struct State {
    requests: Map<u64, Waiting>,
    mirrors: Map<Topic, Mirror>,
    failed: FailedMembers,
}

/// A request without an answer.
struct Waiting {
    session: SessionId,
    sender: oneshot::Sender<Answer>,
    /// Set for a join.
    joiner: Option<(Topic, Recipient)>,
}

/// The members on this node of a room on another.
pub(crate) struct Mirror {
    session: SessionId,
    generation: u64,
    members: Map<u64, Recipient>,
}

/// Forgets a request when its caller is gone. A call that has not left this node by then never does.
struct Asked<'a> {
    guest: &'a Guest,
    id: u64,
    /// For a call: its topic, and the member that has made it.
    call: Option<(&'a str, Option<u64>)>,
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        let mut state = self.guest.state.lock();
        if let Some((waiting, (topic, member))) = state.requests.remove(&self.id).zip(self.call)
            && self.guest.wire.cancel_call(waiting.session, Lane::of(topic), self.id)
            && let Some(recipient) = member.and_then(|member| state.member(topic, member))
        {
            recipient.fail();
        }
    }
}

/// Requests of this node.
impl Guest {
    pub(super) fn new(wire: Arc<Wire>, endpoint: EndpointHandle) -> Self {
        Self { wire, endpoint, state: Mutex::default(), window: Semaphore::new(2 * PART_BYTES) }
    }

    /// The node that has the room of `topic`, if it has members here.
    pub(crate) fn owner(&self, topic: &str) -> Option<Arc<str>> {
        self.wire.node(self.state.lock().mirrors.get(topic)?.session)
    }

    /// A join may be repeated, so it misses whenever the owner does not answer. Call [`leave`](Self::leave) in any case.
    pub(crate) async fn join(
        &self,
        session: SessionId,
        topic: &Topic,
        member: &Member,
        recipient: Recipient,
    ) -> Answer {
        let (id, socket_id) = (member.id, member.socket_id().map(Into::into));
        let join = Message::Join { id, topic: topic.as_str().into(), socket_id };
        let (lane, joiner) = (Lane::of(topic), Some((topic.clone(), recipient)));
        match self.request(session, id, joiner, || self.wire.send(session, lane, &join, Some(&member.meta))).await {
            Answer::Entered(kind, bytes) => {
                let snapshot = self.fetch(session, lane, id, bytes).await;
                let snapshot = snapshot.and_then(|snapshot| message::payload(kind, &snapshot).ok());
                snapshot.map_or(Answer::MISS, |snapshot| Answer::Outcome(Outcome::ok(snapshot)))
            }
            answer => answer,
        }
    }

    /// Fetches a snapshot. Meanwhile the member's recipient keeps the broadcasts that come after it.
    async fn fetch(&self, session: SessionId, lane: Lane, member: u64, bytes: usize) -> Option<Vec<u8>> {
        // For the whole snapshot: if all joins of a crowd took turns, none would end in time.
        let share = if self.wire.is_paced(session) { 0 } else { bytes.min(PART_BYTES) };
        let _window = self.window.acquire_many(share as u32).await.ok()?;
        let mut snapshot = Vec::new();
        // Even an empty snapshot is fetched, because the answer may have to wait for a save.
        loop {
            let answer = self
                .request(session, member, None, || self.wire.send(session, lane, &Message::Fetch { member }, None))
                .await;
            let Answer::Outcome(Outcome::Reply(part)) = answer else { return None };
            snapshot.extend_from_slice(hooks::into_parts(part).1?.as_binary()?);
            if snapshot.len() >= bytes {
                return Some(snapshot);
            }
        }
    }

    /// Sends a request of a join, and waits for its answer until the owner is silent.
    async fn request(
        &self,
        session: SessionId,
        id: u64,
        joiner: Option<(Topic, Recipient)>,
        send: impl FnOnce() -> bool,
    ) -> Answer {
        let (_asked, mut answer) = self.ask(session, id, joiner);
        if !send() {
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
        session: SessionId,
        id: u64,
        topic: &str,
        origin: Origin,
        call: &Payload,
    ) -> Option<Answer> {
        let (member, if_loaded) = (origin.member(), origin == Origin::RouteIfLoaded);
        let (mut asked, answer) = self.ask(session, id, None);
        asked.call = Some((topic, member));
        let is_sent = self.wire.send(
            session,
            Lane::of(topic),
            &Message::Call { id, topic: topic.into(), member, if_loaded },
            Some(call),
        );
        if is_sent { answer.await.ok() } else { Some(Answer::MISS) }
    }

    fn ask(
        &self,
        session: SessionId,
        id: u64,
        joiner: Option<(Topic, Recipient)>,
    ) -> (Asked<'_>, oneshot::Receiver<Answer>) {
        let (sender, answer) = oneshot::channel();
        self.state.lock().requests.insert(id, Waiting { session, sender, joiner });
        (Asked { guest: self, id, call: None }, answer)
    }

    pub(crate) fn leave(&self, session: SessionId, topic: &str, member: u64) {
        let mut state = self.state.lock();
        state.requests.remove(&member);
        if let Some(recipient) = state.remove_member(topic, member).filter(Recipient::has_ended) {
            state.failed.add(topic, member, recipient);
        }
        self.wire.send(session, Lane::of(topic), &Message::Leave { member }, None);
    }

    /// Ends the members of `topic`, if `is_due` says so.
    pub(crate) fn end_mirror(&self, topic: &str, is_due: impl Fn(&Mirror) -> bool) {
        self.state.lock().end_mirror(topic, is_due);
    }

    /// Ends the members and the requests of a session.
    pub(crate) fn end_session(&self, session: SessionId) {
        let State { requests, mirrors, failed } = &mut *self.state.lock();
        requests.retain(|_, waiting| waiting.session != session);
        for (topic, mirror) in mirrors.extract_if(|_, mirror| mirror.session == session) {
            mirror.fail(&topic, failed);
        }
    }

    pub(crate) fn forget_old_failures(&self) {
        self.state.lock().failed.forget_old();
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
        let mut state = self.state.lock();
        match (message, session, body) {
            (Message::Broadcast { topic, generation, event, except }, session, Some(payload)) => {
                if let Ok(payload) = hooks::check(&event, payload)
                    && !is_owned(&topic, generation)
                    && state.admit(&topic, session, generation)
                {
                    self.deliver(&mut state, &Topic::from(&*topic), &event, payload, except);
                }
            }
            (Message::Entered { id, generation, bytes, binary }, Some(session), snapshot) => {
                let kind = if binary { BodyKind::Binary } else { BodyKind::Json };
                let to_fetch = bytes.map(|bytes| Answer::Entered(kind, bytes));
                let answer = snapshot.map(|snapshot| Answer::Outcome(Outcome::ok(snapshot))).or(to_fetch);
                // If the sender is dropped, the join misses.
                if let Some(Waiting { sender, joiner: Some((topic, recipient)), .. }) = state.requests.remove(&id)
                    && let Some(answer) = answer
                    && !is_owned(&topic, generation)
                    && state.admit(&topic, Some(session), generation)
                    && recipient.begin()
                {
                    let _ = sender.send(answer);
                    let mirror =
                        state.mirrors.entry(topic).or_insert(Mirror { session, generation, members: Map::default() });
                    mirror.members.insert(id, recipient);
                }
            }
            (Message::Answer { id, status, stop }, Some(_), body) => {
                state.answer(id, Answer::Outcome(message::outcome(status, stop, body)));
            }
            (Message::Miss { id }, Some(_), _) => state.answer(id, Answer::MISS),
            (Message::Push { topic, member, event }, Some(_), Some(payload)) => {
                if let Some((recipient, payload)) = state.member(&topic, member).zip(hooks::check(&event, payload).ok())
                {
                    recipient.push(&event, payload);
                }
            }
            (Message::Ended { topic, generation, member, stop }, Some(_), _) => {
                state.end_members(&topic, generation, member, stop);
            }
            _ => {}
        }
    }

    /// Handles a kick that the owner repeats after the end of its session.
    pub(crate) fn handle_late_kick(&self, member: u64) {
        if let Some(recipient) = self.state.lock().failed.take(member) {
            Dismissal::apply(Some(Dismissal::Kicked), &recipient);
        }
    }

    fn deliver(&self, state: &mut State, topic: &Topic, event: &str, payload: Payload, except: Option<u64>) {
        let except = except.and_then(|id| state.member(topic, id));
        if !hooks::deliver(&self.endpoint, topic, event, payload, except) {
            state.end_mirror(topic, |_| true);
        }
    }
}

impl State {
    fn member(&self, topic: &str, id: u64) -> Option<&Recipient> {
        self.mirrors.get(topic)?.members.get(&id)
    }

    fn remove_member(&mut self, topic: &str, id: u64) -> Option<Recipient> {
        let members = &mut self.mirrors.get_mut(topic)?.members;
        let recipient = members.remove(&id)?;
        if members.is_empty() {
            self.mirrors.remove(topic);
        }
        Some(recipient)
    }

    /// Returns whether a broadcast or a snapshot may be delivered. If it does not follow what the members here have, it
    /// is outdated, or they are.
    fn admit(&mut self, topic: &str, session: Option<SessionId>, generation: u64) -> bool {
        // A broadcast without a session is for other subscribers. It may come after the snapshot that has its change.
        let is_outdated = |it: &Mirror| generation < it.generation || generation == it.generation && session.is_none();
        if self.mirrors.get(topic).is_some_and(is_outdated) {
            return false;
        }
        self.end_mirror(topic, |mirror| (Some(mirror.session), mirror.generation) != (session, generation));
        true
    }

    fn end_mirror(&mut self, topic: &str, is_due: impl Fn(&Mirror) -> bool) {
        if self.mirrors.get(topic).is_some_and(is_due)
            && let Some(mirror) = self.mirrors.remove(topic)
        {
            mirror.fail(topic, &mut self.failed);
        }
    }

    /// Ends all members of this generation, or only `member`.
    fn end_members(&mut self, topic: &str, generation: u64, member: Option<u64>, stop: Option<Dismissal>) {
        if let Some(id) = member {
            let recipient = self.remove_member(topic, id).or_else(|| self.failed.take(id));
            return recipient.iter().for_each(|recipient| Dismissal::apply(stop, recipient));
        }
        let Some(mirror) = self.mirrors.get_mut(topic).filter(|mirror| mirror.generation == generation) else { return };
        if stop.is_some() {
            mirror.members.drain().for_each(|(_, recipient)| Dismissal::apply(stop, &recipient));
        }
        self.end_mirror(topic, |_| true);
    }

    fn answer(&mut self, id: u64, answer: Answer) {
        if let Some(waiting) = self.requests.remove(&id) {
            let _ = waiting.sender.send(answer);
        }
    }
}

impl Mirror {
    fn fail(self, topic: &str, failed: &mut FailedMembers) {
        for (member, recipient) in self.members {
            recipient.fail();
            failed.add(topic, member, recipient);
        }
    }
}
