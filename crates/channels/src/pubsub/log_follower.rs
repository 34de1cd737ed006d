//! Connects a node to the log of its cluster: a thread makes the calls that the [`Outbox`] and the [`Reader`] ask for,
//! and gives them the results.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{sleep_until, timeout, timeout_at};
use wingbeat_transport::Workers;

use super::adapter::{AdapterError, SharedLog};
use super::error::BroadcastError;
use super::log::{Log, now};
use super::subscription::Subscribers;
use crate::history::{Message, Outbox, ReadStep, Reader, SendStep, lock};
use crate::random::random_bytes;

/// Reports the result to the sender of a message.
type Confirm = oneshot::Sender<Result<(), BroadcastError>>;

/// Receives the result of a message. The channel closes without a result if the adapter is closed.
pub(super) type Confirmed = oneshot::Receiver<Result<(), BroadcastError>>;

/// Appends to the shared log and reads it.
pub(super) struct LogFollower {
    log: Arc<dyn SharedLog>,
    /// `None` once the adapter is closed.
    outbox: Mutex<Option<Outbox<Confirm>>>,
    /// Notified when something is added to the outbox.
    filled: Notify,
    /// Notified when messages have left the outbox.
    settled: Notify,
    is_live: watch::Sender<bool>,
}

impl LogFollower {
    /// `max_age` is how long the log keeps its entries.
    pub(super) fn new(log: Arc<dyn SharedLog>, max_age: Duration) -> Self {
        Self {
            log,
            outbox: Mutex::new(Some(Outbox::new(max_age, Instant::now()))),
            filled: Notify::new(),
            settled: Notify::new(),
            is_live: watch::Sender::new(false),
        }
    }

    /// Starts a thread that appends and reads until the adapter is closed. The workers cannot do this, because the last
    /// broadcasts must still be sent after they have ended.
    pub(super) fn follow(self: Arc<Self>, log: Arc<Log>, workers: Workers, subscribers: Arc<Subscribers>) {
        let follow = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = self.send() => {}
                    () = self.read(&log, &workers, &subscribers) => {}
                }
            });
            lock(&self.outbox).take();
            self.settled.notify_waiters();
            Ok::<_, std::io::Error>(())
        };
        let log_failure = move || {
            if let Err(error) = follow() {
                tracing::error!(%error, "cannot follow the log of the cluster");
            }
        };
        if let Err(error) = std::thread::Builder::new().name("wingbeat-log".into()).spawn(log_failure) {
            tracing::error!(%error, "cannot follow the log of the cluster");
        }
    }

    /// Whether all that was in the log when this node started has been read.
    pub(super) fn is_ready(&self) -> bool {
        *self.is_live.borrow()
    }

    /// Waits until the node has read the old entries of the log.
    pub(super) async fn ready(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.is_live.subscribe().wait_for(|is_live| *is_live).await;
    }

    /// Adds a message to the outbox. The returned receiver gets the result.
    pub(super) fn push(&self, message: Message) -> Result<Confirmed, AdapterError> {
        let (confirm, confirmed) = oneshot::channel();
        let pushed = self.with_outbox(|outbox, now| outbox.push(message, confirm, now));
        pushed.ok_or(AdapterError::Closed)?.map_err(|_| AdapterError::Full)?;
        self.filled.notify_one();
        Ok(confirmed)
    }

    /// Waits until all messages are appended or given up.
    pub(super) async fn flush(&self) {
        loop {
            // Created before the check, so that it also notices if the outbox becomes empty right after it.
            let settled = self.settled.notified();
            if self.with_outbox(|outbox, _| outbox.unconfirmed()).unwrap_or(0) == 0 {
                return;
            }
            settled.await;
        }
    }

    fn with_outbox<R>(&self, change: impl FnOnce(&mut Outbox<Confirm>, Instant) -> R) -> Option<R> {
        let now = Instant::now();
        lock(&self.outbox).as_mut().map(|outbox| change(outbox, now))
    }

    /// Appends the entries of the outbox one after the other. Returns `None` when the adapter is closed.
    async fn send(&self) -> Option<()> {
        let random = || u64::from_be_bytes(random_bytes());
        loop {
            match self.with_outbox(|outbox, now| outbox.poll_step(now, random))? {
                SendStep::Wait(until) => drop(timeout_at(until.into(), self.filled.notified()).await),
                SendStep::GiveUp(confirms) => self.settle(confirms, || Err(BroadcastError::Unconfirmed)),
                SendStep::Append { id, entry, timeout: limit } => {
                    match timeout(limit, self.log.append(id, entry)).await {
                        Ok(Ok(())) => self.settle(self.with_outbox(Outbox::handle_confirmed)?, || Ok(())),
                        Ok(Err(AdapterError::Closed)) => return None,
                        failed => {
                            tracing::debug!(?failed, "the log does not take an entry; trying again");
                            self.with_outbox(Outbox::handle_failure)?;
                        }
                    }
                }
            }
        }
    }

    fn settle(&self, confirms: Vec<Confirm>, result: impl Fn() -> Result<(), BroadcastError>) {
        for confirm in confirms {
            // Most senders do not wait for the result.
            let _ = confirm.send(result());
        }
        self.settled.notify_waiters();
    }

    /// Reads the log into the feed, until the adapter is closed.
    async fn read(&self, log: &Arc<Log>, workers: &Workers, subscribers: &Subscribers) {
        let (mut reader, feed) = (Reader::new(Instant::now()), log.feed());
        loop {
            let result = match reader.poll_step(feed, Instant::now()) {
                ReadStep::Wait(until) => {
                    sleep_until(until.into()).await;
                    continue;
                }
                ReadStep::Fill => {
                    self.with_outbox(Outbox::request_entry);
                    self.filled.notify_one();
                    continue;
                }
                ReadStep::Bounds => {
                    self.log.bounds().await.map(|bounds| reader.handle_bounds(bounds, feed, Instant::now()))
                }
                ReadStep::Entries { after } => self.log.read(after).await.map(|entries| {
                    reader.handle_entries(&entries, feed, now(), |broadcast| subscribers.deliver(broadcast));
                }),
            };
            match result {
                // An error only means that a worker has ended.
                Ok(()) => drop(log.wake(workers)),
                Err(AdapterError::Closed) => return,
                Err(error) => {
                    tracing::debug!(%error, "the log cannot be read; trying again");
                    reader.handle_failure(Instant::now());
                }
            }
            reader.take_losses().iter().for_each(|loss| tracing::warn!("{loss}"));
            self.is_live.send_if_modified(|is_live| std::mem::replace(is_live, reader.is_live()) != reader.is_live());
        }
    }
}
