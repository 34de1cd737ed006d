//! Keeps one lease for this node: begins it, renews it, and begins a new one whenever it ends.
//!
//! Rooms and online reports each have a keeper, because they give up their leases at different moments of a drain.
//!
//! A *lease* is a record in the broker that expires unless its node renews it. With a lease, a node can *acquire* a
//! topic, so that no other node runs that room. A lease *serves* while the node may rely on it, and is *in doubt* while
//! renewals fail or are late. A *drain* is the orderly shutdown of a node.

use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use wingbeat_base::{OutageCauses, random_u64};
use wingbeat_transport::workers::Workers;

use super::{Claim, Lease, Leases};
use crate::cluster::adapter::{Adapter, AdapterError};
use crate::cluster::background;
use crate::cluster::health::Health;
use crate::times::{LEASE_DURATION, LEASE_RENEWAL_INTERVAL, LEASE_REQUEST_TIMEOUT};

/// The delay after a request for the lease has failed.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// How often a node without a connection checks whether it can renew its lease again. The check costs no request, and
/// each delay after the reconnect shortens the outage that rooms survive.
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Keeps a lease for this node, and makes the requests to the broker about it. Its errors are texts for the log.
pub struct LeaseKeeper {
    /// The feature that needs the lease, such as "rooms". Log lines use it as a plural noun.
    purpose: &'static str,
    adapter: Arc<dyn Adapter>,
    leases: Arc<dyn Leases>,
    state: Mutex<LeaseState>,
    has_had_lease: AtomicBool,
}

/// Whether a node has a lease.
#[derive(Clone, Debug)]
pub enum LeaseState {
    /// The broker has not answered the first request yet.
    Starting,
    /// The latest lease, which may have just ended.
    Holding(Arc<Lease>),
    /// The broker refuses a lease, or does not answer.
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

impl LeaseKeeper {
    pub(crate) fn new(purpose: &'static str, adapter: Arc<dyn Adapter>, leases: Arc<dyn Leases>) -> Self {
        Self { purpose, adapter, leases, state: Mutex::new(LeaseState::Starting), has_had_lease: false.into() }
    }

    /// Keeps a lease until the workers end. Calls `wake` whenever the lease is in doubt, or has ended.
    pub fn start(self: Arc<Self>, workers: &Workers, has_threads: bool, wake: Box<dyn Fn() + Send + Sync>) {
        let work = Box::pin(async move { match self.keep(wake).await {} });
        background::start_with_workers(workers, has_threads.then_some("wingbeat-lease"), work);
    }

    /// Whether the node has a lease now.
    pub fn state(&self) -> LeaseState {
        self.state.lock().clone()
    }

    /// Asks the broker to give `topic` to `lease`. Check [`Lease::may_claim`] first.
    ///
    /// # Errors
    /// The broker has failed, or has not answered in time.
    pub async fn claim(&self, lease: &Lease, topic: &str) -> Result<Claim, String> {
        self.request_if_connected(|| self.leases.claim(lease.id, topic)).await
    }

    /// Undoes the acquisition that was granted with this generation.
    ///
    /// # Errors
    /// The broker has failed, or has not answered in time.
    pub async fn release(&self, topic: &str, generation: u64) -> Result<(), String> {
        request(self.leases.release(topic, generation)).await
    }

    /// See [`Leases::store_records`].
    pub(crate) async fn store_records(&self, records: Vec<(u8, Bytes)>) -> Result<(), String> {
        self.request_if_connected(|| self.leases.store_records(records)).await
    }

    /// See [`Leases::load_records`].
    pub(crate) async fn load_records(&self, keys: RangeInclusive<u8>) -> Result<Vec<Bytes>, String> {
        self.request_if_connected(|| self.leases.load_records(keys)).await
    }

    /// Ends the lease as soon as nothing uses it, so that other nodes can acquire its topics at once. Returns whether
    /// there was a lease.
    pub async fn resign(&self) -> bool {
        let LeaseState::Holding(lease) = self.state() else { return false };
        lease.unused().await;
        lease.give_up();
        self.end(&lease).await;
        true
    }

