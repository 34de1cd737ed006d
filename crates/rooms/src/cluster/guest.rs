//! This node as a guest: its requests that wait for an owner's answer, and its members of rooms on other nodes.
//!
//! Each room runs on one node, its *owner*. The other nodes are its *guests*, and talk to the owner in a *session*,
//! which detects every lost message. A guest makes these requests:
//!
//! | request | the owner's answer                                                                     |
//! |---------|----------------------------------------------------------------------------------------|
//! | `Join`  | `Entered`, with the room's snapshot (its state for the new member) or its size         |
//! | `Fetch` | `Answer`, with the snapshot, if `Entered` did not hold it                              |
//! | `Call`  | `Answer`, with the room's reply                                                        |
//! | `Leave` | none                                                                                   |
//!
//! The owner can also answer `Miss`: it has not handled the request. Unasked, it sends `Broadcast`, `Push` and `Ended`.
//!
//! The local members of one such room are its *mirror* (`GuestMembers`). The *generation* of a room grows with each
//! load of the room.
//!
//! A broadcast reaches all channels of its topic on this node. So all local members of a topic must have joined the
//! same generation of the room, through the same session. Before this node delivers a broadcast of a newer generation
//! or of another session, it ends the channels of these members.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;
use wingbeat_channels::hooks::{self, Recipient};
use wingbeat_channels::{EndpointHandle, Outcome, Payload, Topic};

use super::fair_queue::SendLane;
use super::kicks::FailedMembers;
use super::message::{self, BodyKind, Dismissal, WireMessage};
use super::wire::{SessionId, Wire};
use crate::Map;
use crate::member::Member;
use crate::refused::warn_of_dropped_request;
use crate::request::{CallOrigin, RoomAnswer};

/// How often a waiting join checks whether the owner has stopped answering.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// This node's state as a guest, for all its sessions with the owners of rooms.
pub(crate) struct Guest {
    wire: Arc<Wire>,
    endpoint: EndpointHandle,
    /// To avoid a deadlock, lock this mutex before those of `Wire` and `NodeRooms::rooms`, never while holding one of
    /// them.
    state: Mutex<GuestState>,
}

struct GuestState {
    /// The unanswered requests by their id. A `Join` or a `Fetch` has the id of its member.
    requests: Map<u64, SentRequest>,
    mirrors: Map<Topic, GuestMembers>,
    /// The members whose channels have recently failed. They are kept because a kick for them may still arrive.
    failed: FailedMembers,
}

/// A request that waits for the owner's answer.
struct SentRequest {
    session: SessionId,
    sender: oneshot::Sender<OwnerAnswer>,
    /// For a join: its topic, and the handle that delivers messages to its client.
    joiner: Option<(Topic, Recipient)>,
}

/// An answer of a room on another node.
pub(crate) struct OwnerAnswer {
    pub(crate) answer: RoomAnswer,
    /// The size of the reply to a call, and of the broadcasts and pushes that the call has made.
    pub(crate) bytes: usize,
}

/// The local members of one room that runs on another node.
pub(crate) struct GuestMembers {
    session: SessionId,
    generation: u64,
    members: Map<u64, Recipient>,
}

/// A guard that [forgets](Guest::forget_request) a request when its caller stops waiting.
struct SentRequestGuard<'a> {
    guest: &'a Guest,
    id: u64,
    /// For a call: its topic, and the member that has made it.
    call: Option<(&'a str, Option<u64>)>,
}

impl Drop for SentRequestGuard<'_> {
    fn drop(&mut self) {
        self.guest.forget_request(self.id, self.call);
    }
}

/// The methods that send joins, calls and leaves to the owners of rooms, and that end the channels of local members.
impl Guest {
    pub(super) fn new(wire: Arc<Wire>, endpoint: EndpointHandle) -> Self {
        let failed = FailedMembers::new(hooks::memory(&endpoint));
        let state = Mutex::new(GuestState { requests: Map::default(), mirrors: Map::default(), failed });
        Self { wire, endpoint, state }
    }

    /// The name of the node that owns the room of `topic`. `None` unless the room has members on this node.
    pub(crate) fn owner(&self, topic: &str) -> Option<Arc<str>> {
        self.wire.node(self.state.lock().mirrors.get(topic)?.session)
    }

