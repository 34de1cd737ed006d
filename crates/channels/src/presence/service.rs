//! The presences of an endpoint, in shards with a lock each, and the timers that publish changes later. Nodes exchange
//! presences shard by shard, so all of them must put a topic into the same shard.
//!
//! A presence has a *key*, usually a user's id, a *meta*, which is the application's JSON, and an *owner*, which is the
//! channel or other code that tracks it. To *publish* is to send the joins and leaves of a topic to clients, and to
//! *trackers*: code of the application that follows presences. A presence *lingers* if it stays listed for a while
//! after its connection was lost. `index` is always the number of a shard.

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use wingbeat_phoenix::{IntoPayload, Payload, Topic};
use wingbeat_transport::hooks::{OwnTask, TaskGuard};
use wingbeat_transport::workers::{Turn, WorkerId};

use super::clock::Replica;
use super::delta::PresenceKey;
use super::error::TrackError;
use super::meta::{Meta, MetaObject, PhxRef, Refs};
use super::options::{FetchFor, PresenceRule, PresenceRules};
use super::presences::{Listed, PresenceCount, Presences};
use super::publishing::CallSite;
use super::replication::ReplicationOptions;
use super::shard::{NewPresence, PresenceShard, ShardContext};
use super::state::PresenceSet;
use super::tracked::Tracked;
use crate::delivery::MemberId;
use crate::pubsub::{BoxFuture, PubSub};
use crate::worker::post;

/// The number of shards: groups of topics with a lock each. Most machines have fewer cores than this, and the
/// heartbeats that 16 shards send to other nodes cost very little. Nodes with different numbers of shards ignore each
/// other's presences, so a release with another number could not share a cluster with the releases before it.
const SHARDS: usize = 16;

/// When a change is published to clients and trackers.
#[derive(Clone, Copy)]
pub(crate) enum PublishWhen {
    Now,
    /// After the callback that this worker is running now. The callback's reply then comes before the diff, as in
    /// Phoenix, where another process sends diffs.
    AfterCallback(WorkerId),
}

/// The presences of one endpoint.
pub(crate) struct PresenceService {
    pub(super) pubsub: Arc<PubSub>,
    pub(crate) rules: PresenceRules,
    shards: OnceLock<Box<[Mutex<PresenceShard>]>>,
    /// The number of shards. It is set once, before the shards are created.
    shard_count: OnceLock<usize>,
    refs: Refs,
    /// Counts the presences that were tracked without a channel. Each of them gets the next number as the id of its
    /// owner.
    owners: AtomicU64,
    hasher: RandomState,
    /// The options for replication between nodes, if they were set.
    pub(crate) replication: OnceLock<ReplicationOptions>,
    /// Stops the replication. Each replication task has a receiver, and ends when a value is sent or this sender is
    /// dropped.
    pub(super) alive: watch::Sender<()>,
    /// The number of shards that still wait for the presences of other nodes after this node's start; `None` before the
    /// replication starts. A bridge to Phoenix counts as one more shard.
    pub(super) greeting_shards: watch::Sender<Option<usize>>,
    /// A shutdown has closed all connections, and waits for the trackers.
    pub(super) is_ending: AtomicBool,
}

impl PresenceService {
    pub(crate) fn new(pubsub: Arc<PubSub>) -> Self {
        Self {
            pubsub,
            rules: PresenceRules::default(),
            shards: OnceLock::new(),
            shard_count: OnceLock::new(),
            refs: Refs::new(),
            owners: AtomicU64::new(0),
            hasher: RandomState::new(),
            replication: OnceLock::new(),
            alive: watch::Sender::new(()),
            greeting_shards: watch::Sender::new(None),
            is_ending: AtomicBool::new(false),
        }
    }

    /// Sets the number of shards. Does nothing once a presence was tracked.
    pub(crate) fn set_shard_count(&self, count: usize) {
        let _ = self.shard_count.set(count.max(1));
    }

    /// The number of shards. It does not depend on the number of cores, because all nodes need the same number.
    pub(crate) fn shard_count(&self) -> usize {
        *self.shard_count.get_or_init(|| SHARDS)
    }

    /// Creates the replica that identifies this run of this node: the node's name, and the current time.
    pub(crate) fn replica(&self) -> Replica {
        let vsn = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
        Replica::new(self.pubsub.node_name(), vsn)
    }

