//! Checks tokens against the node's [revocations](crate::history::revocations).

use std::time::SystemTime;

use wingbeat_phoenix::Topic;

use super::{Feed, FeedSource};
use crate::history::moment::Moment;
use crate::history::revocations::{Revocation, RevocationSource};

/// No further id can be revoked until earlier revocations expire.
#[derive(Debug, thiserror::Error)]
#[error(
    "the revocations have reached their limit of {} MiB; to log out all users, replace the key of their tokens",
    (*.max_bytes as f64 / f64::from(1 << 20) * 100.0).round() / 100.0
)]
pub(crate) struct TooManyRevocations {
    max_bytes: usize,
}

impl Feed {
    /// Returns `false` if this token of `id` is revoked.
    pub(crate) fn accept_token(&self, id: &str, issued_at: Option<SystemTime>, now: SystemTime) -> bool {
        self.patterns.revocations().is_none() || self.state().revocations.accept(id, issued_at, now)
    }

    /// Checks that the node and the shared log have space for a revocation of `id`.
    pub(crate) fn check_revocation_space(&self, id: &str, now: Moment) -> Result<(), TooManyRevocations> {
        let mut state = self.state();
        let max_bytes = state.carrier.max_revocation_bytes();
        state.revocations.expire(now);
        if state.revocations.has_space(id, max_bytes) { Ok(()) } else { Err(TooManyRevocations { max_bytes }) }
    }

    /// The broker has confirmed a revocation of this node. From now on, it holds even if the broker loses it.
    pub(crate) fn handle_confirmed_revocation(&self, id: &str, revocation: Revocation, now: Moment) {
        if let FeedSource::Shared(_) = self.source {
            self.state().revocations.merge(id, revocation, RevocationSource::Confirmation, now);
        }
    }

    /// The ids whose sockets this node must close, because it has learnt of their revocations late.
    pub(crate) fn take_logouts(&self) -> Vec<Topic> {
        self.state().revocations.take_logouts()
    }
}
