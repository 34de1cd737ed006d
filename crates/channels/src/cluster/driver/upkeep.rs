//! The task that asks the broker for the log's capacity and bounds, and trims the log.
//!
//! `LogNode` chooses each step, and this task does its IO. The *capacity* is the space that the broker has, and the
//! *share* is the part of it that the log may take. The *bounds* are the log's first and last offset. To *trim* is to
//! drop the oldest entries.

use std::time::Duration;

use tokio::time::timeout_at;
use wingbeat_base::LogThrottle;

use super::{SharedLogDriver, WARN_OF_SPACE_EVERY, within};
use crate::cluster::adapter::AdapterError;
use crate::history::{UpkeepAnswer, UpkeepStep, now};

/// How long the broker may take to name the log's bounds. A shutdown waits for this answer.
const BOUNDS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the broker may take to name its capacity, or to trim the log.
const UPKEEP_TIMEOUT: Duration = Duration::from_secs(15);

const MIB: f64 = 1024.0 * 1024.0;

impl SharedLogDriver {
    /// Keeps the log within its share of the broker. Never returns.
    pub(super) async fn maintain(&self) {
        let mut capacity_failures = UpkeepFailures::new(
            "cannot ask the broker for its size, so the shared log may fill it: check this user's rights in the \
             broker, or set WINGBEAT_SHARED_LOG_SIZE",
        );
        let mut trim_failures = UpkeepFailures::new(
            "cannot trim the shared log, so it grows up to its limits: check this user's rights in the broker",
        );
        let size_warnings = LogThrottle::new(WARN_OF_SPACE_EVERY);
        let mut logged_share_bytes = None;
        loop {
            self.log_share_if_changed(&mut logged_share_bytes);
            let step = self.node.lock().poll_upkeep(self, now());
            // Wake the task that appends, and a shutdown that waits. The last step, or the time alone, may have made a
            // message for other nodes due, or may allow the shutdown to continue.
            self.filled.notify_one();
            self.settled.notify_waiters();
            let result = match step {
                UpkeepStep::Wait(until) => {
                    let _ = timeout_at(until.into(), self.upkeep_due.notified()).await;
                    continue;
                }
                UpkeepStep::Interrupt => {
                    self.interrupted.notify_one();
                    continue;
                }
                UpkeepStep::Capacity => {
                    let capacity = within(UPKEEP_TIMEOUT, self.log.capacity()).await;
                    capacity_failures.handle_result(capacity.as_ref().err());
                    let granted_bytes = capacity.as_ref().ok().and_then(|capacity| capacity.log_bytes);
                    warn_if_refused(self.chosen_bytes, granted_bytes, &size_warnings);
                    capacity.map(UpkeepAnswer::Capacity)
                }
                UpkeepStep::Bounds => within(BOUNDS_TIMEOUT, self.log.bounds()).await.map(UpkeepAnswer::Bounds),
                UpkeepStep::Trim { first } => {
                    let trimmed = within(UPKEEP_TIMEOUT, self.log.trim(first)).await;
                    trim_failures.handle_result(trimmed.as_ref().err());
                    trimmed.map(|()| UpkeepAnswer::Trimmed { first })
                }
            };
            let answer = result.unwrap_or_else(|error| {
                // The other tasks warn of an outage.
                tracing::debug!(%error, ?step, "a call to the shared log failed; trying again later");
                UpkeepAnswer::Failed
            });
            self.node.lock().handle_upkeep(answer, now());
        }
    }

    /// Logs the size of the share, because an operator cannot easily compute it: it depends on the settings, on the
    /// limits of the broker, and on the histories of all nodes.
    fn log_share_if_changed(&self, logged_bytes: &mut Option<usize>) {
        if !self.node.lock().has_asked_capacity() {
            return;
        }
        let share_bytes = self.feed.share_bytes();
        if *logged_bytes == Some(share_bytes) {
            return;
        }
        *logged_bytes = Some(share_bytes);
        let share = share_bytes as f64 / MIB;
        let content = self.feed.max_content_bytes() as f64 / MIB;
        tracing::info!(
            "the shared log may use {share:.2} MiB, and histories and revocations may hold {content:.2} MiB"
        );
    }
}

/// Warns if the broker grants the log less than the operator has set. Returns whether the node has warned.
fn warn_if_refused(chosen_bytes: Option<usize>, granted_bytes: Option<usize>, throttle: &LogThrottle) -> bool {
    let is_refused = granted_bytes.is_some() && granted_bytes < chosen_bytes;
    let warns = is_refused && throttle.admit().is_some();
    if warns {
        tracing::warn!(
            chosen_bytes,
            granted_bytes,
            "the broker grants the shared log less than WINGBEAT_SHARED_LOG_SIZE: lower the setting, or raise the \
             broker's limit and restart a node"
        );
    }
    warns
}

/// Warns if one kind of call fails twice in a row. An outage of the broker does not cause that, because this task makes
/// no calls while reads of the log fail.
struct UpkeepFailures {
    warning: &'static str,
    throttle: LogThrottle,
    has_failed: bool,
}

impl UpkeepFailures {
    fn new(warning: &'static str) -> Self {
        Self { warning, throttle: LogThrottle::new(WARN_OF_SPACE_EVERY), has_failed: false }
    }

    /// Returns whether the node has warned.
    fn handle_result(&mut self, error: Option<&AdapterError>) -> bool {
        let had_failed = std::mem::replace(&mut self.has_failed, error.is_some());
        let Some(error) = error else { return false };
        if !had_failed || self.throttle.admit().is_none() {
            return false;
        }
        tracing::warn!(%error, "{}", self.warning);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_size_that_the_broker_refuses_causes_one_warning() {
        let throttle = LogThrottle::new(WARN_OF_SPACE_EVERY);
        let sizes = [(None, Some(1)), (Some(2), None), (Some(2), Some(2)), (Some(2), Some(1)), (Some(2), Some(1))];
        let warned = sizes.map(|(chosen, granted)| warn_if_refused(chosen, granted, &throttle));
        assert_eq!(warned, [false, false, false, true, false]);
    }

    #[test]
    fn a_call_that_keeps_failing_causes_one_warning() {
        let mut failures = UpkeepFailures::new("the remedy");
        let warned =
            [true, false, true, true, true].map(|fails| failures.handle_result(fails.then_some(&AdapterError::Full)));
        assert_eq!(warned, [false, false, false, true, false]);
    }
}
