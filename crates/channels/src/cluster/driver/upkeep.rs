//! The task that asks the broker for the log's capacity and bounds, and trims the log.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::time::timeout_at;
use wingbeat_base::LogThrottle;

use super::{SharedLogDriver, within};
use crate::history::{UpkeepStep, now};

/// The time between two warnings that the broker does not trim the log.
const WARN_OF_TRIM_EVERY: Duration = Duration::from_secs(3_600);

/// How long the broker may take to name the log's bounds. A shutdown waits for this answer.
const BOUNDS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the broker may take to name its capacity, or to trim the log.
const UPKEEP_TIMEOUT: Duration = Duration::from_secs(15);

impl SharedLogDriver {
    /// Keeps the log within its share of the broker. Never returns.
    pub(super) async fn maintain(&self) {
        let feed = &*self.feed;
        let trim_warnings = LogThrottle::new(WARN_OF_TRIM_EVERY);
        let mut has_trim_failed = false;
        loop {
            let step = self.upkeep.lock().poll_step(feed, self.is_in_step.load(Ordering::Relaxed), now());
            // The last step, or the time alone, may have made a note due, or may allow a shutdown to continue.
            self.filled.notify_one();
            self.settled.notify_waiters();
            let result = match step {
                UpkeepStep::Wait(until) => {
                    drop(timeout_at(until.into(), self.upkeep_due.notified()).await);
                    continue;
                }
                UpkeepStep::Capacity => within(UPKEEP_TIMEOUT, self.log.capacity())
                    .await
                    .map(|capacity| self.upkeep.lock().handle_capacity(capacity, feed, Instant::now())),
                UpkeepStep::Bounds => within(BOUNDS_TIMEOUT, self.log.bounds())
                    .await
                    .map(|bounds| self.upkeep.lock().handle_bounds(bounds, feed, now())),
                UpkeepStep::Trim { first } => {
                    let trimmed = within(UPKEEP_TIMEOUT, self.log.trim(first)).await;
                    // The broker has named its bounds between two trims, so a second failure is no outage.
                    if std::mem::replace(&mut has_trim_failed, trimmed.is_err())
                        && let Err(error) = &trimmed
                        && trim_warnings.admit().is_some()
                    {
                        tracing::warn!(
                            %error,
                            "cannot trim the shared log, so it grows up to its limits: check this user's rights in the broker"
                        );
                    }
                    trimmed.map(|()| feed.handle_trimmed(first))
                }
            };
            if let Err(error) = result {
                // The other tasks warn of an outage, and the broker's own limits still bound the log.
                tracing::debug!(%error, ?step, "a call to the shared log failed; trying again later");
                self.upkeep.lock().handle_failure();
            }
        }
    }
}
