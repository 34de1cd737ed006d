//! Follows a call of `Socket::reauth` until the server has accepted a *new* token: one that the application has fetched
//! after that call. The token may be another user's, so the demand outlasts failed renewals and lost connections.
//! The browser client has the same rule.
//!
//! | A renewal ends with                                      | Another one follows            | `Socket::renewed` |
//! |----------------------------------------------------------|--------------------------------|-------------------|
//! | an error of the function, or a timeout                   | yes                            | waits             |
//! | a temporary refusal                                      | after the server's delay       | waits             |
//! | the refusal of an invalid token                          | after the token's pause        | waits             |
//! | the same, if it is final or the function gave no token   | after the token's pause        | fails             |
//! | any other refusal of a new token                         | no                             | fails             |

use std::time::Duration;

use wingbeat_phoenix::Payload;

use super::refusal::{RefusalKind, temporary_delay};
use super::timers::DeadlineKey;
use super::token::{Phase, TokenCall};
use super::{Deadline, ProtocolSession, RetryCounter, SessionAction};
use crate::error::PushError;
use crate::options::MIN_FUNCTION_TIMEOUT;
use crate::retry_after;
use crate::system::Instant;

pub(super) struct Demand<A> {
    state: DemandState,
    /// The first round of the socket's token that begins after the latest `reauth`.
    first_round: u64,
    retry: RetryCounter,
    /// The calls of `Socket::renewed`, each with its timeout.
    waiters: Vec<(A, Option<DeadlineKey>)>,
}

enum DemandState {
    Met,
    /// The application has not given a new token yet. If it fails to, a lost connection returns with the cached token,
    /// and is then renewed.
    AwaitsToken,
    /// The same, but the application has also disconnected, as it does at a logout. The cached token is probably the
    /// former user's, so no connection may use it.
    AwaitsLogin,
    /// The application has given a new token, so its cache is up to date.
    AwaitsServer,
    /// The same, but the application has answered that nobody is logged in, and the connection is a user's.
    LacksToken,
    /// The server has refused the new token for good.
    Refused(PushError),
}

impl<A> Demand<A> {
    pub(super) fn new() -> Self {
        Self { state: DemandState::Met, first_round: 0, retry: RetryCounter::default(), waiters: Vec::new() }
    }

    pub(super) const fn is_met(&self) -> bool {
        matches!(self.state, DemandState::Met)
    }

    pub(super) const fn forbids_cache(&self) -> bool {
        matches!(self.state, DemandState::AwaitsLogin)
    }

    pub(super) const fn is_cache_outdated(&self) -> bool {
        matches!(self.state, DemandState::AwaitsToken | DemandState::AwaitsLogin)
    }

    /// Whether this is the first call after the latest `reauth`. Earlier calls that still run could put the former
    /// user's token into the application's cache.
    pub(super) const fn begins_with(&self, call: TokenCall) -> bool {
        call.skip_cache && call.round == self.first_round
    }

    const fn is_new(&self, call: TokenCall) -> bool {
        !call.may_be_outdated && call.round >= self.first_round
    }

    /// Call this when `call` has returned credentials. `lacks_token` says that they have no token, unlike the
    /// connection that they are to renew.
    pub(super) fn handle_fetched(&mut self, call: TokenCall, lacks_token: bool) {
        if self.is_new(call) && !matches!(self.state, DemandState::Met | DemandState::Refused(_)) {
            self.state = if lacks_token { DemandState::LacksToken } else { DemandState::AwaitsServer };
        }
    }
}

impl<A> ProtocolSession<A> {
    /// Answers `waiter` when the latest demand is met or refused, or after the timeout.
    pub(crate) fn await_renewed(&mut self, waiter: A, now: Instant) {
        match &self.demand.state {
            DemandState::Met => self.actions.push_back(SessionAction::Answer(waiter, Ok(Payload::empty()))),
            DemandState::Refused(error) => self.actions.push_back(SessionAction::Answer(waiter, Err(error.clone()))),
            _ => {
                let timeout = self.timers.set_timeout(now, self.policy.timeout, Deadline::RenewedOverdue);
                self.demand.waiters.push((waiter, timeout));
            }
        }
    }

