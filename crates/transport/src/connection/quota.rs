//! The limits on connections, in total and from one address.
//!
//! Each connection holds a `ConnectionPermit` from the `ConnectionQuota`, and is counted until it drops the permit. In
//! this file, `taken` is the number of permits in use, and `most` is a limit.

use std::collections::HashMap;
use std::collections::hash_map::{Entry, RandomState};
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Mutex, MutexGuard};
use wingbeat_base::LogThrottle;
use wingbeat_base::address::{is_private, key_of};

use crate::budget::{Newcomer, ServerMemory};
use crate::observer::limits::note_limit;

/// The number of maps that count connections by address. Each map has its own lock, so workers seldom wait for each
/// other.
const SHARDS: usize = 16;

/// Counts connections against [`Config::max_connections`](crate::Config::max_connections), and those of each address
/// against [`Config::with_max_connections_per_address`](crate::Config::with_max_connections_per_address).
#[derive(Clone, Debug)]
pub(crate) struct ConnectionQuota {
    taken: Arc<AtomicUsize>,
    most: usize,
    memory: ServerMemory,
    /// The group of all connections whose address is not counted.
    uncounted: Arc<PermitGroup>,
    addresses: Option<Arc<Addresses>>,
    log: Arc<LogThrottle>,
}

/// Why no connection may be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuotaExceeded {
    /// The server has reached its limit.
    Server,
    /// The client's address has reached its limit.
    Address,
}

/// Counts one connection towards the limits until the permit is dropped. A permit is only one pointer, to save memory.
#[derive(Debug)]
pub(crate) struct ConnectionPermit(Arc<PermitGroup>);

/// Connections with a common count: those of one address, or all whose address is not counted.
#[derive(Debug)]
struct PermitGroup {
    taken: Arc<AtomicUsize>,
    /// The counts of all addresses, and the key of this group's address among them.
    address: Option<(Arc<Addresses>, u128)>,
}

#[derive(Debug)]
struct Addresses {
    most: usize,
    exempts_private: bool,
    hasher: RandomState,
    shards: [Mutex<HashMap<u128, AddressCount>>; SHARDS],
}

#[derive(Debug)]
struct AddressCount {
    group: Arc<PermitGroup>,
    connections: usize,
}

impl ConnectionQuota {
    /// A quota whose connections count in no server's memory.
    pub(crate) fn new(most: usize, most_per_address: Option<usize>, exempts_private: bool) -> Self {
        Self::within(ServerMemory::new(usize::MAX), most, most_per_address, exempts_private)
    }

    pub(crate) fn within(
        memory: ServerMemory,
        most: usize,
        most_per_address: Option<usize>,
        exempts_private: bool,
    ) -> Self {
        let taken = memory.connections();
        let uncounted = Arc::new(PermitGroup { taken: taken.clone(), address: None });
        let addresses = most_per_address.map(|most| Addresses {
            most,
            exempts_private,
            hasher: RandomState::new(),
            shards: std::array::from_fn(|_| Mutex::default()),
        });
        Self { taken, most, memory, uncounted, addresses: addresses.map(Arc::new), log: Arc::default() }
    }

    pub(crate) fn memory(&self) -> &ServerMemory {
        &self.memory
    }

    /// Whether the server has the memory for `newcomer`. A refusal is logged.
    pub(crate) fn admits(&self, newcomer: Newcomer) -> bool {
        let has_space = self.memory.has_space_for(newcomer);
        if !has_space {
            note_limit("memory", None);
        }
        has_space
    }

    /// Whether `permit` is of this quota.
    pub(crate) fn has_issued(&self, permit: &ConnectionPermit) -> bool {
        Arc::ptr_eq(&permit.0.taken, &self.taken)
    }

