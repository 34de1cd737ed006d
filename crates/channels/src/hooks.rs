//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

mod settings;

use std::any::Any;
use std::borrow::Cow;
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use wingbeat_base::{ExpiryTime, wall_time, warn_throttled};
use wingbeat_phoenix::{IntoPayload, Payload, Topic, events};
use wingbeat_transport::SendError;
pub use wingbeat_transport::hooks::{QueueAccount, QueueCharge, ServerMemory};
use wingbeat_transport::observer::Redaction;

pub use self::settings::{
    check_secret, count_api_keys, describe_rate_limits, listen_address, standalone_mount_options,
    supabase_mount_options,
};
use crate::access::{CheckedUpTo, SessionId, TokenVerdict};
use crate::channel::{Channel, ChannelCommand, ChannelExpiry, Context, ExpiryPlan, Reply};
pub use crate::channel::{ForwardedOutcome, PushForwarder};
pub use crate::cluster::{
    AdapterWrapper, Bridge, Extension, Inbox, Lease, LeaseKeeper, LeaseState, SharedChanges, SharedPresence,
    SharedPresences,
};
use crate::cluster::{Envelope, Inbound, Subsystem};
use crate::delivery::{Broadcast, Position, SubscriberId};
use crate::endpoint::Endpoint;
pub use crate::endpoint::assets::BUNDLE as CLIENT_BUNDLE;
use crate::error::Error;
use crate::handle::{EndpointHandle, EndpointState};
use crate::presence::ReplicationOptions;
pub use crate::pubsub::sending::LogConfirmation;
use crate::pubsub::{BroadcastError, sendable};
use crate::refusal::Refusal;
use crate::socket::{ConnectInfo, TypedClient, story};
pub use crate::telemetry::note_broker_delay;
use crate::telemetry::{PeerIp, client_span};
#[cfg(feature = "testing")]
pub use crate::testing::expect::{Wanted, assert_message, matches_json, refute_message};
#[cfg(feature = "testing")]
pub use crate::testing::socket::memory_client;
pub use crate::times::{LEASE_DURATION, LEASE_RENEWAL_INTERVAL, LEASE_SERVES, ROOMS_GONE_AFTER, ROOMS_HEARTBEAT};
pub use crate::worker::Recipient;
pub use crate::worker::post::job as post_job;
use crate::worker::{fan_out_change, post};

/// The event name of the messages that an [`Extension`] exchanges between nodes.
pub const EXTENSION_EVENT: &str = Subsystem::Rooms.event();

impl<A> AsRef<A> for EndpointState<A> {
    fn as_ref(&self) -> &A {
        &self.state
    }
}

/// For tests: returns `endpoint` with `count` shards for presence lists. Nodes with different counts ignore each
/// other's presences.
pub fn shard_presence<A: Send + Sync + 'static>(endpoint: Endpoint<A>, count: usize) -> Endpoint<A> {
    endpoint.presences().set_shard_count(count);
    endpoint
}

/// For tests: sets how many of its own most recent leaves a node remembers.
pub fn set_max_delta_size(options: &mut ReplicationOptions, leaves: usize) {
    options.max_delta_size = leaves;
}

/// The rules by which the application masks secrets in its log.
pub fn redaction(endpoint: &EndpointHandle) -> &Redaction {
    &endpoint.telemetry().redaction
}

/// Adds the address and the socket id of the channel's client to all log lines, until the result is dropped.
pub fn name_in_log<C: Channel>(cx: &Context<C>) -> tracing::span::EnteredSpan {
    cx.client.name_in_log()
}

/// Keeps asking the client for new credentials, until the channel gets an expiry. The channels of the standalone server
/// need this, because they go on with fewer rights when their token has expired.
pub fn ask_for_credentials<C: Channel>(cx: &mut Context<C>) {
    cx.ask_for_credentials();
}

/// Gives a socket the session of its token, for a `connect` that checks revocations by itself.
pub fn note_session<A>(cx: &ConnectInfo<A>, session: Option<&str>) {
    cx.login.lock().session = SessionId::of(session);
}

/// Whether a topic looks like a pattern.
#[must_use]
pub fn is_pattern(topic: &str) -> bool {
    crate::api::request::is_pattern(topic)
}

/// The span that adds a socket id to log lines, for code that has no channel at hand.
pub fn user_span(socket_id: Option<&str>) -> tracing::Span {
    socket_id.map_or_else(tracing::Span::none, |id| client_span(PeerIp::new(None), Some(id)))
}

/// As [`Refusal::with_socket_id`]. The log shows `cause` in place of the reason that the client gets.
pub fn with_logged_cause(refusal: Refusal, socket_id: &str, cause: String) -> Refusal {
    refusal.with_user(socket_id, Some(cause))
}

