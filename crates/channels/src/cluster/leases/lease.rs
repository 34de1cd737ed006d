//! The lease of this node, by its own clock.
//!
//! The broker counts [`LEASE_DURATION`] from the moment at which it receives a renewal. The node counts a shorter time,
//! from the moment at which it sent the renewal. So the node stops serving its rooms before another node can own them.
//! This holds even if the node is paused or cut off, or if its clock is a little slow. Only saves may continue, because
//! the store refuses an outdated generation.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::times::{LEASE_DURATION, LEASE_IN_DOUBT, LEASE_SERVES};

/// One lease, from its beginning until all its rooms have ended.
#[derive(Debug)]
pub struct Lease {
    pub(crate) id: u64,
    /// The node must not acquire a topic before this time. If the broker has lost its data, other nodes may not have
    /// noticed yet, and may serve their rooms until this time.
    acquires_from: Instant,
    begun_at: Instant,
    /// When the last successful renewal was sent, in milliseconds after `begun_at`.
    renewed_after: AtomicU64,
    is_given_up: AtomicBool,
    /// The number of successful saves of all rooms under this lease.
    pub saves: AtomicU64,
    /// Counts the rooms under this lease: each room holds one receiver of this channel.
    rooms: watch::Sender<()>,
}

impl Lease {
    pub(crate) fn new(id: u64, begun_at: Instant, acquires_from: Instant) -> Self {
        let rooms = watch::Sender::new(());
        Self { id, acquires_from, begun_at, renewed_after: 0.into(), is_given_up: false.into(), saves: 0.into(), rooms }
    }

    /// Whether the node may rely on the lease: rooms answer and broadcast, and the elected node reports who is online.
    pub fn serves(&self) -> bool {
        self.serves_at(Instant::now())
    }

    pub(crate) fn serves_at(&self, now: Instant) -> bool {
        !self.is_given_up.load(Ordering::SeqCst) && now < self.serves_until()
    }

    /// Whether the node may acquire a topic now.
    pub fn may_claim(&self) -> bool {
        self.may_acquire_at(Instant::now())
    }

    pub(crate) fn may_acquire_at(&self, now: Instant) -> bool {
        self.serves_at(now) && now >= self.acquires_from
    }

    /// Waits until the node may no longer rely on the lease. `give_up` does not wake this future, which then returns at
    /// the time at which the lease would have run out.
    pub async fn lost(&self) {
        while self.serves() {
            tokio::time::sleep_until(self.serves_until()).await;
        }
    }

    pub(super) fn serves_until(&self) -> Instant {
        self.renewed_at() + LEASE_SERVES
    }

    /// Whether renewals fail or are late, so that the lease may be lost.
    pub fn is_in_doubt(&self) -> bool {
        Instant::now() >= self.in_doubt_from()
    }

    pub(super) fn in_doubt_from(&self) -> Instant {
        self.renewed_at() + LEASE_IN_DOUBT
    }

    /// Whether the broker has ended the lease by now, so that other nodes may have its rooms.
    pub fn is_over(&self) -> bool {
        Instant::now() >= self.over_at()
    }

    pub(super) fn over_at(&self) -> Instant {
        self.renewed_at() + LEASE_DURATION
    }

    pub(crate) fn note_renewal(&self, sent_at: Instant) {
        self.renewed_after.store((sent_at - self.begun_at).as_millis() as u64, Ordering::Relaxed);
    }

    /// Gives up the lease. Its rooms stop answering and broadcasting, but may still be saved.
    pub(crate) fn give_up(&self) {
        self.is_given_up.store(true, Ordering::SeqCst);
    }

    /// Counts one more room as running under this lease, until the returned receiver is dropped.
    pub fn count_room(&self) -> watch::Receiver<()> {
        self.rooms.subscribe()
    }

    /// The number of rooms for the log, if there are any.
    pub(super) fn rooms(&self) -> Option<usize> {
        Some(self.rooms.receiver_count()).filter(|count| *count > 0)
    }

    /// Waits until all rooms under this lease have ended.
    pub(super) async fn unused(&self) {
        self.rooms.closed().await;
    }

    pub(crate) fn renewed_at(&self) -> Instant {
        self.begun_at + Duration::from_millis(self.renewed_after.load(Ordering::Relaxed))
    }
}
