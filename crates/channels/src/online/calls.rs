//! Decides when the reporter gets the oldest queued change of each user, and when a failed call is repeated. This file
//! does no IO.
//!
//! First attempts and retries have separate queues, so that users whose reports always fail cannot occupy all
//! concurrent calls. A queue slows down when many of its calls fail in a row. The first successful call ends the
//! slowdown of both queues.
//!
//! The *reporter* is the application's code that learns who has come online or gone offline.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use wingbeat_base::{SeededRandom, backoff};

use super::ledger::ReportLedger;
use super::{Change, Retry};
use crate::presence::PresenceKey;

/// The longest delay before the first retry of a change, and the longest delay before any retry.
const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);

/// After this many first attempts have failed in a row, only one starts in each [`SLOW_INTERVAL`]. The same holds for
/// retries, which are counted separately.
const SLOW_AFTER_FAILURES: u32 = 16;
const SLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The running and waiting calls of the application's reporter; see the [module](self).
#[derive(Default)]
pub(super) struct ReporterCalls {
    /// The users who wait for a first attempt.
    fresh: VecDeque<PresenceKey>,
    /// Whether the latest user that was taken from `fresh`, the queue of first attempts, was the newest in that queue.
    took_newest: bool,
    retries: BTreeSet<(Instant, ReportAttempt)>,
    fresh_pace: CallPace,
    retry_pace: CallPace,
    running: usize,
    running_retries: usize,
}

/// A change for the reporter, and what identifies the result of that call.
pub(super) type ReportCall = (ReportAttempt, Change);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReportAttempt {
    id: PresenceKey,
    /// How often reporting the user's oldest change has failed.
    failures: u32,
}

/// Slows one queue down after many failures in a row.
#[derive(Default)]
struct CallPace {
    failures: u32,
    paused_until: Option<Instant>,
}

impl ReporterCalls {
    /// Adds users with queued changes. A user may be added again only after [`handle_result`](Self::handle_result) has
    /// returned it.
    pub(super) fn add(&mut self, ids: Vec<PresenceKey>) {
        self.fresh.extend(ids);
    }

    /// Returns a call that is due. It counts as running until its result is handled.
    pub(super) fn poll_call(&mut self, ledger: &ReportLedger, max_calls: usize, now: Instant) -> Option<ReportCall> {
        while self.running < max_calls {
            // Retries may take at most half of the concurrent calls.
            let attempt = self.take_due(max_calls / 2, now)?;
            let Some(change) = ledger.queued(&attempt.id).first() else { continue };
            self.running += 1;
            if attempt.failures > 0 {
                self.running_retries += 1;
            }
            return Some((attempt, Change(change.clone())));
        }
        None
    }

    /// Returns the user of the call if it has succeeded. `random` determines the delay of a retry.
    pub(super) fn handle_result(
        &mut self,
        ReportAttempt { id, failures }: ReportAttempt,
        result: Result<(), Retry>,
        random: u64,
        now: Instant,
    ) -> Option<PresenceKey> {
        self.running -= 1;
        if failures > 0 {
            self.running_retries -= 1;
        }
        let Err(Retry { after }) = result else {
            self.fresh_pace = CallPace::default();
            self.retry_pace = CallPace::default();
            return Some(id);
        };
        let pace = if failures == 0 { &mut self.fresh_pace } else { &mut self.retry_pace };
        pace.failures = pace.failures.saturating_add(1);
        let failures = failures.saturating_add(1);
        // If the calls for many different users have failed, the delay that the reporter asks for applies to all first
        // attempts.
        if self.fresh_pace.is_slow() {
            self.fresh_pace.pause(now + after.min(MAX_DELAY));
        }
        let delay = backoff::delay(FIRST_DELAY, MAX_DELAY, failures, SeededRandom::new(random).fraction());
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

    /// Whether a call may start now. During a slowdown, a `true` also begins the pause before the next call.
    fn admit(&mut self, now: Instant) -> bool {
        let is_admitted = self.paused_until.is_none_or(|until| now >= until);
        if is_admitted && self.is_slow() {
            self.pause(now + SLOW_INTERVAL);
        }
        is_admitted
    }
}
