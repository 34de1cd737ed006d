//! Connects a node to the shared log, with four tasks on one thread. This file has their common state, and the task
//! that appends the entries of the [`Outbox`]. The others are in `reading`, `upkeep` and `lag`, and `ending` has the
//! shutdown.
//!
//! The tasks only do the IO: the module `history` makes the decisions. A *control message* is a message in the log for
//! the other nodes, such as a part of a checkpoint. The node is *live* once it has read the old entries and the
//! checkpoints that it needs.

mod ending;
mod lag;
mod reading;
mod upkeep;

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::timeout_at;
use wingbeat_base::grace::timeout;
use wingbeat_base::{LogThrottle, SeededRandom, random_u64, warn_throttled};

pub(crate) use self::ending::LogEnding;
use super::adapter::{Adapter, AdapterError, DEFAULT_MAX_ENVELOPE_BYTES};
use super::health::Health;
use super::nodes::Nodes;
use super::outage::{SharedLogCall, SharedLogOutage};
use super::outbound::Cluster;
use super::shared_log::SharedLog;
use crate::delivery::Broadcast;
use crate::envelope::TooLarge;
use crate::history::{
    Feed, LogMessage, LogUpkeep, Moment, NewEntry, Outbox, Priority, SendStep, WritePlan, WriterView, now,
};
use crate::telemetry::Telemetry;
use crate::worker::Removal;

/// How long a flush waits for the broker's next confirmation. The time is short, because the program is about to end,
/// and its supervisor is waiting.
const FLUSH_PATIENCE: Duration = Duration::from_secs(5);

/// The time between two warnings that the node has given up appending messages, or has fallen behind the shared log.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// The time between two warnings that the broker is full, or does not let the node maintain the log.
const WARN_OF_SPACE_EVERY: Duration = Duration::from_secs(3_600);

/// Tells the sender of a message whether the broker has appended it to the shared log.
type ConfirmSender = oneshot::Sender<Result<(), AppendError>>;

/// Receives whether the broker has appended a message to the shared log. Closes without a result if the adapter is
/// closed.
pub(crate) type ConfirmReceiver = oneshot::Receiver<Result<(), AppendError>>;

/// Why the node has stopped trying to append a message.
#[derive(Debug)]
pub(crate) enum AppendError {
    /// The broker has not confirmed the message in time.
    Unconfirmed,
    /// The broker can never store the message.
    TooLarge(TooLarge),
}

/// Delivers the messages that the driver has read from the shared log to this node's tasks and workers.
pub(crate) trait Destination: Send + 'static {
    /// Delivers a message to the subscriptions of tasks. Called for each message, in the order of the log.
    fn deliver_to_tasks(&self, broadcast: &Broadcast);

    /// Makes the workers deliver the messages that the node has read so far.
    fn wake_workers(&self);

    /// The node has [fallen behind](crate::history::Loss::Behind) the log.
    fn handle_fallen_behind(&self);

    /// Carries out a logout or a kick, on this node only.
    fn remove(&self, removal: Removal);
}

/// Appends to the shared log and reads it.
pub(crate) struct SharedLogDriver {
    log: Arc<dyn SharedLog>,
    feed: Arc<Feed>,
    adapter: Weak<dyn Adapter>,
    nodes: Arc<Nodes>,
    telemetry: Arc<Telemetry>,
    outage: Mutex<SharedLogOutage>,
    /// The size of the log that the operator has set.
    chosen_bytes: Option<usize>,
    full_warnings: LogThrottle,
    confirmed_at: Mutex<Instant>,
    /// The messages that wait for the shared log; `None` once the adapter is closed.
    outbox: Mutex<Option<Outbox<ConfirmSender>>>,
    /// Wakes the task that appends: something was added to the outbox, or a message for other nodes may be due.
    filled: Arc<Notify>,
    /// Notified after each attempt to append, whenever messages are given up, and when the adapter is closed.
    settled: Notify,
    upkeep: Mutex<LogUpkeep>,
    /// Wakes the task that maintains the log.
    upkeep_due: Notify,
    /// Makes the current or the next read fail.
    interrupted: Notify,
    /// Whether the reader [is in step](crate::history::SharedLogReader::is_in_step) with the broker.
    is_in_step: AtomicBool,
    /// Whether the reader has read the old entries of the log.
    has_read: AtomicBool,
    /// Whether the node has read the old entries of the log, and no longer waits for a checkpoint.
    is_live: watch::Sender<bool>,
    has_been_live: AtomicBool,
}

