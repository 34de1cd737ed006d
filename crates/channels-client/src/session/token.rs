//! Decides when the application must provide a fresh token, and when a refusal is final. The socket and each channel
//! have a `TokenState` of their own. The browser client has the same rule in `token_state.js`.
//!
//! The client gets tokens from a function of the application, which may keep them in a cache.
//!
//! - A **call** is a call of that function. The client can tell it to skip its cache, and the token is then **fresh**.
//! - A **round** begins with each call that skips the cache.
//! - If a fresh token does not help, the client waits for a **pause** before the next round. Pauses grow during a
//!   **series** of failures, to protect the application's backend.
//!
//! The `Phase` says where a token is on its way from a refusal to a fresh token. These are the usual changes:
//!
//! | Phase      | Event                                                       | Next phase              |
//! |------------|-------------------------------------------------------------|-------------------------|
//! | `Cached`   | The server refuses the token.                               | `Stale`                 |
//! | `Stale`    | A call begins. It skips the cache.                          | `Fetching`              |
//! | `Fetching` | That call returns.                                          | `Fresh`                 |
//! | `Fetching` | Another call begins first. It may use the cache.            | `Failed`                |
//! | `Failed`   | The server refuses the token: as invalid, or for a right.   | `Stale`, or `Waiting`   |
//! | `Fresh`    | The server refuses the token. A pause begins.               | `Waiting`, or `Refused` |
//! | `Waiting`  | A call begins after the pause. It skips the cache.          | `Fetching`              |
//! | `Refused`  | As for `Waiting`.                                           | `Fetching`              |
//!
//! From any phase, `expire` and `require_fresh` lead to `Stale`. From any phase but `Stale`, `reset` leads back to
//! `Cached`.

use std::time::Duration;

use crate::system::Instant;

/// If the clock of the backend that signs tokens is behind, a revocation also covers tokens that are signed up to this
/// much later. So the refusal of a token that was fetched this soon after the first failure is not final.
const DOUBT: Duration = Duration::from_secs(4);
/// How long a token counts as fresh. An older one may simply have expired during an outage, so its refusal is not final.
const FRESH_FOR: Duration = Duration::from_secs(30);
/// The pause from which a series starts. Each step multiplies it, also the first.
const BASE_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_mins(5);
/// The longest pause after an invalid token. It is short, because such a token may merely mean that the application's
/// backend is down.
const MAX_INVALID_PAUSE: Duration = Duration::from_secs(30);
/// A retry usually follows a pause within this time. Beyond it, the machine has slept or was not connected.
const RETRY_WITHIN: Duration = Duration::from_secs(16);

/// The state of the token of one socket or channel.
#[derive(Default)]
pub(crate) struct TokenState {
    pub(super) phase: Phase,
    /// Counts the calls that have skipped the cache.
    pub(super) round: u64,
    pub(super) backoff: Option<TokenBackoff>,
}

/// A call of the application's function. A call that may use the cache belongs to the latest round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenCall {
    pub(crate) round: u64,
    pub(crate) skip_cache: bool,
    /// Whether the call may use a cache that has had no new token since the latest `Socket::reauth`.
    pub(super) may_be_outdated: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Phase {
    /// The application may use its cache.
    #[default]
    Cached,
    /// The next call skips the cache.
    Stale,
    /// A call that skips the cache has been running since this time.
    Fetching(Instant),
    /// The call that skips the cache has not returned, so a later call has used the cache.
    Failed,
    /// The call that skipped the cache has returned. It began at this time.
    Fresh(Instant),
    /// Skipping the cache has not helped. The first call after a pause skips the cache again.
    Waiting,
    /// As `Waiting`, and the refusal is final: the user must log in again.
    Refused,
}

/// Why the server has refused a token.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum TokenFault {
    /// The server has named a time to try again.
    Temporary,
    /// The token is missing, expired or invalid.
    Invalid,
    /// The token does not give the right to join.
    NoRight,
}

/// A series of failures, with its latest pause.
#[derive(Clone, Copy)]
pub(super) struct TokenBackoff {
    /// When the series began.
    since: Instant,
    /// The length of the latest pause after a refusal.
    pause: Duration,
    /// When the latest pause ends.
    until: Instant,
}

impl TokenState {
    /// Call this before each call of the application's function. Returns whether it must skip its cache, and if so
    /// begins a new round.
    pub(crate) fn take_skip_cache(&mut self, now: Instant) -> bool {
        let is_due = self.is_due(now);
        if is_due {
            self.phase = Phase::Fetching(now);
            self.round += 1;
        } else if matches!(self.phase, Phase::Fetching(_)) {
            self.phase = Phase::Failed;
        }
        is_due
    }

    /// Whether this is the newest call that has skipped the cache, and no later one is due.
    pub(super) fn is_newest(&self, call: TokenCall) -> bool {
        call.skip_cache && call.round == self.round && self.phase != Phase::Stale
    }

