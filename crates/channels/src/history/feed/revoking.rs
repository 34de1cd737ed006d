//! Checks tokens against the node's [revocations](crate::history::revocations).

use std::time::{Duration, SystemTime};

use wingbeat_phoenix::Topic;

use super::{Feed, FeedSource};
use crate::history::moment::Moment;
use crate::history::revocations::{Revocation, RevocationSource};

/// The revocations of a call do not fit until earlier ones expire. Each variant has the limit in bytes.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TooManyRevocations {
    #[error(
        "the revocations have reached their limit of {} MiB; to log out all users, replace the key of their tokens",
        to_mebibytes(*.0)
    )]
    OfUsers(usize),
    #[error(
        "the revocations have reached the limit of {} MiB for those with a topic; revoke without a topic instead",
        to_mebibytes(*.0)
    )]
    InTopics(usize),
}

impl Feed {
    /// Returns `false` if this token of `id` is revoked.
    pub(crate) fn accept_token(&self, id: &str, issued_at: Option<SystemTime>, now: SystemTime) -> bool {
        !self.has_revocations() || self.state().revocations.accept(id, issued_at, now)
    }

    /// Whether this token of `id` gives no right in `topic`.
    pub(crate) fn is_revoked_in(&self, id: &str, topic: &str, issued_at: Option<SystemTime>, now: SystemTime) -> bool {
        let revocations = &self.state().revocations;
        revocations.bytes() > 0 && revocations.is_revoked(&Revocation::key(id, Some(topic)), issued_at, now)
    }

    /// If a refused token may have been signed just after the revocation of `id`, returns when to try a new one.
    pub(crate) fn retry_token_after(&self, id: &str, issued_at: SystemTime, now: SystemTime) -> Option<Duration> {
        self.state().revocations.retry_after(id, issued_at, now)
    }

    /// Whether the node keeps revocations.
    pub(crate) fn has_revocations(&self) -> bool {
        self.patterns.revocations().is_some()
    }

    /// The number of revocations that the node could write back: none before it has first read the shared log.
    pub(crate) fn revocation_count(&self) -> usize {
        if self.live_since.get().is_none() {
            return 0;
        }
        self.state().revocations.count()
    }

    /// How many of these have no copy in the log, as far as the node has read it.
    pub(in crate::history) fn lost_revocation_count(&self) -> usize {
        let state = self.state();
        if self.live_since.get().is_none() {
            return 0;
        }
        state.revocations.count_before(state.checkpoints.first_offset())
    }

    /// Checks that the node and the shared log have space for revocations with these keys. Those with a topic leave a
    /// quarter free, so that changes of teams cannot prevent the revocation of a stolen token.
    pub(crate) fn check_revocation_space(
        &self,
        keys: &[String],
        has_topic: bool,
        now: Moment,
    ) -> Result<(), TooManyRevocations> {
        let mut state = self.state();
        let all_bytes = state.checkpoints.max_revocation_bytes();
        let max_bytes = if has_topic { all_bytes / 4 * 3 } else { all_bytes };
        state.revocations.expire(now);
        if state.revocations.has_space(keys, max_bytes) {
            Ok(())
        } else if has_topic {
            Err(TooManyRevocations::InTopics(max_bytes))
        } else {
            Err(TooManyRevocations::OfUsers(max_bytes))
        }
    }

    /// The broker has confirmed a revocation of this node. From now on, it holds even if the broker loses it.
    pub(crate) fn handle_confirmed_revocation(&self, id: &str, revocation: Revocation, now: Moment) {
        if let FeedSource::Shared(_) = self.source {
            self.state().revocations.merge(id, revocation, RevocationSource::Confirmation, now);
        }
    }

    /// The [keys](Revocation::key) of the new revocations whose clients this node must remove.
    pub(crate) fn take_removals(&self) -> Vec<Topic> {
        self.state().revocations.take_removals()
    }
}

fn to_mebibytes(bytes: usize) -> f64 {
    (bytes as f64 / f64::from(1 << 20) * 100.0).round() / 100.0
}
