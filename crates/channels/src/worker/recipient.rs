//! Recipients: channels whose client gets a snapshot in the reply to its join, and then each later change of a room.
//!
//! The room marks the place of the snapshot among its broadcasts, with a job that goes the same way to the worker.
//! Earlier broadcasts miss the channel, because it is no member yet. Later ones wait in a backlog until the join has its
//! reply. From then on the channel is a member like any other, and broadcasts take the fastlane.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::{SendError, Turn};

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
    /// The job that ends the channel was sent. It passes a full inbox, so there must be only one.
    is_ending: AtomicBool,
}

#[derive(Debug)]
enum Stage {
    /// The join has no reply yet. These broadcasts follow it; the number is their size in bytes.
    Joining(Vec<Broadcast>, usize),
    /// The channel must end once the join has its reply, and these broadcasts have followed it.
    Ended(&'static Reason, Vec<Broadcast>),
    Joined(MemberIndex),
}

/// The recipients of one worker that have a snapshot, but no reply yet.
#[derive(Default)]
pub(crate) struct Joiners(RefCell<HashMap<Topic, HashMap<MemberId, Weak<Inner>>>>);

impl Recipient {
    pub(crate) fn new(local: Arc<Local>, topic: Topic, id: MemberId) -> Self {
        let (stage, is_ending) = (Mutex::new(Stage::Joining(Vec::new(), 0)), AtomicBool::new(false));
        Self(Arc::new(Inner { local, topic, id, stage, is_ending }))
    }

    /// Marks the place of the snapshot. The result of `join` must not overtake this: if another thread has called it,
    /// `join` must be a task. Returns `false` if the worker's inbox is full.
    #[must_use]
    pub fn begin(&self) -> bool {
        let this = self.0.clone();
        let begun = self.0.run_in_order(move |turn| {
            // An earlier attempt of the join may have begun, too.
            if let stage @ Stage::Joining(..) = &mut *this.stage.lock() {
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

    /// Whether [`end`](Self::end) or [`fail`](Self::fail) was called.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.is_ending.load(Ordering::Relaxed)
    }

    /// [Ends](Self::end) the channel with `phx_error`, so that the client joins again.
    pub fn fail(&self) {
        self.end(&FAILURE);
    }

    /// Stops all broadcasts to the client, and ends its channel. Only the first call counts.
    pub fn end(&self, reason: &'static Reason) {
        if self.0.is_ending.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = self.0.clone();
        let end = move |turn: &mut Turn| this.end(reason, turn);
        // Only another thread finds the inbox full, and its jobs are always in order.
        if self.0.run_in_order(end.clone()) == Err(SendError::Busy) {
            self.0.run_always(end);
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
        let index = match &mut *self.stage.lock() {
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

    fn end(&self, reason: &'static Reason, turn: &mut Turn) {
        match &mut *self.stage.lock() {
            Stage::Joined(index) => {
                turn.local::<Registry>().mute_one(&self.topic, *index, self.id);
                turn.info(self.id.connection, Box::new(SocketCommand::End(self.id.instance, reason)));
            }
            stage => {
                // After a failure the backlog may have a hole, and the client gets a new snapshot anyway.
                let backlog = match stage {
                    Stage::Joining(backlog, _) if !std::ptr::eq(reason, &raw const FAILURE) => std::mem::take(backlog),
                    _ => Vec::new(),
                };
                *stage = Stage::Ended(reason, backlog);
            }
        }
    }
}

/// A join that was refused or cancelled never takes its recipient from the joiners.
impl Drop for Inner {
    fn drop(&mut self) {
        if !matches!(*self.stage.lock(), Stage::Joined(_)) {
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
            *self = Self::Ended(&FAILURE, Vec::new());
        }
    }
}

impl Joiners {
    /// Sends its backlog to a channel that has just become a member, if it is a recipient.
    pub(crate) fn settle(topic: &Topic, id: MemberId, index: MemberIndex, turn: &mut Turn) {
        let joiner = turn.local::<Self>().take(topic, id, |_| true);
        let Some(recipient) = joiner.and_then(|joiner| joiner.upgrade()) else { return };
        let stage = std::mem::replace(&mut *recipient.stage.lock(), Stage::Joined(index));
        match stage {
            Stage::Joining(backlog, _) => backlog.iter().for_each(|broadcast| recipient.send(broadcast, turn)),
            Stage::Ended(reason, backlog) => {
                backlog.iter().for_each(|broadcast| recipient.send(broadcast, turn));
                recipient.end(reason, turn);
            }
            Stage::Joined(_) => recipient.end(&FAILURE, turn),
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
        joiners.for_each(|joiner| joiner.stage.lock().keep(broadcast));
    }
    fastlane::deliver(broadcast, turn);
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
    local.deliver_with(&broadcast, deliver)
}
