//! The interface with which a broker decides which node owns a room. Applications can implement it for their own
//! brokers, so a new method needs a default.

mod keeper;
mod lease;

use std::ops::RangeInclusive;

use bytes::Bytes;
pub use keeper::{LeaseKeeper, LeaseState};
pub use lease::Lease;

use super::adapter::{AdapterError, BoxFuture};

/// The broker's record of each node's leases and the topics they own.
///
/// A node renews one lease for its rooms and another for [online reports](crate::online). It owns its topics for as
/// long as their lease lasts, so individual topics don't need to be renewed.
///
/// The caller identifies each lease with a random number and never reuses a lease that has ended. Workers don't wait
/// for these methods. The caller applies its own timeouts and may drop any of the returned futures.
///
/// An error means that the broker hasn't responded. The request may still take effect, even after the error.
pub trait Leases: Send + Sync + 'static {
    /// Starts `lease` for this node and returns the broker's epoch.
    ///
    /// The lease must last for at least the duration passed to [`Adapter::leases`](super::Adapter::leases), and end
    /// soon after that.
    ///
    /// The epoch is a number that changes whenever the broker loses its leases and owners, for example when it restarts
    /// without its data. A node that sees a new epoch waits until all earlier leases have ended.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable. The caller may then retry with the same lease.
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>>;

    /// Extends `lease` by its full duration, counting from now.
    ///
    /// Returns `false` if the lease has ended or was started in another epoch. Also returns `false` if it has lost a
    /// topic that the broker had granted, which can happen in a failover to a lagging replica.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>>;

    /// Ends `lease` immediately, leaving its topics without an owner.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>>;

    /// Assigns `topic` to `lease`, unless the topic belongs to another lease that hasn't ended.
    ///
    /// If several leases claim a topic at the same time, only one gets it. A topic can be any string, and may be longer
    /// than the broker allows for keys.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>>;

    /// Removes `topic` from its owner, but only if `generation` matches the most recently granted claim.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>>;

    /// Replaces the cluster's records that have these keys. The default returns an error, in which case the list of
    /// [online users](crate::online) is lost when all nodes stop.
    ///
    /// A record has up to 64 KiB, belongs to no lease, and never expires. An empty record is the same as a missing one,
    /// and storing it should work even while the broker is full.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable or full. It may have stored some of the records.
    fn store_records(&self, records: Vec<(u8, Bytes)>) -> BoxFuture<'_, Result<(), AdapterError>> {
        let _ = records;
        Box::pin(std::future::ready(Err(AdapterError::Engine("the adapter lacks `Leases::store_records`".into()))))
    }

    /// Returns one [record](Self::store_records) for each of the `keys`, in their order. The default returns empty
    /// records.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn load_records(&self, keys: RangeInclusive<u8>) -> BoxFuture<'_, Result<Vec<Bytes>, AdapterError>> {
        Box::pin(std::future::ready(Ok(vec![Bytes::new(); keys.len()])))
    }
}

/// The result of [`Leases::claim`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The lease owns the topic. Each granted claim has a new generation, even if the lease already owned the topic.
    Granted {
        /// A number greater than all of the topic's earlier generations, even after a release or after the broker has
        /// lost its data. Applications store this number, so it should be close to the broker's time in microseconds
        /// since 1970.
        generation: u64,
    },
    /// Another lease owns the topic.
    Held {
        /// The name of the node that holds that lease.
        node: String,
    },
    /// The lease passed to `claim` has ended, or it was started in an earlier epoch, before the broker lost its data.
    NoLease,
}