    /// As [`start`](Self::start), for as long as the caller polls it.
    pub(crate) async fn keep(&self, wake: impl Fn()) -> Infallible {
        let purpose = self.purpose;
        let mut known_epoch = None;
        let mut acquires_from = Instant::now();
        let mut previous_end = None;
        // Set from when the node logs that it has no lease, until it logs that it has one again.
        let mut outage = None::<OutageCauses>;
        loop {
            let id = random_u64();
            let sent_at = Instant::now();
            let epoch = match self.request_if_connected(|| self.leases.begin(id)).await {
                Ok(epoch) => epoch,
                Err(error) => {
                    self.handle_no_lease(&error, &mut outage);
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            };

            // The epoch changes when the broker has lost its data. Other nodes may then still rely on leases that the
            // broker has forgotten, so this node acquires nothing until those have expired.
            let is_new_epoch = known_epoch.is_some_and(|known| known != epoch);
            known_epoch = Some(epoch);
            if is_new_epoch || matches!(previous_end, Some(LeaseEnd::Forgotten)) {
                tracing::warn!(
                    "the broker may have lost its leases; {purpose} pause for {LEASE_DURATION:?}, until all are over"
                );
                acquires_from = Instant::now() + LEASE_DURATION;
            }

            let lease = Arc::new(Lease::new(id, sent_at, acquires_from));
            *self.state.lock() = LeaseState::Holding(lease.clone());
            if outage.take().is_some() {
                tracing::warn!("this node has a lease for {purpose} again");
            }
            self.has_had_lease.store(true, Ordering::Relaxed);

            previous_end = tokio::select! {
                biased;
                end = self.renew(&lease, &mut outage) => Some(end),
                never = wake_in_doubt(&lease, &wake) => match never {},
            };
            lease.give_up();
            wake();
            self.end(&lease).await;
        }
    }

    /// Records that the request for a new lease has failed, and logs the cause if `outage` admits it.
    fn handle_no_lease(&self, error: &str, outage: &mut Option<OutageCauses>) {
        *self.state.lock() = LeaseState::BrokerAway;
        if !self.adapter.is_connected() {
            // The adapter logs the cause itself.
            return;
        }
        if outage.get_or_insert_default().admit(error, Instant::now().into()) {
            let purpose = self.purpose;
            tracing::error!(error, "the broker gives this node no lease; {purpose} are unavailable, trying again");
        }
    }

    /// Renews `lease` until it is no longer valid. If the renewals have failed, this logs the last error, and records
    /// it as the first cause of the `outage`.
    async fn renew(&self, lease: &Lease, outage: &mut Option<OutageCauses>) -> LeaseEnd {
        let purpose = self.purpose;
        // The lease counts from the request that began it, and that request can take many round trips.
        let mut next = lease.renewed_at() + LEASE_RENEWAL_INTERVAL;
        // This is the cause if the lease runs out although no renewal has failed.
        let mut error = "this process was paused or blocked".to_owned();
        loop {
            sleep_until(next.min(lease.serves_until())).await;
            if !lease.serves() {
                break;
            }
            let sent_at = Instant::now();
            match timeout_at(lease.serves_until(), self.request_if_connected(|| self.leases.renew(lease.id))).await {
                // The outer result is the timeout, and the inner one the request. `true` means that the lease is
                // renewed.
                Ok(Ok(true)) => {
                    lease.note_renewal(sent_at);
                    next = sent_at + LEASE_RENEWAL_INTERVAL;
                }
                Ok(Ok(false)) if !lease.serves() => break,
                Ok(Ok(false)) => {
                    tracing::warn!(
                        rooms = lease.rooms(),
                        "the broker has lost the lease of this node; its {purpose} end"
                    );
                    return LeaseEnd::Forgotten;
                }
                Ok(Err(failure)) => {
                    let delay = if self.adapter.is_connected() { RETRY_DELAY } else { CONNECTION_CHECK_INTERVAL };
                    next = Instant::now() + delay;
                    error = failure;
                }
                Err(_) => break,
            }
        }
        if Instant::now() >= lease.serves_until() {
            let rooms = lease.rooms();
            tracing::error!(rooms, error, "this node has not renewed its lease in time; its {purpose} end");
            outage.get_or_insert_default().admit(&error, Instant::now().into());
            *self.state.lock() = LeaseState::BrokerAway;
        }
        LeaseEnd::Over
    }

    /// Ends a lease that was given up, once its rooms are saved.
    async fn end(&self, lease: &Lease) {
        let _ = timeout_at(lease.over_at(), lease.unused()).await;
        // If the request fails, the lease expires at the broker anyway.
        let _ = request(self.leases.end(lease.id)).await;
    }

    /// Makes the request only while the adapter is connected. The leases may have a connection of their own that still
    /// works. But a node that other nodes cannot reach must neither keep its rooms nor report who is online.
    async fn request_if_connected<T, F>(&self, call: impl FnOnce() -> F) -> Result<T, String>
    where
        F: Future<Output = Result<T, AdapterError>>,
    {
        if self.adapter.is_connected() { request(call()).await } else { Err("the broker cannot be reached".into()) }
    }
}

impl Health for LeaseKeeper {
    fn has_been_ready(&self) -> bool {
        self.has_had_lease.load(Ordering::Relaxed)
    }