    /// Whether the next call must skip the cache.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let has_waited = matches!(self.phase, Phase::Waiting | Phase::Refused) && self.pause_left(now).is_zero();
        self.phase == Phase::Stale || has_waited
    }

    pub(super) const fn is_fresh(&self) -> bool {
        matches!(self.phase, Phase::Fresh(_))
    }

    pub(super) fn pause_left(&self, now: Instant) -> Duration {
        self.backoff.map_or(Duration::ZERO, |backoff| backoff.until.saturating_duration_since(now))
    }

    /// Shortens the `delay` of a reconnect or rejoin, so that it happens soon after the first pause of a series. That
    /// attempt can then fetch a fresh token. Any other delay is returned unchanged.
    pub(super) fn limit(&self, delay: Duration, now: Instant) -> Duration {
        let Some(backoff) = self.backoff else { return delay };
        let is_first_pause = self.phase == Phase::Waiting && backoff.pause <= DOUBT;
        if !is_first_pause {
            return delay;
        }
        let retry_at = backoff.until + BASE_PAUSE / 2;
        if retry_at > now { delay.min(retry_at.saturating_duration_since(now)) } else { delay }
    }

    /// Call this when the application's function has returned a token.
    pub(crate) fn handle_fetched(&mut self) {
        if let Phase::Fetching(at) = self.phase {
            self.phase = Phase::Fresh(at);
        }
    }

    /// Call this after a failure that does not blame the token, such as an error of the application's function. Starts
    /// a pause of an eighth of the outage so far, so that the user is back soon after its end.
    pub(super) fn handle_failure(&mut self, now: Instant) {
        let backoff = self.series(now);
        // Time in which the client could not try does not count as outage.
        backoff.since += now.saturating_duration_since(backoff.until + RETRY_WITHIN);
        let outage = now.saturating_duration_since(backoff.since);
        backoff.until = now + (outage / 8).min(MAX_PAUSE);
    }

    /// Call this when the server has refused the token. Returns whether the refusal is final, which it is if the token
    /// was fresh, and was fetched at least `DOUBT` after the series of failures began.
    pub(super) fn handle_refusal(&mut self, kind: TokenFault, now: Instant) -> bool {
        if matches!(self.phase, Phase::Fresh(at) if now >= at + FRESH_FOR) {
            self.reset();
        }
        let since = self.series(now).since;

        // The cached token was sent only because the call for a fresh one has not returned.
        let is_outage = self.phase == Phase::Failed && kind == TokenFault::Invalid;
        let skips_pause = kind == TokenFault::Temporary || self.phase == Phase::Cached || is_outage;
        if skips_pause {
            self.phase = Phase::Stale;
        } else if self.has_skipped_cache() {
            let is_final = matches!(self.phase, Phase::Fresh(at) if at >= since + DOUBT);
            self.back_off(kind, now);
            self.phase = if is_final { Phase::Refused } else { Phase::Waiting };
        }
        self.phase == Phase::Refused
    }

    /// Starts the next pause. Pauses grow more slowly without a fresh token, because the backend may only be down.
    pub(super) fn back_off(&mut self, kind: TokenFault, now: Instant) {
        let cap = if kind == TokenFault::Invalid { MAX_INVALID_PAUSE } else { MAX_PAUSE };
        let factor = if self.is_fresh() { 4 } else { 2 };
        let backoff = self.series(now);
        if backoff.until <= now {
            backoff.pause = (backoff.pause * factor).min(cap);
            backoff.until = now + backoff.pause;
        }
    }

    /// The end of a connection has cut off a call or its token. If that call has skipped the cache, the next one does.
    pub(super) fn handle_interruption(&mut self) {
        if self.has_skipped_cache() {
            self.phase = Phase::Stale;
        }
    }

    /// Call this when a connection has ended without a refusal. Ends the series of failures. If a fresh token is still
    /// needed, the next connection gets one.
    pub(super) fn handle_end(&mut self) {
        self.backoff = None;
        self.phase = match self.phase {
            Phase::Cached | Phase::Fresh(_) => Phase::Cached,
            // After a call that has failed or hangs, connect with the cached token, and renew the open connection.
            Phase::Fetching(_) | Phase::Failed => Phase::Failed,
            Phase::Stale | Phase::Waiting | Phase::Refused => Phase::Stale,
        };
    }

    /// Ends the series of failures, and allows the cache again. A `Stale` token stays stale, because no call has
    /// fetched its replacement yet.
    pub(super) fn reset(&mut self) {
        self.backoff = None;
        self.phase = if self.phase == Phase::Stale { Phase::Stale } else { Phase::Cached };
    }

    /// Demands a fresh token without a pause.
    pub(super) fn expire(&mut self) {
        self.backoff = None;
        self.phase = Phase::Stale;
    }

    /// Lets the next call skip the cache, and keeps the series of failures, so that its pauses go on growing.
    pub(super) fn require_fresh(&mut self) {
        self.phase = Phase::Stale;
    }

    /// Whether a call has skipped the cache, and no refusal or reset has followed it.
    const fn has_skipped_cache(&self) -> bool {
        matches!(self.phase, Phase::Fetching(_) | Phase::Failed | Phase::Fresh(_))
    }

    /// The current series of failures. Begins one if there is none.
    fn series(&mut self, now: Instant) -> &mut TokenBackoff {
        self.backoff.get_or_insert(TokenBackoff { since: now, pause: BASE_PAUSE, until: now })
    }
}
