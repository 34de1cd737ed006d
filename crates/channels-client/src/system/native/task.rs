//! The socket's task on the tokio runtime. The task can move between threads, so the application's functions must be
//! `Send`.

pub(crate) use std::marker::{Send as MaybeSend, Sync as MaybeSync};
use std::ops::{Deref, DerefMut};

pub(crate) use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::error::InvalidSocket;

/// A wrapper that does nothing, because the application's functions are already `Send`. In a browser, the wrapper of
/// this name makes them `Send`.
pub(crate) struct Sendable<T>(T);

impl<T> Sendable<T> {
    pub(crate) const fn new(function: T) -> Self {
        Self(function)
    }
}

impl<T> Deref for Sendable<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Sendable<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Result<(), InvalidSocket> {
    Handle::try_current().map_err(|_| InvalidSocket::NoRuntime)?.spawn(task);
    Ok(())
}

/// A seed for the jitter of delays.
pub(crate) fn random_seed() -> u64 {
    wingbeat_base::random_u64()
}
