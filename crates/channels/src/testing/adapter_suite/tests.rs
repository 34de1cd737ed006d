//! Tests the suites with in-memory adapters that have one fault each: a suite must fail, and its message must name the
//! fault.

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;
use tokio::task::yield_now;

use super::*;
use crate::cluster::{BoxFuture, Claim, Leases, LogBounds, LogEntry, SharedLog};
use crate::pubsub::{Hub, HubNode, Inbound};

type BrokerAnswer<'a, T> = BoxFuture<'a, Result<T, AdapterError>>;

#[derive(Clone, Copy, PartialEq)]
enum AdapterFault {
    /// No fault. The adapter only appends extra entries to the shared log, which is allowed.
    None,
    SendsTwice,
    IgnoresIds,
    KnowsOnlyTheLastId,
    KnowsOnlyOwnIds,
    RecordsIdsTooLate,
    RecordsIdsTooEarly,
    CutsIds,
    KeepsTheEpoch,
    RenewIgnoresTheEpoch,
    ClaimIgnoresTheEpoch,
    KnowsOneEpochPerNode,
    RestartsGenerations,
}

/// A broker that keeps the records of its leases when its epoch changes.
#[derive(Default)]
struct SuiteBroker {
    hub: Hub,
    ids: Mutex<Vec<u64>>,
    epoch: Mutex<u64>,
}

struct Faulty {
    fault: AdapterFault,
    broker: Arc<SuiteBroker>,
    node: HubNode,
}

impl Adapter for Faulty {
    fn node_name(&self) -> &str {
        self.node.node_name()
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.node.start(inbound)
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        if self.fault == AdapterFault::SendsTwice {
            self.node.broadcast(topic, envelope.clone())?;
        }
        self.node.broadcast(topic, envelope)
    }

    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.node.direct_broadcast(node, topic, envelope)
    }

    fn shutdown(&self) {
        self.node.shutdown();
    }

    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        let (fault, broker) = (self.fault, self.broker.clone());
        Some(Arc::new(FaultyLog { fault, broker, log: self.node.log(limits)?, own_ids: Mutex::default() }))
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        let (fault, broker) = (self.fault, self.broker.clone());
        Some(Arc::new(FaultyLeases { fault, broker, leases: self.node.leases(duration)?, epochs: Mutex::default() }))
    }
}

struct FaultyLog {
    fault: AdapterFault,
    broker: Arc<SuiteBroker>,
    log: Arc<dyn SharedLog>,
    own_ids: Mutex<HashSet<u64>>,
}

impl SharedLog for FaultyLog {
    fn append(&self, id: u64, entry: Bytes) -> BrokerAnswer<'_, ()> {
        Box::pin(async move {
            let ids = &self.broker.ids;
            let is_known = match self.fault {
                AdapterFault::IgnoresIds => false,
                AdapterFault::KnowsOnlyTheLastId => ids.lock().last() == Some(&id),
                AdapterFault::KnowsOnlyOwnIds => !self.own_ids.lock().insert(id),
                AdapterFault::CutsIds => ids.lock().iter().any(|known| known << 1 == id << 1),
                _ => ids.lock().contains(&id),
            };
            if is_known {
                return Ok(());
            }
            if self.fault == AdapterFault::RecordsIdsTooLate {
                yield_now().await;
            }
            ids.lock().push(id);
            if self.fault == AdapterFault::RecordsIdsTooEarly {
                yield_now().await;
            }
            let append = |entry| self.log.append(u64::from_be_bytes(random_bytes()), entry);
            // Appends an extra, empty entry, but only in the tests that read the log directly. A history would treat
            // that unreadable entry as a lost message.
            if entry.starts_with(retries::PREFIX.as_bytes()) {
                append(Bytes::new()).await?;
            }
            append(entry).await
        })
    }

    fn bounds(&self) -> BrokerAnswer<'_, LogBounds> {
        self.log.bounds()
    }

    fn read(&self, after: u64) -> BrokerAnswer<'_, Vec<LogEntry>> {
        self.log.read(after)
    }
}

struct FaultyLeases {
    fault: AdapterFault,
    broker: Arc<SuiteBroker>,
    leases: Arc<dyn Leases>,
    /// The epoch of each lease of this node.
    epochs: Mutex<HashMap<u64, u64>>,
}

impl FaultyLeases {
    fn epoch(&self) -> u64 {
        *self.broker.epoch.lock()
    }

    fn is_current(&self, lease: u64) -> bool {
        let epochs = self.epochs.lock();
        let epoch =
            if self.fault == AdapterFault::KnowsOneEpochPerNode { epochs.values().max() } else { epochs.get(&lease) };
        epoch == Some(&self.epoch())
    }

    /// The key under which the owner of `topic` is stored. It includes the epoch, so that no topic has an owner in a
    /// new epoch.
    fn key(&self, topic: &str) -> String {
        format!("{}:{topic}", self.epoch())
    }
}

