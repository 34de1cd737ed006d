//! Followers: channels whose client gets a snapshot in the reply to its join, and then each later change of a room.
//!
//! The room marks the place of the snapshot among its broadcasts, with a job that goes the same way to the worker.
//! Earlier broadcasts miss the channel, because it is no member yet. Later ones wait in a backlog until the join has its
//! reply. From then on the channel is a member like any other, and broadcasts take the fastlane.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::{self as transport, SendError, Turn};

use super::PubSub;
use super::broadcast::{Broadcast, SubscriberId};
use super::fastlane::{self, SocketCommand};
use super::interests::shrink;
use super::local::Local;
use super::member::MemberId;
use super::registry::{MemberIndex, Registry};
use crate::history::lock;

/// The most broadcasts in a backlog, and their size in bytes. Beyond it the channel fails right after its reply.
const MAX_BACKLOG: (usize, usize) = (16_384, 16 << 20);

/// One channel as a room sees it. Its methods take effect on the channel's worker, in order with broadcasts.
#[derive(Clone, Debug)]
pub struct Follower(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    local: Arc<Local>,
    topic: Topic,
    id: MemberId,
    stage: Mutex<Stage>,
    /// The job that ends the channel was sent. It passes a full inbox, so there must be only one.
    is_failing: AtomicBool,
}

#[derive(Debug)]
enum Stage {
    /// The join has no reply yet. These broadcasts follow it; the number is their size in bytes.
    Joining(Vec<Broadcast>, usize),
    /// The client lacks a broadcast, so the channel must fail once the join has its reply.
    Failed,
    Joined(MemberIndex),
}

/// The followers of one worker that have a snapshot, but no reply yet.
#[derive(Default)]
pub(crate) struct Joiners(RefCell<HashMap<Topic, HashMap<MemberId, Weak<Inner>>>>);

impl Follower {
    pub(crate) fn new(pubsub: &PubSub, topic: Topic, id: MemberId) -> Self {
        let (stage, is_failing) = (Mutex::new(Stage::Joining(Vec::new(), 0)), AtomicBool::new(false));
        Self(Arc::new(Inner { local: pubsub.local.clone(), topic, id, stage, is_failing }))
    }

    /// Marks the place of the snapshot. The result of `join` must not overtake this: if another thread has called it,
    /// `join` must be a task. Returns `false` if the worker's inbox is full.
    #[must_use]
    pub fn begin(&self) -> bool {
        let this = self.0.clone();
        let begun = self.0.run_in_order(move |turn| {
            // An earlier attempt of the join may have begun, too.
            if let stage @ Stage::Joining(..) = &mut *lock(&this.stage) {
                *stage = Stage::Joining(Vec::new(), 0);
            }
            let joiners = turn.local::<Joiners>();
            joiners.0.borrow_mut().entry(this.topic.clone()).or_default().insert(this.id, Arc::downgrade(&this));
        });
        begun.is_ok()
    }

    /// Sends `event` to this client only. The payload is an object or bytes.
    pub fn push(&self, event: &str, payload: Payload) {
        let (this, broadcast) = (self.0.clone(), self.0.local.broadcast(self.0.topic.clone(), event, payload, None));
        if self.0.run_in_order(move |turn| this.send(&broadcast, turn)).is_err() {
            self.fail();
        }
    }

    /// Whether [`fail`](Self::fail) was called.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.0.is_failing.load(Ordering::Relaxed)
    }

    /// Stops all broadcasts to the client, and ends its channel with `phx_error`, so that it joins again.
    pub fn fail(&self) {
        if self.0.is_failing.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = self.0.clone();
        let fail = move |turn: &mut Turn| this.fail(turn);
        // Only another thread finds the inbox full, and its jobs are always in order.
        if self.0.run_in_order(fail.clone()) == Err(SendError::Busy) {
            self.0.run_always(fail);
        }
    }
}

impl Inner {
    fn run_in_order(&self, job: impl FnOnce(&mut Turn) + Send + 'static) -> Result<(), SendError> {
        self.local.workers.get().ok_or(SendError::Closed)?.run_in_order(self.id.connection.worker(), job)
    }

