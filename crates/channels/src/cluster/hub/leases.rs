//! The leases of a [`Hub`](super::Hub), in memory. Tests use them in place of a broker, so they must keep all rules of
//! [`Leases`].

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cluster::{AdapterError, BoxFuture, Claim, Leases};

/// The leases of all nodes.
#[derive(Debug, Default)]
pub(super) struct HubOwners {
    /// By the id of a lease: the name of its node, and the time at which it expires.
    leases: HashMap<u64, (Arc<str>, Instant)>,
    topics: HashMap<String, TopicOwner>,
    records: HashMap<u8, Bytes>,
    generation: u64,
    epoch: u64,
}

/// The id of the lease that owns a topic, and the generation that this lease was granted.
#[derive(Debug)]
struct TopicOwner {
    lease: u64,
    generation: u64,
}

impl HubOwners {
    pub(super) fn begin_epoch(&mut self) {
        self.leases.clear();
        self.topics.clear();
        self.records.clear();
        self.epoch += 1;
    }

    fn acquire(&mut self, lease: u64, topic: &str) -> Claim {
        if !self.leases.contains_key(&lease) {
            return Claim::NoLease;
        }
        if let Some(owner) = self.topics.get(topic)
            && owner.lease != lease
            && let Some((node, _)) = self.leases.get(&owner.lease)
        {
            return Claim::Held { node: node.to_string() };
        }
        let micros = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
        self.generation = micros.max(self.generation + 1);
        self.topics.insert(topic.to_owned(), TopicOwner { lease, generation: self.generation });
        Claim::Granted { generation: self.generation }
    }
}

/// The leases as one node sees them.
pub(super) struct HubLeases {
    pub(super) owners: Arc<Mutex<HubOwners>>,
    pub(super) node: Arc<str>,
    pub(super) duration: Duration,
    pub(super) is_connected: Arc<AtomicBool>,
}

impl HubLeases {
    fn answer<'a, T>(
        &'a self,
        answer: impl FnOnce(&mut HubOwners) -> T + Send + 'a,
    ) -> BoxFuture<'a, Result<T, AdapterError>> {
        Box::pin(async move {
            if !self.is_connected.load(Ordering::Relaxed) {
                return Err(AdapterError::Closed);
            }
            let mut owners = self.owners.lock();
            let now = Instant::now();
            owners.leases.retain(|_, (_, end)| *end > now);
            Ok(answer(&mut owners))
        })
    }
}

impl Leases for HubLeases {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        self.answer(move |owners| {
            owners.leases.insert(lease, (self.node.clone(), Instant::now() + self.duration));
            owners.epoch
        })
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        self.answer(move |owners| {
            let Some((_, end)) = owners.leases.get_mut(&lease) else { return false };
            *end = Instant::now() + self.duration;
            true
        })
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.answer(move |owners| {
            owners.leases.remove(&lease);
        })
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        self.answer(move |owners| owners.acquire(lease, topic))
    }

    fn store_records(&self, records: Vec<(u8, Bytes)>) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.answer(move |owners| owners.records.extend(records))
    }

    fn load_records(&self, keys: RangeInclusive<u8>) -> BoxFuture<'_, Result<Vec<Bytes>, AdapterError>> {
        self.answer(move |owners| keys.map(|key| owners.records.get(&key).cloned().unwrap_or_default()).collect())
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        self.answer(move |owners| {
            if owners.topics.get(topic).is_some_and(|owner| owner.generation == generation) {
                owners.topics.remove(topic);
            }
        })
    }
}
