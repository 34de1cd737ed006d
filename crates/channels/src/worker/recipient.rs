//! Recipients: channels whose client gets a snapshot in the reply to its join, and then each later change of a room.
//!
//! The room marks the place of the snapshot among its broadcasts, with an event that goes the same way to the worker.
//! Earlier broadcasts miss the channel, because it is no member yet. Later ones wait in a backlog until the join has its
//! reply. From then on the channel is a member like any other, and broadcasts take the fastlane.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::{SendError, Turn};

use super::event::Event;
use super::local::Local;
use crate::delivery::{Broadcast, MemberId, MemberIndex, Registry, SocketCommand, SubscriberId, fastlane, shrink};
use crate::reason::Reason;

/// The most broadcasts in a backlog, and their size in bytes. Beyond it the channel fails right after its reply.
const MAX_BACKLOG: (usize, usize) = (16_384, 16 << 20);

/// The reason of a channel whose client must join again.
static FAILURE: Reason = Reason::Other(Cow::Borrowed("room ended"));

/// One channel as a room sees it. Its methods take effect on the channel's worker, in order with broadcasts.
#[derive(Clone, Debug)]
pub struct Recipient(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    local: Arc<Local>,
    topic: Topic,
    id: MemberId,
    stage: Mutex<Stage>,
    /// The last event that was posted to end the channel. Such events pass a full inbox, so each kind comes only once.
    ending: Mutex<Option<Ending>>,
}

#[derive(Debug)]
enum Stage {
    /// The join has no reply yet. These broadcasts follow it; the number is their size in bytes.
    Joining(Vec<Broadcast>, usize),
    /// The channel must end once the join has its reply, and these broadcasts have followed it.
    Ended(Ending, Vec<Broadcast>),
    Joined(MemberIndex),
}

/// Why a room ends a channel.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    /// The client has got all changes so far.
    InOrder(&'static Reason),
    /// The client may have missed a change, and must join again.
    Failure,
    /// The room has kicked the member after such a failure, so the client may have joined again.
    LateKick,
}

/// Methods for the room, which may call them on any thread.
impl Recipient {
    pub(crate) fn new(local: Arc<Local>, topic: Topic, id: MemberId) -> Self {
        let (stage, ending) = (Mutex::new(Stage::Joining(Vec::new(), 0)), Mutex::new(None));
        Self(Arc::new(Inner { local, topic, id, stage, ending }))
    }

    /// Marks the place of the snapshot. The result of `join` must not overtake this: if another thread has called it,
    /// `join` must be a task. Returns `false` if the worker's inbox is full.
    #[must_use]
    pub fn begin(&self) -> bool {
        self.0.post(Event::Snapshot(self.clone())).is_ok()
    }

    /// Sends `event` to this client only. The payload is an object or bytes.
    pub fn push(&self, event: &str, payload: Payload) {
        let broadcast = self.0.local.broadcast(self.0.topic.clone(), event, payload, None);
        if self.0.post(Event::Push(self.clone(), broadcast)).is_err() {
            self.fail();
        }
    }

    /// Whether [`end`](Self::end) or [`fail`](Self::fail) was called.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.ending.lock().is_some()
    }

    /// [Ends](Self::end) the channel with `phx_error`, so that the client joins again.
    pub fn fail(&self) {
        self.post_end(Ending::Failure);
    }

    /// Stops all broadcasts to the client, and ends its channel. Only the first call counts, with one exception: a kick
    /// after a [failure](Self::fail) ends the client's next join of the topic.
    pub fn end(&self, reason: &'static Reason) {
        self.post_end(Ending::InOrder(reason));
    }

    fn post_end(&self, ending: Ending) {
        let mut posted = self.0.ending.lock();
        let ending = match (*posted, ending) {
            (None, ending) => ending,
            (Some(Ending::Failure), Ending::InOrder(Reason::Kicked)) => Ending::LateKick,
            (Some(_), _) => return,
        };
        *posted = Some(ending);
        drop(posted);
        // An error only means that the worker has ended.
        let _ = self.0.post(Event::End(self.clone(), ending));
    }
}

/// Methods for the channel's worker.
impl Recipient {
    pub(super) fn handle_push(&self, broadcast: &Broadcast, registry: &Registry, turn: &mut Turn) {
        let Inner { topic, id, stage, .. } = &*self.0;
        let index = match &mut *stage.lock() {
            Stage::Joined(index) => *index,
            stage => return stage.keep(broadcast),
        };
        if let Some(member) = registry.member(topic, index).filter(|member| member.id == *id)
            && registry.hears(member.lane, broadcast.event())
        {
            fastlane::send_to(broadcast, member.serializer, || [id.connection].into_iter(), turn);
        }
    }

