//! Calls the reporter with the oldest queued change of each user, and retries the calls that fail.
//!
//! First attempts and retries have separate queues, so that users whose reports always fail cannot occupy all
//! concurrent calls. A queue slows down when many of its calls fail in a row. The first successful call ends the
//! slowdown of both queues.

use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use wingbeat_base::{backoff, random_fraction, warn_throttled};

use super::ledger::ReportLedger;
use super::{Change, Reporter, Retry};
use crate::callback::catch;
use crate::cluster::BoxFuture;
use crate::presence::PresenceKey;

/// The bounds of [`Reporter::max_calls`]. Retries get at most half of the calls, and need at least one.
const MIN_CALLS: usize = 2;
pub(super) const MAX_CALLS: usize = 64;

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest delay before the first retry of a change, and the longest delay before any retry.
const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);

/// After this many first attempts have failed in a row, only one starts in each [`SLOW_INTERVAL`]. The same holds for
/// retries, which are counted separately.
const SLOW_AFTER_FAILURES: u32 = 16;
const SLOW_INTERVAL: Duration = Duration::from_secs(1);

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

/// The running and waiting calls of the application's [`Reporter`]; see the [module](self). Dropping this cancels the
/// calls.
pub(super) struct ReporterCalls {
    reporter: Arc<dyn AnyReporter>,
    fresh: VecDeque<PresenceKey>,
    /// Whether the latest user that was taken from `fresh`, the queue of first attempts, was the newest in that queue.
    took_newest: bool,
    retries: BTreeSet<(Instant, ReportAttempt)>,
    fresh_pace: CallPace,
    retry_pace: CallPace,
    running: JoinSet<(ReportAttempt, Result<(), Retry>)>,
    running_retries: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReportAttempt {
    id: PresenceKey,
    /// How often reporting the user's oldest change has failed.
    failures: u32,
}

#[derive(Default)]
struct CallPace {
    failures: u32,
    paused_until: Option<Instant>,
}

impl ReporterCalls {
    pub(super) fn new(reporter: Arc<dyn AnyReporter>) -> Self {
        let (fresh, retries, fresh_pace, retry_pace, running) = Default::default();
        Self { reporter, fresh, retries, fresh_pace, retry_pace, running, running_retries: 0, took_newest: false }
    }

    /// Adds users with queued changes. A user may be added again only after [`next_end`](Self::next_end) has returned
    /// it.
    pub(super) fn add(&mut self, ids: Vec<PresenceKey>) {
        self.fresh.extend(ids);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Starts the calls that are due.
    pub(super) fn start(&mut self, ledger: &ReportLedger) {
        let (now, max_calls) = (Instant::now(), self.reporter.max_calls());
        while self.running.len() < max_calls
            && let Some(attempt) = self.take_due(max_calls / 2, now)
        {
            let Some(change) = ledger.queued(&attempt.id).first() else { continue };
            let (reporter, change) = (self.reporter.clone(), Change(change.clone()));
            self.running_retries += usize::from(attempt.failures > 0);
            self.running.spawn(async move { (attempt, call(&*reporter, &change).await) });
        }
    }

    /// Waits until a call ends, and returns its user if it has succeeded. Cancel-safe.
    pub(super) async fn next_end(&mut self) -> Option<PresenceKey> {
        let Some(ended) = self.running.join_next().await else { return std::future::pending().await };
        // Panics are caught, so an error means that the runtime shuts down.
        let (ReportAttempt { id, failures }, result) = ended.ok()?;
        self.running_retries -= usize::from(failures > 0);
        let Err(Retry { after }) = result else {
            (self.fresh_pace, self.retry_pace) = Default::default();
            return Some(id);
        };
        let pace = if failures == 0 { &mut self.fresh_pace } else { &mut self.retry_pace };
        pace.failures = pace.failures.saturating_add(1);
        let (now, failures) = (Instant::now(), failures.saturating_add(1));
        // If the calls for many different users have failed, the delay that the reporter asks for applies to all first
        // attempts.
        if self.fresh_pace.is_slow() {
            self.fresh_pace.pause(now + after.min(MAX_DELAY));
        }
        let delay = backoff::delay(FIRST_DELAY, MAX_DELAY, failures, random_fraction());
        self.retries.insert((now + delay.max(after), ReportAttempt { id, failures }));
        None
    }

    fn take_due(&mut self, max_retries: usize, now: Instant) -> Option<ReportAttempt> {
        let has_retry = self.running_retries < max_retries && self.retries.first().is_some_and(|(at, _)| *at <= now);
        if has_retry && self.retry_pace.admit(now) {
            return self.retries.pop_first().map(|(_, attempt)| attempt);
        }
        if self.fresh.is_empty() || !self.fresh_pace.admit(now) {
            return None;
        }
        // During a slowdown, alternate between the oldest and the newest user. The older part of the queue may hold
        // only users whose reports always fail, and a success for a newer user ends the slowdown.
        self.took_newest = self.fresh_pace.is_slow() && !self.took_newest;
        let id = if self.took_newest { self.fresh.pop_back() } else { self.fresh.pop_front() };
        id.map(|id| ReportAttempt { id, failures: 0 })
    }
}

impl CallPace {
    fn is_slow(&self) -> bool {
        self.failures >= SLOW_AFTER_FAILURES
    }

    fn pause(&mut self, until: Instant) {
        self.paused_until = self.paused_until.max(Some(until));
    }

    fn admit(&mut self, now: Instant) -> bool {
        let is_admitted = self.paused_until.is_none_or(|until| now >= until);
        if is_admitted && self.is_slow() {
            self.pause(now + SLOW_INTERVAL);
        }
        is_admitted
    }
}

async fn call(reporter: &dyn AnyReporter, change: &Change) -> Result<(), Retry> {
    match timeout(CALL_TIMEOUT, catch(pin!(Some(reporter.call(change))))).await {
        Ok(Some(result)) => return result,
        Ok(None) => tracing::error!(id = change.id(), "an online report panicked; trying again"),
        Err(_) => {
            warn_throttled!(id = change.id(), limit = ?CALL_TIMEOUT, "an online report took too long; trying again");
        }
    }
    Err(Retry::new())
}
