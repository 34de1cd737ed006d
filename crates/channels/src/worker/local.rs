//! Hands broadcasts, logouts and kicks to the tasks and the workers of this node that need them.
//!
//! A broadcast goes through [`fan_out`](LocalDelivery::fan_out). A logout or a kick, which is a *removal*, goes through
//! [`remove`](LocalDelivery::remove), because it takes effect at once and a full inbox must not reject it. The `Feed`
//! queues the broadcasts of topics with a history.

use std::sync::{Arc, OnceLock};

use tokio::sync::oneshot;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::hooks::QueueAccount;
use wingbeat_transport::workers::Workers;
use wingbeat_transport::{EncodedMessage, SendError};

use super::event::{PostedRemoval, WorkerEvent};
use super::post::{self, Poster};
use crate::access::{Access, Missed, Removal};
use crate::delivery::{Broadcast, BroadcastContext, MemberId, SubscriberId, Subscribers, WorkerSet};
use crate::history::Feed;

/// The approximate memory of a waiting removal, without its text, in bytes.
const REMOVAL_OVERHEAD_BYTES: usize = 512;

/// The subscribers and workers of this node.
pub(crate) struct LocalDelivery {
    /// Set when the endpoint starts; before that nobody can be in a topic.
    poster: OnceLock<Poster>,
    pub(crate) subscribers: Arc<Subscribers>,
    pub(crate) context: Arc<BroadcastContext>,
    pub(crate) access: Arc<Access>,
    /// The removals that wait in the inboxes of workers. They have their own account, so that a full inbox takes them.
    removal_bytes: Arc<QueueAccount>,
}

impl LocalDelivery {
    pub(crate) fn new(context: BroadcastContext) -> Self {
        let context = Arc::new(context);
        let removal_bytes = Arc::new(context.memory.queue());
        Self { poster: OnceLock::new(), subscribers: Arc::default(), context, access: Arc::default(), removal_bytes }
    }

    /// Sets the workers, and gives each of them a queue in `feed`. Returns `false` if they were set before.
    pub(crate) fn start(&self, workers: &Workers, feed: Option<&Feed>) -> bool {
        let mut is_first = false;
        self.poster.get_or_init(|| {
            is_first = true;
            if let Some(feed) = feed {
                feed.start(workers.len());
            }
            Poster::new(workers.clone(), feed.is_some())
        });
        is_first
    }

    pub(crate) fn workers(&self) -> Option<&Workers> {
        self.poster.get().map(Poster::workers)
    }

    /// Whether a broadcast to `topic` could reach a member or a subscription now. A joining client already counts
    /// before its channel's `join` is called.
    pub(crate) fn has_subscribers(&self, topic: &str) -> bool {
        self.context.interests.workers(topic) != WorkerSet::NONE || self.subscribers.has(topic)
    }

