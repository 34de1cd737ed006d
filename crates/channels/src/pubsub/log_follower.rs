//! Connects a node to the log of its cluster: a thread makes the calls that the [`Outbox`] and the [`Reader`] ask for,
//! and gives them the results.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{sleep_until, timeout, timeout_at};
use wingbeat_transport::Workers;

use super::adapter::{Adapter, AdapterError, SharedLog};
use super::error::BroadcastError;
use super::log::{Log, now};
use super::subscription::Subscribers;
use crate::history::{Call, Message, Outage, Outbox, ReadStep, Reader, SendStep, lock};
use crate::limits::{LogThrottle, rate};
use crate::random::random_bytes;
use crate::telemetry::Telemetry;

/// How long a flush waits for the next confirmation. The program is about to end, and its supervisor waits, too.
const FLUSH_PATIENCE: Duration = Duration::from_secs(5);

/// The time between two warnings about messages that were given up.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// Reports the result to the sender of a message.
type Confirm = oneshot::Sender<Result<(), BroadcastError>>;

/// Receives the result of a message. The channel closes without a result if the adapter is closed.
pub(super) type Confirmed = oneshot::Receiver<Result<(), BroadcastError>>;

/// Appends to the shared log and reads it.
pub(super) struct LogFollower {
    log: Arc<dyn SharedLog>,
    adapter: Weak<dyn Adapter>,
    telemetry: Arc<Telemetry>,
    outage: Mutex<Outage>,
    confirmed_at: Mutex<Instant>,
    /// `None` once the adapter is closed.
    outbox: Mutex<Option<Outbox<Confirm>>>,
    /// Notified when something is added to the outbox.
    filled: Notify,
    /// Notified after each step of the outbox, and when the adapter is closed.
    settled: Notify,
    is_live: watch::Sender<bool>,
    has_been_live: AtomicBool,
}