    fn is_refused(&self) -> bool {
        matches!(self.state(), LeaseState::BrokerAway)
    }
}

async fn request<T>(call: impl Future<Output = Result<T, AdapterError>>) -> Result<T, String> {
    match timeout(LEASE_REQUEST_TIMEOUT, call).await {
        Ok(answer) => answer.map_err(|error| format!("{error:?}")),
        Err(_) => Err(format!("no answer within {LEASE_REQUEST_TIMEOUT:?}")),
    }
}

/// Calls `wake` whenever a renewal is overdue, so that rooms save their changes before the lease expires.
async fn wake_in_doubt(lease: &Lease, wake: impl Fn()) -> Infallible {
    loop {
        let from = lease.in_doubt_from();
        sleep_until(from).await;
        if lease.is_in_doubt() {
            wake();
        }
        // Waits for the next successful renewal. Polling `is_in_doubt` could miss it: after a slow renewal, that
        // function is `false` for only a moment.
        while lease.in_doubt_from() == from {
            sleep(RETRY_DELAY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::cluster::{BoxFuture, Inbound};

    /// A broker that takes 2 s to begin a lease, as a distant NATS does.
    struct SlowStart {
        outage: Range<Instant>,
    }

    impl Adapter for SlowStart {
        fn node_name(&self) -> &'static str {
            "a"
        }

        fn start(&self, _: Inbound) -> Result<(), AdapterError> {
            Ok(())
        }

        fn broadcast(&self, _: &str, _: Bytes) -> Result<(), AdapterError> {
            Ok(())
        }

        fn direct_broadcast(&self, _: &str, _: &str, _: Bytes) -> Result<(), AdapterError> {
            Ok(())
        }

        fn shutdown(&self) {}

        fn is_connected(&self) -> bool {
            !self.outage.contains(&Instant::now())
        }
    }

    impl Leases for SlowStart {
        fn begin(&self, _: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
            Box::pin(async {
                sleep(Duration::from_secs(2)).await;
                Ok(1)
            })
        }

        fn renew(&self, _: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
            Box::pin(async { Ok(true) })
        }

        fn end(&self, _: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
            Box::pin(async { Ok(()) })
        }

        fn claim<'a>(&'a self, _: u64, _: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
            Box::pin(async { Ok(Claim::NoLease) })
        }

        fn release<'a>(&'a self, _: &'a str, _: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
            Box::pin(async { Ok(()) })
        }
    }

    /// Keeps a lease through an outage, whose times are in milliseconds. Returns how often the keeper has reported a
    /// doubt or the end of the lease.
    async fn count_wakes(outage: Range<u64>) -> usize {
        let at = |millis| Instant::now() + Duration::from_millis(millis);
        let broker = Arc::new(SlowStart { outage: at(outage.start)..at(outage.end) });
        let keeper = LeaseKeeper::new("rooms", broker.clone(), broker);
        let wakes = Mutex::new(0);
        let _ = timeout(2 * LEASE_DURATION, keeper.keep(|| *wakes.lock() += 1)).await;
        wakes.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_began_slowly_is_renewed_before_it_is_in_doubt() {
        assert_eq!(count_wakes(0..0).await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_reconnects_at_the_last_moment_keeps_its_lease() {
        // The last renewal before the outage is at 3 s, so the lease serves until 11 s.
        assert_eq!(count_wakes(3_500..10_900).await, 1, "only a doubt");
        assert_eq!(count_wakes(3_500..11_000).await, 2, "a doubt and the end");
    }
}