    fn shards(&self) -> &[Mutex<PresenceShard>] {
        self.shards.get_or_init(|| {
            let replica = self.replica();
            let shard = |_| {
                let local = self.pubsub.local().clone();
                let mut state = PresenceSet::new(replica.clone());
                state.count_in(self.pubsub.memory().clone(), |meta: &Meta| meta.as_json().len());
                Mutex::new(PresenceShard::new(state, move |topic| local.has_subscribers(topic)))
            };
            (0..self.shard_count()).map(shard).collect()
        })
    }

    /// The shard of a topic. It is the same on all nodes with the same number of shards, so the hash (FNV-1a) must not
    /// change.
    pub(crate) fn shard_of(&self, topic: &str) -> usize {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3);
        let hash = topic.bytes().fold(0xCBF2_9CE4_8422_2325, step);
        ((hash ^ hash >> 32) % self.shards().len() as u64) as usize
    }

    pub(super) fn lock(&self, index: usize) -> MutexGuard<'_, PresenceShard> {
        self.shards()[index].lock()
    }

    /// The context for one call of a shard: the time, the rules, and whether the shard may put changes off until later.
    pub(super) fn moment(&self) -> ShardContext<'_> {
        let can_wait = self.pubsub.workers().is_some() && !self.is_ending.load(Ordering::Relaxed);
        ShardContext { now: Instant::now(), rules: &self.rules, can_wait }
    }

    /// Changes presences of one topic, and publishes the change now or later.
    fn change<R>(
        self: &Arc<Self>,
        topic: &Topic,
        when: PublishWhen,
        change: impl FnOnce(&mut PresenceShard, ShardContext<'_>) -> R,
    ) -> R {
        let index = self.shard_of(topic);
        let moment = self.moment();
        let (changed, must_publish) = {
            let mut shard = self.lock(index);
            let changed = change(&mut shard, moment);
            let is_due = shard.is_due(topic, moment.now);
            match when {
                PublishWhen::Now => (changed, is_due),
                PublishWhen::AfterCallback(worker) => {
                    (changed, is_due && shard.schedule_publishing(topic, worker.index()))
                }
            }
        };
        if !must_publish {
            self.ensure_timer(index);
            return changed;
        }
        match when {
            PublishWhen::Now => self.publish_now(index, topic, CallSite::Elsewhere),
            PublishWhen::AfterCallback(worker) => self.publish_later(index, topic, worker),
        }
        changed
    }

    /// Publishes the changes of `topic` if they are due, unless another thread is already publishing them. The shard's
    /// timer publishes changes that are due later.
    pub(super) fn publish_now(self: &Arc<Self>, index: usize, topic: &Topic, call_site: CallSite) {
        let begins = self.lock(index).begin_publishing(topic, Instant::now());
        if begins {
            self.publish(index, topic.clone(), call_site);
        } else {
            self.ensure_timer(index);
        }
    }

    /// Publishes the changes of `topic` after the current callback of `worker`.
    fn publish_later(self: &Arc<Self>, index: usize, topic: &Topic, worker: WorkerId) {
        let publish = {
            let service = self.clone();
            let topic = topic.clone();
            let guard = self.pubsub.workers().map(|workers| workers.task_guard(worker));
            move |_: &mut Turn| {
                let begins = service.lock(index).handle_job(&topic, worker.index(), Instant::now());
                if begins {
                    service.publish(index, topic, CallSite::Worker);
                } else {
                    service.ensure_timer(index);
                }
                // The guard has made a shutdown wait for this job.
                drop(guard);
            }
        };
        // A topic has at most one scheduled job for publishing, so the job need not count towards the limit of the
        // worker's inbox.
        let is_posted =
            self.pubsub.workers().is_some_and(|workers| post::job_between_callbacks(workers, worker, publish).is_ok());
        if !is_posted {
            self.publish_now(index, topic, CallSite::Elsewhere);
        }
    }

    /// The owner id for the presences of `channel`. It is a hash, because a [`MemberId`] would make each presence
    /// larger. Its highest bit is set, so it differs from the ids of other owners, which come from a counter.
    fn owner_of(&self, channel: MemberId) -> u64 {
        self.hasher.hash_one(channel) | 1 << 63
    }

    fn new_owner(&self) -> u64 {
        self.owners.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn check_running(&self) -> Result<(), TrackError> {
        if self.pubsub.have_workers_ended() { Err(TrackError::ShuttingDown) } else { Ok(()) }
    }

    /// Tracks `key` in `topic` until the returned [`Tracked`] is dropped. If a `channel` tracks the key, the join is
    /// published after the channel's current callback.
    pub(crate) fn track(
        self: &Arc<Self>,
        topic: Topic,
        key: impl fmt::Display,
        meta: impl IntoPayload,
        channel: Option<MemberId>,
    ) -> Result<(Tracked, PhxRef), TrackError> {
        self.check_running()?;
        let rule = self.rules.of(&topic);
        let key = PresenceKey::from(key.to_string());
        let object = checked_meta(&key, meta, &rule)?;
        let (owner, when) = match channel {
            Some(channel) => (self.owner_of(channel), PublishWhen::AfterCallback(channel.connection.worker())),
            None => (self.new_owner(), PublishWhen::Now),
        };
        let (key, phx_ref) = self.change(&topic, when, |shard, moment| {
            let tracking = NewPresence { topic: &topic, key, object, owner };
            shard.track(tracking, &rule, &self.refs, moment)
        })?;
        Ok((Tracked::new(self.clone(), topic, key, owner), phx_ref))
    }

    /// Returns the error that [`track`](Self::track) would return now, and changes nothing.
    pub(crate) fn check(&self, topic: &Topic, key: &str, meta: &Payload) -> Result<(), TrackError> {
        let rule = self.rules.of(topic);
        checked_meta(key, meta.clone(), &rule)?;
        self.lock(self.shard_of(topic)).check_space(topic, key, &rule)
    }

    /// Replaces the meta of the presence that `owner` tracks as `key`.
    pub(super) fn update(
        self: &Arc<Self>,
        topic: &Topic,
        key: &PresenceKey,
        owner: u64,
        meta: impl IntoPayload,
        when: PublishWhen,
    ) -> Result<PhxRef, TrackError> {
        self.check_running()?;
        let object = MetaObject::new(meta, self.rules.of(topic).options.max_meta_bytes)?;
        let updated = self.change(topic, when, |shard, moment| {
            shard
                .check_update(topic, owner, key, &object)
                .map(|()| shard.update(topic, owner, key, &object, &self.refs, moment))
        })?;
        updated.ok_or_else(|| TrackError::NotTracked { topic: topic.clone(), key: key.to_string() })
    }

    pub(super) fn untrack(
        self: &Arc<Self>,
        topic: &Topic,
        key: &PresenceKey,
        owner: u64,
        min_linger: Option<Duration>,
        when: PublishWhen,
    ) {
        self.change(topic, when, |shard, moment| shard.untrack(topic, owner, key, min_linger, moment));
    }

    /// Ends the presences of a channel early, while a running callback of the channel still holds their `Tracked`
    /// values.
    pub(crate) fn untrack_channel(self: &Arc<Self>, topic: &Topic, channel: MemberId) {
        let owner = self.owner_of(channel);
        let when = PublishWhen::AfterCallback(channel.connection.worker());
        self.change(topic, when, |shard, moment| shard.untrack_all(topic, owner, moment));
    }

    /// As [`untrack_channel`](Self::untrack_channel), but the presences linger first.
    pub(crate) fn linger_channel(self: &Arc<Self>, topic: &Topic, channel: MemberId) {
        let owner = self.owner_of(channel);
        let when = PublishWhen::AfterCallback(channel.connection.worker());
        self.change(topic, when, |shard, moment| shard.linger_all(topic, owner, self.new_owner(), moment));
    }

    pub(super) fn meta(&self, topic: &Topic, key: &PresenceKey, owner: u64) -> Option<Meta> {
        self.lock(self.shard_of(topic)).state.meta(topic, owner, key).cloned()
    }

    /// All presences of `topic`, with the data that `fetch` adds.
    pub(crate) async fn list(self: &Arc<Self>, topic: &Topic) -> Presences {
        let presences = self.change(topic, PublishWhen::Now, |shard, moment| shard.list(topic, moment));
        let rule = self.rules.of(topic);
        if rule.adds_nothing() { presences } else { rule.fetch(FetchFor::List, topic, presences).await }
    }

    /// As [`list`](Self::list), for a client whose diffs wait until it has the list. If many clients ask, they wait and
    /// share one list.
    pub(crate) async fn paced_list(self: &Arc<Self>, topic: &Topic) -> Presences {
        let planned = self.lock(self.shard_of(topic)).plan_list(topic, self.moment());
        match planned {
            Some(planned) => Box::pin(planned.wait(self.list(topic))).await,
            None => self.list(topic).await,
        }
    }

    /// The presences of `topic` that `select` returns. `fetch` is called only for these.
    pub(crate) async fn list_part(&self, topic: &Topic, select: impl FnOnce(&Presences) -> Presences) -> Presences {
        let all = self.lock(self.shard_of(topic)).listed(topic);
        self.rules.of(topic).fetch(FetchFor::List, topic, select(&all)).await
    }

    /// One key of `topic`, with the data that `fetch` adds.
    pub(crate) async fn find(&self, topic: &Topic, key: &str) -> Option<Listed> {
        let found = self.lock(self.shard_of(topic)).find(topic, key);
        self.rules.of(topic).fetch(FetchFor::List, topic, found).await.into_only()
    }

    pub(crate) fn count(&self, topic: &str) -> PresenceCount {
        self.lock(self.shard_of(topic)).count(topic)
    }

    /// Starts the shard's timer if a topic will be due and no timer runs. Before the workers have started, no timer can
    /// run, so this function itself publishes all changes that are due.
    pub(super) fn ensure_timer(self: &Arc<Self>, index: usize) {
        if !self.lock(index).agenda.begin_timer() {
            return;
        }
        let timer = DueTimer { service: Arc::downgrade(self), index, is_done: false };
        if self.pubsub.workers().is_none() {
            // Dropping the timer records that none runs.
            drop(timer);
            return self.publish_due(index, CallSite::Elsewhere);
        }
        self.spawn(index, timer.run());
    }

    /// Publishes the changes of all topics that are due.
    fn publish_due(self: &Arc<Self>, index: usize, call_site: CallSite) {
        let moment = self.moment();
        loop {
            let Some(topic) = self.lock(index).take_due_topic(moment) else { return };
            self.publish(index, topic, call_site);
        }
    }

    /// Runs a task on a worker, where it can live as long as the endpoint. There is only one such task for each shard,
    /// topic or tracker, so these tasks do not count towards the limit of the worker's inbox. Before the workers have
    /// started, the task runs on the caller's runtime, or is dropped if the caller has no runtime.
    pub(super) fn spawn(&self, index: usize, task: impl Future<Output = ()> + Send + 'static) {
        self.start_task(index, Box::pin(task), |task, _| drop(tokio::spawn(OwnTask::new(task))));
    }

    /// As [`spawn`](Self::spawn), for a task that ends by itself. A shutdown waits for it.
    pub(super) fn spawn_guarded(&self, index: usize, task: impl Future<Output = ()> + Send + 'static) {
        self.start_task(index, Box::pin(task), |task, guard| guard.spawn(task));
    }

    fn start_task(&self, index: usize, task: BoxFuture<'static, ()>, spawn: fn(BoxFuture<'static, ()>, TaskGuard)) {
        let Some(workers) = self.pubsub.workers() else {
            if let Ok(runtime) = Handle::try_current() {
                runtime.spawn(task);
            }
            return;
        };
        let Some(worker) = workers.ids().nth(index % workers.len().max(1)) else { return };
        let guard = workers.task_guard(worker);
        // A worker that has ended drops the task.
        let _ = post::job(workers, worker, move |_| spawn(task, guard));
    }
}

