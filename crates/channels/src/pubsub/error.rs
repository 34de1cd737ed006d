//! The errors of broadcasts. Each says who got the broadcast nevertheless.

use wingbeat_phoenix::EncodeError;
use wingbeat_transport::SendError;

use crate::cluster::{AdapterError, TooLarge};

/// A broadcast did not reach all members of its topic.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum BroadcastError {
    /// The payload cannot be serialized, or is neither a JSON object nor bytes. Nobody got it.
    #[error(transparent)]
    Payload(#[from] EncodeError),
    /// The event has a meaning in the protocol: `phx_join`, `phx_leave`, `phx_reply`, `phx_close`, `phx_error`,
    /// `phx_kick`, `phx_history`, `phx_presence`, `phx_survey`. A channel may not broadcast `disconnect` either.
    /// Nobody got it.
    #[error("the event {0} is reserved: it may not be broadcast from here")]
    Reserved(&'static str),
    /// The broadcast is too large for the adapter. Nobody got it.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// A worker's inbox is full ([`SendError::Busy`]). Members on other workers got the broadcast. But if a
    /// [history](crate::Endpoint::with_history) keeps the event, nobody got it.
    #[error("not every worker took the broadcast: {0}")]
    Workers(#[source] SendError),
    /// The endpoint has not started, and cannot keep the broadcast until then: it has an adapter, or the queue for such
    /// broadcasts is full. Nobody got it.
    #[error("the endpoint has not started: broadcast after Endpoint::start or Endpoint::attach")]
    NotStarted,
    /// A drain or shutdown has ended the workers, so no client of this node got the broadcast. Other nodes may get it,
    /// unless a [history](crate::Endpoint::with_history) keeps the event.
    #[error("the server is shutting down")]
    ShuttingDown,
    /// The broker did not confirm a broadcast to a topic with history in time. If the broker stored it nevertheless,
    /// all members get it, so a retry can send it twice.
    #[error("the shared log did not confirm the broadcast in time")]
    Unconfirmed,
    /// The adapter did not accept the broadcast. Everybody on this node got it, unless the topic has a
    /// [history](crate::Endpoint::with_history): then nobody did. A logout or a kick may still reach other nodes later.
    #[error("the broadcast did not leave this node: {0}")]
    Adapter(#[from] AdapterError),
    /// A channel has called [`broadcast_confirmed`](crate::Context::broadcast_confirmed) in `join`. Nobody got it.
    #[error("join cannot wait for a broadcast, which must follow its reply: use try_broadcast")]
    Joining,
}

impl From<SendError> for BroadcastError {
    fn from(error: SendError) -> Self {
        if error == SendError::Closed { Self::ShuttingDown } else { Self::Workers(error) }
    }
}

wingbeat_base::debug_as_sentence!(BroadcastError);