impl LogFollower {
    /// `max_age` is how long the log keeps its entries.
    pub(super) fn new(
        log: Arc<dyn SharedLog>,
        max_age: Duration,
        adapter: &Arc<dyn Adapter>,
        telemetry: Arc<Telemetry>,
    ) -> Self {
        Self {
            log,
            adapter: Arc::downgrade(adapter),
            telemetry,
            outage: Mutex::default(),
            confirmed_at: Mutex::new(Instant::now()),
            outbox: Mutex::new(Some(Outbox::new(max_age, Instant::now()))),
            filled: Notify::new(),
            settled: Notify::new(),
            is_live: watch::Sender::new(false),
            has_been_live: AtomicBool::new(false),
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

    /// Whether the node has read the old entries once. It may be reading another log now.
    pub(super) fn has_been_live(&self) -> bool {
        self.has_been_live.load(Ordering::Relaxed)
    }

    /// Whether the broker refuses to append or to read.
    pub(super) fn is_refused(&self) -> bool {
        lock(&self.outage).is_refused()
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

    /// Adds all of `messages` to the outbox or none, for one entry. The returned receiver gets the result.
    pub(super) fn push_together(&self, messages: Vec<Message>) -> Result<Confirmed, AdapterError> {
        // All messages have the same result, so one receiver is enough.
        let (confirm, confirmed) = oneshot::channel();
        let confirms = std::iter::once(confirm).chain(std::iter::repeat_with(|| oneshot::channel().0));
        let messages = messages.into_iter().zip(confirms).collect();
        let pushed = self.with_outbox(|outbox, now| outbox.push_together(messages, now));
        pushed.ok_or(AdapterError::Closed)?.map_err(|_| AdapterError::Full)?;
        self.filled.notify_one();
        Ok(confirmed)
    }

    /// Waits until all messages are appended, or the broker confirms nothing any more.
    pub(super) async fn flush(&self) {
        // The caller's runtime may have no timers, so each attempt of the log's thread wakes this.
        let begun = Instant::now();
        loop {
            // Created before the check, so that it also notices if the outbox becomes empty right after it.
            let settled = self.settled.notified();
            let messages = self.with_outbox(|outbox, _| outbox.unconfirmed()).unwrap_or(0);
            if messages == 0 {
                return;
            }
            let unanswered_for = lock(&self.confirmed_at).max(begun).elapsed();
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

    fn with_outbox<R>(&self, change: impl FnOnce(&mut Outbox<Confirm>, Instant) -> R) -> Option<R> {
        let now = Instant::now();
        lock(&self.outbox).as_mut().map(|outbox| change(outbox, now))
    }

    /// Appends the entries of the outbox one after the other. Returns `None` when the adapter is closed.
    async fn send(&self) -> Option<()> {
        let (random, warnings) = (|| u64::from_be_bytes(random_bytes()), LogThrottle::new(WARN_EVERY));
        loop {
            match self.with_outbox(|outbox, now| outbox.poll_step(now, random))? {
                SendStep::Wait(until) => drop(timeout_at(until.into(), self.filled.notified()).await),
                SendStep::GiveUp(confirms) => self.give_up(confirms, &warnings),
                SendStep::Append { id, entry, timeout: limit } => {
                    let no_answer = |_| Err(AdapterError::Engine(format!("no answer within {limit:?}").into()));
                    match timeout(limit, self.log.append(id, entry)).await.unwrap_or_else(no_answer) {
                        Ok(()) => {
                            self.note_success(Call::Append);
                            *lock(&self.confirmed_at) = Instant::now();
                            // Most senders do not wait for the result.
                            let confirms = self.with_outbox(Outbox::handle_confirmed)?;
                            confirms.into_iter().for_each(|confirm| drop(confirm.send(Ok(()))));
                        }
                        Err(AdapterError::Closed) => return None,
                        Err(error) => {
                            self.note_failure(Call::Append, &error);
                            self.with_outbox(Outbox::handle_failure)?;
                        }
                    }
                }
            }
            self.settled.notify_waiters();
        }
    }

    fn give_up(&self, confirms: Vec<Confirm>, warnings: &LogThrottle) {
        self.telemetry.shared_tally().broadcasts_given_up.add(confirms.len() as u64);
        confirms.into_iter().for_each(|confirm| drop(confirm.send(Err(BroadcastError::Unconfirmed))));
        if warnings.admit(rate::now()).is_some() {
            let total = self.telemetry.stats().broadcasts_given_up;
            tracing::warn!(
                total,
                "giving up broadcasts that the broker has not confirmed within 45 s: check the broker"
            );
        }
    }

    fn note_failure(&self, call: Call, error: &AdapterError) {
        let is_connected = self.adapter.upgrade().is_some_and(|adapter| adapter.is_connected());
        if !lock(&self.outage).handle_failure(call, is_connected, Instant::now()) {
            return tracing::debug!(%error, ?call, "a call to the log of the cluster failed; trying again");
        }
        tracing::warn!(
            %error,
            ?call,
            "the broker refuses the log of the cluster or does not answer, so broadcasts to topics with history wait; \
             trying again. Check that the broker runs, can keep a log, has room for it, and lets this user read and \
             write it"
        );
    }

    fn note_success(&self, call: Call) {
        if lock(&self.outage).handle_success(call) {
            tracing::warn!("the broker accepts the log of the cluster again");
        }
    }

    /// Reads the log into the feed, until the adapter is closed.
    async fn read(&self, log: &Arc<Log>, workers: &Workers, subscribers: &Subscribers) {
        let Some(mut reader) = self.with_outbox(|outbox, now| Reader::new(outbox, now)) else { return };
        let feed = log.feed();
        loop {
            let step = reader.poll_step(feed, Instant::now());
            reader.take_losses().iter().for_each(|loss| tracing::warn!("{loss}"));
            let result = match step {
                ReadStep::Wait(until) => {
                    sleep_until(until.into()).await;
                    continue;
                }
                ReadStep::Fill => {
                    self.with_outbox(Outbox::request_entry);
                    self.filled.notify_one();
                    continue;
                }
                ReadStep::Notice { id } => {
                    self.with_outbox(|outbox, _| outbox.request_notice(id));
                    self.filled.notify_one();
                    continue;
                }
                ReadStep::Bounds => {
                    self.log.bounds().await.map(|bounds| reader.handle_bounds(bounds, feed, Instant::now()))
                }
                ReadStep::Entries { after } => self.log.read(after).await.map(|entries| {
                    self.note_success(Call::Read);
                    reader.handle_entries(&entries, feed, now(), |broadcast| subscribers.deliver(broadcast));
                }),
            };
            match result {
                // An error only means that a worker has ended.
                Ok(()) => drop(log.wake(workers)),
                Err(AdapterError::Closed) => return,
                Err(error) => {
                    self.note_failure(Call::Read, &error);
                    reader.handle_failure(Instant::now());
                }
            }
            self.has_been_live.fetch_or(reader.is_live(), Ordering::Relaxed);
            self.is_live.send_if_modified(|is_live| std::mem::replace(is_live, reader.is_live()) != reader.is_live());
        }
    }
}
