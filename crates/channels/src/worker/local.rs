//! Hands a broadcast to the tasks and the workers of this node that have its topic.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::{SendError, Turn, WorkerId, Workers};

use super::logouts::Disconnects;
use crate::delivery::{Broadcast, BroadcastContext, SubscriberId, Subscribers, WorkerSet, fastlane};

/// The subscribers and workers of this node.
pub(crate) struct Local {
    /// Set when the endpoint starts; before that nobody can be in a topic.
    pub(crate) workers: OnceLock<Workers>,
    pub(crate) subscribers: Arc<Subscribers>,
    pub(crate) context: Arc<BroadcastContext>,
    pub(crate) disconnects: Disconnects,
    /// Counts the broadcasts without history, from the first one with history on: those with history must not overtake
    /// them.
    pub(crate) plain_broadcasts: OnceLock<AtomicU64>,
}

impl Local {
    pub(crate) fn new(context: BroadcastContext) -> Self {
        Self {
            workers: OnceLock::new(),
            subscribers: Arc::default(),
            context: Arc::new(context),
            disconnects: Disconnects::default(),
            plain_broadcasts: OnceLock::new(),
        }
    }

    pub(crate) fn broadcast(
        &self,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Broadcast {
        self.disconnects.note(&topic, event);
        Broadcast::new(self.context.clone(), topic, event, payload, except)
    }

    pub(crate) fn deliver(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.subscribers.deliver(broadcast);
        self.deliver_to_workers(broadcast)
    }

    /// Delivers several broadcasts, in this order. Each worker gets its share of them in one job.
    pub(crate) fn deliver_all(&self, broadcasts: Vec<Broadcast>) -> Result<(), SendError> {
        match &broadcasts[..] {
            [] => return Ok(()),
            [broadcast] => return self.deliver(broadcast),
            all => all.iter().for_each(|broadcast| self.subscribers.deliver(broadcast)),
        }
        let address = |broadcast: Broadcast| (self.context.interests.workers(broadcast.topic()), broadcast);
        let broadcasts: Arc<[_]> = broadcasts.into_iter().map(address).collect();
        let to = broadcasts.iter().fold(WorkerSet::NONE, |all, (to, _)| all | *to);
        let deliver = move |turn: &mut Turn| {
            let worker = turn.worker().index();
            let own = broadcasts.iter().filter(|(to, _)| to.contains(worker));
            own.for_each(|(_, broadcast)| fastlane::deliver(broadcast, turn));
        };
        self.post(to, |workers, worker| workers.run_in_order(worker, deliver.clone()))
    }

    /// As [`deliver`](Self::deliver), but also if an inbox is full.
    pub(crate) fn deliver_always(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.subscribers.deliver(broadcast);
        let job = || {
            let broadcast = broadcast.clone();
            move |turn: &mut Turn| fastlane::deliver(&broadcast, turn)
        };
        self.post(self.context.interests.workers(broadcast.topic()), |workers, worker| {
            workers.run_in_order(worker, job()).or_else(|_| workers.run_always(worker, job()))
        })
    }

    pub(crate) fn deliver_to_workers(&self, broadcast: &Broadcast) -> Result<(), SendError> {
        self.deliver_with(broadcast, fastlane::deliver)
    }

    /// Runs `deliver` on every worker that needs `broadcast`.
    pub(super) fn deliver_with(
        &self,
        broadcast: &Broadcast,
        deliver: impl Fn(&Broadcast, &mut Turn) + Copy + Send + 'static,
    ) -> Result<(), SendError> {
        self.post(self.context.interests.workers(broadcast.topic()), |workers, worker| {
            let broadcast = broadcast.clone();
            workers.run_in_order(worker, move |turn| deliver(&broadcast, turn))
        })
    }

    /// Calls `post` for each worker in `to`, to give it broadcasts without history. Tries all of them, and then returns
    /// the first error.
    #[inline]
    fn post(&self, to: WorkerSet, post: impl Fn(&Workers, WorkerId) -> Result<(), SendError>) -> Result<(), SendError> {
        let Some(workers) = self.workers.get() else { return Ok(()) };
        if to == WorkerSet::NONE {
            return check_running(workers);
        }
        let to = workers.ids().filter(|worker| to.contains(worker.index()));
        let posted = to.map(|worker| post(workers, worker)).fold(Ok(()), Result::and);
        // Only now, so that a job of the histories that has the new count is behind this broadcast.
        if let Some(count) = self.plain_broadcasts.get() {
            count.fetch_add(1, Ordering::Relaxed);
        }
        posted
    }
}

/// Fails if the endpoint has ended, for a broadcast that no worker needs. Workers end together, so one can tell.
pub(crate) fn check_running(workers: &Workers) -> Result<(), SendError> {
    match workers.ids().next().map(|worker| workers.check(worker)) {
        Some(Err(SendError::Closed)) => Err(SendError::Closed),
        _ => Ok(()),
    }
}

impl std::fmt::Debug for Local {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Local").field("workers", &self.workers).finish_non_exhaustive()
    }
}