    pub(super) fn handle_renewed_overdue(&mut self) {
        if let Some(index) = self.demand.waiters.iter().position(|(_, timeout)| self.timers.has_fired(*timeout)) {
            let (waiter, _) = self.demand.waiters.remove(index);
            self.actions.push_back(SessionAction::Answer(waiter, Err(PushError::Timeout)));
        }
    }

    /// Call this for each `Socket::reauth`.
    pub(super) fn begin_demand(&mut self) {
        let is_login = !self.is_wanted || self.demand.forbids_cache();
        self.demand.state = if is_login { DemandState::AwaitsLogin } else { DemandState::AwaitsToken };
        self.demand.first_round = self.token.round + 1;
        Self::reset(&mut self.timers, &mut self.demand.retry);
    }

    /// Call this when the application disconnects. The demand stays for the next connection.
    pub(super) fn suspend_demand(&mut self) {
        if self.demand.is_cache_outdated() {
            self.demand.state = DemandState::AwaitsLogin;
        }
        self.answer_renewed(&Err(PushError::Disconnected));
    }

    /// Call this when the server has accepted the credentials from `call`, in a handshake or a renewal.
    pub(super) fn handle_accepted(&mut self, call: TokenCall) {
        if self.demand.is_new(call) {
            self.demand.state = DemandState::Met;
            Self::reset(&mut self.timers, &mut self.demand.retry);
            self.answer_renewed(&Ok(Payload::empty()));
        }
    }

    fn answer_renewed(&mut self, answer: &Result<Payload, PushError>) {
        let waiters = std::mem::take(&mut self.demand.waiters);
        self.answer_waiters(waiters, answer);
    }

    /// Call this when a renewal has ended with `answer`. Plans another one if that may meet the demand.
    pub(super) fn schedule_renewal(&mut self, answer: &Result<Payload, PushError>, now: Instant) {
        self.timers.cancel(&mut self.demand.retry.timer);
        if self.demand.is_met() || !self.is_open() {
            return;
        }
        let wait = match answer {
            // The call for the new token may still return, also if the server has accepted a cached token meanwhile.
            // If that call fails instead, this method runs again.
            Ok(_) | Err(PushError::Timeout) => Some(self.policy.timeout.max(MIN_FUNCTION_TIMEOUT)),
            // The refusal of the former token says nothing about the new one.
            Err(error) if error.response().is_none() || self.demand.is_cache_outdated() => Some(Duration::ZERO),
            Err(refusal) => self.handle_new_token_refused(refusal, now),
        };
        if let Some(wait) = wait
            && self.policy.can_renew
        {
            let delay = self.policy.reconnect.delay(self.demand.retry.next_attempt(now), self.random.fraction());
            self.demand.retry.timer = self.timers.set(now, wait.saturating_add(delay), Deadline::RenewAgain);
        }
    }

    /// Fails the calls of `Socket::renewed` if the refusal is final. Returns the time to wait before another renewal,
    /// or `None` if none would help.
    fn handle_new_token_refused(&mut self, refusal: &PushError, now: Instant) -> Option<Duration> {
        let (wait, is_final) = if let Some(delay) = temporary_delay(refusal) {
            (Some(retry_after::delay(delay, self.random.fraction())), false)
        } else if RefusalKind::of(refusal) == RefusalKind::InvalidToken {
            let lacks_token = matches!(self.demand.state, DemandState::LacksToken);
            (Some(self.token.pause_left(now)), lacks_token || self.token.phase == Phase::Refused)
        } else {
            (None, true)
        };
        if is_final || !self.policy.can_renew {
            self.demand.state = DemandState::Refused(refusal.clone());
            self.answer_renewed(&Err(refusal.clone()));
        }
        wait
    }

    pub(super) fn handle_renew_again(&mut self, now: Instant) {
        self.demand.retry.timer = None;
        if self.is_open() && self.renewal.is_none() {
            self.token.require_fresh();
            self.begin_renewal(now);
        }
    }
}
