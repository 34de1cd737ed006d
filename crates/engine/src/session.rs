//! The thread of a link: it connects, sends the queue, passes on what other nodes send, and reconnects.
//!
//! A link is the node's lasting interface to its broker (`link.rs`). A session is one connection of the link, from the
//! attempt to connect until its end.
//!
//! Each connection has a runtime of its own, so that the tasks of the broker's client end with it, unless the adapter
//! keeps it. Delivery is at most once: a batch that was being sent when the connection was lost is dropped, because the
//! broker may have received it.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use wingbeat_base::{OutageCauses, random_fraction, warn_throttled};
use wingbeat_channels::pubsub::Inbound;

use crate::handover::PacketGate;
use crate::link::{LinkState, OpenConnection};
use crate::outbox::{OutboxReceiver, OutboxState};
use crate::packet::unpack;
use crate::patience::Patience;
use crate::routing::TopicKey;
use crate::sending::send_queue;
use crate::subscriptions::Subscriptions;
use crate::{Engine, backoff};

/// How long a closed link still sends its queue.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A connection that is lost before it has lasted this long counts as a failed attempt to connect.
const MIN_LASTING: Duration = Duration::from_secs(10);

/// An error of a broker or its client. It must not contain credentials, because it is logged.
pub type Fault = Box<dyn std::error::Error + Send + Sync>;

/// Why the broker is not connected.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The broker did not answer, or not in time.
    #[error("{0}")]
    Unreachable(Fault),
    /// The broker answered, but this node cannot use it: wrong credentials, missing rights, or an unsupported version.
    #[error("{0}")]
    Refused(Fault),
}

/// The handle of one connection to the broker. An [`Engine`] uses it to report what the connection receives, and when
/// it ends. Clones share the connection.
#[derive(Clone)]
pub struct Session {
    inbound: Inbound,
    is_closed: Arc<dyn Fn() -> bool + Send + Sync>,
    subscriptions: Option<Arc<Subscriptions>>,
    has_leases: bool,
    /// Limits how long a delivery waits for a worker whose inbox is full.
    patience: Arc<Patience>,
    /// The reason why the session has ended. `None` while it lasts.
    end: watch::Sender<Option<String>>,
    /// The forks of a session share it.
    pub(crate) gate: Arc<Mutex<PacketGate>>,
    /// The number by which `gate` knows this connection.
    pub(crate) connection: u64,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("end", &*self.end.borrow()).finish_non_exhaustive()
    }
}

impl Session {
    /// Delivers the payload of a [`Packet`](crate::Packet) that another node has sent. Blocks only while a worker's
    /// inbox is full, and for about a second at most.
    pub fn deliver(&self, payload: &[u8]) {
        let is_admitted = self.gate.lock().admits(self.connection, payload);
        if is_admitted {
            self.deliver_admitted(payload);
        }
    }

    pub(crate) fn deliver_admitted(&self, payload: &[u8]) {
        let Some(inbound) = self.inbound() else { return };
        let log = |error| warn_throttled!(%error, "a message of another node was dropped");
        // `deliver_all` logs its errors.
        let _ = inbound.deliver_all(unpack(payload).filter_map(|envelope| envelope.map_err(log).ok()));
    }

    /// The endpoint's receiver, for messages that do not arrive in a `Packet`. `None` once the link is closed. Blocks
    /// as [`deliver`](Self::deliver) does.
    #[must_use]
    pub fn inbound(&self) -> Option<&Inbound> {
        self.patience.wait_while(|| self.inbound.is_full());
        (!(self.is_closed)()).then_some(&self.inbound)
    }

    /// Whether the node uses leases. Leases need a connection of their own, so that no broadcast delays a renewal.
    #[must_use]
    pub fn has_leases(&self) -> bool {
        self.has_leases
    }

    /// Reports that the broker has ended the subscription to a topic. If the node still needs the topic, the link
    /// subscribes again.
    pub fn handle_unsubscribed(&self, key: TopicKey) {
        if let Some(subscriptions) = &self.subscriptions {
            subscriptions.change(|interest| interest.handle_unsubscribed(key));
        }
    }

    /// As [`handle_unsubscribed`](Self::handle_unsubscribed) for each topic that `is_lost` selects, but logs nothing.
    pub fn handle_unsubscribed_if(&self, is_lost: impl Fn(TopicKey) -> bool) {
        if let Some(subscriptions) = &self.subscriptions {
            subscriptions.change(|interest| interest.handle_unsubscribed_if(is_lost));
        }
    }

    /// Reports topics of the running [`Engine::subscribe`] that the broker has no space for. Their joins are refused.
    /// If the node still needs a topic, the link tries again later.
    pub fn handle_refused(&self, keys: &[TopicKey]) {
        if let Some(subscriptions) = &self.subscriptions {
            subscriptions.handle_refused(keys);
        }
    }

