//! The state of the application's login on one connection.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::end::Reason;

pub(super) enum Login {
    /// The login has succeeded, or the application needs none.
    Done,
    /// The application waits for the server's answer.
    Pending { deadline: Instant, timeout: Duration },
    /// The connection ends for this reason.
    Failed(Reason),
}

impl Login {
    pub(super) const fn is_done(&self) -> bool {
        matches!(self, Self::Done)
    }

    /// Enters the state `next`. A failed login stays failed.
    pub(super) fn advance(&mut self, next: Self) {
        if !matches!(self, Self::Failed(_)) {
            *self = next;
        }
    }

    /// Waits until a pending login has timed out, and fails it. Never returns in another state. Cancel-safe.
    pub(super) async fn await_timeout(&mut self) {
        let Self::Pending { deadline, timeout } = *self else { return std::future::pending().await };
        sleep_until(deadline).await;
        *self = Self::Failed(Reason::LoginTimedOut(timeout));
    }
}
