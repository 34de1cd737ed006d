//! The time limits for running requests after a connection was closed. A request may continue while data moves on the
//! connection, up to a limit for the total time.

use std::sync::Arc;
use std::time::Duration;

use super::options::ConnectionOptions;
use super::transfers::Transfers;
use crate::grace::{idle_timeout, timeout};

#[derive(Clone)]
pub(super) struct CloseTimeout {
    /// The longest time without any transfer of data.
    timeout: Duration,
    /// The limit of the total time.
    limit: Duration,
    transfers: Arc<Transfers>,
}

impl CloseTimeout {
    pub(super) fn new(options: &ConnectionOptions, transfers: Arc<Transfers>) -> Self {
        Self { timeout: options.close_timeout, limit: options.delivery_timeout.unwrap_or(Duration::MAX), transfers }
    }

    /// Runs `work`. Returns `None` if no data has moved for too long, or when the total time is over.
    pub(super) async fn wait<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let latest = || self.transfers.last_read().max(self.transfers.last_write());
        timeout(self.limit, idle_timeout(self.timeout, latest, work)).await.ok()?.ok()
    }
}
