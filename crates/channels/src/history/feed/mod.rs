//! One node's view of the log of histories. The [`Feed`] keeps the recent messages, and adds each new message to the
//! queues of the workers. This folder does no IO.
//!
//! Under one lock, a message gets its position and is added to the queues. If the lock were released in between,
//! workers could deliver in different orders.
//!
//! The other files add methods to the feed. `reading` adds the entries of the shared log, `strays` records the
//! broadcasts that it lacks, `sizing` keeps the log within its size, and `evictions` reports full histories.
//! `saving` carries the log of a single node across a restart.
//!
//! A *position* names a message in the log. Its *mark* is the random identifier of the message's entry. The log's
//! *share* is the number of bytes that it may take in the broker.

mod evictions;
mod reading;
mod saving;
mod sizing;
mod strays;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use wingbeat_phoenix::{Payload, Topic};

use self::evictions::EvictionWarnings;
pub(super) use self::reading::EntryTiming;
pub(crate) use self::reading::Unreadable;
pub(crate) use self::saving::{FeedLoader, SavedLog};
use super::answer::AnswerReport;
use super::authors::Authors;
use super::marks::Marks;
use super::moment::Moment;
use super::queue::{FeedItem, FeedQueues, Serial, WaitingItems};
use super::replayed::ReplayCache;
use super::shared_log::checkpoints::LogShare;
use super::shared_log::copies::RevocationCopies;
use super::shared_log::entry::LogMessage;
use super::shared_log::runs::MarkRuns;
use super::shared_log::strays::StrayReports;
use super::shared_log::unkept::UnkeptFilter;
use super::state::{HistoryId, LogState, Patterns};
use super::summary::KeptMessages;
use crate::access::Access;
use crate::delivery::{Broadcast, BroadcastContext, Position, Stamp, SubscriberId, WorkerSet};

/// Keeps the recent messages of all histories on this node, and queues each new message for the workers; see the
/// [module](self).
pub(crate) struct Feed {
    patterns: Patterns,
    context: Arc<BroadcastContext>,
    source: FeedSource,
    /// When the feed was created.
    epoch: Instant,
    state: Mutex<LogState>,
    /// Set when the endpoint has workers.
    started: OnceLock<StartedFeed>,
    /// The senders on this node, so that they do not get their own messages from the shared log.
    senders: Mutex<Authors<SubscriberId>>,
    /// Set if the log has messages that no history keeps and no node may miss, such as logouts or broadcasts from SQL.
    unkept: Option<Mutex<UnkeptFilter>>,
    /// The *strays*: broadcasts that a history should keep, but that are not in the log.
    strays: Mutex<StrayReports>,
    /// Set once the node has warned that the shared log is too small for the histories.
    has_shortened: AtomicBool,
    /// Set under the lock of `state` when the log of a single node has [ended](Self::seal).
    is_sealed: AtomicBool,
    eviction_warnings: EvictionWarnings,
    /// The largest entry that the log's share allows. It is a copy, so that senders need not lock `state`.
    max_entry_bytes: AtomicUsize,
}

/// Where the entries of a feed come from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FeedSource {
    /// The entries come from this node alone. `mark` is a random number that identifies this log in positions.
    Own { mark: u32 },
    /// The entries come from the shared log, through a [`LogNode`](super::LogNode).
    Shared(LogShare),
}

impl FeedSource {
    /// An empty state. The next entry is the one after the offset `after`.
    fn new_state(self, patterns: &Patterns, after: u64, context: &Arc<BroadcastContext>, epoch: Instant) -> LogState {
        let (marks, share) = match self {
            Self::Own { mark } => {
                (Marks::Same { mark, last: after, earlier: MarkRuns::default() }, LogShare::without_minimum())
            }
            Self::Shared(share) => (Marks::shared(after), share),
        };
        LogState::new(patterns, marks, share, context.clone(), epoch)
    }
}

struct StartedFeed {
    /// The position of the newest message when the workers started.
    start: Position,
    queues: Mutex<FeedQueues>,
}