    pub(crate) fn new_broadcast(
        &self,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Broadcast {
        Broadcast::new(self.context.clone(), topic, event, payload, except)
    }

    /// The entry for a message that stays on this node, and may be a removal.
    pub(crate) fn handle_local_message(
        &self,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Result<(), SendError> {
        match Removal::of(&topic, event, &payload) {
            Some(removal) => self.remove(&removal, payload, except),
            None => self.fan_out(&self.new_broadcast(topic, event, payload, except)),
        }
    }

    /// Hands an ordinary broadcast to the tasks and the workers that have its topic.
    pub(crate) fn fan_out(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.subscribers.enqueue(broadcast);
        self.post_broadcast(broadcast, WorkerEvent::Broadcast)
    }

    /// Like [`fan_out`](Self::fan_out), for a broadcast of a batch. Even a full inbox accepts it.
    pub(crate) fn fan_out_batch_part(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.subscribers.enqueue(broadcast);
        self.post_broadcast(broadcast, WorkerEvent::BatchPart)
    }

    /// Like [`fan_out`](Self::fan_out), for broadcasts of other nodes. Each worker gets its share of them in one event,
    /// in this order.
    pub(crate) fn fan_out_all(&self, broadcasts: Vec<Broadcast>) -> Result<(), SendError> {
        match &broadcasts[..] {
            [] => return Ok(()),
            [broadcast] => return self.fan_out(broadcast),
            _ => {}
        }
        for broadcast in &broadcasts {
            self.subscribers.enqueue(broadcast);
        }

        let address = |broadcast: Broadcast| (self.context.interests.workers(broadcast.topic()), broadcast);
        let broadcasts: Arc<[_]> = broadcasts.into_iter().map(address).collect();
        let to = broadcasts.iter().fold(WorkerSet::NONE, |all, (to, _)| all | *to);
        self.post_if_started(to, || WorkerEvent::Inbound(broadcasts.clone()))
    }

    /// Carries out a logout or a kick on this node. The tasks that subscribe to the user's id get it as a broadcast
    /// with `payload`.
    #[cold]
    pub(crate) fn remove(
        &self,
        removal: &Removal,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Result<(), SendError> {
        let broadcast = self.new_broadcast(removal.id.clone(), removal.event(), payload, except);
        let posted = self.enforce_removal(removal, &broadcast);
        self.subscribers.enqueue(&broadcast);
        posted
    }

    /// Takes away the user's access, and tells the workers. Call this before tasks get `broadcast`, so that the removal
    /// is already in force when a task acts on it.
    #[cold]
    fn enforce_removal(&self, removal: &Removal, broadcast: &Broadcast) -> Result<(), SendError> {
        let time = self.access.removals.note_removal(removal);
        let Some(bytes) = self.removal_bytes.try_charge(broadcast.len() + REMOVAL_OVERHEAD_BYTES) else {
            warn_throttled!("too many logouts and kicks wait for a worker: all users of this node must log in again");
            self.access.removals.note_missed(Missed::Removals);
            return Err(SendError::Busy);
        };
        let posted = Arc::new(PostedRemoval {
            broadcast: broadcast.clone(),
            scope: removal.scope.clone(),
            cause: removal.cause,
            time,
            _bytes: bytes,
        });
        self.post_if_started(self.context.interests.workers(&removal.id), || WorkerEvent::Removal(posted.clone()))
    }

    /// Waits until the workers with sockets of these `ids` have handled all earlier events, such as their removal.
    pub(crate) async fn wait_for_workers_of(&self, ids: &[String]) {
        let Some(workers) = self.workers() else { return };
        let to = ids.iter().fold(WorkerSet::NONE, |all, id| all | self.context.interests.workers(id));
        for worker in workers.ids().filter(|worker| to.contains(worker.index())) {
            // A worker that has ended drops the sender, too.
            let (sender, done) = oneshot::channel::<()>();
            let _ = post::job_between_callbacks(workers, worker, move |_| drop(sender));
            let _ = done.await;
        }
    }

    /// Makes the workers deliver the messages that `feed` has queued for them.
    pub(crate) fn wake_for_history(&self, feed: &Arc<Feed>) -> Result<(), SendError> {
        self.poster.get().map_or(Ok(()), |poster| poster.post_history(feed))
    }

    /// Sends the reply of a task, unless the channel was kicked or has expired by then.
    pub(crate) fn reply_late(&self, channel: MemberId, reply: EncodedMessage) -> Result<(), SendError> {
        self.post_for(channel, WorkerEvent::LateReply(channel, reply))
    }

    /// Posts `broadcast` to the workers that have its topic, as this kind of event.
    #[inline]
    pub(super) fn post_broadcast(
        &self,
        broadcast: &Broadcast,
        kind: fn(Broadcast) -> WorkerEvent,
    ) -> Result<(), SendError> {
        let Some(poster) = self.poster.get() else { return Ok(()) };
        poster.post_to(self.context.interests.workers(broadcast.topic()), || kind(broadcast.clone()))
    }

    #[inline]
    pub(super) fn post_if_started(&self, to: WorkerSet, event: impl Fn() -> WorkerEvent) -> Result<(), SendError> {
        self.poster.get().map_or(Ok(()), |poster| poster.post_to(to, event))
    }

    /// Posts `event` to the worker of `channel`.
    pub(super) fn post_for(&self, channel: MemberId, event: WorkerEvent) -> Result<(), SendError> {
        self.poster.get().ok_or(SendError::Closed)?.post(channel.connection.worker(), event)
    }
}

impl std::fmt::Debug for LocalDelivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Local").field("workers", &self.workers()).finish_non_exhaustive()
    }
}
