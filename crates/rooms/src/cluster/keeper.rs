//! Keeps one lease for this node, and claims and releases rooms under it. An idle room costs the broker no request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use wingbeat_channels::Topic;
use wingbeat_channels::hooks::Throttle;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};

use super::lease::{self, Lease, Tenure};
use crate::{lock, metrics, random_id};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// The delay after a request for the lease has failed.
const RETRY_DELAY: Duration = Duration::from_millis(250);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The most releases that are under way, so that they do not delay a renewal.
const MAX_RELEASES: usize = 32;

/// How long a node stays after its lease has ended in a drain. Others may have just learned that it owns a room, and it
/// must tell them to ask again.
const LINGER: Duration = Duration::from_millis(250);

/// This node's access to the leases of the cluster.
pub(crate) struct Keeper {
    leases: Arc<dyn Leases>,
    state: Mutex<State>,
    has_had_lease: AtomicBool,
    releases: Semaphore,
    log: Throttle,
}

#[derive(Clone)]
enum State {
    Starting,
    Holding(Arc<Lease>),
    BrokerAway,
}

/// Why this node does not own a room.
pub(crate) enum NotGranted {
    /// The node with this name does.
    Held(Arc<str>),
    /// Another attempt may soon succeed.
    NotYet,
    BrokerAway,
}

impl Keeper {
    pub(super) fn new(leases: Arc<dyn Leases>) -> Self {
        let (state, has_had_lease) = (Mutex::new(State::Starting), AtomicBool::new(false));
        Self { leases, state, has_had_lease, releases: Semaphore::new(MAX_RELEASES), log: Throttle::default() }
    }

    pub(crate) fn has_had_lease(&self) -> bool {
        self.has_had_lease.load(Ordering::Relaxed)
    }

    pub(crate) fn is_broker_away(&self) -> bool {
        matches!(*lock(&self.state), State::BrokerAway)
    }

    /// Holds one lease after the other, for ever. `wake_rooms` must make all rooms look at their lease.
    pub(crate) async fn keep(&self, wake_rooms: impl Fn()) {
        let (mut known_epoch, mut claims_from) = (None, Instant::now());
        loop {
            let (id, sent_at) = (random_id(), Instant::now());
            let epoch = match request(self.leases.begin(id)).await {
                Ok(epoch) => epoch,
                Err(error) => {
                    if !matches!(self.set(State::BrokerAway), State::BrokerAway) {
                        tracing::error!(
                            error,
                            "the broker gives this node no lease; rooms are unavailable, trying again"
                        );
                    }
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            };
            if known_epoch.replace(epoch).is_some_and(|known| known != epoch) && !planted!(IgnoresEpoch) {
                let pause = lease::DURATION;
                tracing::warn!(
                    ?pause,
                    "the broker may have lost the owners of rooms; rooms pause until all old leases are over"
                );
                claims_from = Instant::now() + pause;
            }
            let lease = Arc::new(Lease::new(id, sent_at, claims_from));
            if matches!(self.set(State::Holding(lease.clone())), State::BrokerAway) {
                tracing::warn!("this node has a lease for rooms again");
            }
            self.has_had_lease.store(true, Ordering::Relaxed);
            self.renew(&lease).await;
            lease.give_up();
            wake_rooms();
            self.end(&lease).await;
        }
    }

    /// Returns when the lease no longer serves.
    async fn renew(&self, lease: &Lease) {
        let mut next = Instant::now() + RENEWAL_INTERVAL;
        let mut error = "this process was paused or blocked".to_owned();
        loop {
            sleep_until(next.min(lease.serves_until())).await;
            if !lease.serves() {
                break;
            }
            let sent_at = Instant::now();
            match timeout_at(lease.serves_until(), request(self.leases.renew(lease.id))).await {
                Ok(Ok(true)) => {
                    lease.note_renewal(sent_at);
                    next = sent_at + RENEWAL_INTERVAL;
                }
                Ok(Ok(false)) if !lease.serves() => break,
                Ok(Ok(false)) => return tracing::warn!("the broker has lost the lease of this node; its rooms end"),
                Ok(Err(failure)) => (next, error) = (Instant::now() + RETRY_DELAY, failure),
                Err(_) => break,
            }
        }
        if Instant::now() >= lease.serves_until() {
            tracing::error!(error, "this node has not renewed its lease in time; its rooms end");
            self.set(State::BrokerAway);
        }
    }

    /// Ends a lease that was given up, once its rooms can do nothing more.
    async fn end(&self, lease: &Lease) {
        tokio::select! {
            biased;
            () = lease.unused() => {}
            () = lease.over() => {}
        }
        // If this fails, the lease ends by itself.
        let _ = request(self.leases.end(lease.id)).await;
    }

    /// Ends the lease in a drain, after the last room. That also frees rooms whose release was lost.
    pub(crate) async fn resign(&self) {
        let State::Holding(lease) = lock(&self.state).clone() else { return };
        lease.unused().await;
        lease.give_up();
        self.end(&lease).await;
        sleep(LINGER).await;
    }

    pub(crate) async fn claim(&self, topic: &str) -> Result<Tenure, NotGranted> {
        let state = lock(&self.state).clone();
        let lease = match state {
            State::Holding(lease) => lease,
            State::Starting => return Err(NotGranted::NotYet),
            State::BrokerAway => return Err(NotGranted::BrokerAway),
        };
        let counted = lease.count_room();
        if !lease.serves() || Instant::now() < lease.claims_from {
            return Err(NotGranted::NotYet);
        }
        let (result, claimed) = match request(self.leases.claim(lease.id, topic)).await {
            Ok(Claim::Granted { generation }) => ("granted", Ok(Tenure { lease, generation, _counted: counted })),
            Ok(Claim::Held { node }) => ("held", Err(NotGranted::Held(node.into()))),
            // The next renewal gets the same answer.
            Ok(Claim::NoLease) => ("failed", Err(NotGranted::NotYet)),
            Err(error) => {
                self.log_failure("claim", topic, &error);
                ("failed", Err(NotGranted::NotYet))
            }
        };
        metrics::count("wingbeat_rooms_claims_total", "result", result);
        claimed
    }

    /// If this fails, the broker goes on to name this node, which then loads the room again when it is needed.
    pub(crate) async fn release(self: Arc<Self>, topic: Topic, generation: u64) {
        let release = async {
            let _turn = self.releases.acquire().await;
            self.leases.release(&topic, generation).await
        };
        if let Err(error) = request(Box::pin(release)).await {
            self.log_failure("release", &topic, &error);
        }
    }

    /// Claims can fail while renewals succeed, for example if the broker is full. Only this line then names the cause.
    fn log_failure(&self, request: &str, topic: &str, error: &str) {
        if let Some(suppressed) = self.log.admit() {
            tracing::warn!(topic, error, suppressed, "the {request} of a room has failed at the broker");
        }
    }

    fn set(&self, state: State) -> State {
        std::mem::replace(&mut lock(&self.state), state)
    }
}

/// Waits for the broker. The error is a text for the log.
async fn request<T>(request: BoxFuture<'_, Result<T, AdapterError>>) -> Result<T, String> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| format!("{error:?}")),
        Err(_) => Err(format!("no answer within {REQUEST_TIMEOUT:?}")),
    }
}
