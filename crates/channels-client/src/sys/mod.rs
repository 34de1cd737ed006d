//! The clock of the socket's task.

use std::time::Instant;

use tokio::time;

/// Reads tokio's clock, which tests can pause.
pub(crate) fn now() -> Instant {
    time::Instant::now().into_std()
}