    /// The number of permits in use.
    pub(crate) fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    /// Whether the server, or the address of `permit`, has more than three quarters of the connections that it may
    /// have. `descriptors` is the process's limit for file descriptors, which also limits the server's connections.
    pub(crate) fn is_nearly_used_up(&self, permit: &ConnectionPermit, descriptors: usize) -> bool {
        let is_near = |taken, most: usize| taken > most - most.div_ceil(4);
        if is_near(self.taken(), self.most.min(descriptors))
            || is_near(self.memory.client_bytes(), self.memory.max_client_bytes(Newcomer::Client))
        {
            return true;
        }
        let Some((addresses, key)) = &permit.0.address else { return false };
        addresses.shard(*key).get(key).is_some_and(|counted| is_near(counted.connections, addresses.most))
    }

    /// Whether an HTTP connection may stay open without a request. Idle connections must leave the
    /// last eighth of the memory for clients, because each takes as much as several WebSockets.
    pub(crate) fn has_space_for_idle(&self) -> bool {
        self.memory.client_bytes() < self.memory.max_client_bytes(Newcomer::Client) / 8 * 7
    }

    /// Returns a permit that counts only towards the server's total, not for an address. A refusal is not logged.
    pub(crate) fn try_take(&self) -> Option<ConnectionPermit> {
        if self.taken.fetch_add(1, Ordering::Relaxed) < self.most {
            return Some(ConnectionPermit(self.uncounted.clone()));
        }
        self.taken.fetch_sub(1, Ordering::Relaxed);
        None
    }

    /// Returns a permit that also counts for the address `counted_for`, if that is known.
    pub(crate) fn take_for(&self, counted_for: Option<IpAddr>) -> Result<ConnectionPermit, QuotaExceeded> {
        let Some(mut permit) = self.try_take() else {
            self.log_refusal("connections", counted_for);
            return Err(QuotaExceeded::Server);
        };
        match counted_for {
            Some(address) if !self.assign(&mut permit, address) => Err(QuotaExceeded::Address),
            _ => Ok(permit),
        }
    }

    /// Counts the permit for `address` from now on. If the address has reached its limit, returns `false` and does not
    /// change the permit.
    pub(crate) fn assign(&self, permit: &mut ConnectionPermit, address: IpAddr) -> bool {
        let Some(addresses) = &self.addresses else { return true };
        let is_exempt = addresses.exempts_private && is_private(address);
        if is_exempt || !self.has_issued(permit) {
            return true;
        }
        let key = key_of(address);
        if matches!(&permit.0.address, Some((_, counted)) if *counted == key) {
            return true;
        }
        let mut shard = addresses.shard(key);
        let counted = shard.entry(key).or_insert_with(|| AddressCount {
            group: Arc::new(PermitGroup { taken: self.taken.clone(), address: Some((addresses.clone(), key)) }),
            connections: 0,
        });
        if counted.connections >= addresses.most {
            if counted.connections == 0 {
                shard.remove(&key);
            }
            drop(shard);
            self.log_refusal("connections_per_address", Some(address));
            return false;
        }
        counted.connections += 1;
        let group = counted.group.clone();
        // Unlock this map of addresses before the old permit is dropped. The permit's `drop` locks one of the maps,
        // too, and would deadlock on the same one.
        drop(shard);
        // The old permit subtracts one when it is replaced below, so the total stays the same.
        self.taken.fetch_add(1, Ordering::Relaxed);
        *permit = ConnectionPermit(group);
        true
    }

    /// Logs which limit has refused a connection, at most once a second.
    #[cold]
    fn log_refusal(&self, limit: &'static str, peer: Option<IpAddr>) {
        if let Some(suppressed) = self.log.admit() {
            let peer = peer.map(|peer| tracing::field::display(peer.to_canonical()));
            tracing::warn!(peer, limit, suppressed, "a client exceeded a limit");
        }
    }
}

impl Addresses {
    fn shard(&self, key: u128) -> MutexGuard<'_, HashMap<u128, AddressCount>> {
        let shard = self.hasher.hash_one(key) as usize % SHARDS;
        self.shards[shard].lock()
    }
}

