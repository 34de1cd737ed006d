//! Chooses the node that reports: the one whose lease owns a certain topic. Every node keeps a lease, because its
//! renewals also show whether the broker answers.

use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use wingbeat_base::OutageCauses;

use super::node::Standing;
use crate::cluster::{Claim, Lease, LeaseKeeper, LeaseState};
use crate::times::{LEASE_RENEWAL_INTERVAL, ONLINE_PAUSES_AFTER};

/// The length of the topic name that nodes acquire to become the reporting node. Nodes of different releases must agree
/// on it.
pub(crate) const ELECTION_TOPIC_BYTES: usize = 1_100;

/// This node's part in choosing the one node that reports who is online; see the [module](self).
pub(super) struct Election {
    pub(super) keeper: Arc<LeaseKeeper>,
    pub(super) candidacy: Mutex<Candidacy>,
}

/// Decides when a node tries to win the election, and for how long a win counts. It does no IO.
#[derive(Default)]
pub(super) struct Candidacy {
    /// The lease with which this node tries to win, if it does.
    pub(super) candidate: Option<u64>,
    /// The lease that has last won, and the generation that the broker has granted to it.
    won: Option<(Arc<Lease>, u64)>,
}

impl Election {
    pub(super) fn new(keeper: Arc<LeaseKeeper>) -> Self {
        Self { keeper, candidacy: Mutex::default() }
    }

    pub(super) fn standing(&self, is_connected: bool) -> Standing {
        let lease = self.lease();
        self.candidacy.lock().standing(lease.as_deref(), is_connected, Instant::now())
    }

    fn lease(&self) -> Option<Arc<Lease>> {
        let LeaseState::Holding(lease) = self.keeper.state() else { return None };
        Some(lease)
    }

    /// Acquires the topic again and again while this node is a candidate.
    pub(super) async fn run(&self) -> Infallible {
        // The topic is longer than any that a client can join, so no client can make a room acquire it.
        let topic = format!("{:_<ELECTION_TOPIC_BYTES$}", "phx_online");
        let mut causes = OutageCauses::default();
        loop {
            sleep(LEASE_RENEWAL_INTERVAL).await;
            let Some(lease) = self.lease() else { continue };
            if !self.candidacy.lock().must_acquire(&lease, Instant::now()) {
                continue;
            }
            match self.keeper.claim(&lease, &topic).await {
                Ok(Claim::Granted { generation }) => self.candidacy.lock().handle_granted(lease, generation),
                Err(error) if causes.admit(&error, Instant::now().into()) => {
                    tracing::error!(error, "the broker does not let this node report who is online; trying again");
                }
                Err(_) => {}
                Ok(_) => causes = OutageCauses::default(),
            }
        }
    }
}

impl Candidacy {
    /// `lease` is the node's latest lease, which may have ended.
    pub(super) fn standing(&self, lease: Option<&Lease>, is_connected: bool, now: Instant) -> Standing {
        let lease = match lease {
            Some(lease) if is_connected && is_sound(lease, now) => Some(lease.id),
            _ => None,
        };
        Standing { lease, generation: self.generation(now) }
    }

    /// Whether this node must try to acquire the topic with `lease` now.
    pub(super) fn must_acquire(&self, lease: &Lease, now: Instant) -> bool {
        let wants_to_win = self.candidate == Some(lease.id) && self.generation(now).is_none();
        wants_to_win && is_sound(lease, now) && lease.may_acquire_at(now)
    }

    pub(super) fn handle_granted(&mut self, lease: Arc<Lease>, generation: u64) {
        self.won = Some((lease, generation));
    }

    /// If this node has won the election and may still report, the generation that the broker has granted to it.
    fn generation(&self, now: Instant) -> Option<u64> {
        self.won.as_ref().and_then(|(lease, generation)| lease.serves_at(now).then_some(*generation))
    }
}

/// Whether the renewals of `lease` succeed.
fn is_sound(lease: &Lease, now: Instant) -> bool {
    lease.serves_at(now) && now < lease.renewed_at() + ONLINE_PAUSES_AFTER
}
