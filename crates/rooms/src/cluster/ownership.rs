//! Acquires and releases rooms under this node's lease. An idle room costs the broker no request.
//!
//! These requests use the same connection as the renewals of the lease, and must not delay them. So only a limited
//! number run at once. The other acquisitions and releases wait in one common queue, so that releases cannot fall
//! behind the acquisitions.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use wingbeat_base::LogThrottle;
use wingbeat_channels::Topic;
use wingbeat_channels::hooks::{Lease, LeaseKeeper, LeaseState};
use wingbeat_channels::pubsub::Claim;

use crate::metrics;

/// The delay after a release has failed.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The maximum number of acquisitions that may wait for the broker's answer at once.
const MAX_ACQUISITIONS: usize = 256;

/// A release counts as this many acquisitions towards `MAX_ACQUISITIONS`. A draining node then leaves most of the
/// broker's capacity to the nodes that acquire its rooms.
const RELEASE_WEIGHT: u32 = 4;

/// How long a draining node keeps running after its lease has ended. The broker may have just named this node as the
/// owner of a room. The guest then needs an answer that makes it ask the broker again.
const LINGER: Duration = Duration::from_millis(250);

/// The requests of this node to own rooms, and to give them up.
pub(crate) struct OwnershipRequests {
    pub(crate) keeper: Arc<LeaseKeeper>,
    request_permits: Semaphore,
    log: LogThrottle,
}

/// This node's ownership of one room.
pub(crate) struct RoomOwnership {
    pub(crate) lease: Arc<Lease>,
    pub(crate) generation: u64,
    _counted: watch::Receiver<()>,
}

/// Why this node does not own a room.
pub(crate) enum NotGranted {
    /// The node with this name owns the room.
    Held(Arc<str>),
    /// The broker has not granted the room and has named no owner, but another attempt may soon succeed.
    NotYet,
    BrokerAway,
}

impl OwnershipRequests {
    pub(super) fn new(keeper: Arc<LeaseKeeper>) -> Self {
        Self { keeper, request_permits: Semaphore::new(MAX_ACQUISITIONS), log: LogThrottle::default() }
    }

    /// Ends the lease in a drain, after the last room has ended. The broker then also frees the topics whose releases
    /// are still queued.
    pub(crate) async fn resign(&self) {
        if self.keeper.resign().await {
            sleep(LINGER).await;
        }
    }

    /// Asks the broker to make this node the owner of `topic`. The request first waits in the queue, and is skipped if
    /// `is_wanted` then returns `false`.
    pub(crate) async fn acquire(
        &self,
        topic: &str,
        is_wanted: impl FnOnce() -> bool,
    ) -> Result<RoomOwnership, NotGranted> {
        let _permit = self.request_permits.acquire().await;
        let lease = match self.keeper.state() {
            LeaseState::Holding(lease) => lease,
            LeaseState::Starting => return Err(NotGranted::NotYet),
            LeaseState::BrokerAway => return Err(NotGranted::BrokerAway),
        };
        let counted = lease.count_room();
        if !lease.may_claim() || !is_wanted() {
            return Err(NotGranted::NotYet);
        }
        let (result, acquired) = match self.keeper.claim(&lease, topic).await {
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
        acquired
    }

    /// Asks the broker to release `topic`, and retries until that succeeds. Stops if `lease` is no longer valid,
    /// because the end of a lease releases all its topics.
    pub(crate) async fn release(self: Arc<Self>, topic: Topic, generation: u64, lease: Arc<Lease>) {
        loop {
            let permit = self.request_permits.acquire_many(RELEASE_WEIGHT).await;
            if !lease.serves() {
                return;
            }
            let Err(error) = self.keeper.release(&topic, generation).await else { return };
            drop(permit);
            self.log_failure("release", &topic, &error);
            sleep(RETRY_DELAY).await;
        }
    }

    /// Logs a failed `request`, which names a method of `Leases`. Requests can fail while renewals succeed, for example
    /// if the broker is full. No other log line then names the cause.
    fn log_failure(&self, request: &str, topic: &str, error: &str) {
        if let Some(suppressed) = self.log.admit() {
            tracing::warn!(topic, error, suppressed, "the {request} of a room has failed at the broker");
        }
    }
}
