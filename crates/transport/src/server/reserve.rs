//! The connections that a server still accepts when its clients have used up the limit on connections, the memory or
//! the file descriptors, or when an address has reached its limit. Each may make one short request: a call of the
//! backend, or one for the application's own routes, such as a readiness check. A request for any other mount is
//! refused.
//!
//! The *backend* is the application's own service that calls this server over HTTP, for example to broadcast. A
//! *permit* counts one connection in a `ConnectionQuota` until it is dropped.

use std::net::IpAddr;

use crate::budget::Newcomer;
use crate::connection::quota::{ConnectionPermit, ConnectionQuota, QuotaExceeded};
use crate::mount::AnyMount;
use crate::server::listener::Listener;
use crate::server::state::ServerState;

/// The size of each of a listener's two reserves.
const RESERVED_CONNECTIONS: usize = 128;

/// Each listener has its own reserve, so that clients at a public port cannot use up that of a private one.
#[derive(Debug)]
pub(crate) struct ListenerReserve {
    for_full_server: ConnectionQuota,
    /// All addresses that have reached their limit share this one, so they cannot use up the other.
    for_full_addresses: ConnectionQuota,
    /// A mount for the backend can be reached through this listener.
    serves_backend: bool,
    /// A mount for the backend can be reached only through this listener.
    pub(crate) is_private: bool,
}

impl ListenerReserve {
    /// The reserves of all `listeners`, in their order.
    pub(crate) fn of_each(listeners: &[Listener], mounts: &[(String, AnyMount)]) -> Vec<Self> {
        let paths = || mounts.iter().filter(|(_, mount)| mount.serves_backend()).map(|(path, _)| path);
        // A path that no listener owns is served by all listeners.
        let is_everywhere = paths().any(|path| !listeners.iter().any(|listener| listener.owns(path)));
        let reserve = |listener: &Listener| {
            let is_private = paths().any(|path| listener.owns(path));
            let max_per_address = None;
            let exempts_private_addresses = false;
            let quota = || ConnectionQuota::new(RESERVED_CONNECTIONS, max_per_address, exempts_private_addresses);
            let serves_backend = is_everywhere || is_private;
            Self { for_full_server: quota(), for_full_addresses: quota(), serves_backend, is_private }
        };
        listeners.iter().map(reserve).collect()
    }

    /// Returns the permit for a connection that a limit has refused, because the connection may be the backend's.
    pub(crate) fn take(&self, exceeded: QuotaExceeded) -> Result<ConnectionPermit, QuotaExceeded> {
        if !self.serves_backend {
            return Err(exceeded);
        }
        let quota = match exceeded {
            QuotaExceeded::Server => &self.for_full_server,
            QuotaExceeded::Address => &self.for_full_addresses,
        };
        quota.try_take().ok_or(exceeded)
    }
}

impl AnyMount {
    pub(crate) fn serves_backend(&self) -> bool {
        matches!(self, Self::Http(mount) if mount.serves_backend())
    }
}

impl ServerState {
    /// Returns the permit for a new TCP connection, from the listener's reserve if need be.
    pub(crate) fn take_permit(&self, listener: u8, address: Option<IpAddr>) -> Result<ConnectionPermit, QuotaExceeded> {
        let reserve = &self.reserves[usize::from(listener)];
        match self.quota.take_for(address) {
            Ok(permit) if self.quota.admits(Newcomer::Connection) => Ok(permit),
            // The connection limits allow the connection, but the server's memory does not.
            Ok(_) => reserve.for_full_server.try_take().ok_or(QuotaExceeded::Server),
            Err(exceeded) => reserve.take(exceeded),
        }
    }

    /// Why a connection has a reserved permit or a reserved file descriptor; `None` if it has neither.
    pub(crate) fn reserve_cause(
        &self,
        listener: u8,
        permit: &ConnectionPermit,
        descriptor: Option<u64>,
    ) -> Option<QuotaExceeded> {
        if self.quota.has_issued(permit) {
            self.descriptors.is_in_reserve(descriptor).then_some(QuotaExceeded::Server)
        } else if self.reserves[usize::from(listener)].for_full_addresses.has_issued(permit) {
            Some(QuotaExceeded::Address)
        } else {
            Some(QuotaExceeded::Server)
        }
    }
}
