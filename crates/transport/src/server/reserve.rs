//! The connections that a server still accepts when its clients have used up the limit on connections, the memory or
//! the file descriptors. Each may make one short request: a call of the backend, or one for the application's own
//! routes, such as a readiness check. A request for any other mount is refused.

use std::net::IpAddr;

use crate::budget::Newcomer;
use crate::connection::quota::{ConnectionPermit, ConnectionQuota, QuotaExceeded};
use crate::mount::AnyMount;
use crate::server::listener::Listener;
use crate::server::state::ServerState;

/// The size of each listener's reserve.
const RESERVED_CONNECTIONS: usize = 128;

/// Each listener has its own reserve, so that clients at a public port cannot use up that of a private one.
#[derive(Debug)]
pub(crate) struct ListenerReserve {
    quota: ConnectionQuota,
    serves_backend: bool,
    /// The mounts for the backend are the listener's exclusive path.
    pub(crate) is_private: bool,
}

impl ListenerReserve {
    /// The reserves of all `listeners`, in their order.
    pub(crate) fn of_each(listeners: &[Listener], mounts: &[(String, AnyMount)]) -> Vec<Self> {
        let paths = || mounts.iter().filter(|(_, mount)| mount.serves_backend()).map(|(path, _)| path);
        let is_everywhere = paths().any(|path| !listeners.iter().any(|listener| listener.owns(path)));
        let reserve = |listener: &Listener| {
            let is_private = paths().any(|path| listener.owns(path));
            let quota = ConnectionQuota::new(RESERVED_CONNECTIONS, None, false);
            Self { quota, serves_backend: is_everywhere || is_private, is_private }
        };
        listeners.iter().map(reserve).collect()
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
        let exceeded = match self.quota.take_for(address) {
            Ok(permit) if self.quota.admits(Newcomer::Connection) => return Ok(permit),
            Ok(_) => QuotaExceeded::Server,
            Err(QuotaExceeded::Server) if reserve.serves_backend => QuotaExceeded::Server,
            Err(QuotaExceeded::Address) if reserve.is_private => QuotaExceeded::Address,
            Err(exceeded) => return Err(exceeded),
        };
        reserve.quota.try_take().ok_or(exceeded)
    }

    /// Whether a connection has a reserved permit or a reserved file descriptor.
    pub(crate) fn is_in_reserve(&self, permit: &ConnectionPermit, descriptor: Option<u64>) -> bool {
        !self.quota.has_issued(permit) || self.descriptors.is_in_reserve(descriptor)
    }
}
