//! Keeps one lease for this node, and claims and releases rooms under it. An idle room costs the broker no request.
//!
//! Claims and releases use the same connection as the renewals of the lease, and must not delay them. So only a limited
//! number run at once. The other claims and releases wait in one common queue, so that releases cannot fall behind the
//! claims.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use wingbeat_base::{LogThrottle, OutageCauses};
use wingbeat_channels::Topic;
use wingbeat_channels::hooks::{LEASE_DURATION, LEASE_RENEWAL_INTERVAL, lease_request as request};
use wingbeat_channels::pubsub::{Claim, Leases};

use super::lease::{Lease, RoomOwnership};
use crate::{metrics, random_id};

/// The delay after a request for the lease has failed.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The maximum number of claims that may wait for the broker's answer at once.
const MAX_CLAIMS: usize = 256;

/// A release counts as this many claims towards `MAX_CLAIMS`. A draining node then leaves most of the broker's capacity
/// to the nodes that claim its rooms.
const RELEASE_WEIGHT: u32 = 4;

/// How long a draining node keeps running after its lease has ended. The broker may have just named this node as the
/// owner of a room. The guest then needs an answer that makes it ask the broker again.
const LINGER: Duration = Duration::from_millis(250);

/// This node's access to the leases of the cluster.
pub(crate) struct LeaseKeeper {
    leases: Arc<dyn Leases>,
    state: Mutex<KeeperState>,
    has_had_lease: AtomicBool,
    request_permits: Semaphore,
    log: LogThrottle,
}

#[derive(Clone)]
enum KeeperState {
    Starting,
    Holding(Arc<Lease>),
    BrokerAway,
}

/// Why a lease is no longer valid.
#[derive(PartialEq, Eq)]
enum LeaseEnd {
    /// The lease was not renewed in time, or the node has given it up in a drain.
    Over,
    /// The broker has lost the lease before it expired. The broker may have lost the leases of other nodes, too.
    Forgotten,
}

/// Why this node does not own a room.
pub(crate) enum NotGranted {
    /// The node with this name owns the room.
    Held(Arc<str>),
    /// The broker has not granted the room and has named no owner, but another attempt may soon succeed.
    NotYet,
    BrokerAway,
}

impl LeaseKeeper {
    pub(super) fn new(leases: Arc<dyn Leases>) -> Self {
        let (state, has_had_lease) = (Mutex::new(KeeperState::Starting), AtomicBool::new(false));
        Self { leases, state, has_had_lease, request_permits: Semaphore::new(MAX_CLAIMS), log: LogThrottle::default() }
    }

    pub(crate) fn has_had_lease(&self) -> bool {
        self.has_had_lease.load(Ordering::Relaxed)
    }

    pub(crate) fn is_broker_away(&self) -> bool {
        matches!(*self.state.lock(), KeeperState::BrokerAway)
    }

