//! Reserves the last file descriptors of the process, so that long-lived connections cannot take them. The process
//! needs them to reach its broker, to read files, and to answer short HTTP requests, such as a readiness check.
//!
//! Unix gives each new socket the lowest free number. So the number of a socket shows how many descriptors are left at
//! most, even if other code of the process uses descriptors, too.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use wingbeat_base::LogThrottle;

use crate::system::{self, Acceptor, Socket};

/// The server reserves an eighth of the process's file descriptors, but at most this many.
const MAX_RESERVE: u64 = 128;

/// How long a connection with a reserved file descriptor may take for its request.
pub(crate) const RESERVE_TIME: Duration = Duration::from_secs(1);

/// How many descriptors were left when a socket was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DescriptorSupply {
    /// The socket's descriptor is not one of the reserved ones.
    Ample,
    /// The socket has one of the reserved descriptors.
    Reserve,
    /// The socket's descriptor is in the last half of the reserved ones. Only a listener for the backend alone accepts
    /// connections then.
    Backend,
    /// The socket's descriptor is in the last quarter of the reserved ones. The server accepts no connections then, and
    /// leaves these descriptors to files and the broker.
    Exhausted,
}

/// The process's limit for file descriptors, as read at a recent accept, and whether they are running out.
#[derive(Debug)]
pub(crate) struct Descriptors {
    limit: AtomicU64,
    /// A connection has got a reserved descriptor, and no unreserved descriptor has been free since.
    are_short: AtomicBool,
    log: LogThrottle,
}

impl Descriptors {
    pub(crate) fn new() -> Self {
        Self {
            limit: AtomicU64::new(system::open_files_limit()),
            are_short: AtomicBool::new(false),
            log: LogThrottle::default(),
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed).try_into().unwrap_or(usize::MAX)
    }

    /// Reads the limit again, because the application or an operator may have changed it.
    pub(crate) fn refresh(&self) {
        let limit = system::open_files_limit();
        if limit != self.limit.load(Ordering::Relaxed) {
            self.limit.store(limit, Ordering::Relaxed);
        }
    }

    /// Whether `descriptor` is one of the reserved ones. Its connection may then make one short HTTP request.
    pub(crate) fn is_in_reserve(&self, descriptor: Option<u64>) -> bool {
        self.supply(descriptor) != DescriptorSupply::Ample
    }

    /// Records whether the socket has got one of the reserved descriptors. Call this for each accepted connection.
    pub(crate) fn note_accepted(&self, socket: &Socket) {
        if self.is_in_reserve(socket.descriptor()) {
            self.are_short.store(true, Ordering::Relaxed);
            self.warn(None);
        }
    }

    /// Whether a descriptor is left for another connection. If not, clients must wait in the queue of the listener.
    ///
    /// `is_private` says that the listener is the one for the application's backend, which may use more of the reserve.
    /// This also clears `are_short` once an unreserved descriptor is free again.
    pub(crate) fn may_accept(&self, acceptor: &Acceptor, is_private: bool) -> bool {
        if !self.are_short.load(Ordering::Relaxed) {
            return true;
        }
        let supply = acceptor.next_descriptor().map_or(DescriptorSupply::Exhausted, |next| self.supply(next));
        match supply {
            DescriptorSupply::Ample => self.are_short.store(false, Ordering::Relaxed),
            DescriptorSupply::Reserve => {}
            DescriptorSupply::Backend if is_private => {}
            DescriptorSupply::Backend | DescriptorSupply::Exhausted => {
                self.warn(None);
                return false;
            }
        }
        true
    }

    fn supply(&self, descriptor: Option<u64>) -> DescriptorSupply {
        descriptor.map_or(DescriptorSupply::Ample, |descriptor| supply(descriptor, self.limit.load(Ordering::Relaxed)))
    }

    /// Logs that a client was refused, or that an accept has failed with `error`; at most once a second.
    #[cold]
    pub(crate) fn warn(&self, error: Option<&io::Error>) {
        let Some(suppressed) = self.log.admit() else { return };
        let limit = self.limit.load(Ordering::Relaxed);
        match error {
            None => tracing::warn!(limit, suppressed, "refusing clients: too many open files; raise `ulimit -n`"),
            Some(error) => {
                tracing::warn!(%error, limit, suppressed, "cannot accept connections; if too many files are open, raise `ulimit -n`");
            }
        }
    }
}

fn supply(descriptor: u64, limit: u64) -> DescriptorSupply {
    let reserve = MAX_RESERVE.min(limit / 8);
    match limit.saturating_sub(descriptor + 1) {
        left if left >= reserve => DescriptorSupply::Ample,
        left if left >= reserve / 2 => DescriptorSupply::Reserve,
        left if left >= reserve / 4 => DescriptorSupply::Backend,
        _ => DescriptorSupply::Exhausted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_an_eighth_of_the_limit_and_at_most_128() {
        for (descriptor, limit, expected) in [
            (895, 1024, DescriptorSupply::Ample),
            (896, 1024, DescriptorSupply::Reserve),
            (959, 1024, DescriptorSupply::Reserve),
            (960, 1024, DescriptorSupply::Backend),
            (991, 1024, DescriptorSupply::Backend),
            (992, 1024, DescriptorSupply::Exhausted),
            (2000, 1024, DescriptorSupply::Exhausted),
            (223, 256, DescriptorSupply::Ample),
            (224, 256, DescriptorSupply::Reserve),
            (99_871, 100_000, DescriptorSupply::Ample),
            (99_872, 100_000, DescriptorSupply::Reserve),
            (1 << 31, u64::MAX, DescriptorSupply::Ample),
        ] {
            assert_eq!(supply(descriptor, limit), expected, "{descriptor} of {limit}");
        }
    }
}
