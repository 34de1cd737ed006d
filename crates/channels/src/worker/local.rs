//! Hands a broadcast to the tasks and the workers of this node that have its topic.
//!
//! A *removal* is a broadcast that logs a user out, or kicks the user from a topic. It takes a path of its own, because
//! a full inbox must not refuse it. The `Feed` queues the broadcasts of topics with a history.

use std::sync::{Arc, OnceLock};

use tokio::sync::oneshot;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::hooks::QueueAccount;
use wingbeat_transport::workers::Workers;
use wingbeat_transport::{EncodedMessage, SendError};

use super::event::{PostedRemoval, WorkerEvent};
use super::post::{self, Poster};
use super::removals::{Missed, Removal, Removals};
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
    pub(crate) removals: Arc<Removals>,
    /// The removals that wait in the inboxes of workers. They have their own account, so that a full inbox takes them.
    removal_bytes: Arc<QueueAccount>,
}

impl LocalDelivery {
    pub(crate) fn new(context: BroadcastContext) -> Self {
        let context = Arc::new(context);
        let removals = Arc::new(Removals::new());
        let removal_bytes = Arc::new(context.memory.queue());
        Self { poster: OnceLock::new(), subscribers: Arc::default(), context, removals, removal_bytes }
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

    pub(crate) fn broadcast(
        &self,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Broadcast {
        Broadcast::new(self.context.clone(), topic, event, payload, except)
    }

    pub(crate) fn deliver(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.deliver_with(broadcast, |subscribers| subscribers.deliver(broadcast))
    }

    /// Delivers a broadcast to the workers. `to_tasks` must deliver it to the subscriptions of tasks, and may leave
    /// some out.
    #[inline]
    pub(crate) fn deliver_with(
        &self,
        broadcast: &Broadcast,
        to_tasks: impl FnOnce(&Subscribers),
    ) -> Result<(), SendError> {
        let Some(removal) = Removal::of(broadcast.topic(), broadcast.event(), broadcast.payload()) else {
            to_tasks(&self.subscribers);
            return self.post_broadcast(broadcast, WorkerEvent::Broadcast);
        };
        // Record the removal before tasks receive it, so that it is already in force when a task acts on it.
        let posted = self.post_removal(removal, broadcast);
        to_tasks(&self.subscribers);
        posted
    }

    #[cold]
    fn post_removal(&self, removal: Removal, broadcast: &Broadcast) -> Result<(), SendError> {
        let time = self.removals.note_removal(&removal);
        let Some(bytes) = self.removal_bytes.try_charge(broadcast.len() + REMOVAL_OVERHEAD_BYTES) else {
            warn_throttled!("too many logouts and kicks wait for a worker: all users of this node must log in again");
            self.removals.note_missed(Missed::Removals);
            return Err(SendError::Busy);
        };
        let posted =
            Arc::new(PostedRemoval { broadcast: broadcast.clone(), topic: removal.topic, time, _bytes: bytes });
        self.post_to(self.context.interests.workers(&removal.id), || WorkerEvent::Removal(posted.clone()))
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

    /// Delivers a broadcast of a batch, even if an inbox is full.
    pub(crate) fn deliver_batch_part(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.subscribers.deliver(broadcast);
        self.post_broadcast(broadcast, WorkerEvent::BatchPart)
    }

    /// Delivers broadcasts of other nodes, in this order. Each worker gets its share of them in one event. None of them
    /// may be a [`Removal`].
    pub(crate) fn deliver_all(&self, broadcasts: Vec<Broadcast>) -> Result<(), SendError> {
        match &broadcasts[..] {
            [] => return Ok(()),
            [broadcast] => return self.deliver(broadcast),
            _ => {}
        }
        for broadcast in &broadcasts {
            self.subscribers.deliver(broadcast);
        }

        let address = |broadcast: Broadcast| (self.context.interests.workers(broadcast.topic()), broadcast);
        let broadcasts: Arc<[_]> = broadcasts.into_iter().map(address).collect();
        let to = broadcasts.iter().fold(WorkerSet::NONE, |all, (to, _)| all | *to);
        self.post_to(to, || WorkerEvent::Inbound(broadcasts.clone()))
    }

    /// Makes the workers deliver the messages that `feed` has queued for them.
    pub(crate) fn deliver_history(&self, feed: &Arc<Feed>) -> Result<(), SendError> {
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
        self.post_to(self.context.interests.workers(broadcast.topic()), || kind(broadcast.clone()))
    }

    #[inline]
    pub(super) fn post_to(&self, to: WorkerSet, event: impl Fn() -> WorkerEvent) -> Result<(), SendError> {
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
