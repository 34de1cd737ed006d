//! Connects the [`Feed`] of topics with history to the workers: wakes them, runs their timers, and sends what their
//! [`Progress`] decides.
//!
//! The worker that runs the sender of a message delivers it right after the current callback, so that a channel's own
//! broadcast still comes before its reply. With an adapter, the shared log determines the order: this node
//! delivers its messages when it reads them from there, see [`Driver`].

use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};
use wingbeat_base::random_bytes;
use wingbeat_phoenix::{PayloadRef, Topic, TopicPattern};
use wingbeat_transport::{SendError, Turn, WorkerId, Workers};

use super::job::{Batch, Job, Jobs};
use crate::cluster::{Cluster, Destination, Driver, LogLimits};
use crate::delivery::{
    Broadcast, BroadcastContext, Member, Place, Position, Registry, SubscriberId, WorkerSet, fastlane,
};
use crate::history::{
    Excluded, Feed, History, HistoryId, HistoryRequest, Kept, Members, Message, Patterns, Progress, gap, limits, now,
};
use crate::worker::{Local, check_running};

/// The recent messages of all topics with history, and the workers that deliver them.
pub(crate) struct Histories {
    feed: Feed,
    local: Arc<Local>,
    /// By worker. Set when the endpoint has workers.
    jobs: OnceLock<Box<[Jobs]>>,
    driver: Option<Arc<Driver>>,
}

/// The adapter has no shared log, which topics with history need: otherwise each node would keep different messages.
#[derive(Debug)]
pub(crate) struct NoSharedLog;

impl Histories {
    /// Keeps the broadcasts of these topics: in the shared log of `cluster`, or on this node alone.
    pub(crate) fn new(
        histories: Vec<(TopicPattern, History)>,
        cluster: Option<&Cluster>,
        local: Arc<Local>,
    ) -> Result<Self, NoSharedLog> {
        let has_unkept = cluster.is_some_and(|cluster| cluster.adapter().has_messages_in_log());
        let connect = |cluster: &Cluster| {
            // The broker's own messages need space until all nodes have read them, also if no history keeps them.
            let of_broker = has_unkept.then(History::new);
            let (max_age, max_bytes) = limits(histories.iter().map(|(_, history)| *history).chain(of_broker));
            let shared = cluster.adapter().log(LogLimits { max_age, max_bytes }).ok_or(NoSharedLog)?;
            Ok(Arc::new(Driver::new(shared, max_age, cluster.adapter(), local.context.telemetry.clone())))
        };
        let driver = cluster.map(connect).transpose()?;
        // The mark is random, so positions of an earlier run are not valid.
        let own_mark = driver.is_none().then(|| u32::from_be_bytes(random_bytes()));
        let feed = Feed::new(Patterns::new(histories), own_mark, local.context.clone())
            .with_unkept_since(has_unkept.then(|| now().wall));
        Ok(Self { feed, local, jobs: OnceLock::new(), driver })
    }

    /// Sets the workers that deliver. Called once.
    pub(crate) fn start(self: &Arc<Self>, workers: &Workers) {
        self.jobs.get_or_init(|| workers.ids().map(|_| Jobs::default()).collect());
        self.feed.start(workers.len());
        // The first job notes the thread of its worker. An error only means that a worker has ended.
        let _ = self.post(Batch::WHOLE_QUEUE, WorkerSet::ALL, workers);
        if let Some(driver) = self.driver.clone() {
            driver.start(SharedFeed { histories: self.clone(), workers: workers.clone() });
        }
    }

    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    /// The way to the shared log, if this node is in a cluster.
    pub(crate) fn driver(&self) -> Option<&Driver> {
        self.driver.as_deref()
    }

    /// Reads the history request in the payload of a join. `None` if there is none, or `topic` has no history.
    ///
    /// # Errors
    /// The request is malformed. The text says why, for the client.
    pub(crate) fn read_request(
        &self,
        topic: &str,
        join: PayloadRef<'_>,
    ) -> Result<Option<(HistoryId, HistoryRequest)>, String> {
        let Some(history) = self.feed.patterns().find(topic) else { return Ok(None) };
        Ok(HistoryRequest::read(join)?.map(|request| (history, request)))
    }

    /// Makes a message for the [driver](Self::driver), and remembers that `except` must not get it.
    pub(crate) fn prepare(&self, envelope: Bytes, except: Option<SubscriberId>) -> Message {
        self.feed.prepare(envelope, except, now())
    }