impl ConnectionPermit {
    /// Returns a second permit for the same address, even beyond the limits.
    pub(crate) fn duplicate(&self) -> Self {
        self.0.taken.fetch_add(1, Ordering::Relaxed);
        if let Some((addresses, key)) = &self.0.address {
            addresses.shard(*key).entry(*key).and_modify(|counted| counted.connections += 1);
        }
        Self(self.0.clone())
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Ordering::Relaxed);
        if let Some((addresses, key)) = &self.0.address
            && let Entry::Occupied(mut counted) = addresses.shard(*key).entry(*key)
        {
            counted.get_mut().connections -= 1;
            // Remove an address without connections, or the map would grow with each new address.
            if counted.get().connections == 0 {
                counted.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permit(quota: &ConnectionQuota, address: &str) -> Option<ConnectionPermit> {
        let mut permit = quota.try_take()?;
        quota.assign(&mut permit, address.parse().expect(address)).then_some(permit)
    }

    fn counted(quota: &ConnectionQuota) -> usize {
        let addresses = quota.addresses.as_ref().expect("counted");
        addresses.shards.iter().map(|shard| shard.lock().len()).sum()
    }

    #[test]
    fn each_address_has_its_count_and_all_have_theirs() {
        let quota = ConnectionQuota::new(5, Some(2), false);
        let first = [permit(&quota, "192.0.2.1"), permit(&quota, "::ffff:192.0.2.1")];
        assert!(first.iter().all(Option::is_some));
        assert!(permit(&quota, "192.0.2.1").is_none());
        assert_eq!(quota.taken(), 2, "who is refused does not count");
        let second = [permit(&quota, "2001:db8::1"), permit(&quota, "2001:db8::ffff")];
        assert!(second.iter().all(Option::is_some));
        assert!(permit(&quota, "2001:db8::2").is_none(), "one network, one count");
        let third = permit(&quota, "2001:db8:0:1::1");
        assert!(third.is_some() && permit(&quota, "192.0.2.9").is_none(), "all are five");
        assert_eq!(counted(&quota), 3);
        drop(first);
        assert!(permit(&quota, "192.0.2.1").is_some());
        drop((second, third));
        assert_eq!((quota.taken(), counted(&quota)), (0, 0), "nothing is left behind");
    }

    #[test]
    fn a_permit_may_change_its_address() {
        let quota = ConnectionQuota::new(9, Some(1), false);
        let mut moving = permit(&quota, "10.0.0.1").expect("a permit");
        assert!(quota.assign(&mut moving, "10.0.0.1".parse().expect("an address")), "it is there already");
        assert!(quota.assign(&mut moving, "192.0.2.1".parse().expect("an address")));
        assert_eq!((quota.taken(), counted(&quota)), (1, 1));
        let other = permit(&quota, "10.0.0.1").expect("the proxy's own place is free again");
        assert!(!quota.assign(&mut moving, "10.0.0.1".parse().expect("an address")));
        drop((moving, other));
        assert_eq!((quota.taken(), counted(&quota)), (0, 0));
        assert!(size_of::<ConnectionPermit>() == size_of::<usize>());
        let none = ConnectionQuota::new(9, Some(0), false);
        assert!(permit(&none, "10.0.0.1").is_none() && counted(&none) == 0);
    }

    #[test]
    fn private_addresses_may_be_exempt() {
        let quota = ConnectionQuota::new(100, Some(1), true);
        for (address, is_counted) in
            [("127.0.0.1", false), ("10.0.0.1", false), ("fd00::1", false), ("192.0.2.1", true)]
        {
            let first = permit(&quota, address);
            assert_eq!((first.is_some(), permit(&quota, address).is_none()), (true, is_counted), "{address}");
        }
        assert_eq!(counted(&quota), 0);
    }

    #[test]
    fn without_a_limit_addresses_are_not_counted() {
        let quota = ConnectionQuota::new(100, None, false);
        let all: Vec<_> = (0..100).filter_map(|_| permit(&quota, "192.0.2.1")).collect();
        assert_eq!((all.len(), quota.taken()), (100, 100));
    }
}
