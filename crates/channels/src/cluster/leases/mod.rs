//! The interface with which a broker decides which node owns a room. Applications can implement it for their own
//! brokers, so a new method needs a default.

mod keeper;
mod lease;

pub use keeper::{LeaseKeeper, LeaseState};
pub use lease::Lease;

use super::adapter::{AdapterError, BoxFuture};

/// The leases of all nodes, and the topics that they own, in a broker. A node renews one lease for its rooms, and one
/// for [online reports](crate::online). It owns its topics for as long as their lease lasts, so a topic needs no renewal.
///
/// The caller names each lease with a random number, and never begins it again after it has ended. Workers do not wait
/// for these methods. An error means that the broker has not answered: the request may still take effect, even later.
/// The caller has its own timeouts, and may drop any future.
pub trait Leases: Send + Sync + 'static {
    /// Begins `lease` for this node. The lease lasts at least for the duration that was passed to
    /// [`Adapter::leases`](super::Adapter::leases), and ends soon after that. After an error, the caller may repeat the
    /// call with the same lease.
    ///
    /// Returns the epoch of the broker: a number that changes when the broker has lost its leases and owners, as in a
    /// restart without its data. A node that sees a new epoch waits until all earlier leases have ended.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>>;

    /// Makes `lease` last for its whole duration from now. Returns `false` if it has ended, was begun in another
    /// epoch, or has lost a topic that the broker had granted, as in a failover to a replica that was behind.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>>;

    /// Ends `lease` now, so that its topics have no owner.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>>;

    /// Gives `topic` to `lease`, unless it belongs to another lease that has not ended. Of several leases that claim a
    /// topic at the same time, only one gets it. A topic is any text, and may be longer than the broker's keys.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>>;

    /// Takes `topic` from its owner, if `generation` is still that of the last claim that was granted.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>>;
}

/// The answer to [`Leases::claim`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The lease owns the topic. Each granted claim has a new generation, even if the lease already owned the topic.
    Granted {
        /// Greater than all earlier generations of the topic, also after a release, and after the broker has lost its
        /// data. Applications store it, so it is near the broker's time, in microseconds since 1970.
        generation: u64,
    },
    /// Another lease owns the topic.
    Held {
        /// The name of the node that has begun that lease.
        node: String,
    },
    /// The lease that was passed to `claim` has ended, or was begun in another epoch: before the broker lost its data.
    NoLease,
}