/// Checks the key and the meta of a new presence against the limits of its topic.
pub(super) fn checked_meta(key: &str, meta: impl IntoPayload, rule: &PresenceRule) -> Result<MetaObject, TrackError> {
    let max = rule.options.max_key_bytes;
    if key.len() > max {
        return Err(TrackError::KeyTooLong { bytes: key.len(), max });
    }
    MetaObject::new(meta, rule.options.max_meta_bytes)
}

impl fmt::Debug for PresenceService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Presence")
            .field("shards", &self.shards.get().map(|shards| shards.len()))
            .finish_non_exhaustive()
    }
}

/// The task that publishes the changes of a shard when they are due. If the task is dropped early, `ensure_timer` can
/// start a new one.
struct DueTimer {
    service: Weak<PresenceService>,
    index: usize,
    is_done: bool,
}

impl DueTimer {
    /// Runs until no topic will be due any more, or the endpoint is gone.
    async fn run(mut self) {
        loop {
            let (next, sooner) = {
                let Some(service) = self.service.upgrade() else { return };
                let mut shard = service.lock(self.index);
                let Some(next) = shard.agenda.next() else {
                    shard.agenda.end_timer();
                    self.is_done = true;
                    return;
                };
                (next, shard.agenda.sooner())
            };
            tokio::select! {
                () = sleep_until(next) => {}
                () = sooner.notified() => continue,
            }
            let Some(service) = self.service.upgrade() else { return };
            service.publish_due(self.index, CallSite::Worker);
        }
    }
}

impl Drop for DueTimer {
    fn drop(&mut self) {
        if let Some(service) = self.service.upgrade()
            && !self.is_done
        {
            service.lock(self.index).agenda.end_timer();
        }
    }
}
