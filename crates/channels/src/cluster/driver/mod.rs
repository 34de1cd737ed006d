//! Connects a node to the shared log, with four tasks on one thread. This file has their common state, and the task
//! that appends the entries of the [`Outbox`]. The others are in `reading`, `upkeep` and `lag`, and `ending` has the
//! shutdown.
//!
//! The tasks only do the IO, and write the log lines. The [`LogNode`] makes the decisions.

mod ending;
mod lag;
mod reading;
mod upkeep;

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::timeout_at;
use wingbeat_base::grace::timeout;
use wingbeat_base::{LogThrottle, random_u64, warn_throttled};
use wingbeat_transport::SendError;

pub(crate) use self::ending::LogEnding;
use super::adapter::{Adapter, AdapterError, DEFAULT_MAX_ENVELOPE_BYTES};
use super::health::Health;
use super::nodes::Nodes;
use super::outage::{SharedLogCall, SharedLogOutage};
use super::outbound::Cluster;
use super::shared_log::SharedLog;
use crate::access::Removal;
use crate::delivery::Broadcast;
use crate::envelope::TooLarge;
use crate::history::{
    AppendAnswer, AppendStep, ClusterView, FLUSH_PATIENCE, Feed, FlushStep, HistorySummary, LogLimits, LogMessage,
    LogNode, NewEntry, Outbox, Priority, Readiness, now,
};
use crate::telemetry::Telemetry;

