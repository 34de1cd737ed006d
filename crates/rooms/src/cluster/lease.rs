//! The lease of this node, by its own clock.
//!
//! The broker counts [`DURATION`] from the moment at which it gets a renewal. The node counts from the moment at which
//! it has sent it, and stops earlier. So it has stopped before another node can have its rooms, even if it is paused or
//! cut off, and if its clock is up to 5 % slower.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How long the broker keeps a lease after its last renewal. Nodes of different releases must agree on it.
pub(crate) const DURATION: Duration = Duration::from_secs(10);

/// How long rooms answer and broadcast after the last renewal.
const SERVE: Duration = Duration::from_secs(8);

/// How long their callbacks run after the last renewal. The difference to [`SERVE`] is the time for a last save.
const SAVE: Duration = Duration::from_millis(9500);

/// One lease, from its beginning until all its rooms have ended.
pub(crate) struct Lease {
    pub(crate) id: u64,
    /// No room may be claimed before this.
    pub(crate) claims_from: Instant,
    begun_at: Instant,
    /// When the last successful renewal was sent, in milliseconds after `begun_at`.
    renewed_after: AtomicU64,
    is_given_up: AtomicBool,
    /// Each room holds a receiver.
    rooms: watch::Sender<()>,
}

/// This node's ownership of one room.
pub(crate) struct Tenure {
    pub(crate) lease: Arc<Lease>,
    pub(crate) generation: u64,
    pub(super) _counted: watch::Receiver<()>,
}

impl Lease {
    pub(super) fn new(id: u64, begun_at: Instant, claims_from: Instant) -> Self {
        let (renewed_after, is_given_up) = Default::default();
        Self { id, claims_from, begun_at, renewed_after, is_given_up, rooms: watch::Sender::new(()) }
    }

    /// Whether rooms may answer and broadcast.
    pub(crate) fn serves(&self) -> bool {
        !self.is_given_up.load(Ordering::SeqCst) && Instant::now() < self.serves_until()
    }

    pub(super) fn serves_until(&self) -> Instant {
        self.renewed_at() + SERVE
    }

    /// Whether rooms may no longer run any callback.
    pub(crate) fn is_over(&self) -> bool {
        Instant::now() >= self.renewed_at() + SAVE
    }

    /// Waits until the lease [is over](Self::is_over).
    pub(crate) async fn over(&self) {
        while !self.is_over() {
            sleep_until(self.renewed_at() + SAVE).await;
        }
    }

    pub(super) fn note_renewal(&self, sent_at: Instant) {
        self.renewed_after.store((sent_at - self.begun_at).as_millis() as u64, Ordering::Relaxed);
    }

    /// Its rooms stop serving, but may still be saved.
    pub(super) fn give_up(&self) {
        self.is_given_up.store(true, Ordering::SeqCst);
    }

    /// Counts a room until the receiver is dropped.
    pub(super) fn count_room(&self) -> watch::Receiver<()> {
        self.rooms.subscribe()
    }

    /// Waits until the lease has no room.
    pub(super) async fn unused(&self) {
        self.rooms.closed().await;
    }

    fn renewed_at(&self) -> Instant {
        if planted!(ServesPastLease) {
            return Instant::now();
        }
        self.begun_at + Duration::from_millis(self.renewed_after.load(Ordering::Relaxed))
    }
}