    /// Begins a lease, renews it, and begins a new one whenever it ends. Never returns. `wake_rooms` must make all
    /// rooms check their lease.
    pub(crate) async fn keep(&self, wake_rooms: impl Fn()) {
        let (mut known_epoch, mut claims_from, mut has_lost_data) = (None, Instant::now(), false);
        let mut causes = OutageCauses::default();
        loop {
            let (id, sent_at) = (random_id(), Instant::now());
            let epoch = match request(self.leases.begin(id)).await {
                Ok(epoch) => epoch,
                Err(error) => {
                    self.set(KeeperState::BrokerAway);
                    if causes.admit(&error, Instant::now().into_std()) {
                        tracing::error!(
                            error,
                            "the broker gives this node no lease; rooms are unavailable, trying again"
                        );
                    }
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            };
            causes = OutageCauses::default();
            has_lost_data |= known_epoch.replace(epoch).is_some_and(|known| known != epoch);
            if std::mem::take(&mut has_lost_data) && !planted!(IgnoresEpoch) {
                let pause = LEASE_DURATION;
                tracing::warn!(
                    ?pause,
                    "the broker may have lost the owners of rooms; rooms pause until all old leases are over"
                );
                claims_from = Instant::now() + pause;
            }
            let lease = Arc::new(Lease::new(id, sent_at, claims_from));
            if matches!(self.set(KeeperState::Holding(lease.clone())), KeeperState::BrokerAway) {
                tracing::warn!("this node has a lease for rooms again");
            }
            self.has_had_lease.store(true, Ordering::Relaxed);
            has_lost_data = tokio::select! {
                biased;
                end = self.renew(&lease, &mut causes) => end == LeaseEnd::Forgotten,
                never = wake_in_doubt(&lease, &wake_rooms) => match never {},
            };
            lease.give_up();
            wake_rooms();
            self.end(&lease).await;
        }
    }

    /// Renews `lease` until it is no longer valid. If the renewals have failed, this logs the last error, and records
    /// it in `causes` as the first cause of the outage.
    async fn renew(&self, lease: &Lease, causes: &mut OutageCauses) -> LeaseEnd {
        let mut next = Instant::now() + LEASE_RENEWAL_INTERVAL;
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
                    next = sent_at + LEASE_RENEWAL_INTERVAL;
                }
                Ok(Ok(false)) if !lease.serves() => break,
                Ok(Ok(false)) => {
                    tracing::warn!(rooms = lease.rooms(), "the broker has lost the lease of this node; its rooms end");
                    return LeaseEnd::Forgotten;
                }
                Ok(Err(failure)) => (next, error) = (Instant::now() + RETRY_DELAY, failure),
                Err(_) => break,
            }
        }
        if Instant::now() >= lease.serves_until() {
            let rooms = lease.rooms();
            tracing::error!(rooms, error, "this node has not renewed its lease in time; its rooms end");
            causes.admit(&error, Instant::now().into_std());
            self.set(KeeperState::BrokerAway);
        }
        LeaseEnd::Over
    }

    /// Ends a lease that was given up, once its rooms are saved.
    async fn end(&self, lease: &Lease) {
        let _ = timeout_at(lease.over_at(), lease.unused()).await;
        // If the request fails, the lease expires at the broker anyway.
        let _ = request(self.leases.end(lease.id)).await;
    }

    /// Ends the lease in a drain, after the last room has ended. The broker then also frees the topics whose releases
    /// are still queued.
    pub(crate) async fn resign(&self) {
        let KeeperState::Holding(lease) = self.state.lock().clone() else { return };
        lease.unused().await;
        lease.give_up();
        self.end(&lease).await;
        sleep(LINGER).await;
    }

    /// Asks the broker to make this node the owner of `topic`. The claim first waits in the queue, and is skipped if
    /// `is_wanted` then returns `false`.
    pub(crate) async fn claim(
        &self,
        topic: &str,
        is_wanted: impl FnOnce() -> bool,
    ) -> Result<RoomOwnership, NotGranted> {
        let _permit = self.request_permits.acquire().await;
        let state = self.state.lock().clone();
        let lease = match state {
            KeeperState::Holding(lease) => lease,
            KeeperState::Starting => return Err(NotGranted::NotYet),
            KeeperState::BrokerAway => return Err(NotGranted::BrokerAway),
        };
        let counted = lease.count_room();
        if !lease.serves() || Instant::now() < lease.claims_from || !is_wanted() {
            return Err(NotGranted::NotYet);
        }
        let (result, claimed) = match request(self.leases.claim(lease.id, topic)).await {
            Ok(Claim::Granted { generation }) => {
                ("granted", Ok(RoomOwnership { lease, generation, _counted: counted }))
            }
            Ok(Claim::Held { node }) => ("held", Err(NotGranted::Held(node.into()))),
            // The broker does not know the lease. The next renewal finds that out too, and then ends the lease.
            Ok(Claim::NoLease) => ("failed", Err(NotGranted::NotYet)),
            Err(error) => {
                self.log_failure("claim", topic, &error);
                ("failed", Err(NotGranted::NotYet))
            }
        };
        metrics::count("wingbeat_rooms_claims_total", "result", result);
        claimed
    }

    /// Asks the broker to release `topic`, and retries until that succeeds. Stops if `lease` is no longer valid,
    /// because the end of a lease releases all its topics.
    pub(crate) async fn release(self: Arc<Self>, topic: Topic, generation: u64, lease: Arc<Lease>) {
        while let permit = self.request_permits.acquire_many(RELEASE_WEIGHT).await
            && lease.serves()
            && let Err(error) = request(self.leases.release(&topic, generation)).await
            && !planted!(GivesUpRelease)
        {
            drop(permit);
            self.log_failure("release", &topic, &error);
            sleep(RETRY_DELAY).await;
        }
    }

    /// Logs a failed claim or release. These can fail while renewals succeed, for example if the broker is full. No
    /// other log line then names the cause.
    fn log_failure(&self, request: &str, topic: &str, error: &str) {
        if let Some(suppressed) = self.log.admit() {
            tracing::warn!(topic, error, suppressed, "the {request} of a room has failed at the broker");
        }
    }

    fn set(&self, state: KeeperState) -> KeeperState {
        std::mem::replace(&mut self.state.lock(), state)
    }
}

/// Wakes the rooms whenever a renewal is overdue, so that they save their changes before the lease expires.
async fn wake_in_doubt(lease: &Lease, wake_rooms: impl Fn()) -> Infallible {
    loop {
        let from = lease.in_doubt_from();
        sleep_until(from).await;
        if lease.is_in_doubt() && !planted!(NoSaveInDoubt) {
            wake_rooms();
        }
        // Waits for the next successful renewal. Polling `is_in_doubt` could miss it: after a slow renewal, that
        // function is `false` for only a moment.
        while lease.in_doubt_from() == from {
            sleep(RETRY_DELAY).await;
        }
    }
}