    /// Joins a room on another node. If the owner does not answer, this returns `RoomAnswer::Miss`, because it is safe
    /// to repeat a join. Call [`leave`](Self::leave) later, whatever the result.
    pub(crate) async fn join(
        &self,
        session: SessionId,
        topic: &Topic,
        member: &Member,
        recipient: Recipient,
    ) -> RoomAnswer {
        let id = member.id;
        let socket_id = member.socket_id().map(Into::into);
        let join = WireMessage::Join { id, topic: topic.as_str().into(), socket_id };
        let lane = SendLane::of(topic);
        let joiner = Some((topic.clone(), recipient));
        match self.request(session, id, joiner, || self.wire.send(session, lane, &join, Some(&member.meta))).await {
            RoomAnswer::Entered(kind, bytes) => {
                let snapshot = self.fetch(session, lane, id, kind, bytes).await;
                snapshot.map_or(RoomAnswer::MISS, |snapshot| RoomAnswer::Outcome(Outcome::ok(snapshot)))
            }
            answer => answer,
        }
    }

    /// Fetches a snapshot from the owner. Meanwhile the member's `Recipient` buffers the broadcasts that follow the
    /// snapshot.
    async fn fetch(
        &self,
        session: SessionId,
        lane: SendLane,
        member: u64,
        kind: BodyKind,
        bytes: usize,
    ) -> Option<Payload> {
        // Even an empty snapshot is fetched, because the answer may have to wait for a save.
        let send = || self.wire.send(session, lane, &WireMessage::Fetch { member }, None);
        let RoomAnswer::Outcome(Outcome::Reply(reply)) = self.request(session, member, None, send).await else {
            return None;
        };
        let (_, body) = hooks::into_parts(reply);
        // The body is shorter if the owner has cancelled its answer.
        let snapshot = body.as_ref()?.as_binary().filter(|snapshot| snapshot.len() == bytes)?;
        message::payload(kind, snapshot).ok()
    }

    /// Sends a `Join` or a `Fetch`, and waits for the answer. Returns `RoomAnswer::Miss` if the owner stops answering.
    async fn request(
        &self,
        session: SessionId,
        id: u64,
        joiner: Option<(Topic, Recipient)>,
        send: impl FnOnce() -> bool,
    ) -> RoomAnswer {
        let mut answer = self.add_request(session, id, joiner);
        let _forget_on_drop = SentRequestGuard { guest: self, id, call: None };
        if !send() {
            return RoomAnswer::MISS;
        }
        while !self.wire.is_silent(session) {
            if let Ok(answer) = timeout(CHECK_INTERVAL, &mut answer).await {
                return answer.map_or(RoomAnswer::MISS, |received| received.answer);
            }
        }
        RoomAnswer::MISS
    }

    /// Sends the call of a route to the owner, and waits for the answer. Returns `None` if the session ends first; the
    /// call may then have run.
    pub(crate) async fn call(
        &self,
        session: SessionId,
        id: u64,
        topic: &str,
        origin: CallOrigin,
        call: &Payload,
    ) -> Option<RoomAnswer> {
        let if_loaded = origin == CallOrigin::RouteIfLoaded;
        let message = WireMessage::Call { id, topic: topic.into(), member: None, if_loaded, in_line: false };
        let Some(answer) = self.send_call(session, id, SendLane::of(topic), &message, call) else {
            return Some(RoomAnswer::MISS);
        };
        let _forget_on_drop = SentRequestGuard { guest: self, id, call: Some((topic, None)) };
        Some(answer.await.ok()?.answer)
    }

    /// Sends the call `id`, and returns the receiver of its answer; `None` if the call will certainly not arrive. The
    /// caller must [forget](Self::forget_request) the call when it stops waiting.
    pub(crate) fn send_call(
        &self,
        session: SessionId,
        id: u64,
        lane: SendLane,
        message: &WireMessage<'_>,
        call: &Payload,
    ) -> Option<oneshot::Receiver<OwnerAnswer>> {
        let answer = self.add_request(session, id, None);
        if !self.wire.send(session, lane, message, Some(call)) {
            self.forget_request(id, None);
            return None;
        }
        Some(answer)
    }

    /// Stops waiting for the answer to a request. For a call, `call` is its topic and the member that has made it. A
    /// call that this node has not begun to send is cancelled.
    pub(crate) fn forget_request(&self, id: u64, call: Option<(&str, Option<u64>)>) {
        let mut state = self.state.lock();
        let waiting = state.requests.remove(&id);
        if let Some(waiting) = &waiting
            && let Some((topic, member)) = call
            && self.wire.cancel_call(waiting.session, SendLane::of(topic), id)
            && let Some(recipient) = member.and_then(|member| state.member(topic, member))
        {
            let _client = recipient.name_in_log();
            warn_of_dropped_request(topic, "it was not sent to the room's node in time");
            recipient.fail();
        }
    }

