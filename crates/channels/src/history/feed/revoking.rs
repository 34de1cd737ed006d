//! Checks tokens against the node's [revocations](crate::history::revocations).

use std::time::{Duration, SystemTime};

use parking_lot::{MappedMutexGuard, MutexGuard};

use super::{Feed, FeedSource};
use crate::history::moment::Moment;
use crate::history::revocations::{Revocation, RevocationKey, RevocationSource, Revocations, TokenVerdict};
use crate::history::state::LogState;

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
    /// Checks a token with which `user` logs in.
    pub(crate) fn accept_token(&self, user: &str, issued_at: Option<SystemTime>, now: SystemTime) -> TokenVerdict {
        self.revocations().map_or(TokenVerdict::Valid, |mut revocations| revocations.accept(user, issued_at, now))
    }

    /// Whether this token of `user` gives no right in `topic`.
    pub(crate) fn is_revoked_in(
        &self,
        user: &str,
        topic: &str,
        issued_at: Option<SystemTime>,
        now: SystemTime,
    ) -> bool {
        self.revocations()
            .is_some_and(|revocations| revocations.judge(user, Some(topic), issued_at, now) != TokenVerdict::Valid)
    }

    /// If a refused token may have been signed just after the revocation of `user`, returns when to try a new one.
    pub(crate) fn retry_token_after(&self, user: &str, issued_at: SystemTime, now: SystemTime) -> Option<Duration> {
        self.revocations()?.retry_after(user, issued_at, now)
    }

    /// Locks the revocations. A node that keeps none takes no lock.
    pub(in crate::history) fn revocations(&self) -> Option<MappedMutexGuard<'_, Revocations>> {
        if !self.patterns.keep_revocations() {
            return None;
        }
        MutexGuard::try_map(self.state(), LogState::revocations).ok()
    }

    /// Checks that the node and the shared log have space for revocations with these keys. Those with a topic leave a
    /// quarter free, so that changes of teams cannot prevent the revocation of a stolen token.
    pub(crate) fn check_revocation_space(&self, keys: &[RevocationKey], now: Moment) -> Result<(), TooManyRevocations> {
        let has_topic = keys.iter().any(|key| key.topic.is_some());
        let mut state = self.state();
        let all_bytes = state.checkpoints.max_revocation_bytes();
        let max_bytes = if has_topic { all_bytes / 4 * 3 } else { all_bytes };
        let Some(revocations) = state.revocations() else { return Ok(()) };
        revocations.expect_revocation();
        revocations.expire(now);
        if revocations.has_space(keys, max_bytes) {
            Ok(())
        } else if has_topic {
            Err(TooManyRevocations::InTopics(max_bytes))
        } else {
            Err(TooManyRevocations::OfUsers(max_bytes))
        }
    }

    /// The broker has confirmed a revocation of this node. From now on, it holds even if the broker loses it.
    pub(crate) fn handle_confirmed_revocation(&self, key: &RevocationKey, revocation: Revocation, now: Moment) {
        if let FeedSource::Shared(_) = self.source
            && let Some(mut revocations) = self.revocations()
        {
            revocations.merge(key, revocation, RevocationSource::Confirmation, now);
        }
    }

    /// The keys of the new revocations whose clients this node must remove.
    pub(in crate::history) fn take_removals(&self) -> Vec<RevocationKey> {
        self.revocations().map(|mut revocations| revocations.take_removals()).unwrap_or_default()
    }

    /// How long a revocation lasts; `None` if the node keeps none.
    pub(crate) fn revocations_last_for(&self) -> Option<Duration> {
        Some(self.revocations()?.lasting())
    }
}

#[cfg(feature = "state-file")]
impl Feed {
    /// All revocations, including the summaries of those that have expired.
    pub(crate) fn all_revocations(&self) -> Vec<(RevocationKey, Revocation)> {
        let Some(revocations) = self.revocations() else { return Vec::new() };
        revocations.after(None).map(|(key, revocation)| (key.clone(), revocation)).collect()
    }

    /// Adds revocations from the state file. Returns the keys whose clients the server must remove.
    pub(crate) fn add_stored_revocations(
        &self,
        stored: &[(RevocationKey, Revocation)],
        now: Moment,
    ) -> Vec<RevocationKey> {
        let Some(mut revocations) = self.revocations() else { return Vec::new() };
        revocations.expire(now);
        for (key, revocation) in stored {
            // A server without a cluster has no use for offsets.
            revocations.merge(key, *revocation, RevocationSource::Checkpoint(0), now);
        }
        revocations.take_removals()
    }
}

fn to_mebibytes(bytes: usize) -> f64 {
    (bytes as f64 / f64::from(1 << 20) * 100.0).round() / 100.0
}
