//! The errors of broadcasts. Each says who got the broadcast nevertheless.

use wingbeat_phoenix::EncodeError;
use wingbeat_transport::SendError;

use crate::cluster::{AdapterError, TooLarge};

/// The error returned when a broadcast may not have reached all members of its topic.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum BroadcastError {
    /// The payload can't be serialized. Nobody received the broadcast.
    #[error(transparent)]
    Payload(#[from] EncodeError),
    /// The event name is reserved by the protocol. Nobody received the broadcast.
    ///
    /// The reserved names are `phx_join`, `phx_leave`, `phx_reply`, `phx_close`, `phx_error`, `phx_kick`,
    /// `phx_history`, `phx_presence` and `phx_survey`. A channel can't broadcast `disconnect` either.
    #[error("the event {0} is reserved: it may not be broadcast from here")]
    Reserved(&'static str),
    /// The broadcast is too large for the adapter. Nobody received it.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// A worker's inbox is full ([`SendError::Busy`]). Members on other workers received the broadcast, unless a
    /// [history](crate::Endpoint::with_history) stores the event. In that case, nobody received it.
    #[error("not every worker took the broadcast: {0}")]
    Workers(#[source] SendError),
    /// The endpoint hasn't started and can't queue the broadcast, either because it has an adapter or because the queue
    /// is full. Nobody received the broadcast.
    #[error("the endpoint has not started: broadcast after Endpoint::start or Endpoint::attach")]
    NotStarted,
    /// A drain or shutdown has stopped the workers, so no client on this node received the broadcast. Other nodes may
    /// still receive it, unless a [history](crate::Endpoint::with_history) stores the event.
    #[error("the server is shutting down")]
    ShuttingDown,
    /// The broker didn't confirm a broadcast to a topic with history in time. If the broker stored it anyway, all
    /// members receive it, so a retry can deliver it twice.
    #[error("the shared log did not confirm the broadcast in time")]
    Unconfirmed,
    /// The adapter didn't accept the broadcast. All members on this node received it, unless the topic has a
    /// [history](crate::Endpoint::with_history). In that case, nobody received it. A logout or kick may still reach
    /// other nodes later.
    #[error("the broadcast did not leave this node: {0}")]
    Adapter(#[from] AdapterError),
    /// A channel called [`broadcast_confirmed`](crate::Context::broadcast_confirmed) from `join`. Nobody received the
    /// broadcast.
    #[error("join cannot wait for a broadcast, which must follow its reply: use try_broadcast")]
    Joining,
}

impl From<SendError> for BroadcastError {
    fn from(error: SendError) -> Self {
        if error == SendError::Closed { Self::ShuttingDown } else { Self::Workers(error) }
    }
}

wingbeat_base::debug_as_sentence!(BroadcastError);