/// The time between two warnings that the node has given up appending messages, or has fallen behind the shared log.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// The time between two warnings that the broker is full, or does not let the node maintain the log.
const WARN_OF_SPACE_EVERY: Duration = Duration::from_hours(1);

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

    /// Carries out the logout or the kick for a revocation, on this node only.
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
    /// Only the tasks and a shutdown lock the node. Workers use `outbox` and `readiness`, so they never wait for it.
    node: Mutex<LogNode<ConfirmSender>>,
    outbox: Arc<Mutex<Outbox<ConfirmSender>>>,
    readiness: watch::Sender<Readiness>,
    /// Wakes the task that appends: something was added to the outbox, or a message for other nodes may be due.
    filled: Arc<Notify>,
    /// Notified after each attempt to append, whenever messages are given up, and when the adapter is closed.
    settled: Notify,
    /// Wakes the task that maintains the log.
    upkeep_due: Notify,
    /// Makes the current or the next read fail.
    interrupted: Notify,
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
        let node = LogNode::new(feed.clone(), min_age, random_u64(), Instant::now());
        let driver = Arc::new(Self {
            log,
            feed,
            adapter: Arc::downgrade(adapter),
            nodes,
            telemetry,
            outage: Mutex::default(),
            chosen_bytes,
            full_warnings: LogThrottle::new(WARN_OF_SPACE_EVERY),
            outbox: node.outbox().clone(),
            readiness: watch::Sender::new(node.readiness()),
            node: Mutex::new(node),
            filled,
            settled: Notify::new(),
            upkeep_due: Notify::new(),
            interrupted: Notify::new(),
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
        self.outbox.lock().close();
        self.settled.notify_waiters();
    }

    /// Whether the node has read the old entries of the log, and no longer waits for a checkpoint.
    pub(crate) fn is_ready(&self) -> bool {
        *self.readiness.borrow() == Readiness::Ready
    }

    /// Waits until the node [is ready](Self::is_ready).
    pub(crate) async fn ready(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.readiness.subscribe().wait_for(|readiness| *readiness == Readiness::Ready).await;
    }

    /// See [`SharedLogOutage::is_lasting`].
    pub(crate) fn has_lasting_outage(&self) -> bool {
        self.outage.lock().is_lasting()
    }

    /// Adds a message to the outbox. The returned receiver gets the result.
    pub(crate) fn push(&self, message: LogMessage) -> Result<ConfirmReceiver, AdapterError> {
        let (confirm, confirmed) = oneshot::channel();
        let now = Instant::now();
        self.outbox.lock().push_together([(message, confirm)], None, now).map_err(to_adapter_error)?;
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
        let now = Instant::now();
        let mut outbox = self.outbox.lock();
        if !outbox.admits(priority) {
            return Err(AdapterError::Full);
        }
        outbox.push_together(messages, id, now).map_err(to_adapter_error)?;
        drop(outbox);
        self.filled.notify_one();
        Ok(confirmed)
    }

    /// Makes the node check whether it must append a message for other nodes.
    pub(crate) fn wake(&self) {
        self.filled.notify_one();
    }

    /// Waits until the messages that are in the outbox now are confirmed or given up.
    pub(crate) async fn wait_for_queued(&self) {
        let queued = self.outbox.lock().unconfirmed_numbers();
        loop {
            let settled = self.settled.notified();
            if self.outbox.lock().unconfirmed_numbers().start >= queued.end {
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
            let step = self.outbox.lock().poll_flush(begun, Instant::now());
            match step {
                FlushStep::Done => return,
                FlushStep::Wait => settled.await,
                FlushStep::GiveUp { messages } => {
                    return tracing::warn!(
                        messages,
                        "the broker has confirmed no broadcast for {FLUSH_PATIENCE:?}: those that wait are lost if the \
                         program ends now"
                    );
                }
            }
        }
    }

    /// Appends the entries of the outbox one after the other. Returns `None` when the adapter is closed.
    async fn send(&self) -> Option<()> {
        let warnings = LogThrottle::new(WARN_EVERY);
        let mut limits = None;
        loop {
            // This pass sees all that has happened so far, so an earlier notification need not cause another pass.
            pin!(self.filled.notified()).enable();
            let step = self.poll_append(&mut limits);
            self.settled.notify_waiters();
            match step {
                AppendStep::Wait(until) => {
                    let _ = timeout_at(until.into(), self.filled.notified()).await;
                }
                AppendStep::GiveUp(confirms) => self.give_up(confirms, &warnings),
                AppendStep::Append { entries, timeout } => self.append(entries, timeout).await?,
            }
        }
    }

    /// Asks the node for its next step, and passes on what has changed with it. `limits` are those that the log has.
    fn poll_append(&self, limits: &mut Option<LogLimits>) -> AppendStep<ConfirmSender> {
        let mut node = self.node.lock();
        let step = node.poll_append(self, now(), random_u64);
        let new_limits = node.limits();
        let share_bytes = node.share_bytes();
        let readiness = node.readiness();
        drop(node);

        if *limits != new_limits {
            *limits = new_limits;
            self.log.set_limits(new_limits);
        }
        if let Some(bytes) = share_bytes {
            self.nodes.set_share_bytes(bytes);
        }
        self.publish(readiness);
        step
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
        let answer = |answer: AppendAnswer<'_>| self.node.lock().handle_append(answer, Instant::now());
        match result {
            Ok(are_new) => {
                if !is_control {
                    self.note_success(SharedLogCall::Append);
                }
                // Ignore closed channels: most senders do not wait for the result.
                for confirm in answer(AppendAnswer::Confirmed { are_new: &are_new }) {
                    let _ = confirm.send(Ok(()));
                }
            }
            Err(AdapterError::Closed) => return None,
            Err(AdapterError::TooLarge(error)) => {
                warn_throttled!(%error, "dropping an entry that is too large for the broker's shared log");
                let confirms = answer(AppendAnswer::TooLarge);
                self.telemetry.shared_tally().broadcasts_given_up.add(confirms.len() as u64);
                for confirm in confirms {
                    let _ = confirm.send(Err(AppendError::TooLarge(error)));
                }
            }
            Err(error @ AdapterError::BrokerFull(_)) => {
                self.warn_of_full_broker(&error);
                self.note_failure(SharedLogCall::Append, &error);
                answer(AppendAnswer::Full);
            }
            Err(error) => {
                self.note_failure(SharedLogCall::Append, &error);
                answer(AppendAnswer::Failed);
            }
        }
        Some(())
    }

    fn warn_of_full_broker(&self, error: &AdapterError) {
        if self.full_warnings.admit().is_some() {
            tracing::warn!(
                %error,
                "the broker has no space for the shared log. Give it more, or set \
                 WINGBEAT_SHARED_LOG_SIZE to less than its other data leaves free"
            );
        }
    }

    /// The size of the largest entry that the broker and the log's share allow.
    pub(crate) fn max_entry_bytes(&self) -> usize {
        ClusterView::max_entry_bytes(self, &self.feed)
    }

    /// Shows the node's state to the other threads.
    fn publish(&self, readiness: Readiness) {
        self.readiness.send_if_modified(|former| std::mem::replace(former, readiness) != readiness);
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

    fn note_failure(&self, call: SharedLogCall, error: &AdapterError) {
        let is_connected = self.is_connected();
        let max_election = self.log.max_election_time();
        if !self.outage.lock().handle_failure(call, error, is_connected, max_election, Instant::now()) {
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

impl ClusterView for SharedLogDriver {
    fn have_nodes_answered(&self) -> bool {
        self.nodes.have_answered()
    }

    fn node_count(&self) -> usize {
        self.nodes.count()
    }

    fn others_share_bytes(&self) -> usize {
        self.nodes.largest_share_bytes()
    }

    fn others_histories(&self) -> Vec<HistorySummary> {
        self.nodes.histories()
    }

    fn max_envelope_bytes(&self) -> usize {
        self.adapter.upgrade().map_or(DEFAULT_MAX_ENVELOPE_BYTES, |adapter| adapter.max_envelope_bytes())
    }

    fn is_connected(&self) -> bool {
        self.adapter.upgrade().is_some_and(|adapter| adapter.is_connected())
    }
}

impl Health for SharedLogDriver {
    fn has_been_ready(&self) -> bool {
        self.readiness.borrow().has_been_ready()
    }

    fn is_refused(&self) -> bool {
        self.outage.lock().is_refused()
    }
}

fn to_adapter_error(error: SendError) -> AdapterError {
    if error == SendError::Closed { AdapterError::Closed } else { AdapterError::Full }
}

/// The timeout has a grace period, because this thread may have been too busy to read the answer.
async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, AdapterError>>) -> Result<T, AdapterError> {
    let no_answer = |_| Err(AdapterError::Engine(format!("no answer within {limit:?}").into()));
    timeout(limit, call).await.unwrap_or_else(no_answer)
}
