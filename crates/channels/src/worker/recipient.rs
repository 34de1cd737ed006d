//! Recipients: channels whose client gets a snapshot in the reply to its join, and then each later change of a room.
//!
//! When the room makes the snapshot, it posts an event that reaches the worker in order with the room's broadcasts.
//! Earlier broadcasts do not reach the channel, because it is no member yet. Later broadcasts wait in a backlog until
//! the join has its reply. From then on the channel is a member like any other, and broadcasts go directly to its
//! connection.
//!
//! A *room* owns the shared state of a topic, and a *snapshot* is a copy of that state for one joining client.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::SendError;
use wingbeat_transport::workers::Turn;

use super::event::WorkerEvent;
use super::local::LocalDelivery;
use crate::delivery::{Broadcast, MemberId, MemberIndex, Registry, SocketCommand, SubscriberId, fastlane};
use crate::maps::shrink;
use crate::reason::Reason;
use crate::telemetry::NamedClient;

/// The most broadcasts that may wait for the reply to one join, and their size in bytes. Beyond either limit, the
/// channel ends with `phx_error` right after its reply.
const MAX_BACKLOG_MESSAGES: usize = 16_384;
const MAX_BACKLOG_BYTES: usize = 16 << 20;

/// One channel as a room sees it. Its methods take effect on the channel's worker, in order with broadcasts.
#[derive(Clone, Debug)]
pub struct Recipient(Arc<RecipientState>);

#[derive(Debug)]
struct RecipientState {
    local: Arc<LocalDelivery>,
    topic: Topic,
    id: MemberId,
    client: Weak<dyn NamedClient>,
    stage: Mutex<RecipientStage>,
    /// The last request to end the channel that was posted to its worker. Even a full inbox accepts these requests, so
    /// their number needs a limit: each kind of ending is posted only once.
    ending: Mutex<Option<RecipientEnding>>,
}

#[derive(Debug)]
enum RecipientStage {
    /// The join has no reply yet. The client gets these broadcasts after the reply; `bytes` is their total size.
    Joining {
        backlog: Vec<Broadcast>,
        bytes: usize,
    },
    /// The room has ended the channel before the join had its reply. The client gets the reply and these broadcasts,
    /// and then the channel ends.
    Ended(RecipientEnding, Vec<Broadcast>),
    Joined(MemberIndex),
}

/// Why a room ends a channel.
#[derive(Clone, Copy, Debug)]
pub(super) enum RecipientEnding {
    /// The channel ends with this reason, and its client has got all changes so far.
    InOrder(&'static Reason),
    /// The client may have missed a change, and must join again.
    Failure,
    /// The room has kicked the member after a `Failure`, so the client may have joined again already.
    LateKick,
}

/// Methods for the room, which may call them on any thread.
impl Recipient {
    pub(crate) fn new(local: Arc<LocalDelivery>, topic: Topic, id: MemberId, client: Weak<dyn NamedClient>) -> Self {
        let stage = Mutex::new(RecipientStage::Joining { backlog: Vec::new(), bytes: 0 });
        let ending = Mutex::new(None);
        Self(Arc::new(RecipientState { local, topic, id, client, stage, ending }))
    }

    /// Adds the address and the socket id of the client to all log lines, until the result is dropped.
    pub fn name_in_log(&self) -> tracing::span::EnteredSpan {
        name_in_log(&self.0.client)
    }

    /// Call this when the room makes the snapshot: the channel then gets all later broadcasts. Returns `false` if the
    /// worker's inbox is full.
    ///
    /// The worker must handle this call before the result of `join`. If another thread calls `begin`, `join` must
    /// therefore finish in a task, whose result passes through the same inbox.
    #[must_use]
    pub fn begin(&self) -> bool {
        self.0.post(WorkerEvent::Snapshot(self.clone())).is_ok()
    }

