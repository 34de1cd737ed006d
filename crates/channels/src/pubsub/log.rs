//! Connects the [`Feed`] of topics with history to the workers: wakes them, runs their timers, and sends what their
//! [`Progress`] decides.
//!
//! The worker that runs the sender of a message delivers it right after the current callback, so that a channel's own
//! broadcast still comes before its reply. With an adapter, the log of the cluster determines the order: this node
//! delivers its messages when it reads them from there, see [`log_follower`](super::log_follower).

use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use tokio::time::{Instant, sleep_until};
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::{SendError, Turn, WorkerId, Workers};

use super::broadcast::{Broadcast, BroadcastContext, SubscriberId};
use super::fastlane;
use super::interests::WorkerSet;
use super::local::{Local, check_running};
use super::log_follower::LogFollower;
use super::log_job::{Batch, Job, Jobs};
use super::member::Member;
use super::registry::Registry;
use crate::history::{Excluded, Feed, HistoryId, Members, Moment, Patterns, Place, Position, Progress, gap};
use crate::random::random_bytes;

/// The recent messages of all topics with history, and the workers that deliver them.
pub(crate) struct Log {
    feed: Feed,
    context: Arc<BroadcastContext>,
    /// By worker. Set when the endpoint has workers.
    jobs: OnceLock<Box<[Jobs]>>,
    follower: Option<Arc<LogFollower>>,
}

/// The time now. Tests can pause it.
pub(super) fn now() -> Moment {
    Moment { instant: Instant::now().into_std(), wall: SystemTime::now() }
}

impl Log {
    /// A log for these histories: that of the cluster, or one of this node alone.
    pub(super) fn new(patterns: Patterns, follower: Option<LogFollower>, context: Arc<BroadcastContext>) -> Self {
        // The mark is random, so positions of an earlier run are not valid.
        let own_mark = follower.is_none().then(|| u32::from_be_bytes(random_bytes()));
        let feed = Feed::new(patterns, own_mark, context.clone());
        Self { feed, context, jobs: OnceLock::new(), follower: follower.map(Arc::new) }
    }

    /// Sets the workers that deliver. Called once.
    pub(super) fn start(self: &Arc<Self>, workers: &Workers, local: &Arc<Local>) {
        self.jobs.get_or_init(|| workers.ids().map(|_| Jobs::default()).collect());
        self.feed.start(workers.len());
        // The first job notes the thread of its worker. An error only means that a worker has ended.
        let _ = self.post(Batch::WHOLE_QUEUE, WorkerSet::ALL, workers);
        if let Some(follower) = self.follower.clone() {
            follower.follow(self.clone(), workers.clone(), local.subscribers.clone());
        }
    }

    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    /// The log of the cluster, if there is one.
    pub(super) fn follower(&self) -> Option<&Arc<LogFollower>> {
        self.follower.as_ref()
    }

    /// Adds a message to the log of this node, and sends it to all members of its topic except `except`.
    pub(super) fn append(
        self: &Arc<Self>,
        message: (HistoryId, &Topic, &str, Payload),
        except: Option<SubscriberId>,
        local: &Local,
    ) -> Result<(), SendError> {
        let publish = |broadcast: &Broadcast| local.subscribers.deliver(broadcast);
        let place = self.feed.append(message, except, now(), publish).map_err(|_| SendError::Busy)?;
        self.post_upto(place, local)
    }

    /// As [`append`](Self::append), but also if a queue is full.
    pub(super) fn append_always(
        self: &Arc<Self>,
        message: (HistoryId, &Topic, &str, Payload),
        local: &Local,
    ) -> Result<(), SendError> {
        let place = self.feed.append_always(message, now(), |broadcast| local.subscribers.deliver(broadcast));
        self.post_upto(place, local)
    }

    /// Makes the workers deliver their messages up to `place`, behind the broadcasts without history so far.
    fn post_upto(self: &Arc<Self>, place: Place, local: &Local) -> Result<(), SendError> {
        let plain_broadcasts = local.plain_broadcasts.get_or_init(AtomicU64::default).load(Ordering::Relaxed);
        let batch = Batch { plain_broadcasts, last: Some(place) };
        local.workers.get().map_or(Ok(()), |workers| self.post(batch, self.feed.busy_workers(), workers))
    }