    fn add_request(
        &self,
        session: SessionId,
        id: u64,
        joiner: Option<(Topic, Recipient)>,
    ) -> oneshot::Receiver<OwnerAnswer> {
        let (sender, answer) = oneshot::channel();
        self.state.lock().requests.insert(id, SentRequest { session, sender, joiner });
        answer
    }

    /// Removes `member` from the mirror, forgets its unanswered join, and tells the owner that it has left.
    pub(crate) fn leave(&self, session: SessionId, topic: &str, member: u64) {
        let mut state = self.state.lock();
        state.requests.remove(&member);
        if let Some(recipient) = state.remove_member(topic, member).filter(Recipient::has_ended) {
            state.failed.add(topic, member, recipient);
        }
        self.wire.send(session, SendLane::of(topic), &WireMessage::Leave { member }, None);
    }

    /// Ends the channels of this node's members of `topic` with `phx_error`, if `should_end` returns `true`.
    pub(crate) fn end_mirror(&self, topic: &str, should_end: impl Fn(&GuestMembers) -> bool) {
        self.state.lock().end_mirror(topic, should_end);
    }

    /// Handles the end of a session: drops its waiting requests, and ends the channels of its members with `phx_error`.
    pub(crate) fn end_session(&self, session: SessionId) {
        let GuestState { requests, mirrors, failed } = &mut *self.state.lock();
        requests.retain(|_, waiting| waiting.session != session);
        for (topic, mirror) in mirrors.extract_if(|_, mirror| mirror.session == session) {
            mirror.fail(&topic, failed);
        }
    }

    pub(crate) fn forget_old_failures(&self) {
        self.state.lock().failed.forget_old();
    }
}

/// The methods that handle messages from the owners of rooms.
impl Guest {
    /// Handles a message from the owner of a room. `is_owned` gets the message's topic and generation, and returns
    /// whether this node owns that room itself. If so, a broadcast or a snapshot is dropped.
    pub(crate) fn handle_message(
        &self,
        message: WireMessage<'_>,
        session: Option<SessionId>,
        body: Option<Payload>,
        is_owned: impl Fn(&str, u64) -> bool,
    ) {
        let mut state = self.state.lock();
        match (message, session, body) {
            (WireMessage::Broadcast { topic, generation, event, except }, session, Some(payload)) => {
                if let Ok(payload) = hooks::check(&event, payload)
                    && !is_owned(&topic, generation)
                    && state.admit(&topic, session, generation)
                {
                    self.deliver(&mut state, &Topic::from(&*topic), &event, payload, except);
                }
            }
            (WireMessage::Entered { id, generation, bytes, binary }, Some(session), snapshot) => {
                let answer = join_answer(snapshot, bytes, binary);
                // If one of these conditions fails, `sender` is dropped. The join then gets `RoomAnswer::Miss`, and is
                // tried again.
                if let Some(SentRequest { sender, joiner: Some((topic, recipient)), .. }) = state.requests.remove(&id)
                    && let Some(answer) = answer
                    && !is_owned(&topic, generation)
                    && state.admit(&topic, Some(session), generation)
                    && recipient.begin()
                {
                    let _ = sender.send(OwnerAnswer { answer, bytes: 0 });
                    state.add_member(topic, session, generation, id, recipient);
                }
            }
            (WireMessage::Answer { id, status, stop, sent_bytes }, Some(_), body) => {
                let bytes = sent_bytes.saturating_add(message::body(body.as_ref()).1.len());
                state.answer(id, RoomAnswer::Outcome(message::outcome(status, stop, body)), bytes);
            }
            (WireMessage::Miss { id }, Some(_), _) => state.answer(id, RoomAnswer::MISS, 0),
            (WireMessage::Push { topic, member, event }, Some(_), Some(payload)) => {
                if let Ok(payload) = hooks::check(&event, payload)
                    && let Some(recipient) = state.member(&topic, member)
                {
                    recipient.push(&event, payload);
                }
            }
            (WireMessage::Ended { topic, generation, member, stop }, Some(_), _) => match member {
                Some(id) => state.end_member(&topic, id, stop),
                None => state.end_all_members(&topic, generation, stop),
            },
            _ => {}
        }
    }