/// Logs that the channel has refused a renewal which came to its `handle_in`, with the payload `sent`.
pub fn log_refused_renewal<C: Channel>(cx: &Context<C>, refusal: &Refusal, sent: &Payload) {
    story::refused_renewal(&cx.client, Some(cx.topic()), refusal, sent);
}

/// An alarm for a channel that ends itself when its credentials expire. Dropping this value cancels the alarm.
pub struct InfoAlarm {
    _expiry: Arc<ChannelExpiry>,
}

impl InfoAlarm {
    /// Sends the info `()` to the channel of `cx` at the time `at`, even if the worker's inbox is full.
    pub fn set<C: Channel>(cx: &Context<C>, at: ExpiryTime) -> Self {
        Self { _expiry: ChannelExpiry::start(&cx.client.connection, cx.instance, ExpiryPlan::Inform(at)) }
    }
}

/// Logs a broadcast that did not reach all subscribers, as [`Context::broadcast`] does.
pub fn log_failed_broadcast(endpoint: &EndpointHandle, topic: &Topic, event: &str, error: &BroadcastError) {
    endpoint.telemetry().log_failed_broadcast(topic, event, error);
}

/// Returns the extension of `endpoint`, such as the service that runs its rooms, and the application's state. If there
/// is no extension yet, `new` creates it.
pub fn extend<A: Send + Sync + 'static, E: Extension>(
    endpoint: &mut Endpoint<A>,
    new: impl FnOnce(EndpointHandle) -> E,
) -> (Arc<E>, Arc<dyn AsRef<A> + Send + Sync>) {
    let handle = inner_handle(endpoint);
    let extension = endpoint.extension.get_or_insert_with(|| Arc::new(new(handle))).clone();
    (downcast(extension).expect("an endpoint has one extension"), endpoint.shared.clone())
}

/// A handle for a part of the endpoint itself, such as a mount. It does not keep the workers of a service running.
pub fn inner_handle<A>(endpoint: &Endpoint<A>) -> EndpointHandle {
    endpoint.shared.handle.clone()
}

/// The memory of the endpoint's server.
pub fn memory(endpoint: &EndpointHandle) -> &ServerMemory {
    endpoint.pubsub().memory()
}

/// Call this before a channel broadcasts a push of its client as `event`, with a payload of `bytes`. All connections
/// with the same socket id count as one sender.
///
/// # Errors
/// Too many pushes of this sender wait for the broker or for a worker. The channel must not broadcast the push.
pub fn admit_relay<C: Channel>(cx: &Context<C>, event: &str, bytes: usize) -> Result<(), Refusal> {
    let connection = cx.member().connection;
    // The sender is the socket id, or the connection if the socket has no id.
    let sender = cx.socket_id().ok_or(connection);
    let admitted = cx.endpoint().pubsub().admit_relay(sender, connection.worker(), cx.topic(), event, bytes);
    admitted.inspect_err(|_| cx.client.note_limit("relayed_pushes", Some(cx.topic())))
}

/// Call this before a broadcast whose sender waits for the outcome.
///
/// # Errors
/// The broadcast is too large for the broker, or the broker cannot take it now.
pub fn check_broker(
    endpoint: &EndpointHandle,
    topic: &Topic,
    event: &str,
    payload: &Payload,
) -> Result<(), BroadcastError> {
    endpoint.pubsub().check_broker(topic, event, payload)
}

/// Broadcasts to all subscribers but `except`. Returns a confirmation if the broadcast waits for the shared log.
///
/// # Errors
/// As [`EndpointHandle::broadcast`].
pub fn begin_broadcast(
    endpoint: &EndpointHandle,
    topic: &Topic,
    event: &str,
    payload: Payload,
    except: Option<SubscriberId>,
) -> Result<Option<LogConfirmation>, BroadcastError> {
    endpoint.pubsub().begin_broadcast(topic, event, payload, except)
}

/// The subscriber that [`Context::broadcast_from`] leaves out.
pub fn subscriber_id<C: Channel>(cx: &Context<C>) -> SubscriberId {
    SubscriberId::channel(cx.member(), cx.author())
}

/// Declares that all channels of `endpoint` ask [`is_revoked_in`], and that its socket ids have at most 255 bytes. Call
/// this before the start. The API accepts a revocation for one topic only if all nodes have declared this.
pub fn enforce_topic_revocations(endpoint: &EndpointHandle) {
    endpoint.pubsub().enforce_topic_revocations();
}