    /// Sends `event` to this client only.
    pub fn push(&self, event: &str, payload: Payload) {
        let broadcast = self.0.local.new_broadcast(self.0.topic.clone(), event, payload, None);
        if self.0.post(WorkerEvent::Push(self.clone(), broadcast)) == Err(SendError::Busy) {
            let topic = self.0.topic.as_str();
            let _client = self.name_in_log();
            warn_throttled!(topic, "a worker's inbox has no space for a push of a room; its member joins again");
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
        self.post_end(RecipientEnding::Failure);
    }

    /// Stops all broadcasts to the client, and ends its channel. Only the first call counts, with one exception: a kick
    /// after a [failure](Self::fail) ends the client's next join of the topic.
    pub fn end(&self, reason: &'static Reason) {
        self.post_end(RecipientEnding::InOrder(reason));
    }

    fn post_end(&self, ending: RecipientEnding) {
        let mut posted = self.0.ending.lock();
        let ending = match (*posted, ending) {
            (None, ending) => ending,
            (Some(RecipientEnding::Failure), RecipientEnding::InOrder(Reason::Kicked)) => RecipientEnding::LateKick,
            (Some(_), _) => return,
        };
        *posted = Some(ending);
        drop(posted);
        // An error only means that the worker has ended.
        let _ = self.0.post(WorkerEvent::End(self.clone(), ending));
    }
}

/// Methods for the channel's worker.
impl Recipient {
    pub(super) fn handle_push(&self, broadcast: &Broadcast, registry: &Registry, turn: &mut Turn) {
        let RecipientState { topic, id, stage, .. } = &*self.0;
        let index = match &mut *stage.lock() {
            RecipientStage::Joined(index) => *index,
            stage => return stage.keep(broadcast, &self.0.client),
        };
        if let Some(member) = registry.member(topic, index).filter(|member| member.id == *id)
            && registry.hears(member.lane, broadcast.event())
        {
            fastlane::send_encoded(broadcast, member.serializer, || [id.connection].into_iter(), turn);
        }
    }

    pub(super) fn handle_end(&self, ending: RecipientEnding, registry: &Registry, turn: &mut Turn) {
        let RecipientState { topic, id, stage, .. } = &*self.0;
        let stage = &mut *stage.lock();
        match (&mut *stage, ending) {
            (_, RecipientEnding::LateKick) => {
                turn.info(id.connection, Box::new(SocketCommand::LateKick(topic.clone())));
            }
            (RecipientStage::Joined(index), _) => {
                let reason = if let RecipientEnding::InOrder(reason) = ending { reason } else { Reason::ROOM_ENDED };
                registry.mute_one(topic, *index, *id);
                turn.info(id.connection, Box::new(SocketCommand::End(id.instance, reason)));
            }
            (RecipientStage::Joining { backlog, .. }, RecipientEnding::InOrder(_)) => {
                *stage = RecipientStage::Ended(ending, std::mem::take(backlog));
            }
            // After a failure, discard the waiting broadcasts: some may be missing, and the client gets a new snapshot
            // anyway.
            _ => *stage = RecipientStage::Ended(ending, Vec::new()),
        }
    }