    /// Handles a kick that the room's owner has sent again, because the session between the two nodes ended before the
    /// kick was known to have arrived.
    pub(crate) fn handle_late_kick(&self, member: u64) {
        if let Some(recipient) = self.state.lock().failed.take(member) {
            Dismissal::apply(Some(Dismissal::Kicked), &recipient);
        }
    }

    /// Delivers a broadcast to the local members, apart from `except`. If that fails, they have missed a change of the
    /// room, so this ends their channels.
    fn deliver(&self, state: &mut GuestState, topic: &Topic, event: &str, payload: Payload, except: Option<u64>) {
        let except = except.and_then(|id| state.member(topic, id));
        if !hooks::broadcast_change(&self.endpoint, topic, event, payload, except) {
            state.end_mirror(topic, |_| true);
        }
    }
}

/// The answer to a join that the owner has admitted. `Entered` holds either the snapshot, or the size and the kind of
/// a snapshot that the join has to fetch. Returns `None` if it holds neither.
fn join_answer(snapshot: Option<Payload>, bytes_to_fetch: Option<usize>, is_binary: bool) -> Option<RoomAnswer> {
    if let Some(snapshot) = snapshot {
        return Some(RoomAnswer::Outcome(Outcome::ok(snapshot)));
    }
    let kind = if is_binary { BodyKind::Binary } else { BodyKind::Json };
    Some(RoomAnswer::Entered(kind, bytes_to_fetch?))
}

impl GuestState {
    fn member(&self, topic: &str, id: u64) -> Option<&Recipient> {
        self.mirrors.get(topic)?.members.get(&id)
    }

    fn add_member(&mut self, topic: Topic, session: SessionId, generation: u64, id: u64, recipient: Recipient) {
        let mirror = self.mirrors.entry(topic).or_insert(GuestMembers { session, generation, members: Map::default() });
        mirror.members.insert(id, recipient);
    }

    fn remove_member(&mut self, topic: &str, id: u64) -> Option<Recipient> {
        let members = &mut self.mirrors.get_mut(topic)?.members;
        let recipient = members.remove(&id)?;
        if members.is_empty() {
            self.mirrors.remove(topic);
        }
        Some(recipient)
    }

    /// Returns whether a broadcast or a snapshot may be delivered: `false` if it is older than the state of the local
    /// members. If it is from a newer generation or another session, the members are outdated, and this ends their
    /// channels first.
    fn admit(&mut self, topic: &str, session: Option<SessionId>, generation: u64) -> bool {
        // A broadcast without a session was sent while the room had no members on this node. It can arrive after a
        // snapshot that already contains its change.
        let is_outdated = |mirror: &GuestMembers| {
            generation < mirror.generation || (generation == mirror.generation && session.is_none())
        };
        if self.mirrors.get(topic).is_some_and(is_outdated) {
            return false;
        }
        self.end_mirror(topic, |mirror| Some(mirror.session) != session || mirror.generation != generation);
        true
    }

    fn end_mirror(&mut self, topic: &str, should_end: impl Fn(&GuestMembers) -> bool) {
        if self.mirrors.get(topic).is_some_and(should_end)
            && let Some(mirror) = self.mirrors.remove(topic)
        {
            mirror.fail(topic, &mut self.failed);
        }
    }

    /// Ends the channel of one member. If the channel has already failed, `stop` still reaches its client.
    fn end_member(&mut self, topic: &str, id: u64, stop: Option<Dismissal>) {
        let recipient = self.remove_member(topic, id).or_else(|| self.failed.take(id));
        if let Some(recipient) = &recipient {
            Dismissal::apply(stop, recipient);
        }
    }

    /// Ends the channels of all local members of this generation. Without `stop`, their clients join again.
    fn end_all_members(&mut self, topic: &str, generation: u64, stop: Option<Dismissal>) {
        let Some(mirror) = self.mirrors.get_mut(topic).filter(|mirror| mirror.generation == generation) else { return };
        if stop.is_some() {
            for (_, recipient) in mirror.members.drain() {
                Dismissal::apply(stop, &recipient);
            }
        }
        self.end_mirror(topic, |_| true);
    }

    fn answer(&mut self, id: u64, answer: RoomAnswer, bytes: usize) {
        if let Some(waiting) = self.requests.remove(&id) {
            let _ = waiting.sender.send(OwnerAnswer { answer, bytes });
        }
    }
}

impl GuestMembers {
    /// Ends the channels of all members with `phx_error`, so that their clients join again.
    fn fail(self, topic: &str, failed: &mut FailedMembers) {
        for (member, recipient) in self.members {
            recipient.fail();
            failed.add(topic, member, recipient);
        }
    }
}