    /// Keeps a message on a node without a cluster, and sends it to all members of its topic except `except`.
    pub(crate) fn append(self: &Arc<Self>, message: Kept<'_>, except: Option<SubscriberId>) -> Result<(), SendError> {
        let publish = |broadcast: &Broadcast| self.local.subscribers.deliver(broadcast);
        let place = self.feed.append(message, except, now(), publish).map_err(|_| SendError::Busy)?;
        self.post_upto(place)
    }

    /// As [`append`](Self::append), but also if a queue is full.
    pub(crate) fn append_always(self: &Arc<Self>, message: Kept<'_>) -> Result<(), SendError> {
        let place = self.feed.append_always(message, now(), |broadcast| self.local.subscribers.deliver(broadcast));
        self.post_upto(place)
    }

    /// Makes the workers deliver their messages up to `place`, behind the broadcasts without history so far.
    fn post_upto(self: &Arc<Self>, place: Place) -> Result<(), SendError> {
        let plain_broadcasts = self.local.plain_broadcasts.get_or_init(AtomicU64::default).load(Ordering::Relaxed);
        let batch = Batch { plain_broadcasts, last: Some(place) };
        self.local.workers.get().map_or(Ok(()), |workers| self.post(batch, self.feed.busy_workers(), workers))
    }

    /// All kept messages of `topic`, oldest first.
    pub(crate) fn recent(&self, topic: &Topic) -> Vec<Broadcast> {
        self.feed.recent(topic, Instant::now().into_std())
    }

    /// The worker's progress, after it has [caught up](Progress::catch_up).
    pub(crate) fn progress(&self, turn: &mut Turn) -> Rc<Progress> {
        let (progress, worker) = (turn.local::<Progress>(), turn.worker().index());
        progress.catch_up(&self.feed, worker, &mut WorkerMembers { context: &self.local.context, turn });
        progress
    }

    /// Starts the timer that the worker's [`Progress`] wants, if any.
    pub(crate) fn start_timer(self: &Arc<Self>, turn: &mut Turn) {
        let Some(at) = turn.local::<Progress>().take_timer() else { return };
        let (histories, workers, worker) = (self.clone(), turn.workers().clone(), turn.worker());
        tokio::spawn(async move {
            sleep_until(at.into()).await;
            // A worker has one such timer. An error only means that the worker has ended.
            let _ = workers.run_always(worker, move |turn| {
                let (progress, now) = (histories.progress(turn), Instant::now().into_std());
                progress.handle_timeout(
                    &histories.feed,
                    &mut WorkerMembers { context: &histories.local.context, turn },
                    now,
                );
                histories.start_timer(turn);
            });
        });
    }

    /// Makes the workers in `to` deliver `batch`, even if an inbox is full: the messages are in the log, and the limit
    /// of its queues also limits the jobs.
    fn post(self: &Arc<Self>, batch: Batch, to: WorkerSet, workers: &Workers) -> Result<(), SendError> {
        if to == WorkerSet::NONE {
            return check_running(workers);
        }
        let deliver = |job: &Job| {
            let (histories, job) = (self.clone(), job.clone());
            move |turn: &mut Turn| histories.deliver(job, turn)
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
        progress.deliver(&self.feed, worker, last, &mut WorkerMembers { context: &self.local.context, turn });
    }
}

/// Takes what the driver reads.
struct SharedFeed {
    histories: Arc<Histories>,
    workers: Workers,
}

impl Destination for SharedFeed {
    fn feed(&self) -> &Feed {
        &self.histories.feed
    }

    fn deliver_to_tasks(&self, broadcast: &Broadcast) {
        self.histories.local.disconnects.note(broadcast.topic(), broadcast.event());
        self.histories.local.subscribers.deliver(broadcast);
    }

    fn wake_workers(&self) {
        // An error only means that a worker has ended.
        let _ = self.histories.post(Batch::WHOLE_QUEUE, self.feed().busy_workers(), &self.workers);
    }
}

struct WorkerMembers<'a> {
    context: &'a BroadcastContext,
    turn: &'a mut Turn,
}

impl Members for WorkerMembers<'_> {
    fn send(&mut self, broadcast: &Broadcast, excluded: Option<&Excluded<'_>>) -> Vec<Member> {
        match excluded {
            Some(excluded) => fastlane::deliver_to(broadcast, Some(&|member| excluded.contains(member)), self.turn),
            None => fastlane::deliver_to(broadcast, None, self.turn),
        }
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

impl std::fmt::Debug for Histories {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Histories").field("patterns", self.feed.patterns()).finish_non_exhaustive()
    }
}
