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
    /// Sets how presence works in the topics that match `pattern`: an exact topic, or a prefix such as `chat:*`. The
    /// first pattern that matches wins; all other topics use the default options. Often
    /// [`PresenceOptions`](crate::PresenceOptions) are enough:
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
    /// # Panics
    /// If `pattern` has a star anywhere but at its end.
    #[must_use]
    #[track_caller]
    pub fn with_presence(self, pattern: &str, presence: impl Presence) -> Self {
        self.presences().rules.add(pattern, presence);
        self
    }

    /// Calls `tracker` for every presence diff of the topics that match `pattern`. There may be several trackers.
    ///
    /// # Panics
    /// If `pattern` has a star anywhere but at its end.
    #[must_use]
    #[track_caller]
    pub fn with_tracker(self, pattern: &str, tracker: impl Tracker) -> Self {
        self.presences().rules.add_tracker(pattern, tracker);
        self
    }

    /// Tells `reporter` when a user comes online or goes offline, once for all nodes. A user is online from the first
    /// socket with that [id](crate::Socket::id), until no node has had one for `offline_after`. All nodes need this
    /// call. The module [`online`](crate::online) has an example.
    ///
    /// The endpoint does not start if it has an adapter without [leases](crate::Adapter::leases). While the broker
    /// refuses the first lease, as NATS does without JetStream, the node logs an error and is not
    /// [ready](EndpointHandle::is_ready).
    ///
    /// # Panics
    /// If there is a reporter already.
    #[must_use]
    #[track_caller]
    pub fn with_online(self, offline_after: Duration, reporter: impl Reporter) -> Self {
        self.shared.handle.set_online(OnlineService::new(offline_after, reporter));
        self
    }

    /// Sets the number of shards that topics are divided into, each with its own lock. Default: 16. All nodes that an
    /// [`Adapter`](crate::Adapter) connects must have the same number: a node ignores the presences of a node with
    /// another number, and logs a warning.
    #[must_use]
    pub fn with_presence_shards(self, count: usize) -> Self {
        self.presences().set_shard_count(count);
        self
    }

    /// Sets how nodes exchange their presences. Without an [`Adapter`](crate::Adapter) this has no effect and costs
    /// nothing. If this is called twice, the first call counts.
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
    /// Tracks `key` in `topic` until the returned [`Tracked`] is dropped. This is for presences that do not belong to a
    /// channel. A key that is tracked twice is there twice, like a user with two devices.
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
    /// # Errors
    /// As [`Context::track`](crate::Context::track), except for the errors that concern a channel.
    pub fn track(
        &self,
        topic: impl Into<Topic>,
        key: impl Display,
        meta: impl IntoPayload,
    ) -> Result<Tracked, TrackError> {
        self.presence_service().track(topic.into(), key, meta, None).map(|(tracked, _)| tracked)
    }

    /// Lists the presences in `topic` on all nodes, with the data that [`fetch`](Presence::fetch) adds. Cancel-safe.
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

    /// Finds one key in `topic`; `None` if it has no presence. Cancel-safe.
    pub async fn presence(&self, topic: impl Into<Topic>, key: impl Display) -> Option<Listed> {
        self.presence_service().find(&topic.into(), &key.to_string()).await
    }

    /// The number of presences in `topic`. This only reads a counter.
    pub fn presence_count(&self, topic: &str) -> PresenceCount {
        self.presence_service().count(topic)
    }
}
