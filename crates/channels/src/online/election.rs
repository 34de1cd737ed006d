//! Chooses the node that reports: the one whose lease owns a certain topic. Every node keeps a lease, because its
//! renewals also show whether the broker answers.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use wingbeat_base::{OutageCauses, random_u64};

use super::link::{OnlineLink, TICK};
use crate::cluster::{Claim, LEASE_RENEWAL_INTERVAL, LEASE_SERVES, Leases, lease_request};

/// The length of the topic name that nodes claim to become the reporting node. Nodes of different releases must agree
/// on it.
pub(crate) const CLAIMED_TOPIC_BYTES: usize = 1_100;

/// After this long without a renewal, the broker counts as unreachable.
const DOUBT_AFTER: Duration = Duration::from_secs(4);

/// This node's part in choosing the one node that reports who is online; see the [module](self). Without an adapter,
/// this node has always won.
pub(super) struct Election {
    leases: Option<Arc<dyn Leases>>,
    link: Arc<OnlineLink>,
    lease: Mutex<Option<ElectionLease>>,
}

#[derive(Clone, Copy)]
struct ElectionLease {
    id: u64,
    /// When the node sent the last successful request to begin or renew the lease.
    renewed_at: Instant,
    is_candidate: bool,
    /// The generation that the broker has granted; set once the lease owns the topic of the election.
    generation: Option<u64>,
}

impl Election {
    pub(super) fn new(link: Arc<OnlineLink>) -> Self {
        Self { leases: link.cluster.as_ref().and_then(|cluster| cluster.leases()), link, lease: Mutex::new(None) }
    }

    /// If this node has won the election and may still report, the generation that the broker has granted to it.
    pub(super) fn won(&self) -> Option<u64> {
        if self.leases.is_none() { Some(1) } else { self.renewed_within(LEASE_SERVES)?.generation }
    }

    pub(super) fn is_broker_available(&self) -> bool {
        self.leases.is_none() || (self.link.is_connected() && self.renewed_within(DOUBT_AFTER).is_some())
    }

    /// Sets whether this node tries to win the election after the next renewal of its lease.
    pub(super) fn set_candidate(&self, is_candidate: bool) {
        self.change(|lease| lease.is_candidate = is_candidate);
    }

    /// Renews this node's lease without end, and begins a new lease whenever the old one is lost.
    pub(super) async fn run(&self) -> Infallible {
        let Some(leases) = &self.leases else { return std::future::pending().await };
        let mut causes = OutageCauses::default();
        loop {
            // Wait for the connection without logging: a request would fail now, and the adapter logs the cause.
            while !self.link.is_connected() {
                sleep(TICK).await;
            }
            match self.renew_and_claim(&**leases).await {
                Ok(()) => causes = OutageCauses::default(),
                Err(error) if causes.admit(&error, Instant::now().into_std()) => tracing::error!(
                    error,
                    "the broker gives this node no lease, so it cannot report who is online; trying again"
                ),
                Err(_) => {}
            }
            sleep(LEASE_RENEWAL_INTERVAL).await;
        }
    }

    /// Ends this node's lease, so that another node can win the election at once.
    pub(super) async fn resign(&self) {
        let lease = self.lease.lock().take().filter(|_| self.link.is_connected());
        if let Some((leases, lease)) = self.leases.as_ref().zip(lease) {
            // If this fails, the lease ends by itself.
            let _ = lease_request(leases.end(lease.id)).await;
        }
    }

    async fn renew_and_claim(&self, leases: &dyn Leases) -> Result<(), String> {
        let (lease, renewed_at) = (*self.lease.lock(), Instant::now());
        let Some(lease) = lease else {
            let id = random_u64();
            lease_request(leases.begin(id)).await?;
            *self.lease.lock() = Some(ElectionLease { id, renewed_at, is_candidate: false, generation: None });
            return Ok(());
        };
        if !lease_request(leases.renew(lease.id)).await? {
            // The lease is lost. Until the node has a new one, the broker counts as unavailable. The node then waits
            // before it runs for election again, until all leases that the broker may have lost have expired.
            self.resign().await;
            return Ok(());
        }
        self.change(|lease| lease.renewed_at = renewed_at);
        if lease.is_candidate
            && lease.generation.is_none()
            && let Claim::Granted { generation } = lease_request(leases.claim(lease.id, &topic())).await?
        {
            self.change(|lease| lease.generation = Some(generation));
        }
        Ok(())
    }

    fn renewed_within(&self, time: Duration) -> Option<ElectionLease> {
        self.lease.lock().filter(|lease| lease.renewed_at.elapsed() < time)
    }

    fn change(&self, change: impl FnOnce(&mut ElectionLease)) {
        if let Some(lease) = &mut *self.lease.lock() {
            change(lease);
        }
    }
}

/// The topic that nodes claim. It is longer than any that a client can join, so no client can make a room claim it.
fn topic() -> String {
    format!("{:_<CLAIMED_TOPIC_BYTES$}", "phx_online")
}
