//! The shared log and the leases of an adapter that cannot start, for example because its URL is malformed.

use bytes::Bytes;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases, LogBounds, LogEntry, SharedLog};

use crate::Fault;

/// The shared log and the leases of an adapter that cannot start. All its functions return the adapter's error.
///
/// The endpoint asks for the shared log before it starts the adapter. If it got none, it would report that the adapter
/// has no shared log. With this type, the start reports the real error.
#[derive(Debug)]
pub(crate) struct UnusableLog(String);

impl UnusableLog {
    /// Creates the shared log of an adapter that failed with this error.
    pub(crate) fn new(error: &Fault) -> Self {
        Self(error.to_string())
    }

    fn fail<T: Send + 'static>(&self) -> BoxFuture<'_, Result<T, AdapterError>> {
        Box::pin(std::future::ready(Err(AdapterError::Engine(self.0.clone().into()))))
    }
}

impl SharedLog for UnusableLog {
    fn append(&self, _: u64, _: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.fail()
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        self.fail()
    }

    fn read(&self, _: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        self.fail()
    }
}

impl Leases for UnusableLog {
    fn begin(&self, _: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        self.fail()
    }

    fn renew(&self, _: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        self.fail()
    }

    fn end(&self, _: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.fail()
    }

    fn claim<'a>(&'a self, _: u64, _: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        self.fail()
    }

    fn release<'a>(&'a self, _: &'a str, _: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        self.fail()
    }
}