impl SharedLogDriver {
    /// Opens the shared log, if the adapter has one. It must keep entries for `min_age`, whatever the histories.
    pub(crate) fn open(
        feed: Arc<Feed>,
        cluster: &Cluster,
        min_age: Duration,
        chosen_bytes: Option<usize>,
        telemetry: Arc<Telemetry>,
    ) -> Option<Arc<Self>> {
        let adapter = cluster.adapter();
        let nodes = cluster.nodes().clone();
        let filled = Arc::<Notify>::default();
        let log = adapter.log(feed.log_limits(0, now()))?;
        log.set_limits(None);
        nodes.set_log(feed.clone(), filled.clone());
        let max_age = feed.patterns().max_age().max(min_age);
        let outbox = Outbox::new(max_age, feed.context().memory.queue(), Instant::now());
        let driver = Arc::new(Self {
            log,
            feed,
            adapter: Arc::downgrade(adapter),
            nodes,
            telemetry,
            outage: Mutex::default(),
            chosen_bytes,
            full_warnings: LogThrottle::new(WARN_OF_SPACE_EVERY),
            confirmed_at: Mutex::new(Instant::now()),
            outbox: Mutex::new(Some(outbox)),
            filled,
            settled: Notify::new(),
            upkeep: Mutex::new(LogUpkeep::new(Instant::now())),
            upkeep_due: Notify::new(),
            interrupted: Notify::new(),
            is_in_step: AtomicBool::new(false),
            has_read: AtomicBool::new(false),
            is_live: watch::Sender::new(false),
            has_been_live: AtomicBool::new(false),
        });
        cluster.watch_health(&driver);
        Some(driver)
    }

    /// Appends and reads until the adapter is closed.
    pub(crate) async fn run(self: Arc<Self>, destination: impl Destination) {
        tokio::select! {
            biased;
            _ = self.send() => {}
            () = self.read(&destination) => {}
            () = self.maintain() => {}
            () = self.watch_lag() => {}
        }
        self.outbox.lock().take();
        self.settled.notify_waiters();
    }

    /// Whether the node has read the old entries of the log, and no longer waits for a checkpoint.
    pub(crate) fn is_live(&self) -> bool {
        *self.is_live.borrow()
    }

    /// Waits until the node has read the old entries of the log.
    pub(crate) async fn ready(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.is_live.subscribe().wait_for(|is_live| *is_live).await;
    }

    /// Adds a message to the outbox. The returned receiver gets the result.
    pub(crate) fn push(&self, message: LogMessage) -> Result<ConfirmReceiver, AdapterError> {
        let (confirm, confirmed) = oneshot::channel();
        match self.with_outbox(|outbox, now| outbox.push_together([(message, confirm)], None, now)) {
            Some(Ok(())) => {}
            Some(Err(_)) => return Err(AdapterError::Full),
            None => return Err(AdapterError::Closed),
        }
        self.filled.notify_one();
        Ok(confirmed)
    }

    /// Adds all of `messages` to the outbox or none, for one entry. The returned receiver gets the result. See
    /// [`Outbox::push_together`] for `id`.
    pub(crate) fn push_together(
        &self,
        messages: Vec<LogMessage>,
        id: Option<u64>,
        priority: Priority,
    ) -> Result<ConfirmReceiver, AdapterError> {
        // All messages have the same result, so one receiver is enough.
        let (confirm, confirmed) = oneshot::channel();
        let confirms = std::iter::once(confirm).chain(std::iter::repeat_with(|| oneshot::channel().0));
        let messages: Vec<_> = messages.into_iter().zip(confirms).collect();
        let is_pushed =
            self.with_outbox(|outbox, now| outbox.admits(priority) && outbox.push_together(messages, id, now).is_ok());
        if !is_pushed.ok_or(AdapterError::Closed)? {
            return Err(AdapterError::Full);
        }
        self.filled.notify_one();
        Ok(confirmed)
    }

    /// Waits until the messages that are in the outbox now are confirmed or given up.
    pub(crate) async fn wait_for_queued(&self) {
        let unconfirmed = || self.with_outbox(|outbox, _| outbox.unconfirmed_numbers());
        let Some(queued) = unconfirmed() else { return };
        loop {
            let settled = self.settled.notified();
            if unconfirmed().is_none_or(|numbers| numbers.start >= queued.end) {
                return;
            }
            settled.await;
        }
    }

    /// Waits until all messages are appended, or the broker confirms nothing any more.
    pub(crate) async fn flush(&self) {
        // This loop uses no timer, because the caller's runtime may have none. The log's thread wakes the loop after
        // each attempt to append.
        let begun = Instant::now();
        loop {
            // Create the future before the check, so that it also completes if the outbox becomes empty right after the
            // check.
            let settled = self.settled.notified();
            let messages = self.with_outbox(|outbox, _| outbox.unconfirmed()).unwrap_or(0);
            if messages == 0 {
                return;
            }
            let unanswered_for = self.confirmed_at.lock().max(begun).elapsed();
            if unanswered_for >= FLUSH_PATIENCE {
                return tracing::warn!(
                    messages,
                    "the broker has confirmed no broadcast for {FLUSH_PATIENCE:?}: those that wait are lost if the program \
                     ends now"
                );
            }
            settled.await;
        }
    }

