//! A presence that ends when its owner drops it. A channel keeps one `Tracked` for each key that it tracks.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use wingbeat_phoenix::{IntoPayload, Topic};

use super::delta::PresenceKey;
use super::error::TrackError;
use super::meta::{Meta, PhxRef};
use super::service::{PresenceService, PublishWhen};

/// A presence that doesn't belong to a channel, such as one for a background job or a bot.
///
/// Create one with [`EndpointHandle::track`](crate::EndpointHandle::track), and drop it to remove the presence. Like an
/// endpoint handle, it keeps the adapter running.
#[must_use = "dropping what is tracked untracks it"]
pub struct Tracked {
    service: Arc<PresenceService>,
    topic: Topic,
    key: PresenceKey,
    owner: u64,
}

/// The memory that a channel needs for each of its presences.
const _: () = assert!(size_of::<Tracked>() <= 48);

impl Tracked {
    pub(super) fn new(service: Arc<PresenceService>, topic: Topic, key: PresenceKey, owner: u64) -> Self {
        Self { service, topic, key, owner }
    }

    /// Returns the topic.
    pub fn topic(&self) -> &Topic {
        &self.topic
    }

    /// Returns the key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the current meta.
    pub fn meta(&self) -> Option<Meta> {
        self.service.meta(&self.topic, &self.key, self.owner)
    }

    /// Replaces the meta.
    ///
    /// Clients receive a single diff, in which the new meta's `phx_ref_prev` is the old meta's ref.
    ///
    /// # Errors
    /// Returns an error if the meta isn't a JSON object or is too long, or if the server has shut down. The old meta is
    /// kept in these cases.
    pub fn update(&mut self, meta: impl IntoPayload) -> Result<PhxRef, TrackError> {
        self.update_when(PublishWhen::Now, meta)
    }

    pub(crate) fn update_when(&mut self, when: PublishWhen, meta: impl IntoPayload) -> Result<PhxRef, TrackError> {
        self.service.update(&self.topic, &self.key, self.owner, meta, when)
    }

    /// Like [`update`](Self::update), but computes the new meta from the old one.
    ///
    /// # Errors
    /// Returns the same errors as [`update`](Self::update).
    pub fn update_with<M: IntoPayload>(&mut self, update: impl FnOnce(&Meta) -> M) -> Result<PhxRef, TrackError> {
        self.update_with_when(PublishWhen::Now, update)
    }

    pub(crate) fn update_with_when<M: IntoPayload>(
        &mut self,
        when: PublishWhen,
        update: impl FnOnce(&Meta) -> M,
    ) -> Result<PhxRef, TrackError> {
        let not_tracked = || TrackError::NotTracked { topic: self.topic.clone(), key: self.key.to_string() };
        let meta = self.meta().ok_or_else(not_tracked)?;
        self.update_when(when, update(&meta))
    }

    /// Removes the presence. This is the same as dropping it.
    pub fn untrack(self) {}

    /// Keeps the presence for the linger time of its topic, because its connection was lost and may come back. The
    /// presence stays for `at_least`, even if that time is shorter.
    pub(crate) fn linger(mut self, at_least: Duration) {
        self.end(Some(at_least), PublishWhen::Now);
    }

    pub(crate) fn untrack_when(mut self, when: PublishWhen) {
        self.end(None, when);
    }

    fn end(&mut self, min_linger: Option<Duration>, when: PublishWhen) {
        // No owner has the id 0, so 0 records that the presence has ended. `drop` then does not end it again.
        let owner = std::mem::take(&mut self.owner);
        if owner != 0 {
            self.service.untrack(&self.topic, &self.key, owner, min_linger, when);
        }
    }
}

impl Drop for Tracked {
    fn drop(&mut self) {
        self.end(None, PublishWhen::Now);
    }
}

impl fmt::Debug for Tracked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracked").field("topic", &self.topic.as_str()).field("key", &self.key).finish_non_exhaustive()
    }
}
