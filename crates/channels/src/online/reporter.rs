//! Calls the application's [`Reporter`]. A call that panics or takes too long counts as failed.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;
use wingbeat_base::warn_throttled;

use super::{Change, Reporter, Retry};
use crate::callback::catch;
use crate::cluster::BoxFuture;

/// The bounds of [`Reporter::max_calls`]. Retries get at most half of the calls, and need at least one.
const MIN_CALLS: usize = 2;
pub(super) const MAX_CALLS: usize = 64;

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A reporter of any type.
pub(super) trait AnyReporter: Send + Sync {
    fn call<'a>(&'a self, change: &'a Change) -> BoxFuture<'a, Result<(), Retry>>;
    fn max_calls(&self) -> usize;
}

impl<T: Reporter> AnyReporter for T {
    fn call<'a>(&'a self, change: &'a Change) -> BoxFuture<'a, Result<(), Retry>> {
        // Call `report` inside the future, so that a panic is also caught if `report` panics before it returns its own
        // future.
        Box::pin(async move { self.report(change).await })
    }

    fn max_calls(&self) -> usize {
        Reporter::max_calls(self).clamp(MIN_CALLS, MAX_CALLS)
    }
}

pub(super) async fn call(reporter: &dyn AnyReporter, change: &Change) -> Result<(), Retry> {
    match timeout(CALL_TIMEOUT, catch(pin!(Some(reporter.call(change))))).await {
        Ok(Some(result)) => return result,
        Ok(None) => tracing::error!(socket_id = change.id(), "an online report panicked; trying again"),
        Err(_) => {
            warn_throttled!(socket_id = change.id(), limit = ?CALL_TIMEOUT, "an online report took too long; trying again");
        }
    }
    Err(Retry::new())
}
