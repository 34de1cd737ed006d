//! Chooses the node that reports: the one whose lease owns a certain topic. Every node keeps a lease, because its
//! renewals also show whether the broker answers.

use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use wingbeat_base::OutageCauses;

use crate::cluster::{Claim, Lease, LeaseKeeper, LeaseState};
use crate::times::{LEASE_RENEWAL_INTERVAL, ONLINE_PAUSES_AFTER};

/// The length of the topic name that nodes acquire to become the reporting node. Nodes of different releases must agree
/// on it.
pub(crate) const ELECTION_TOPIC_BYTES: usize = 1_100;

/// This node's part in choosing the one node that reports who is online; see the [module](self).
pub(super) struct Election {
    pub(super) keeper: Arc<LeaseKeeper>,
    /// The lease with which this node tries to win, if it does.
    pub(super) candidate: Mutex<Option<u64>>,
    /// The lease that has last won, and the generation that the broker has granted to it.
    won: Mutex<Option<(Arc<Lease>, u64)>>,
}

impl Election {
    pub(super) fn new(keeper: Arc<LeaseKeeper>) -> Self {
        Self { keeper, candidate: Mutex::default(), won: Mutex::default() }
    }

    /// If this node has won the election and may still report, the generation that the broker has granted to it.
    pub(super) fn generation(&self) -> Option<u64> {
        self.won.lock().as_ref().and_then(|(lease, generation)| lease.serves().then_some(*generation))
    }

    /// The lease of this node, while its renewals succeed.
    pub(super) fn sound_lease(&self) -> Option<Arc<Lease>> {
        let LeaseState::Holding(lease) = self.keeper.state() else { return None };
        (lease.serves() && lease.renewed_at().elapsed() < ONLINE_PAUSES_AFTER).then_some(lease)
    }

    /// The lease with which this node must acquire the topic now; `None` if it is no candidate, or has won already.
    fn lease_to_acquire_with(&self) -> Option<Arc<Lease>> {
        let candidate = match *self.candidate.lock() {
            Some(candidate) if self.generation().is_none() => candidate,
            _ => return None,
        };
        self.sound_lease().filter(|lease| lease.id == candidate && lease.may_claim())
    }

    /// Acquires the topic again and again while this node is a candidate.
    pub(super) async fn run(&self) -> Infallible {
        // The topic is longer than any that a client can join, so no client can make a room acquire it.
        let topic = format!("{:_<ELECTION_TOPIC_BYTES$}", "phx_online");
        let mut causes = OutageCauses::default();
        loop {
            sleep(LEASE_RENEWAL_INTERVAL).await;
            let Some(lease) = self.lease_to_acquire_with() else { continue };
            match self.keeper.claim(&lease, &topic).await {
                Ok(Claim::Granted { generation }) => *self.won.lock() = Some((lease, generation)),
                Err(error) if causes.admit(&error, Instant::now().into()) => {
                    tracing::error!(error, "the broker does not let this node report who is online; trying again");
                }
                Err(_) => {}
                Ok(_) => causes = OutageCauses::default(),
            }
        }
    }
}
