//! A handle to the endpoint, for HTTP routes, background jobs and channels. Handles do not delay a shutdown, but an
//! adapter to other nodes stops only when the last one is dropped.

mod behind;
mod leaving;
mod listing;
mod readiness;
mod revocations;
mod tasks;

use std::sync::{Arc, OnceLock};

use listing::SocketListers;
pub use listing::{ChannelStatus, ListedChannel, ListedSocket};
use parking_lot::Mutex;
use readiness::ReadyChecks;
use tasks::EarlyTasks;
use wingbeat_phoenix::{IntoPayload, Topic};
use wingbeat_transport::hooks::ServerMemory;
use wingbeat_transport::workers::Workers;

use crate::delivery::{Broadcast, SubscriberId, Subscription};
use crate::history::now;
use crate::limits::RateLimits;
use crate::online::OnlineService;
use crate::presence::PresenceService;
use crate::pubsub::recent_calls::RecentCalls;
use crate::pubsub::{BroadcastError, PubSub};
use crate::state_file::StateFile;
use crate::telemetry::{ChannelStats, Telemetry};
use crate::token::Tokens;

/// The state that all connections of an endpoint share.
pub(crate) struct EndpointState<A> {
    pub(crate) state: A,
    pub(crate) handle: EndpointHandle,
    /// The limits of mounts that do not set their own.
    pub(crate) rate_limits: RateLimits,
}

/// A handle for broadcasting, subscribing, disconnecting clients and listing presences from any task.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// use axum::{Router, extract::State, http::StatusCode, routing::post};
///
/// async fn announce(State(endpoint): State<EndpointHandle>, text: String) -> StatusCode {
///     match endpoint.broadcast("chat:lobby", "notice", json!({ "text": text })) {
///         Ok(()) => StatusCode::NO_CONTENT,
///         Err(_) => StatusCode::SERVICE_UNAVAILABLE,
///     }
/// }
///
/// let endpoint = Endpoint::new(Config::new());
/// let app: Router = Router::new().route("/announce", post(announce)).with_state(endpoint.handle());
/// ```
///
/// Get a handle from [`Endpoint::handle`](crate::Endpoint::handle). Handles are cheap to clone and don't delay a
/// shutdown. You can use one as the state of an axum router, as the example does.
///
/// # Broadcasting
/// Broadcasting never blocks. By the time the call returns, the message is queued for this node's workers and for the
/// adapter, which sends it to other nodes. If the call fails, the error tells you which subscribers the message didn't
/// reach.
///
/// If you send broadcasts one after another, for example while holding a mutex, all subscribers receive them in that
/// order, even if they were sent from different threads.
///
/// See [Ways to send](crate::Context#ways-to-send) to compare these methods with those of channels and rooms.
#[derive(Clone, Debug)]
pub struct EndpointHandle {
    services: Arc<EndpointServices>,
    /// `None` in the handles that the workers own, which must not keep them running.
    hold: Option<WorkersHold>,
}

/// Keeps the workers of [`Endpoint::into_service`](crate::Endpoint::into_service) running, once they have started.
pub(crate) type WorkersHold = Arc<OnceLock<Workers>>;

#[derive(Debug)]
struct EndpointServices {
    pubsub: Arc<PubSub>,
    presence: Arc<PresenceService>,
    online: OnceLock<Arc<OnlineService>>,
    state_file: OnceLock<Arc<StateFile>>,
    recent_calls: Mutex<RecentCalls>,
    tokens: Tokens,
    listing: SocketListers,
    tasks: EarlyTasks,
    ready_checks: ReadyChecks,
}

impl EndpointHandle {
    pub(crate) fn new(tokens: Tokens, telemetry: Telemetry, memory: ServerMemory) -> Self {
        let pubsub = Arc::new(PubSub::new(Arc::new(telemetry), memory));
        let presence = Arc::new(PresenceService::new(pubsub.clone()));
        let services = Arc::new(EndpointServices {
            pubsub,
            presence,
            online: OnceLock::new(),
            state_file: OnceLock::new(),
            recent_calls: Mutex::default(),
            tokens,
            listing: SocketListers::default(),
            tasks: EarlyTasks::default(),
            ready_checks: ReadyChecks::default(),
        });
        Self { services, hold: None }
    }