/// Whether a token of `user` gives no right in `topic`. The token must have passed
/// [`check_revocation`](EndpointHandle::check_revocation). The node then kicks the user if it learns of a revocation
/// later, so a channel can keep the result.
#[must_use]
pub fn is_revoked_in(endpoint: &EndpointHandle, user: &str, topic: &str, issued_at: Option<SystemTime>) -> bool {
    judge_in(endpoint, user, topic, issued_at) != TokenVerdict::Valid
}

/// Whether [`is_revoked_in`] holds only because the token is older than a revocation that is no longer kept.
#[must_use]
pub fn has_expired_in(endpoint: &EndpointHandle, user: &str, topic: &str, issued_at: Option<SystemTime>) -> bool {
    judge_in(endpoint, user, topic, issued_at) == TokenVerdict::Expired
}

fn judge_in(endpoint: &EndpointHandle, user: &str, topic: &str, issued_at: Option<SystemTime>) -> TokenVerdict {
    let revocations = endpoint.pubsub().access().revocations();
    revocations.map_or(TokenVerdict::Valid, |revocations| revocations.judge_in(user, topic, issued_at, wall_time()))
}

/// [`check_revocation`](EndpointHandle::check_revocation) for a token that may have a session.
///
/// # Errors
/// As `check_revocation`.
pub async fn check_token(
    endpoint: &EndpointHandle,
    user: &str,
    issued_at: Option<SystemTime>,
    session: Option<&str>,
) -> Result<(), Refusal> {
    endpoint.check_token(user, issued_at, SessionId::of(session)).await
}

#[must_use]
pub fn has_broker(endpoint: &EndpointHandle) -> bool {
    endpoint.pubsub().cluster().is_some()
}

/// Whether `envelope` holds a logout or a kick of at most `max_bytes`.
#[must_use]
pub fn is_removal(envelope: &[u8], max_bytes: usize) -> bool {
    let Ok(envelope) = Envelope::decode(envelope, max_bytes) else { return false };
    matches!(envelope.event(), events::DISCONNECT | events::KICK)
}

/// The position of a broadcast in its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptAt(Position);

/// The position of `broadcast` in its history; `None` if no history keeps it. A broadcast that a subscription has
/// received and its copy from the history have the same position.
pub fn kept_at(broadcast: &Broadcast) -> Option<KeptAt> {
    broadcast.stamp().map(|stamp| KeptAt(stamp.position))
}

/// Adds a configuration error, with which the start of `endpoint` will fail.
pub fn add_fault<A: Send + Sync + 'static>(endpoint: &mut Endpoint<A>, fault: Error) {
    endpoint.faults.push(fault);
}

/// The extension that `extend` has added to an endpoint, such as the service that runs its rooms. `None` if the
/// endpoint has none.
///
/// # Errors
/// The endpoint has not started, or its extension has been dropped.
pub fn extension<E: Extension>(endpoint: &EndpointHandle) -> Result<Option<Arc<E>>, SendError> {
    let extension = endpoint.pubsub().extension().and_then(downcast);
    let is_running = endpoint.workers().is_some() && !endpoint.pubsub().has_extension_ended();
    if is_running { Ok(extension) } else { Err(SendError::Closed) }
}

fn downcast<E: Extension>(extension: Arc<dyn Extension>) -> Option<Arc<E>> {
    (extension as Arc<dyn Any + Send + Sync>).downcast().ok()
}

/// Creates the handle through which a room sends to the channel of `cx`; `None` if the channel's `join` has already
/// ended.
pub fn recipient<C: Channel>(cx: &Context<C>) -> Option<Recipient> {
    if cx.has_joined {
        return None;
    }
    Some(Recipient::new(
        cx.endpoint().pubsub().local().clone(),
        cx.topic().clone(),
        cx.member(),
        Arc::<TypedClient<C::Socket>>::downgrade(&cx.client),
    ))
}

/// Lets `forwarder` handle the pushes that wait for the channel of `cx`, as long as it exists. Call this once, in
/// `join`.
pub fn add_forwarder<C: Channel>(cx: &Context<C>, forwarder: Weak<dyn PushForwarder>) {
    post::report(&cx.client.connection, ChannelCommand::AddForwarder(cx.instance, forwarder));
}

/// Tells whether this node has learned of a logout or a kick of a client, on any thread. Only later ones count.
#[derive(Debug)]
pub struct RemovalCheck {
    socket_id: Box<str>,
    session: SessionId,
    checked: CheckedUpTo,
}

impl RemovalCheck {
    /// The check for a client of another node. Only that node knows the client's session, so after the logout of one
    /// session, it withdraws the client's calls itself.
    pub fn new(endpoint: &EndpointHandle, socket_id: &str) -> Self {
        let checked = endpoint.pubsub().access().removals.up_to_now();
        Self { socket_id: socket_id.into(), session: SessionId::UNKNOWN, checked }
    }