    fn with_outbox<R>(&self, change: impl FnOnce(&mut Outbox<ConfirmSender>, Instant) -> R) -> Option<R> {
        let now = Instant::now();
        self.outbox.lock().as_mut().map(|outbox| change(outbox, now))
    }

    /// Appends the entries of the outbox one after the other. Each pass of the loop plans what the node may write,
    /// tells the outbox, and then takes the outbox's next step.
    ///
    /// Returns `None` when the adapter is closed. The outbox is then gone, which each `?` here checks.
    async fn send(&self) -> Option<()> {
        let warnings = LogThrottle::new(WARN_EVERY);
        let mut limits = None;
        // The ids of entries must be unique, but they are no secret. So they need no system call.
        let mut ids = SeededRandom::new(random_u64());
        loop {
            // This pass sees all that has happened so far, so an earlier notification need not cause another pass.
            pin!(self.filled.notified()).enable();

            let now = now();
            let max_entry_bytes = self.max_entry_bytes();
            let view = self.writer_view(max_entry_bytes)?;
            let plan = WritePlan::new(&self.feed, view, limits, now);

            // Apply the plan to the broker's log and to the outbox.
            if limits != plan.limits {
                limits = plan.limits;
                self.log.set_limits(plan.limits);
            }
            self.outbox.lock().as_mut()?.set_permit(plan.permit, plan.batch_bytes);
            if self.upkeep.lock().take_entry_request() {
                self.outbox.lock().as_mut()?.request_empty_entry();
            }

            // Queue a control message for the other nodes if one is due, and report whether this node is ready.
            let check_control_at =
                if self.may_settle() { Some(self.queue_control(plan, max_entry_bytes, now)?) } else { None };
            self.note_liveness();
            self.settled.notify_waiters();

            match self.with_outbox(|outbox, now| outbox.poll_step(now, || ids.next_u64()))? {
                SendStep::Wait(until) => {
                    let until = check_control_at.map_or(until, |at| at.min(until));
                    let _ = timeout_at(until.into(), self.filled.notified()).await;
                }
                SendStep::GiveUp(confirms) => self.give_up(confirms, &warnings),
                SendStep::Append { entries, timeout } => self.append(entries, timeout).await?,
            }
        }
    }

    /// Collects what the node knows about the log and the other nodes, to plan its writes. Also tells the other nodes
    /// its share of the broker, once it knows that. Returns `None` when the adapter is closed.
    fn writer_view(&self, max_entry_bytes: usize) -> Option<WriterView> {
        let unread_bytes = self.outbox.lock().as_ref()?.unread_bytes();
        let knows_log = self.has_read.load(Ordering::Relaxed) && self.upkeep.lock().has_asked_capacity;
        if knows_log {
            self.nodes.set_share_bytes(self.feed.share_bytes());
        }
        Some(WriterView {
            knows_log,
            is_current: self.is_in_step.load(Ordering::Relaxed) && self.nodes.have_answered(),
            nodes: self.nodes.count(),
            others_share_bytes: self.nodes.largest_share_bytes(),
            max_entry_bytes,
            unread_bytes,
        })
    }

    /// Makes one attempt to append `entries`. Returns `None` when the adapter is closed.
    async fn append(&self, entries: Vec<NewEntry>, limit: Duration) -> Option<()> {
        // A full broker may accept control messages, which does not end its refusal of broadcasts.
        let is_control = entries.iter().any(|entry| entry.frees_space);
        let result = within(limit, self.log.append_many(entries)).await;
        let result = result.and_then(|are_new| {
            if are_new.is_empty() {
                return Err(AdapterError::Engine("expected append_many to confirm an entry, it confirmed none".into()));
            }
            Ok(are_new)
        });
        match result {
            Ok(are_new) => {
                if !is_control {
                    self.note_success(SharedLogCall::Append);
                }
                *self.confirmed_at.lock() = Instant::now();
                // Ignore closed channels: most senders do not wait for the result.
                let confirms = self.with_outbox(|outbox, now| outbox.handle_confirmed(&are_new, now))?;
                for confirm in confirms {
                    let _ = confirm.send(Ok(()));
                }
            }
            Err(AdapterError::Closed) => return None,
            Err(AdapterError::TooLarge(error)) => {
                warn_throttled!(%error, "dropping an entry that is too large for the broker's shared log");
                let confirms = self.with_outbox(Outbox::handle_unstorable)?;
                self.telemetry.shared_tally().broadcasts_given_up.add(confirms.len() as u64);
                for confirm in confirms {
                    let _ = confirm.send(Err(AppendError::TooLarge(error)));
                }
            }
            Err(error) => {
                if let AdapterError::BrokerFull(_) = error {
                    self.handle_broker_full(&error);
                }
                self.note_failure(SharedLogCall::Append, &error);
                self.with_outbox(Outbox::handle_failure)?;
            }
        }
        Some(())
    }