    /// Call this when the client has got the reply to its join, and has become the member `index`. Sends the client the
    /// room's broadcasts that have waited for the reply, and ends the channel if the room has asked for that meanwhile.
    pub(super) fn handle_joined(&self, index: MemberIndex, registry: &Registry, turn: &mut Turn) {
        let stage = std::mem::replace(&mut *self.0.stage.lock(), RecipientStage::Joined(index));
        let (backlog, ending) = match stage {
            RecipientStage::Joining { backlog, .. } => (backlog, None),
            RecipientStage::Ended(ending, backlog) => (backlog, Some(ending)),
            RecipientStage::Joined(_) => (Vec::new(), Some(RecipientEnding::Failure)),
        };
        for broadcast in &backlog {
            self.handle_push(broadcast, registry, turn);
        }
        if let Some(ending) = ending {
            self.handle_end(ending, registry, turn);
        }
    }
}

impl RecipientState {
    fn post(&self, event: WorkerEvent) -> Result<(), SendError> {
        self.local.post_for(self.id, event)
    }
}

/// Removes the recipient from the worker's [`Joiners`] if its join was refused or cancelled. Only a successful join
/// removes it otherwise.
impl Drop for RecipientState {
    fn drop(&mut self) {
        if !matches!(self.stage.get_mut(), RecipientStage::Joined(_)) {
            // An error only means that the worker has ended.
            let _ = self.post(WorkerEvent::ForgetJoiner(self.topic.clone(), self.id));
        }
    }
}

impl RecipientStage {
    /// Adds `broadcast` to the backlog if the join has no reply yet. A full backlog ends the channel with a failure.
    fn keep(&mut self, broadcast: &Broadcast, client: &Weak<dyn NamedClient>) {
        let Self::Joining { backlog, bytes } = self else { return };
        *bytes += broadcast.len();
        backlog.push(broadcast.clone());
        if backlog.len() > MAX_BACKLOG_MESSAGES || *bytes > MAX_BACKLOG_BYTES {
            let topic = broadcast.topic().as_str();
            let _client = name_in_log(client);
            warn_throttled!(topic, "too many messages of a room wait for the reply to a join; its member joins again");
            *self = Self::Ended(RecipientEnding::Failure, Vec::new());
        }
    }
}

/// The channels of one worker for which a room has made a snapshot, but whose join has no reply yet.
#[derive(Default)]
pub(super) struct Joiners(RefCell<HashMap<Topic, HashMap<MemberId, Weak<RecipientState>>>>);

impl Joiners {
    /// Adds a joining channel whose snapshot the room has just made. Later broadcasts of the room are queued for the
    /// channel until its join has its reply.
    pub(super) fn add(&self, Recipient(recipient): &Recipient) {
        // Discard the waiting broadcasts: an earlier attempt of the join may have had an older snapshot.
        if let stage @ RecipientStage::Joining { .. } = &mut *recipient.stage.lock() {
            *stage = RecipientStage::Joining { backlog: Vec::new(), bytes: 0 };
        }
        self.0.borrow_mut().entry(recipient.topic.clone()).or_default().insert(recipient.id, Arc::downgrade(recipient));
    }

    /// Queues a change of a room for each client that has a snapshot of the room and still waits for the reply to its
    /// join.
    pub(super) fn keep(&self, change: &Broadcast) {
        if let Some(joiners) = self.0.borrow().get(change.topic()) {
            for joiner in joiners.values().filter_map(Weak::upgrade) {
                if change.except() != Some(joiner.id) {
                    joiner.stage.lock().keep(change, &joiner.client);
                }
            }
        }
    }

    pub(super) fn contains(&self, topic: &Topic, channel: MemberId) -> bool {
        self.0.borrow().get(topic).is_some_and(|joiners| joiners.contains_key(&channel))
    }

    /// Removes `channel` from the channels that wait for the reply to their join, and returns its [`Recipient`], if
    /// any.
    pub(super) fn take(&self, topic: &Topic, channel: MemberId) -> Option<Recipient> {
        self.remove_if(topic, channel, |_| true)?.upgrade().map(Recipient)
    }

    /// Removes `channel` from the joining channels, because its [`Recipient`] was dropped. Does nothing if the channel
    /// has got a newer `Recipient` meanwhile.
    pub(super) fn forget(&self, topic: &Topic, channel: MemberId) {
        self.remove_if(topic, channel, |joiner| joiner.strong_count() == 0);
    }

    fn remove_if(
        &self,
        topic: &Topic,
        id: MemberId,
        is_due: impl Fn(&Weak<RecipientState>) -> bool,
    ) -> Option<Weak<RecipientState>> {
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

/// Delivers a broadcast of a room on this node.
pub(crate) fn fan_out_change(
    local: &LocalDelivery,
    topic: &Topic,
    event: &str,
    payload: Payload,
    except: Option<&Recipient>,
) -> Result<(), SendError> {
    let except = except.map(|recipient| SubscriberId::from(recipient.0.id));
    let broadcast = local.new_broadcast(topic.clone(), event, payload, except);
    local.subscribers.enqueue(&broadcast);
    local.post_broadcast(&broadcast, WorkerEvent::Change)
}

/// Names the client in log lines, if it still exists.
#[cold]
fn name_in_log(client: &Weak<dyn NamedClient>) -> tracing::span::EnteredSpan {
    client.upgrade().map_or_else(tracing::Span::none, |client| client.span()).entered()
}