    /// The check for the client of a channel; `None` if its socket has no id.
    pub fn of<C: Channel>(cx: &Context<C>) -> Option<Self> {
        Some(Self { session: cx.client.session.get(), ..Self::new(cx.endpoint(), cx.socket_id()?) })
    }

    /// Whether the client was logged out, or kicked from `topic`.
    pub fn is_removed(&self, endpoint: &EndpointHandle, topic: &str) -> bool {
        let removals = &endpoint.pubsub().access().removals;
        removals.find(Some(&self.socket_id), self.session, Some(topic), &self.checked).is_some()
    }
}

/// Checks the event and the payload of a broadcast, as a channel does.
///
/// # Errors
/// The event is reserved, or the payload cannot be serialized.
pub fn check(event: &str, payload: impl IntoPayload) -> Result<Payload, BroadcastError> {
    if event == events::DISCONNECT {
        return Err(BroadcastError::Reserved(events::DISCONNECT));
    }
    sendable(event, payload)
}

#[doc(hidden)]
impl Inbound {
    /// The memory of the node.
    pub fn memory(&self) -> &ServerMemory {
        &self.local.context.memory
    }

    /// Lets the node exchange broadcasts and presences with Phoenix nodes. Call this once, when the adapter starts.
    pub fn set_bridge(&self, bridge: Box<dyn Bridge>) {
        if let Some(slot) = self.bridge.upgrade() {
            slot.get_or_init(|| bridge);
        }
    }

    /// Whether a client or a task of this node needs a broadcast.
    pub fn needs(&self, topic: &str, event: &str) -> bool {
        // A logout is always needed, because a socket with this id may be connecting and not be registered yet.
        event == events::DISCONNECT || self.local.has_subscribers(topic)
    }

    /// Whether a history would keep this broadcast if a node of the cluster made it.
    pub fn has_history(&self, topic: &str, event: &str) -> bool {
        self.nodes.feed().is_some_and(|feed| feed.patterns().find_keeping(topic, event).is_some())
    }

    /// Counts a packet of a Phoenix node that was dropped.
    pub fn count_phoenix_dropped(&self) {
        self.local.context.telemetry.shared_tally().phoenix_dropped.increment();
    }

    /// Delivers a broadcast of a Phoenix node on this node. Logs it if the inbox of a worker is full.
    ///
    /// # Errors
    /// The event is reserved, or the payload cannot be serialized.
    pub fn deliver_from_phoenix(&self, topic: &str, event: &str, payload: Payload) -> Result<(), BroadcastError> {
        self.deliver_unwrapped(topic, event, sendable(event, payload)?);
        Ok(())
    }
}

/// Reports a broadcast that this node has made to the metrics and observers.
pub fn note_broadcast(endpoint: &EndpointHandle, topic: &Topic, event: &str, payload: &Payload) {
    endpoint.pubsub().warn_if_too_large_for_broker(topic, [(topic, event, payload.borrow())]);
    endpoint.telemetry().note_broadcast(topic, event, payload);
}

/// Delivers a room's [checked](check) broadcast on this node, also to members whose join has no reply yet. Returns
/// `false` if a worker has missed the broadcast. The caller must then end all members of the topic on this node.
#[must_use]
pub fn broadcast_change(
    endpoint: &EndpointHandle,
    topic: &Topic,
    event: &str,
    payload: Payload,
    except: Option<&Recipient>,
) -> bool {
    let delivered = fan_out_change(endpoint.pubsub().local(), topic, event, payload, except);
    if delivered == Err(SendError::Busy) {
        warn_throttled!(
            topic = topic.as_str(),
            "a worker's inbox has no space for a broadcast of a room; its members join again"
        );
    }
    delivered.is_ok()
}

/// The status and the payload of a reply.
pub fn into_parts(reply: Reply) -> (Cow<'static, str>, Option<Payload>) {
    (reply.status, reply.payload)
}

/// The size of the payload of `reply`, in bytes.
pub fn payload_bytes(reply: &Reply) -> usize {
    reply.payload.as_ref().map_or(0, |payload| payload.borrow().len())
}

/// Whether `reply` is the error reply that `Refusal::reason(reason)` gives.
pub fn has_reason(reply: &Reply, reason: &str) -> bool {
    reply.status == "error"
        && reply.payload.as_ref().and_then(Payload::as_json)
            == Refusal::reason(reason).payload().and_then(Payload::as_json)
}

/// Logs the internal error behind `refusal`, if there is one. The client does not get that error.
pub fn log_refusal(refusal: &Refusal, callback: &'static str, of: &'static str, topic: &str) {
    refusal.log(callback, of, Some(topic));
}