impl Leases for FaultyLeases {
    fn begin(&self, lease: u64) -> BrokerAnswer<'_, u64> {
        self.epochs.lock().insert(lease, self.epoch());
        let epoch = if self.fault == AdapterFault::KeepsTheEpoch { 0 } else { self.epoch() };
        Box::pin(async move { self.leases.begin(lease).await.map(|_| epoch) })
    }

    fn renew(&self, lease: u64) -> BrokerAnswer<'_, bool> {
        let is_allowed = self.is_current(lease) || self.fault == AdapterFault::RenewIgnoresTheEpoch;
        Box::pin(async move { Ok(is_allowed && self.leases.renew(lease).await?) })
    }

    fn end(&self, lease: u64) -> BrokerAnswer<'_, ()> {
        self.leases.end(lease)
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BrokerAnswer<'a, Claim> {
        Box::pin(async move {
            if !self.is_current(lease) && self.fault != AdapterFault::ClaimIgnoresTheEpoch {
                return Ok(Claim::NoLease);
            }
            if self.fault == AdapterFault::RestartsGenerations {
                return Ok(Claim::Granted { generation: 1 });
            }
            self.leases.claim(lease, &self.key(topic)).await
        })
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BrokerAnswer<'a, ()> {
        Box::pin(async move { self.leases.release(&self.key(topic), generation).await })
    }
}

async fn run_suites(fault: AdapterFault) {
    let brokers = Mutex::new(HashMap::<String, Arc<SuiteBroker>>::new());
    let connect = async |cluster: String, node: String| {
        let broker = brokers.lock().entry(cluster).or_default().clone();
        Faulty { fault, node: broker.hub.node(&node), broker }
    };
    epoch_suite(connect, async |cluster| *brokers.lock()[&cluster].epoch.lock() += 1).await;
    adapter_suite(connect).await;
}

#[tokio::test]
async fn the_hub_passes_the_suite_for_epochs() {
    let hub = Hub::new();
    epoch_suite(async |_, node| hub.node(&node), async |_| hub.lose_leases()).await;
}

#[tokio::test]
async fn an_adapter_that_appends_entries_of_its_own_passes() {
    run_suites(AdapterFault::None).await;
}

#[tokio::test]
#[should_panic(expected = "once and in order: expected number 1, got 0")]
async fn a_repeated_broadcast_fails() {
    run_suites(AdapterFault::SendsTwice).await;
}

#[tokio::test]
#[should_panic(expected = r#"same id: expected the new entries ["first"] in the shared log, got ["first", "first"]"#)]
async fn a_log_that_ignores_ids_fails() {
    run_suites(AdapterFault::IgnoresIds).await;
}

#[tokio::test]
#[should_panic(expected = r#"an older entry: expected the new entries [] in the shared log, got ["first"]"#)]
async fn a_log_that_knows_only_the_last_id_fails() {
    run_suites(AdapterFault::KnowsOnlyTheLastId).await;
}

#[tokio::test]
#[should_panic(expected = "another node has repeated `append` with the same id: expected the new entries []")]
async fn a_log_that_knows_only_the_ids_of_one_node_fails() {
    run_suites(AdapterFault::KnowsOnlyOwnIds).await;
}

#[tokio::test]
#[should_panic(expected = r#"at once: expected the new entries ["raced"] in the shared log, got ["raced", "raced""#)]
async fn a_race_between_appends_fails() {
    run_suites(AdapterFault::RecordsIdsTooLate).await;
}

#[tokio::test]
#[should_panic(expected = r#"repeated it: expected the new entries ["dropped"] in the shared log, got []"#)]
async fn a_log_that_ignores_the_retry_of_a_dropped_append_fails() {
    run_suites(AdapterFault::RecordsIdsTooEarly).await;
}

#[tokio::test]
#[should_panic(expected = r#"differ in one bit: expected the new entries ["equal", "equal", "equal"]"#)]
async fn a_log_that_keeps_63_bits_of_an_id_fails() {
    run_suites(AdapterFault::CutsIds).await;
}

#[tokio::test]
#[should_panic(expected = "`begin` after a loss of data: expected a new epoch, got 0 again")]
async fn an_epoch_that_never_changes_fails() {
    run_suites(AdapterFault::KeepsTheEpoch).await;
}

#[tokio::test]
#[should_panic(expected = "`renew` of a lease of an earlier epoch: expected false, got true")]
async fn a_renewal_that_ignores_the_epoch_fails() {
    run_suites(AdapterFault::RenewIgnoresTheEpoch).await;
}

#[tokio::test]
#[should_panic(expected = "`claim` with a lease of an earlier epoch: expected NoLease, got Granted")]
async fn a_claim_that_ignores_the_epoch_fails() {
    run_suites(AdapterFault::ClaimIgnoresTheEpoch).await;
}

#[tokio::test]
#[should_panic(expected = "after its node has begun another lease: expected false, got true")]
async fn a_new_lease_that_revives_an_old_one_fails() {
    run_suites(AdapterFault::KnowsOneEpochPerNode).await;
}

#[tokio::test]
#[should_panic(expected = "expected a generation above 1 after a loss of data, got 1")]
async fn a_generation_that_is_used_again_fails() {
    run_suites(AdapterFault::RestartsGenerations).await;
}