    /// A clone for the application. Unlike the workers' own handles, it keeps the workers of a service running.
    pub(crate) fn with_hold(&self, hold: WorkersHold) -> Self {
        Self { services: self.services.clone(), hold: Some(hold) }
    }

    pub(crate) fn telemetry(&self) -> &Arc<Telemetry> {
        self.pubsub().telemetry()
    }

    /// Returns the workers that run the connections, or `None` if the endpoint hasn't started.
    ///
    /// Use [`Workers::handle`] to send directly to a connection, without going through a channel.
    pub fn workers(&self) -> Option<&Workers> {
        self.hold.as_ref().and_then(|hold| hold.get()).or_else(|| self.pubsub().workers())
    }

    /// Spawns a task that a [drain](crate::Running::drain) or shutdown waits for, such as a database write.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # async fn example(endpoint: &EndpointHandle, text: String) {
    /// # async fn save_to_database(_: String) {}
    /// endpoint.spawn(async move { save_to_database(text).await });
    /// # }
    /// ```
    ///
    /// The task runs on the caller's tokio runtime, or on a worker if the caller has no runtime. It doesn't start until
    /// the endpoint has started.
    ///
    /// If a drain or shutdown times out, the server cancels the remaining tasks at their current `await` and logs how
    /// many it canceled. A task that runs in a loop must exit when [`Workers::closed`] returns. Otherwise, every drain
    /// lasts until its timeout.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.services.tasks.spawn(task, self.pubsub());
    }

    /// Returns statistics for the endpoint's sockets and channels.
    pub fn stats(&self) -> ChannelStats {
        self.telemetry().stats()
    }

    pub(crate) fn pubsub(&self) -> &Arc<PubSub> {
        &self.services.pubsub
    }

    /// Starts everything that needs the workers: broadcasts, rooms, and the exchange of presences with other nodes.
    pub(crate) fn serve_from(&self, workers: &Workers, has_threads: bool) {
        self.pubsub().start(workers);
        self.close_clients_when_behind(workers);
        self.services.tasks.start(workers);
        self.services.presence.flush_at_shutdown(workers);
        self.services.presence.start_replication();
        if let Some(online) = self.online() {
            let replica = self.services.presence.replica();
            online.clone().start(self.pubsub().memory(), replica, self.state_file().cloned(), workers, has_threads);
        }
        if let Some(extension) = self.pubsub().extension() {
            extension.start(workers, has_threads);
        }
        #[cfg(feature = "metrics")]
        self.services.pubsub.start_reporting(workers, has_threads);
    }

    #[track_caller]
    pub(crate) fn set_online(&self, online: OnlineService) {
        assert!(
            self.services.online.set(Arc::new(online)).is_ok(),
            "an endpoint has one reporter, and this one has it already"
        );
    }

    pub(crate) fn online(&self) -> Option<&Arc<OnlineService>> {
        self.services.online.get()
    }

    /// Loads the state file. Call this after the histories are set.
    #[cfg(feature = "state-file")]
    pub(crate) fn open_state_file(&self, path: &std::path::Path) -> Result<(), String> {
        let pubsub = self.pubsub();
        let is_reporting = self.online().is_some();
        if pubsub.cluster().is_some() {
            StateFile::bring_along(path, pubsub)?;
        } else {
            let state_file = StateFile::open(path, pubsub, self.recent_calls(), is_reporting)?;
            self.services.state_file.get_or_init(|| Arc::new(state_file));
        }
        Ok(())
    }

    pub(crate) fn state_file(&self) -> Option<&Arc<StateFile>> {
        self.services.state_file.get()
    }

    /// The idempotency keys that the HTTP API has got.
    pub(crate) fn recent_calls(&self) -> &Mutex<RecentCalls> {
        &self.services.recent_calls
    }

    pub(crate) fn presence_service(&self) -> &Arc<PresenceService> {
        &self.services.presence
    }

    /// Returns the [`Tokens`] that sign and verify tokens with the endpoint's secret.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// let token = endpoint.tokens().sign("user socket", &7)?; // put the token into the user's page
    /// assert_eq!(endpoint.tokens().verify("user socket", token.as_str()), Ok(7));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    pub fn tokens(&self) -> &Tokens {
        &self.services.tokens
    }

    /// Returns this node's name, which comes from the adapter. Without an adapter, the name is random.
    pub fn node_name(&self) -> &str {
        self.pubsub().node_name()
    }

    /// Sends `event` to every channel and subscription in `topic`, on all nodes.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// endpoint.broadcast("orders:7", "paid", json!({ "cents": 1250 }))?;
    ///
    /// let reserved = endpoint.broadcast("orders:7", "phx_close", json!({}));
    /// assert!(matches!(reserved, Err(BroadcastError::Reserved(_))));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # During startup and shutdown
    /// If the endpoint has an adapter, any broadcast sent before the endpoint starts
    /// [fails](BroadcastError::NotStarted). Without an adapter, a broadcast to a topic with
    /// [history](crate::Endpoint::with_history) is queued until the endpoint starts.
    ///
    /// During a drain, broadcasts keep working until the last connection and the last [task](Self::spawn) have ended.
    /// After that, they [fail](BroadcastError::ShuttingDown).
    ///
    /// # Errors
    /// Returns an error if the event name is [reserved](BroadcastError::Reserved), the payload can't be serialized, or the
    /// message is too large for the adapter. In these cases, nobody receives the broadcast. Any other
    /// [`BroadcastError`] means that at least some subscribers didn't receive it.
    pub fn broadcast(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().broadcast(&topic.into(), event, payload, None)
    }

    /// Like [`broadcast`](Self::broadcast), but takes the event and payload from a variant of an enum with
    /// `#[serde(tag = "event", content = "payload")]`.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast). Also returns an error if `event` isn't a variant of
    /// such an enum.
    pub fn broadcast_event(&self, topic: impl Into<Topic>, event: impl serde::Serialize) -> Result<(), BroadcastError> {
        let event = wingbeat_phoenix::RawEvent::new(event).map_err(|error| BroadcastError::Payload(error.into()))?;
        self.broadcast(topic, &event.event, event.payload)
    }

    /// Like [`broadcast`](Self::broadcast), but waits until the broker has stored the message in the topic's history.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # async fn example(endpoint: &EndpointHandle) -> Result<(), Box<dyn std::error::Error>> {
    /// endpoint.broadcast_confirmed("orders:7", "paid", json!({ "cents": 1250 })).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Use this method for topics with [history](crate::Endpoint::with_history) when you run several nodes. `broadcast`
    /// returns before the message reaches the broker's shared log, so the message can still be lost if the node
    /// crashes.
    ///
    /// If no history stores the event, or the endpoint has no adapter, this method doesn't wait for anything.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast), or [`BroadcastError::Unconfirmed`] if the broker
    /// hasn't confirmed the message after 45 seconds. The broker may have stored an unconfirmed message anyway, so a
    /// retry can deliver it twice.
    pub async fn broadcast_confirmed(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().broadcast_confirmed(&topic.into(), event, payload).await
    }

    /// Waits until the adapter has sent all of this node's broadcasts and subscriptions to the broker.
    ///
    /// If the broker confirms no broadcast for 5 seconds, this method logs a warning and returns. A
    /// [drain](crate::Running::drain) or shutdown flushes automatically.
    pub async fn flush(&self) {
        self.pubsub().flush().await;
    }

    /// Like [`broadcast`](Self::broadcast), but skips `from`, which is either a `&Subscription` or a `&ChannelHandle`.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast).
    pub fn broadcast_from(
        &self,
        from: impl Into<SubscriberId>,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().broadcast(&topic.into(), event, payload, Some(from.into()))
    }

    /// Like [`broadcast`](Self::broadcast), but only reaches subscribers on this node.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast).
    pub fn local_broadcast(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().local_broadcast(&topic.into(), event, payload, None)
    }

    /// Like [`broadcast_from`](Self::broadcast_from), but only reaches subscribers on this node.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast).
    pub fn local_broadcast_from(
        &self,
        from: impl Into<SubscriberId>,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().local_broadcast(&topic.into(), event, payload, Some(from.into()))
    }

    /// Like [`broadcast`](Self::broadcast), but only reaches subscribers on the named node.
    ///
    /// If no node has that name, the call succeeds and nobody receives the broadcast.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast).
    pub fn direct_broadcast(
        &self,
        node: &str,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().direct_broadcast(node, &topic.into(), event, payload)
    }

    /// Subscribes to the broadcasts in `topic` until the returned [`Subscription`] is dropped or the server shuts down.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// let mut orders = endpoint.subscribe("orders:7");
    /// endpoint.broadcast("orders:7", "paid", json!({}))?;
    /// assert_eq!(orders.recv().await.unwrap()?.event(), "paid");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Subscriptions are independent, so two subscriptions to the same topic both receive every message.
    ///
    /// # Routing by topic
    /// If the adapter routes by topic, broadcasts from other nodes start arriving once the broker has registered the
    /// subscription. To wait for that, call [`flush`](Self::flush).
    ///
    /// Broadcasts that this node sends after subscribing are held back until then. So if another node responds to one
    /// of them by broadcasting to `topic`, the subscription receives the response.
    #[must_use = "dropping a subscription ends it"]
    pub fn subscribe(&self, topic: impl Into<Topic>) -> Subscription {
        self.pubsub().subscribe(topic.into()).with_hold(self.hold.clone())
    }

    /// Closes every connection whose [`Socket::id`](crate::Socket::id) is `id`, on all nodes.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(endpoint: &EndpointHandle, user_id: u64) -> Result<(), Box<dyn std::error::Error>> {
    /// // On logout, once `Socket::connect` rejects the user's credentials:
    /// endpoint.disconnect(&format!("users:{user_id}"))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The connections close with code 1001. Clients then reconnect, and [`Socket::connect`](crate::Socket::connect)
    /// decides whether to accept them again.
    ///
    /// The disconnect takes effect immediately, even if a slow client doesn't read the Close frame until much later.
    /// The client's channels and presences end, and the server ignores any further messages from it. The client still
    /// receives the messages that were already queued for it. A presence that's lingering from an earlier connection
    /// stays listed until it expires.
    ///
    /// If middleware checks your logins, it must pass a [`LoginTime`](crate::LoginTime).
    ///
    /// # Broker outages
    /// A node that has lost its broker connection catches up on disconnects when it reconnects. If it was cut off for
    /// more than five minutes, it makes all of its clients log in again instead.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast). After an error, some of the clients may still be
    /// connected.
    pub fn disconnect(&self, id: &str) -> Result<(), BroadcastError> {
        self.pubsub().log_out(id.into())
    }

    /// Removes every socket whose [`Socket::id`](crate::Socket::id) is `id` from `topic`, on all nodes.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(endpoint: &EndpointHandle) -> Result<(), Box<dyn std::error::Error>> {
    /// endpoint.kick("users:7", "chat:lobby")?; // the user's other channels stay
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The channel's `terminate` callback receives [`Reason::Kicked`](crate::Reason). The client receives `phx_close`
    /// and doesn't rejoin automatically. If the client is still waiting for the reply to its join, the server first
    /// rejects the join with the reason `kicked`.
    ///
    /// A kick isn't a ban. To keep the client out, also reject it in `join`. If another of the client's channels has a
    /// [subscription](crate::Context::subscribe) to `topic`, the kick doesn't end that subscription.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast). After an error, some of the clients may still be in
    /// the topic.
    pub fn kick(&self, id: &str, topic: impl Into<Topic>) -> Result<(), BroadcastError> {
        self.pubsub().kick(&Topic::from(id), &topic.into())
    }

    /// Returns the messages in the [history](crate::Endpoint::with_history) of `topic`, oldest first. The list is empty
    /// if the topic has no history.
    pub fn history(&self, topic: impl Into<Topic>) -> Vec<Broadcast> {
        let Some(histories) = self.pubsub().histories() else { return Vec::new() };
        let recent = histories.feed().recent(&topic.into(), now().instant);
        histories.free_replays_later();
        recent
    }
}
