//! The socket's task on the tokio runtime.

pub(crate) use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::error::InvalidSocket;

pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Result<(), InvalidSocket> {
    Handle::try_current().map_err(|_| InvalidSocket::NoRuntime)?.spawn(task);
    Ok(())
}

/// The seed only spreads clients over time. Without system randomness, all clients use the same delays.
pub(crate) fn random_seed() -> u64 {
    getrandom::u64().unwrap_or_default()
}