/// A broadcast, and the history that keeps it.
pub(crate) struct KeptBroadcast<'a> {
    pub(crate) history: HistoryId,
    pub(crate) topic: &'a Topic,
    pub(crate) event: &'a str,
    pub(crate) payload: Payload,
}

impl Feed {
    pub(crate) fn new(patterns: Patterns, source: FeedSource, context: Arc<BroadcastContext>, now: Instant) -> Self {
        Self {
            state: Mutex::new(source.new_state(&patterns, 0, &context, now)),
            eviction_warnings: EvictionWarnings::new(&patterns),
            patterns,
            context,
            source,
            epoch: now,
            started: OnceLock::new(),
            senders: Mutex::default(),
            unkept: None,
            strays: Mutex::default(),
            has_shortened: false.into(),
            is_sealed: false.into(),
            max_entry_bytes: usize::MAX.into(),
        }
    }

    /// Makes the feed pass the revocations of the shared log to `access`, if the node keeps them.
    pub(crate) fn with_access(mut self, access: &Arc<Access>) -> Self {
        if access.has_revocations() {
            debug_assert!(self.patterns.keep_revocations());
            self.state.get_mut().copies = Some(RevocationCopies::new(access.clone()));
        }
        self
    }

    /// Makes the feed deliver the messages that [no history keeps](super::shared_log::unkept) and that were sent after
    /// `start`, even while the node reads old entries.
    pub(crate) fn with_unkept_since(self, start: Option<SystemTime>) -> Self {
        Self { unkept: start.map(|start| UnkeptFilter::since(start).into()), ..self }
    }

    /// Whether the log has messages that [no history keeps](super::shared_log::unkept), such as logouts.
    pub(crate) fn has_unkept(&self) -> bool {
        self.unkept.is_some()
    }

    /// For a message that no history keeps: whether it was sent while the node was running, and the node has not
    /// delivered it yet.
    pub(super) fn is_new_unkept(&self, sent_at: SystemTime) -> bool {
        self.unkept.as_ref().is_some_and(|unkept| unkept.lock().is_new(sent_at))
    }

    /// Creates a queue for each worker. Later calls do nothing.
    pub(crate) fn start(&self, workers: usize) {
        let state = self.state();
        self.started.get_or_init(|| StartedFeed {
            start: state.last(),
            queues: Mutex::new(FeedQueues::new(workers, self.context.memory.queue())),
        });
    }

    pub(crate) fn context(&self) -> &BroadcastContext {
        &self.context
    }

    /// Which topics have a history.
    pub(crate) fn patterns(&self) -> &Patterns {
        &self.patterns
    }

    /// All kept messages of `topic`, oldest first.
    pub(crate) fn recent(&self, topic: &Topic, now: Instant) -> Vec<Broadcast> {
        self.patterns.find(topic).map(|history| self.state().recent(history, topic, now)).unwrap_or_default()
    }

