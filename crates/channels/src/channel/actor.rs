//! A joined channel as a trait object, and its callbacks as futures that own the channel.
//!
//! An [`Activation`] owns the channel while a callback runs. The worker polls it once; if it has to wait, it becomes a
//! task. [`CallbackEnd`] returns the channel. Panics are caught around the callback's future, inside the activation, so
//! that the channel can still run `terminate`.

use std::pin::Pin;
use std::sync::Arc;

use wingbeat_phoenix::{Message, Name, Payload, PayloadCheck, PayloadRef, Ref, RefBuf};

use super::forwarder::ForwardedOutcome;
use super::outcome::Outcome;
use crate::delivery::Intercepted;
use crate::info::Info;
use crate::reason::Reason;
use crate::refusal::Refusal;

/// The future of a callback that has started. It owns the channel until the callback ends.
pub(crate) type Activation = Pin<Box<dyn Future<Output = CallbackEnd> + Send>>;

/// How a callback ended.
pub(crate) enum CallbackEnd {
    /// A join has waited for the broker to subscribe this node to the topic, and the broker has answered.
    Subscribed {
        is_confirmed: bool,
    },
    /// `join` has accepted the client. Holds the channel, the payload of the reply, and the events whose broadcasts the
    /// client must not get.
    Joined(Box<dyn Actor>, Option<Payload>, &'static [&'static str]),
    Refused(Refusal),
    JoinCrashed,
    JoinTimedOut,
    Handled(Box<dyn Actor>, Outcome),
    Crashed(Box<dyn Actor>),
    Terminated,
}

impl CallbackEnd {
    /// Returns the channel that the callback has owned; `None` if its join has not succeeded, or `terminate` has
    /// already run.
    pub(crate) fn into_actor(self) -> Option<Box<dyn Actor>> {
        match self {
            Self::Joined(actor, ..) | Self::Handled(actor, _) | Self::Crashed(actor) => Some(actor),
            Self::Subscribed { .. } | Self::Refused(_) | Self::JoinCrashed | Self::JoinTimedOut | Self::Terminated => {
                None
            }
        }
    }
}

/// A joined channel of any type.
pub(crate) trait Actor: Send {
    /// Called when the reply to the join has been sent. Begins the pushes, broadcasts and presences that `join` has
    /// deferred until the reply, or returns the channel if there are none.
    fn handle_replied(self: Box<Self>) -> Result<Activation, Box<dyn Actor>>;

    /// Begins `handle_in`. Returns the channel as the error if it must end because the event cannot be deserialized.
    fn handle_in(
        self: Box<Self>,
        event: &Name<'_>,
        payload: PayloadRef<'_>,
        check: PayloadCheck,
        message_ref: RefBuf,
    ) -> Result<Activation, Box<dyn Actor>>;

    /// As [`handle_in`](Self::handle_in), but faster, for a payload that has not been checked to be JSON. Returns the
    /// channel unchanged if the event needs the full checks, for example because it cannot be parsed or must be logged.
    fn handle_unchecked(
        self: Box<Self>,
        event: &str,
        payload: &str,
        message_ref: &Ref<'_>,
    ) -> Result<Activation, Box<dyn Actor>>;

    /// Begins to wait for the `outcome` of a push that was forwarded. Telemetry reports this as a `handle_in`.
    fn handle_forwarded(self: Box<Self>, message: &Message<'_>, outcome: ForwardedOutcome) -> Activation;

    /// Whether the time that [`Context::expire_at`](crate::Context::expire_at) has set is reached, even if the timer
    /// has not fired yet.
    fn has_expired(&self) -> bool;

    /// Whether all broadcasts reach the client without a callback: the channel intercepts none, and has not subscribed
    /// to other topics.
    fn has_only_direct_broadcasts(&self) -> bool;

    /// Begins `handle_info`.
    fn handle_info(self: Box<Self>, info: Info) -> Activation;

    /// Begins `handle_timeout`.
    fn handle_timeout(self: Box<Self>) -> Activation;

    /// Begins `handle_socket_renewal`.
    fn handle_socket_renewal(self: Box<Self>) -> Activation;

    /// The events of the broadcasts that go through `handle_out`.
    fn intercepts(&self) -> &'static [&'static str];

    /// Begins `handle_out`, which then sends its result to the client.
    fn handle_out(self: Box<Self>, intercepted: Arc<Intercepted>) -> Activation;

    /// Begins `terminate`, the last callback.
    fn terminate(self: Box<Self>, reason: Reason) -> Activation;
}