    pub(super) fn handle_end(&self, ending: Ending, registry: &Registry, turn: &mut Turn) {
        let Inner { topic, id, stage, .. } = &*self.0;
        let stage = &mut *stage.lock();
        match (&mut *stage, ending) {
            (_, Ending::LateKick) => turn.info(id.connection, Box::new(SocketCommand::LateKick(topic.clone()))),
            (Stage::Joined(index), _) => {
                let reason = if let Ending::InOrder(reason) = ending { reason } else { &FAILURE };
                registry.mute_one(topic, *index, *id);
                turn.info(id.connection, Box::new(SocketCommand::End(id.instance, reason)));
            }
            (Stage::Joining(backlog, _), Ending::InOrder(_)) => *stage = Stage::Ended(ending, std::mem::take(backlog)),
            // After a failure the backlog may have a hole, and the client gets a new snapshot anyway.
            _ => *stage = Stage::Ended(ending, Vec::new()),
        }
    }

    /// The join has its reply, and the channel has become the member with this index.
    pub(super) fn handle_joined(&self, index: MemberIndex, registry: &Registry, turn: &mut Turn) {
        let stage = std::mem::replace(&mut *self.0.stage.lock(), Stage::Joined(index));
        let (backlog, ending) = match stage {
            Stage::Joining(backlog, _) => (backlog, None),
            Stage::Ended(ending, backlog) => (backlog, Some(ending)),
            Stage::Joined(_) => (Vec::new(), Some(Ending::Failure)),
        };
        backlog.iter().for_each(|broadcast| self.handle_push(broadcast, registry, turn));
        ending.into_iter().for_each(|ending| self.handle_end(ending, registry, turn));
    }
}

impl Inner {
    fn post(&self, event: Event) -> Result<(), SendError> {
        self.local.post_for(self.id, event)
    }
}

/// A join that was refused or cancelled never takes its recipient from the joiners.
impl Drop for Inner {
    fn drop(&mut self) {
        if !matches!(self.stage.get_mut(), Stage::Joined(_)) {
            // An error only means that the worker has ended.
            let _ = self.post(Event::ForgetJoiner(self.topic.clone(), self.id));
        }
    }
}

impl Stage {
    fn keep(&mut self, broadcast: &Broadcast) {
        let Self::Joining(backlog, bytes) = self else { return };
        *bytes += broadcast.len();
        backlog.push(broadcast.clone());
        if backlog.len() > MAX_BACKLOG.0 || *bytes > MAX_BACKLOG.1 {
            *self = Self::Ended(Ending::Failure, Vec::new());
        }
    }
}

/// The recipients of one worker that have a snapshot, but no reply yet.
#[derive(Default)]
pub(super) struct Joiners(RefCell<HashMap<Topic, HashMap<MemberId, Weak<Inner>>>>);

impl Joiners {
    /// Keeps all later changes of its room for `recipient`.
    pub(super) fn add(&self, Recipient(recipient): &Recipient) {
        // An earlier attempt of the join may have had a snapshot, too.
        if let stage @ Stage::Joining(..) = &mut *recipient.stage.lock() {
            *stage = Stage::Joining(Vec::new(), 0);
        }
        self.0.borrow_mut().entry(recipient.topic.clone()).or_default().insert(recipient.id, Arc::downgrade(recipient));
    }

    /// Adds a change of a room to the backlog of each of its joiners.
    pub(super) fn keep(&self, change: &Broadcast) {
        if let Some(joiners) = self.0.borrow().get(change.topic()) {
            let joiners = joiners.values().filter_map(Weak::upgrade);
            joiners
                .filter(|joiner| change.except() != Some(joiner.id))
                .for_each(|joiner| joiner.stage.lock().keep(change));
        }
    }

    /// Removes the recipient of `channel`, if it has one.
    pub(super) fn take(&self, topic: &Topic, channel: MemberId) -> Option<Recipient> {
        self.remove_if(topic, channel, |_| true)?.upgrade().map(Recipient)
    }

    /// Removes a recipient that was dropped. The same join may have a newer one, which stays.
    pub(super) fn forget(&self, topic: &Topic, channel: MemberId) {
        self.remove_if(topic, channel, |joiner| joiner.strong_count() == 0);
    }

    fn remove_if(&self, topic: &Topic, id: MemberId, is_due: impl Fn(&Weak<Inner>) -> bool) -> Option<Weak<Inner>> {
        let mut topics = self.0.borrow_mut();
        let joiners = topics.get_mut(topic).filter(|joiners| joiners.get(&id).is_some_and(is_due))?;
        let joiner = joiners.remove(&id);
        if joiners.is_empty() {
            topics.remove(topic);
            shrink(&mut topics);
        }
        joiner
    }
}

/// Delivers a broadcast of a room on this node. The payload is an object or bytes.
pub(crate) fn deliver_change(
    local: &Local,
    topic: &Topic,
    event: &str,
    payload: Payload,
    except: Option<&Recipient>,
) -> Result<(), SendError> {
    let except = except.map(|recipient| SubscriberId::from(recipient.0.id));
    let broadcast = local.broadcast(topic.clone(), event, payload, except);
    local.subscribers.deliver(&broadcast);
    local.post_broadcast(&broadcast, Event::Change)
}