    fn handle_broker_full(&self, error: &AdapterError) {
        self.upkeep.lock().handle_full(&self.feed, Instant::now());
        if self.full_warnings.admit().is_some() {
            tracing::warn!(
                %error,
                "the broker has no space for the shared log. Give it more, or set \
                 WINGBEAT_SHARED_LOG_SIZE to less than its other data leaves free"
            );
        }
    }

    /// Gives the outbox the next message for other nodes, if one is due. Returns when to check again; `None` when the
    /// adapter is closed.
    fn queue_control(&self, plan: WritePlan, max_entry_bytes: usize, now: Moment) -> Option<Instant> {
        let look_at = self.feed.handle_time(now.instant);
        // Do not hold the outbox's lock during `poll_control`, because workers would wait for the lock.
        let takes_control = self.outbox.lock().as_ref()?.takes_control();
        if takes_control
            && let Some(control) =
                self.feed.poll_control(plan.permit, max_entry_bytes, plan.batch_bytes, now, random_u64)
        {
            self.with_outbox(|outbox, _| outbox.push_control(control))?;
        }
        Some(look_at)
    }

    /// Whether the node may become ready, apart from checkpoints. It must have read the old entries of the log. The
    /// other nodes must also have had time to announce themselves, because their broadcasts may have bypassed its
    /// histories.
    fn may_settle(&self) -> bool {
        self.has_read.load(Ordering::Relaxed) && self.nodes.have_answered()
    }

    /// The size of the largest entry that the broker and the log's share allow.
    pub(crate) fn max_entry_bytes(&self) -> usize {
        let of_broker =
            self.adapter.upgrade().map_or(DEFAULT_MAX_ENVELOPE_BYTES, |adapter| adapter.max_envelope_bytes());
        of_broker.min(self.feed.max_entry_bytes())
    }

    fn note_liveness(&self) {
        let is_live = self.has_read.load(Ordering::Relaxed) && self.feed.is_settled();
        self.has_been_live.fetch_or(is_live, Ordering::Relaxed);
        self.is_live.send_if_modified(|was_live| std::mem::replace(was_live, is_live) != is_live);
    }

    fn give_up(&self, confirms: Vec<ConfirmSender>, warnings: &LogThrottle) {
        self.telemetry.shared_tally().broadcasts_given_up.add(confirms.len() as u64);
        for confirm in confirms {
            let _ = confirm.send(Err(AppendError::Unconfirmed));
        }
        if warnings.admit().is_some() {
            let total = self.telemetry.stats().broadcasts_given_up;
            tracing::warn!(
                total,
                "giving up broadcasts that the broker has not confirmed within 45 s: check the broker"
            );
        }
    }

    fn is_connected(&self) -> bool {
        self.adapter.upgrade().is_some_and(|adapter| adapter.is_connected())
    }

    fn note_failure(&self, call: SharedLogCall, error: &AdapterError) {
        let is_connected = self.is_connected();
        if !self.outage.lock().handle_failure(call, &error.to_string(), is_connected, Instant::now()) {
            return tracing::debug!(%error, ?call, "a call to the shared log failed; trying again");
        }
        tracing::warn!(
            %error,
            ?call,
            "the broker refuses the shared log or does not answer, so broadcasts to topics with history wait; \
             trying again. Check that the broker runs, can keep a log, has space for it, and lets this user read and \
             write it"
        );
    }

    fn note_success(&self, call: SharedLogCall) {
        if self.outage.lock().handle_success(call) {
            tracing::warn!("the broker accepts the shared log again");
        }
    }
}

impl Health for SharedLogDriver {
    /// Unlike [`is_live`](Self::is_live), this stays `true` while the node reads a replaced log from the start.
    fn has_been_ready(&self) -> bool {
        self.has_been_live.load(Ordering::Relaxed)
    }

    fn is_refused(&self) -> bool {
        self.outage.lock().is_refused()
    }
}

/// The timeout has a grace period, because this thread may have been too busy to read the answer.
async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, AdapterError>>) -> Result<T, AdapterError> {
    let no_answer = |_| Err(AdapterError::Engine(format!("no answer within {limit:?}").into()));
    timeout(limit, call).await.unwrap_or_else(no_answer)
}
