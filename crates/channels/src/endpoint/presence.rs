//! The presence methods of an endpoint and of its handle.

use std::fmt::Display;
use std::time::Duration;

use wingbeat_phoenix::{IntoPayload, Topic};

use super::Endpoint;
use crate::handle::EndpointHandle;
use crate::online::{OnlineService, Reporter};
use crate::presence::{Listed, Presence, PresenceCount, Presences, ReplicationOptions, TrackError, Tracked, Tracker};

/// The methods that configure presence.
impl<A: Send + Sync + 'static> Endpoint<A> {
    /// Configures presence for the topics that match `pattern`.
    ///
    /// ```
    /// use std::time::Duration;
    /// use wingbeat_channels::presence::PresenceOptions;
    /// use wingbeat_channels::{Config, Endpoint};
    ///
    /// let endpoint = Endpoint::new(Config::new())
    ///     .with_presence("stadium:*", PresenceOptions::count_only())
    ///     .with_presence("chat:*", PresenceOptions::new().with_linger(Duration::from_secs(5)));
    /// ```
    ///
    /// `pattern` is either an exact topic or a prefix such as `chat:*`. The first matching pattern applies, and topics
    /// that match none use the default options. For most topics, you can pass
    /// [`PresenceOptions`](crate::PresenceOptions) instead of implementing [`Presence`] yourself.
    ///
    /// # Panics
    /// Panics if `pattern` has a `*` anywhere but at the end.
    #[must_use]
    #[track_caller]
    pub fn with_presence(self, pattern: &str, presence: impl Presence) -> Self {
        self.presences().rules.add(pattern, presence);
        self
    }

    /// Adds a tracker, which receives every presence diff in the topics that match `pattern`. An endpoint can have
    /// several trackers.
    ///
    /// # Panics
    /// Panics if `pattern` has a `*` anywhere but at the end.
    #[must_use]
    #[track_caller]
    pub fn with_tracker(self, pattern: &str, tracker: impl Tracker) -> Self {
        self.presences().rules.add_tracker(pattern, tracker);
        self
    }

    /// Calls `reporter` when a user comes online or goes offline. See the [`online`](crate::online) module for an
    /// example.
    ///
    /// A user comes online when the first socket with their [ID](crate::Socket::id) connects. They go offline when they
    /// have had no socket on any node for the grace period, `offline_after`. A socket isn't reported if it has no ID or
    /// its ID is longer than 1,024 bytes.
    ///
    /// If you don't use a broker, also call `with_state_file`, so that reports continue after a restart.
    ///
    /// # Several nodes
    /// Call this method on every node. One node sends the reports for the whole cluster.
    ///
    /// The endpoint fails to start if its adapter doesn't support [leases](crate::Adapter::leases). If the broker
    /// rejects the node's first lease, as NATS does without JetStream, the node logs an error and isn't
    /// [ready](EndpointHandle::is_ready) until it gets one.
    ///
    /// # Panics
    /// Panics if the endpoint already has a reporter.
    #[must_use]
    #[track_caller]
    pub fn with_online(self, offline_after: Duration, reporter: impl Reporter) -> Self {
        self.shared.handle.set_online(OnlineService::new(offline_after, reporter));
        self
    }

    /// Sets how nodes exchange their presences.
    ///
    /// Without an [`Adapter`](crate::Adapter), this setting has no effect and costs nothing. If you call this method
    /// more than once, only the first call takes effect.
    #[must_use]
    pub fn with_presence_replication(mut self, options: ReplicationOptions) -> Self {
        match options.check() {
            Ok(()) => {
                // This fails at a second call, because the first call counts.
                let _ = self.presences().replication.set(options);
            }
            Err(error) => self.faults.push(error.into()),
        }
        self
    }
}

/// The methods that track and list presences.
impl EndpointHandle {
    /// Adds `key` to the presence list of `topic` until the returned [`Tracked`] is dropped.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// let bot = endpoint.track("chat:lobby", "bot", json!({ "status": "online" }))?;
    /// assert_eq!(endpoint.presence_count("chat:lobby").keys, 1);
    ///
    /// drop(bot);
    /// assert_eq!(endpoint.presence_count("chat:lobby").keys, 0);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Use this method for presences that don't belong to a channel. If you track a key twice, it has two presences,
    /// like a user with two devices.
    ///
    /// # Errors
    /// Returns the same errors as [`Context::track`](crate::Context::track), except for those that only apply to a
    /// channel.
    pub fn track(
        &self,
        topic: impl Into<Topic>,
        key: impl Display,
        meta: impl IntoPayload,
    ) -> Result<Tracked, TrackError> {
        self.presence_service().track(topic.into(), key, meta, None).map(|(tracked, _)| tracked)
    }

    /// Returns the presences in `topic` across all nodes, including the data that [`fetch`](Presence::fetch) adds. This
    /// method is cancel safe.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// let _bot = endpoint.track("chat:lobby", "bot", json!({}))?;
    /// let presences = endpoint.presences("chat:lobby").await;
    /// assert!(presences.keys().eq(["bot"]));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn presences(&self, topic: impl Into<Topic>) -> Presences {
        self.presence_service().list(&topic.into()).await
    }

    /// Returns the entry for `key` in the presence list of `topic`, or `None` if the key isn't listed. This method is
    /// cancel safe.
    pub async fn presence(&self, topic: impl Into<Topic>, key: impl Display) -> Option<Listed> {
        self.presence_service().find(&topic.into(), &key.to_string()).await
    }

    /// Returns the number of presences in `topic`. This is cheap, because it only reads a counter.
    pub fn presence_count(&self, topic: &str) -> PresenceCount {
        self.presence_service().count(topic)
    }
}