    /// The cache of replayed messages.
    pub(crate) fn replays(&self) -> MappedMutexGuard<'_, ReplayCache> {
        MutexGuard::map(self.state(), |state| &mut state.replayed)
    }

    /// Describes the kept messages of `topic`; `None` if it has no history.
    pub(crate) fn describe(&self, topic: &str, now: Instant) -> Option<KeptMessages> {
        let history = self.patterns.find(topic)?;
        Some(self.state().describe(history, &self.patterns, topic, now))
    }

    /// The state of the answer in `topic`; `None` if the topic has no history, or no pieces.
    pub(crate) fn answer_report(&self, topic: &str, now: Instant) -> Option<AnswerReport> {
        let history = self.patterns.find(topic)?;
        self.state().answer_report(history, topic, now)
    }

    /// Makes a message for the shared log. `except` will not get the message when this node reads it back from the log.
    pub(crate) fn prepare(&self, envelope: Bytes, except: Option<SubscriberId>, now: Moment) -> LogMessage {
        let author = except.map(SubscriberId::author);
        if let Some(author) = author
            && let Some(except) = except
        {
            self.senders.lock().add(author, except, now.instant);
        }
        LogMessage { author, sent_at: now.wall, envelope }
    }

    /// Adds a message to the log of a single node. `publish` is called with each message, in the order of the log.
    /// Does nothing if the log [is sealed](Self::is_sealed).
    pub(crate) fn append(
        &self,
        KeptBroadcast { history, topic, event, payload }: KeptBroadcast<'_>,
        except: Option<SubscriberId>,
        now: Moment,
        publish: impl FnOnce(&Broadcast),
    ) {
        let mut state = self.state();
        if self.is_sealed() {
            return;
        }
        // The argument is ignored, because all entries in the log of a single node have the same mark.
        let position = state.begin_entry(0);
        let stamp = Stamp { position, author: except.map(SubscriberId::author), sent_at: now.wall };
        let broadcast = Broadcast::stamped(self.context.clone(), topic.clone(), event, payload, except, stamp);
        if let Some(eviction) = state.add(Some(history), &broadcast, Duration::ZERO, position.place, now) {
            self.report_eviction(history, eviction, now);
        }
        self.note_bytes(&state);
        publish(&broadcast);
        self.queue_for_workers(&FeedItem::Message(broadcast));
    }

    /// Empties the queue of a worker that has ended.
    pub(crate) fn discard(&self, worker: usize) {
        self.take_items(worker, Serial::MAX);
    }

    pub(super) fn state(&self) -> MutexGuard<'_, LogState> {
        self.state.lock()
    }

    /// The position from which workers begin to deliver. `None` in a cluster, where workers get that position from a
    /// [`FeedItem::Resume`].
    pub(super) fn first_position(&self) -> Option<Position> {
        if let FeedSource::Shared(_) = self.source {
            return None;
        }
        match self.started.get() {
            Some(started) => Some(started.start),
            None => Some(self.state().last()),
        }
    }

    pub(super) fn take_items(&self, worker: usize, last: Serial) -> VecDeque<(Serial, FeedItem)> {
        self.queues().map(|mut queues| queues.take_items(worker, last)).unwrap_or_default()
    }

    /// The position that the worker with this index can skip to, because the log has no message for that worker up to
    /// there.
    pub(super) fn passed(&self, worker: usize) -> Option<Position> {
        self.queues()?.passed(worker)
    }

    /// The items that the workers have not taken yet.
    pub(crate) fn waiting(&self) -> WaitingItems {
        self.queues().map(|queues| queues.waiting()).unwrap_or_default()
    }

    /// The offset of the last entry that the node has read.
    pub(crate) fn read_offset(&self) -> u64 {
        self.state().last().place.offset
    }

    /// Whether the queue of a worker is full.
    pub(crate) fn is_full(&self) -> bool {
        self.queues().is_some_and(|queues| queues.is_full())
    }

    fn queues(&self) -> Option<MutexGuard<'_, FeedQueues>> {
        Some(self.started.get()?.queues.lock())
    }

    fn queue_for_workers(&self, item: &FeedItem) {
        let Some(mut queues) = self.queues() else { return };
        // Choose the workers under the lock of the queues. If a client joins meanwhile, its worker has then either
        // skipped this message already, so that a replay sends it, or finds it in its queue.
        let to = match item {
            FeedItem::Message(broadcast) => self.context.interests.workers(broadcast.topic()),
            FeedItem::Lost(lost) => {
                lost.topics.iter().fold(WorkerSet::NONE, |all, topic| all | self.context.interests.workers(topic))
            }
            FeedItem::Passed(_) => WorkerSet::NONE,
            FeedItem::Gap(_) | FeedItem::Pause | FeedItem::Resume(_) => WorkerSet::ALL,
        };
        queues.push(item, to);
    }

    /// Updates the metric for the memory of the histories.
    fn note_bytes(&self, state: &LogState) {
        self.context.telemetry.shared_tally().history_bytes.set(state.bytes() as u64);
    }
}