    /// Reports that the connection is lost or unusable. The link then reconnects. If this is called several times, the
    /// first reason is kept.
    pub fn end(&self, reason: impl fmt::Display) {
        self.end.send_if_modified(|end| {
            let is_first = end.is_none();
            end.get_or_insert_with(|| reason.to_string());
            is_first
        });
    }

    /// Returns a session that delivers as this one does, but ends separately. The link does not notice its end.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self { end: watch::Sender::new(None), ..self.clone() }
    }

    /// Reports a packet that this connection sends. An adapter that uses a [`Handover`](crate::hooks::Handover) must
    /// call this.
    pub fn handle_sent(&self, payload: &[u8]) {
        self.gate.lock().handle_sent(self.connection, payload);
    }

    /// Whether the session has [ended](Self::end).
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.end.borrow().is_some()
    }

    /// Waits for the [end](Self::end) and returns its reason.
    pub async fn ended(&self) -> String {
        let mut end = self.end.subscribe();
        let reason = end.wait_for(Option::is_some).await.map(|reason| reason.clone());
        reason.ok().flatten().unwrap_or_default()
    }
}

/// The loop of a link's thread. It ends when the link is closed.
pub(crate) struct LinkDriver<E: Engine> {
    pub(crate) shared: Arc<LinkState<E>>,
    pub(crate) receiver: OutboxReceiver,
    pub(crate) inbound: Inbound,
    pub(crate) outage: LinkOutage,
}

impl<E: Engine> LinkDriver<E> {
    /// Connects and sends until the link is closed. `attempted` is called after each attempt to connect. After a
    /// successful attempt, the queue is already open at that call, so the endpoint may broadcast as soon as
    /// [`Link::start`](crate::Link::start) returns.
    pub(crate) fn run(mut self, attempted: impl Fn()) {
        while self.shared.outbox.state() != OutboxState::Closed {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            match runtime {
                Ok(runtime) => {
                    runtime.block_on(self.connect_and_serve(&attempted));
                    while self.shared.engine.keeps_runtime() && self.shared.outbox.state() != OutboxState::Closed {
                        runtime.block_on(self.connect_and_serve(&attempted));
                    }
                    runtime.shutdown_background();
                }
                Err(error) => {
                    self.outage.begin::<E>(&ConnectError::Unreachable(error.into()));
                    std::thread::sleep(backoff::delay(self.outage.count_failure(), random_fraction()));
                }
            }
        }
    }

    /// Waits for the backoff delay, and makes one attempt to connect. If it succeeds, uses the connection until it is
    /// lost or the link is closed.
    async fn connect_and_serve(&mut self, attempted: impl Fn()) {
        let mut closed = self.shared.closed.subscribe();
        if let Some(delay) = self.outage.delay() {
            let _ = timeout(delay, closed.wait_for(|is_closed| *is_closed)).await;
        }
        let shared = self.shared.clone();
        let is_closed = move || shared.outbox.state() == OutboxState::Closed;
        let session = Session {
            inbound: self.inbound.clone(),
            is_closed: Arc::new(is_closed),
            subscriptions: self.shared.subscriptions.clone(),
            has_leases: self.shared.has_leases.load(Ordering::Relaxed),
            patience: Arc::new(Patience::new()),
            end: watch::Sender::new(None),
            gate: Arc::default(),
            connection: 0,
        };
        let connected = tokio::select! {
            connected = self.connect(&session) => connected,
            _ = closed.wait_for(|is_closed| *is_closed) => return self.shared.set_current(None),
        };
        match connected {
            Ok(connection) => {
                let was_away = self.outage.since.is_some();
                // The link accepts broadcasts before the log says so.
                self.shared.set_current(Some(OpenConnection::new(connection.clone())));
                self.outage.end::<E>();
                if was_away {
                    self.inbound.handle_reconnected();
                }
                attempted();
                let error = self.serve(&session, &connection).await;
                self.shared.set_current(None);
                if let Some(error) = error {
                    self.outage.begin::<E>(&error);
                    self.outage.count_lost_connection();
                }
            }
            Err(error) => {
                self.shared.set_current(None);
                self.outage.begin::<E>(&error);
                self.outage.count_failure();
                attempted();
            }
        }
        session.end("the link has left the connection");
    }

    /// Connects, and subscribes to the topics of this node.
    async fn connect(&self, session: &Session) -> Result<E::Connection, ConnectError> {
        let connection = self.shared.engine.connect(session.clone()).await?;
        if let Some(subscriptions) = &self.shared.subscriptions {
            subscriptions.restore(&self.shared.engine, &connection).await?;
        }
        Ok(connection)
    }

