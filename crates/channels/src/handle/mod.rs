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

/// A handle to the endpoint, for use in any task: it broadcasts, subscribes, disconnects clients and lists presences.
/// Cloning is cheap, and a handle does not delay a shutdown. It can be the state of an axum router.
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
/// Broadcasts never wait. When the call returns, the message is in the inboxes of this node's workers and in the
/// adapter's queue for other nodes. An error says which subscribers the message did not reach. Broadcasts that are made
/// one after the other, for example under one mutex, reach all subscribers in this order, whichever threads make them.
///
/// The table [Ways to send](crate::Context#ways-to-send) compares its methods with those of channels and rooms.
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

    /// The workers that run the connections. With [`Workers::handle`] you can send to a connection directly, without a
    /// channel. `None` before the endpoint has started.
    pub fn workers(&self) -> Option<&Workers> {
        self.hold.as_ref().and_then(|hold| hold.get()).or_else(|| self.pubsub().workers())
    }

    /// Starts a task that a [drain](crate::Running::drain) or shutdown waits for, such as a write to a database. If the
    /// drain or shutdown times out, the server cancels the task at its `await`, and logs how many tasks it has
    /// cancelled.
    ///
    /// The task runs on the caller's tokio runtime, or on a worker if the caller has none. It does not begin before the
    /// endpoint has started. A task that loops must end when [`Workers::closed`] returns; otherwise every drain lasts
    /// until its timeout.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # async fn example(endpoint: &EndpointHandle, text: String) {
    /// # async fn save_to_database(_: String) {}
    /// endpoint.spawn(async move { save_to_database(text).await });
    /// # }
    /// ```
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.services.tasks.spawn(task, self.pubsub());
    }

    /// Statistics of the endpoint's sockets and channels.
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

    /// Loads the state file, unless the endpoint has a broker or nothing to store. Call this after the histories are set.
    #[cfg(feature = "state-file")]
    pub(crate) fn open_state_file(&self, path: &std::path::Path) -> Result<(), String> {
        let pubsub = self.pubsub();
        let has_revocations =
            pubsub.histories().is_some_and(|histories| histories.feed().patterns().keep_revocations());
        let is_reporting = self.online().is_some();
        if pubsub.cluster().is_none() && (has_revocations || is_reporting) {
            let state_file = StateFile::open(path, pubsub, is_reporting)?;
            self.services.state_file.get_or_init(|| Arc::new(state_file));
        }
        Ok(())
    }

    pub(crate) fn state_file(&self) -> Option<&Arc<StateFile>> {
        self.services.state_file.get()
    }

    pub(crate) fn presence_service(&self) -> &Arc<PresenceService> {
        &self.services.presence
    }

    /// Signs and verifies tokens with the endpoint's secret.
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

    /// The name of this node, as the adapter knows it. Without an adapter it is random.
    pub fn node_name(&self) -> &str {
        self.pubsub().node_name()
    }

    /// Sends `event` to all channels and subscriptions of `topic`, on all nodes.
    ///
    /// Before the endpoint starts, a broadcast to a topic with [history](crate::Endpoint::with_history) waits for the
    /// start. With an adapter, every broadcast before the start [fails](BroadcastError::NotStarted). During a drain,
    /// broadcasts work until the last connection and the last [task](Self::spawn) have ended. Then they
    /// [fail](BroadcastError::ShuttingDown).
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// endpoint.broadcast("orders:7", "paid", json!({ "cents": 1250 }))?;
    ///
    /// let not_an_object = endpoint.broadcast("orders:7", "paid", 1250);
    /// assert!(matches!(not_an_object, Err(BroadcastError::Payload(_))));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The event is [reserved](BroadcastError::Reserved), the payload is not an object, or it is too large for the
    /// adapter: then nobody gets the broadcast. All other errors mean that some subscribers did not get it: see
    /// [`BroadcastError`].
    pub fn broadcast(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().broadcast(&topic.into(), event, payload, None)
    }

    /// As [`broadcast`](Self::broadcast), for a variant of an enum with `#[serde(tag = "event", content = "payload")]`.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast), and if `event` is not such a variant.
    pub fn broadcast_event(&self, topic: impl Into<Topic>, event: impl serde::Serialize) -> Result<(), BroadcastError> {
        let event = wingbeat_phoenix::RawEvent::new(event).map_err(|error| BroadcastError::Payload(error.into()))?;
        self.broadcast(topic, &event.event, event.payload)
    }

    /// As [`broadcast`](Self::broadcast), but also waits until the message can no longer be lost. This matters for
    /// topics with [history](crate::Endpoint::with_history) on several nodes: it waits until the shared log has
    /// confirmed the message.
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
    /// # Errors
    /// As [`broadcast`](Self::broadcast), and [`BroadcastError::Unconfirmed`] after 45 seconds.
    pub async fn broadcast_confirmed(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().broadcast_confirmed(&topic.into(), event, payload).await
    }

    /// Waits until the adapter has sent all broadcasts and subscriptions of this node. Stops waiting, with a warning,
    /// if the broker confirms no broadcast for 5 seconds. A [drain](crate::Running::drain) or shutdown does this by
    /// itself.
    pub async fn flush(&self) {
        self.pubsub().flush().await;
    }

    /// As [`broadcast`](Self::broadcast), but not to `from`: a `&Subscription` or a `&ChannelHandle`.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn broadcast_from(
        &self,
        from: impl Into<SubscriberId>,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().broadcast(&topic.into(), event, payload, Some(from.into()))
    }

    /// As [`broadcast`](Self::broadcast), but only on this node.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn local_broadcast(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().local_broadcast(&topic.into(), event, payload, None)
    }

    /// As [`broadcast_from`](Self::broadcast_from), but only on this node.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn local_broadcast_from(
        &self,
        from: impl Into<SubscriberId>,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().local_broadcast(&topic.into(), event, payload, Some(from.into()))
    }

    /// As [`local_broadcast`](Self::local_broadcast), but a subscription with metadata of the type `M` gets it only if
    /// `wants` returns true; see [`subscribe_with`](Self::subscribe_with). Channels and all other subscriptions get it
    /// in any case. This works only on one node, because a closure cannot be sent to others.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn local_broadcast_to<M: Send + Sync + 'static>(
        &self,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
        mut wants: impl FnMut(&M) -> bool,
    ) -> Result<(), BroadcastError> {
        self.pubsub().local_broadcast_to(&topic.into(), event, payload, |metadata| {
            metadata.and_then(|metadata| metadata.downcast_ref()).is_none_or(&mut wants)
        })
    }

    /// As [`broadcast`](Self::broadcast), but only on the node with this name. If there is no such node, nobody gets
    /// it, and this is no error.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn direct_broadcast(
        &self,
        node: &str,
        topic: impl Into<Topic>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.pubsub().direct_broadcast(node, &topic.into(), event, payload)
    }

    /// Subscribes to `topic` until the returned [`Subscription`] is dropped. Subscriptions are independent: two to the
    /// same topic both get every message. If the adapter routes by topic, broadcasts of other nodes arrive once the
    /// broker has the subscription; [`flush`](Self::flush) waits for that. Later broadcasts of this node also wait
    /// until the broker has the subscription. If another node answers one of them with a broadcast to `topic`, the
    /// subscription therefore gets that answer.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let endpoint = Endpoint::new(Config::new()).handle();
    /// let mut orders = endpoint.subscribe("orders:7");
    /// endpoint.broadcast("orders:7", "paid", json!({}))?;
    /// assert_eq!(orders.recv().await?.event(), "paid");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use = "dropping a subscription ends it"]
    pub fn subscribe(&self, topic: impl Into<Topic>) -> Subscription {
        self.pubsub().subscribe(topic.into(), None).with_hold(self.hold.clone())
    }

    /// As [`subscribe`](Self::subscribe), with metadata that [`local_broadcast_to`](Self::local_broadcast_to) can
    /// filter by.
    #[must_use = "dropping a subscription ends it"]
    pub fn subscribe_with<M: Send + Sync + 'static>(&self, topic: impl Into<Topic>, metadata: M) -> Subscription {
        self.pubsub().subscribe(topic.into(), Some(Box::new(metadata))).with_hold(self.hold.clone())
    }

    /// Closes all connections whose [`Socket::id`](crate::Socket::id) is `id` with 1001, on all nodes. Clients then
    /// reconnect and run through [`Socket::connect`](crate::Socket::connect) again.
    ///
    /// The disconnect takes effect at once, even if a slow client reads the Close much later. The client's channels and
    /// presences end, and the server ignores its further messages. The client still gets the messages that were queued
    /// for it.
    ///
    /// A presence that still lingers from an earlier connection stays until its time is up.
    ///
    /// A node that is cut off from the broker catches up when it returns. After more than five minutes, it makes all
    /// its clients log in again. If middleware checks your logins, it must pass a [`LoginTime`](crate::LoginTime).
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(endpoint: &EndpointHandle, user_id: u64) -> Result<(), Box<dyn std::error::Error>> {
    /// // At a logout, once `Socket::connect` refuses the user's credentials:
    /// endpoint.disconnect(&format!("users:{user_id}"))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast). After an error, some of the clients may still be connected.
    pub fn disconnect(&self, id: &str) -> Result<(), BroadcastError> {
        self.pubsub().log_out(id.into())
    }

    /// Removes all sockets whose [`Socket::id`](crate::Socket::id) is `id` from `topic`, on all nodes. `terminate` gets
    /// [`Reason::Kicked`](crate::Reason), and the client gets `phx_close`, after which it does not rejoin by itself. If
    /// the client still waits for the reply to its join, the server first refuses that join with the reason `kicked`.
    ///
    /// A kick is not a ban. To keep the client out, also refuse it in `join`. A kick does not end a
    /// [subscription](crate::Context::subscribe) that another channel of the client has to `topic`.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(endpoint: &EndpointHandle) -> Result<(), Box<dyn std::error::Error>> {
    /// endpoint.kick("users:7", "chat:lobby")?; // the user's other channels stay
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast). After an error, some of the clients may still be in the topic.
    pub fn kick(&self, id: &str, topic: impl Into<Topic>) -> Result<(), BroadcastError> {
        self.pubsub().kick(&Topic::from(id), &topic.into())
    }

    /// The messages in the [history](crate::Endpoint::with_history) of `topic`, oldest first. Empty if it has no
    /// history.
    pub fn history(&self, topic: impl Into<Topic>) -> Vec<Broadcast> {
        let Some(histories) = self.pubsub().histories() else { return Vec::new() };
        let recent = histories.feed().recent(&topic.into(), now().instant);
        histories.free_replays_later();
        recent
    }
}
