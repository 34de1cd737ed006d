//! Sends fresh credentials over the open connection: when the server asks, when a join lacks a right, and when the
//! application wants it. Requests that come together share one renewal, because a server checks only one at a time.

use std::mem;

use wingbeat_phoenix::{Incoming, Payload, Topic, events};

use super::rights::HeldRefusal;
use super::timers::DeadlineKey;
use super::{Deadline, OutgoingMessage, PendingMessage, ProtocolSession, Purpose, SessionAction};
use crate::error::{PushError, SocketError};
use crate::system::Instant;

/// This close to an expiry, the application must skip its cache, which may otherwise keep the token to its end.
const URGENT_MILLIS: u64 = 20_000;

/// The payload of `phx_expiring` and `phx_channel_expiring`.
#[derive(Default, serde::Deserialize)]
pub(super) struct ExpiryNotice {
    pub(super) topic: Option<String>,
    expires_in_ms: Option<u64>,
}

impl ExpiryNotice {
    pub(super) fn read(incoming: &Incoming<'_>) -> Self {
        incoming.payload.to_payload().ok().and_then(|payload| payload.parse().ok()).unwrap_or_default()
    }

    pub(super) fn is_urgent(&self) -> bool {
        self.expires_in_ms.is_some_and(|millis| millis < URGENT_MILLIS)
    }
}

pub(super) struct Renewals<A> {
    /// Counts the renewals, so that the late result of one does not end the next.
    pub(super) round: u64,
    /// The latest round that has skipped the cache and succeeded.
    fresh_round: u64,
    running: Option<RunningRenewal<A>>,
    /// The waiters that need a newer token than the running renewal may have.
    next: Vec<RenewalWaiter<A>>,
}

struct RunningRenewal<A> {
    /// Empty if the server has asked for the renewal, which may then send a cached token.
    waiters: Vec<RenewalWaiter<A>>,
    overdue: Option<DeadlineKey>,
}

enum RenewalWaiter<A> {
    Caller(A),
    Join(HeldRefusal),
}

impl<A> Renewals<A> {
    pub(super) const fn new() -> Self {
        Self { round: 0, fresh_round: 0, running: None, next: Vec::new() }
    }
}

impl<A> ProtocolSession<A> {
    /// Renews the socket for `Socket::reauth`.
    pub(crate) fn renew(&mut self, answer: A, now: Instant) {
        self.renewals.next.push(RenewalWaiter::Caller(answer));
        self.begin_renewal(now);
    }

    /// Renews the socket for a join that lacks a right. Any renewal after `round` will do, even one that has ended.
    pub(super) fn renew_for_join(&mut self, held: HeldRefusal, round: u64, now: Instant) {
        if round < self.renewals.fresh_round {
            return self.release_refusal(held, true, now);
        }
        let waiters = match &mut self.renewals.running {
            Some(running) if !running.waiters.is_empty() && round < self.renewals.round => &mut running.waiters,
            _ => &mut self.renewals.next,
        };
        waiters.push(RenewalWaiter::Join(held));
        self.begin_renewal(now);
    }

    pub(super) fn handle_expiring(&mut self, notice: &ExpiryNotice, now: Instant) {
        self.login.is_stale |= notice.is_urgent();
        // Call the application again even during a renewal, because its earlier call may hang.
        if self.renewals.running.is_some() {
            self.actions.push_back(SessionAction::RequestCredentials { round: self.renewals.round });
        }
        self.begin_renewal(now);
    }

    /// Sends fresh credentials, even if their renewal has timed out.
    pub(crate) fn reauth(&mut self, round: u64, payload: Payload) {
        if !self.is_open() {
            return;
        }
        let message_ref = self.next_ref();
        // Stop waiting for the replies to earlier `reauth` messages. They would pile up if the server never replied.
        self.messages.retain(|_, message| !matches!(message.purpose, Purpose::Reauth(_)));
        let pending = PendingMessage { channel: None, purpose: Purpose::Reauth(round), unsent: None, overdue: None };
        self.messages.insert(message_ref, pending);
        self.actions.push_back(SessionAction::Send(OutgoingMessage {
            join_ref: None,
            message_ref,
            topic: Topic::from(events::PHOENIX),
            event: events::REAUTH.into(),
            payload,
        }));
    }

    pub(super) fn handle_reauth_reply(&mut self, round: u64, answer: &Result<Payload, PushError>, now: Instant) {
        if let Err(error) = answer {
            self.login.is_stale = true;
            self.actions.push_back(SessionAction::Report(SocketError::Reauth(error.clone())));
        }
        self.finish_renewal(round, answer, now);
    }

    /// Call this when the connection has ended.
    pub(super) fn abandon_renewal(&mut self, now: Instant) {
        self.finish_renewal(self.renewals.round, &Err(PushError::Lost), now);
    }

    pub(crate) fn finish_renewal(&mut self, round: u64, answer: &Result<Payload, PushError>, now: Instant) {
        let Some(mut running) = self.renewals.running.take_if(|_| round == self.renewals.round) else { return };
        self.timers.cancel(&mut running.overdue);
        if answer.is_ok() && !running.waiters.is_empty() {
            self.renewals.fresh_round = round;
        }
        // A renewal for joins ends no pauses: each refused channel would make all others call the backend again.
        let ends_pauses = running.waiters.is_empty()
            || running.waiters.iter().any(|waiter| matches!(waiter, RenewalWaiter::Caller(_)));
        for waiter in running.waiters {
            match waiter {
                RenewalWaiter::Caller(to) => self.actions.push_back(SessionAction::Answer(to, answer.clone())),
                RenewalWaiter::Join(held) => self.release_refusal(held, answer.is_ok(), now),
            }
        }
        if answer.is_ok() && ends_pauses {
            self.rejoin_refused(now);
        }
        if !self.renewals.next.is_empty() {
            self.begin_renewal(now);
        }
    }

    /// Does nothing while a renewal is running.
    pub(super) fn begin_renewal(&mut self, now: Instant) {
        if self.renewals.running.is_some() {
            return;
        }
        self.renewals.round += 1;
        let round = self.renewals.round;
        let waiters = mem::take(&mut self.renewals.next);
        self.login.is_stale |= !waiters.is_empty();
        let overdue = self.timers.set_timeout(now, self.policy.timeout, Deadline::RenewalOverdue(round));
        self.renewals.running = Some(RunningRenewal { waiters, overdue });
        if self.is_open() {
            self.actions.push_back(SessionAction::RequestCredentials { round });
        } else {
            self.finish_renewal(round, &Err(PushError::Disconnected), now);
        }
    }
}