    /// Sends the queue and the changes of subscriptions. Returns the reason if the connection is lost. Returns `None`
    /// if the link was closed, and the queue is empty or [`CLOSE_TIMEOUT`] is over.
    async fn serve(&mut self, session: &Session, connection: &E::Connection) -> Option<ConnectError> {
        let mut closed = self.shared.closed.subscribe();
        let shared = self.shared.clone();
        let send = send_queue(&shared.engine, connection, &mut self.receiver, shared.subscriptions.as_deref());
        let subscribe = async {
            match &shared.subscriptions {
                Some(subscriptions) => subscriptions.follow(&shared.engine, connection).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            // The order of the branches matters. A forbidden subscription also ends the session, but only the error of
            // `subscribe` shows that the broker has refused it. `send` is last, because it can be busy all the time.
            biased;
            error = subscribe => Some(error),
            never = shared.engine.maintain(connection) => match never {},
            reason = session.ended() => Some(ConnectError::Unreachable(reason.into())),
            () = async {
                let _ = closed.wait_for(|is_closed| *is_closed).await;
                sleep(CLOSE_TIMEOUT).await;
            } => None,
            end = send => end.err().map(ConnectError::Unreachable),
        }
    }
}

/// Closes the queue if the link's thread panics. Nothing would send further broadcasts, so they must be refused.
impl<E: Engine> Drop for LinkDriver<E> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!("the connection to {} ended with a panic; other nodes get no broadcasts", E::NAME);
            self.shared.set_current(None);
            self.shared.outbox.close();
        }
    }
}

/// Tracks an outage of the broker, for the log and for the delay between attempts to connect. An outage gets one log
/// line when it begins, one for each further cause that lasts, and one when it ends.
#[derive(Debug, Default)]
pub(crate) struct LinkOutage {
    /// When the current outage began. `None` if there is none.
    since: Option<Instant>,
    unreachable: OutageCauses,
    /// The errors with which the broker has refused this node. They are separate from `unreachable`, so that the first
    /// refusal is logged at once: a refusal lasts until somebody changes a setting.
    refusals: OutageCauses,
    /// Number of attempts in a row that gave no lasting connection.
    failures: u32,
    connected_at: Option<Instant>,
}

impl LinkOutage {
    /// Begins an outage or continues the current one, and logs the error if a log line is due.
    fn begin<E: Engine>(&mut self, error: &ConnectError) {
        if !self.handle_error(error, Instant::now()) {
            return;
        }
        match error {
            ConnectError::Refused(error) => {
                tracing::error!(%error, "{} refuses this node; other nodes get no broadcasts, trying again", E::NAME);
            }
            ConnectError::Unreachable(error) => {
                tracing::warn!(%error, "{} cannot be reached; other nodes get no broadcasts, trying again", E::NAME);
            }
        }
    }

    /// Records the error, and the start of the outage if this is its first error. Returns whether to log the error.
    fn handle_error(&mut self, error: &ConnectError, now: Instant) -> bool {
        self.since.get_or_insert(now);
        let causes = if matches!(error, ConnectError::Refused(_)) { &mut self.refusals } else { &mut self.unreachable };
        causes.admit(&error.to_string(), now)
    }

    fn end<E: Engine>(&mut self) {
        match self.since.take() {
            Some(since) => tracing::warn!(away = ?since.elapsed(), "{} is connected again", E::NAME),
            None => tracing::info!("{} is connected", E::NAME),
        }
        self.unreachable = OutageCauses::default();
        self.refusals = OutageCauses::default();
        self.connected_at = Some(Instant::now());
    }

    /// Handles a lost connection. A short-lived connection counts as a failed attempt: if a broker accepts connections
    /// and closes them at once, the node must not reconnect without a delay.
    fn count_lost_connection(&mut self) {
        let has_lasted = self.connected_at.take().is_some_and(|since| since.elapsed() > MIN_LASTING);
        self.failures = if has_lasted { 0 } else { self.failures.saturating_add(1) };
    }

    fn count_failure(&mut self) -> u32 {
        self.failures = self.failures.saturating_add(1);
        self.failures
    }

    /// The delay before the next attempt to connect. `None` before the first attempt.
    fn delay(&self) -> Option<Duration> {
        self.since.map(|_| backoff::delay(self.failures, random_fraction()))
    }
}

#[cfg(test)]
mod tests {
    use super::ConnectError::{Refused, Unreachable};
    use super::*;

    #[test]
    fn an_outage_logs_its_first_refusal_at_once_and_each_cause_that_lasts() {
        let (mut outage, start) = (LinkOutage::default(), Instant::now());
        for (seconds, error, is_logged) in [
            (0, Unreachable("closed".into()), true),
            (1, Unreachable("too many connections".into()), false),
            (6, Unreachable("too many connections".into()), true),
            (7, Refused("wrong password".into()), true),
            (8, Refused("no such database".into()), false),
            (13, Refused("no such database".into()), true),
            (60, Refused("wrong password".into()), false),
        ] {
            assert_eq!(outage.handle_error(&error, start + Duration::from_secs(seconds)), is_logged, "{error}");
        }
    }
}