    fn run_always(&self, job: impl FnOnce(&mut Turn) + Send + 'static) {
        // An error only means that the worker has ended.
        let _ = self.local.workers.get().map(|workers| workers.run_always(self.id.connection.worker(), job));
    }

    fn send(&self, broadcast: &Broadcast, turn: &mut Turn) {
        let index = match &mut *lock(&self.stage) {
            Stage::Joined(index) => *index,
            stage => return stage.keep(broadcast),
        };
        let registry = turn.local::<Registry>();
        if let Some(member) = registry.member(&self.topic, index).filter(|member| member.id == self.id)
            && registry.hears(member.lane, broadcast.event())
        {
            fastlane::send_to(broadcast, member.serializer, || [self.id.connection].into_iter(), turn);
        }
    }

    fn fail(&self, turn: &mut Turn) {
        match &mut *lock(&self.stage) {
            Stage::Joined(index) => {
                turn.local::<Registry>().mute_one(&self.topic, *index, self.id);
                turn.info(self.id.connection, Box::new(SocketCommand::Fail(self.id.instance)));
            }
            stage => *stage = Stage::Failed,
        }
    }
}

/// A join that was refused or cancelled never takes its follower from the joiners.
impl Drop for Inner {
    fn drop(&mut self) {
        if !matches!(*lock(&self.stage), Stage::Joined(_)) {
            let (topic, id) = (self.topic.clone(), self.id);
            self.run_always(move |turn| drop(turn.local::<Joiners>().take(&topic, id, |it| it.strong_count() == 0)));
        }
    }
}

impl Stage {
    fn keep(&mut self, broadcast: &Broadcast) {
        let Self::Joining(backlog, bytes) = self else { return };
        *bytes += broadcast.len();
        backlog.push(broadcast.clone());
        if backlog.len() > MAX_BACKLOG.0 || *bytes > MAX_BACKLOG.1 {
            *self = Self::Failed;
        }
    }
}

impl Joiners {
    /// Sends its backlog to a channel that has just become a member, if it is a follower.
    pub(crate) fn settle(topic: &Topic, (id, index): (MemberId, MemberIndex), cx: &mut transport::Context<'_>) {
        let joiner = cx.turn().local::<Self>().take(topic, id, |_| true);
        let Some(follower) = joiner.and_then(|joiner| joiner.upgrade()) else { return };
        let stage = std::mem::replace(&mut *lock(&follower.stage), Stage::Joined(index));
        match stage {
            Stage::Joining(backlog, _) => backlog.iter().for_each(|broadcast| follower.send(broadcast, cx.turn())),
            Stage::Failed | Stage::Joined(_) => follower.fail(cx.turn()),
        }
    }

    fn take(&self, topic: &Topic, id: MemberId, is_due: impl Fn(&Weak<Inner>) -> bool) -> Option<Weak<Inner>> {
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

/// Sends a broadcast of a room to the members of one worker, and keeps it for those that are joining.
fn deliver(broadcast: &Broadcast, turn: &mut Turn) {
    if let Some(joiners) = turn.local::<Joiners>().0.borrow().get(broadcast.topic()) {
        let joiners = joiners.values().filter_map(Weak::upgrade).filter(|joiner| broadcast.except() != Some(joiner.id));
        joiners.for_each(|joiner| lock(&joiner.stage).keep(broadcast));
    }
    fastlane::deliver(broadcast, turn);
}

impl PubSub {
    /// Delivers a broadcast of a room on this node. The payload is an object or bytes.
    pub(crate) fn deliver_change(
        &self,
        topic: &Topic,
        event: &str,
        payload: Payload,
        except: Option<&Follower>,
    ) -> Result<(), SendError> {
        let except = except.map(|follower| SubscriberId::from(follower.0.id));
        let broadcast = self.local.broadcast(topic.clone(), event, payload, except);
        self.local.subscribers.deliver(&broadcast);
        self.local.deliver_with(&broadcast, deliver)
    }
}