    /// All kept messages of `topic`, oldest first.
    pub(crate) fn recent(&self, topic: &Topic) -> Vec<Broadcast> {
        self.feed.recent(topic, Instant::now().into_std())
    }

    /// The worker's progress, after it has [caught up](Progress::catch_up).
    pub(crate) fn progress(&self, turn: &mut Turn) -> Rc<Progress> {
        let (progress, worker) = (turn.local::<Progress>(), turn.worker().index());
        progress.catch_up(&self.feed, worker, &mut WorkerMembers { context: &self.context, turn });
        progress
    }

    /// Starts the timer that the worker's [`Progress`] wants, if any.
    pub(crate) fn start_timer(self: &Arc<Self>, turn: &mut Turn) {
        let Some(at) = turn.local::<Progress>().take_timer() else { return };
        let (log, workers, worker) = (self.clone(), turn.workers().clone(), turn.worker());
        tokio::spawn(async move {
            sleep_until(at.into()).await;
            // A worker has one such timer. An error only means that the worker has ended.
            let _ = workers.run_always(worker, move |turn| {
                let (progress, now) = (log.progress(turn), Instant::now().into_std());
                progress.handle_timeout(&log.feed, &mut WorkerMembers { context: &log.context, turn }, now);
                log.start_timer(turn);
            });
        });
    }

    /// Makes the workers deliver their whole queues.
    pub(super) fn wake(self: &Arc<Self>, workers: &Workers) -> Result<(), SendError> {
        self.post(Batch::WHOLE_QUEUE, self.feed.busy_workers(), workers)
    }

    /// Makes the workers in `to` deliver `batch`, even if an inbox is full: the messages are in the log, and the limit
    /// of its queues also limits the jobs.
    fn post(self: &Arc<Self>, batch: Batch, to: WorkerSet, workers: &Workers) -> Result<(), SendError> {
        if to == WorkerSet::NONE {
            return check_running(workers);
        }
        let deliver = |job: &Job| {
            let (log, job) = (self.clone(), job.clone());
            move |turn: &mut Turn| log.deliver(job, turn)
        };
        let post = |(worker, jobs): (WorkerId, &Jobs)| {
            let post = |job: &Job| {
                workers.run_in_order(worker, deliver(job)).or_else(|_| workers.run_always(worker, deliver(job)))
            };
            jobs.add(batch, post).inspect_err(|_| self.feed.discard(worker.index()))
        };
        let to = workers.ids().zip(self.jobs()).filter(|(worker, _)| to.contains(worker.index()));
        to.map(post).fold(Ok(()), Result::and)
    }

    fn jobs(&self) -> &[Jobs] {
        self.jobs.get().map_or(&[], |jobs| jobs)
    }

    fn deliver(&self, job: Job, turn: &mut Turn) {
        let (progress, worker) = (turn.local::<Progress>(), turn.worker().index());
        let last = self.jobs()[worker].begin(job);
        progress.deliver(&self.feed, (worker, last), &mut WorkerMembers { context: &self.context, turn });
    }
}

struct WorkerMembers<'a> {
    context: &'a BroadcastContext,
    turn: &'a mut Turn,
}

impl Members for WorkerMembers<'_> {
    fn send(&mut self, broadcast: &Broadcast, excluded: Option<&Excluded<'_>>) -> Vec<Member> {
        fastlane::deliver_to(broadcast, excluded, self.turn)
    }

    fn send_gap(&mut self, topic: &Topic, member: &Member, at: Position) {
        if let Some(message) = self.context.history_message(topic, member.serializer, &gap(at)) {
            self.turn.send_to(member.id.connection, &message);
        }
    }

    fn with_positions(&mut self) -> Vec<(Topic, Member)> {
        let mut members = Vec::new();
        self.turn.local::<Registry>().for_each(|topic, member| {
            if self.context.serializers.sends_positions(member.serializer) {
                members.push((topic.clone(), *member));
            }
        });
        members
    }
}

impl std::fmt::Debug for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Log").field("patterns", self.feed.patterns()).finish_non_exhaustive()
    }
}
