//! Why a channel ends, and which event its client gets. After `phx_close`, the client does not rejoin. After
//! `phx_error`, it joins again.

use std::borrow::Cow;
use std::fmt;

/// The reason why a channel closes.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # fn example(reason: Reason, cx: &mut Context<impl Channel>) -> Outcome {
/// // In `terminate`:
/// if matches!(reason, Reason::Left) {
///     cx.broadcast_from("left", json!({ "user": cx.socket_id() }));
/// }
///
/// // In `handle_in`, to end the channel so that the client does not join again:
/// Outcome::stop(Reason::Normal)
/// # }
/// ```
///
/// [`Channel::terminate`](crate::Channel::terminate) receives a reason, and you pass one to
/// [`Outcome::stop`](crate::Outcome::stop).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// The client left.
    Left,
    /// The connection ended.
    Closed,
    /// The client joined the same topic again.
    Duplicate,
    /// The server is draining, and closed the connection with 1012.
    Draining,
    /// The channel stopped itself. The client receives `phx_close` and doesn't rejoin.
    Normal,
    /// The channel stopped itself, as with Elixir's `:shutdown`.
    Shutdown,
    /// The channel stopped itself, as with Elixir's `{:shutdown, reason}`. The client receives `phx_close`.
    ShutdownFor(Cow<'static, str>),
    /// A long-polling client stopped sending requests.
    Inactive,
    /// The server removed the client from the topic ([`EndpointHandle::kick`](crate::EndpointHandle::kick)). The client
    /// does not rejoin automatically.
    Kicked,
    /// The standalone server revoked the client's token for the topic. The client may rejoin with a newer one.
    #[doc(hidden)]
    Revoked,
    /// The client's credentials expired.
    ///
    /// If only [the channel expired](crate::Context::expire_at), the client receives `phx_error` and rejoins with new
    /// credentials. If [the socket expired](crate::Socket::expires_at), the server closes the connection instead.
    Expired,
    /// The channel failed.
    ///
    /// This happens if a callback panics, an overloaded worker can't accept a [push](crate::Context::push), too many
    /// [info messages](crate::ChannelHandle::info) are queued, or the client sends an event that the channel doesn't
    /// recognize.
    Crashed,
    /// The channel stopped itself for the given reason. The client receives `phx_error` and rejoins.
    Other(Cow<'static, str>),
}

impl Reason {
    /// The reason with which a member of a room ends if its client must join again.
    pub(crate) const ROOM_ENDED: &'static Self = &Self::Other(Cow::Borrowed("room ended"));

    /// Whether the client gets `phx_close` rather than `phx_error`.
    pub(crate) fn is_graceful(&self) -> bool {
        match self {
            Self::Left
            | Self::Closed
            | Self::Duplicate
            | Self::Draining
            | Self::Normal
            | Self::Shutdown
            | Self::ShutdownFor(_)
            | Self::Inactive
            | Self::Kicked
            | Self::Revoked => true,
            Self::Expired | Self::Crashed | Self::Other(_) => false,
        }
    }

    /// Whether the client has lost its right to be in the topic.
    pub(crate) fn is_dismissal(&self) -> bool {
        self.is_kick() || *self == Self::Expired
    }

    /// Whether the client was removed from one topic, on request or by a revocation.
    pub(crate) fn is_kick(&self) -> bool {
        matches!(self, Self::Kicked | Self::Revoked)
    }

    /// The reason in a `phx_error`. Phoenix always sends `channel_crash`.
    pub(crate) fn error(&self) -> &'static str {
        match self {
            Self::Expired => "token_expired",
            _ if self == Self::ROOM_ENDED => "room unavailable",
            _ => "channel_crash",
        }
    }
}

/// The reason as text. If a kick interrupts a join, the client gets this text as the reason of the refusal.
impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Left => "left",
            Self::Closed => "closed",
            Self::Duplicate => "duplicate join",
            Self::Draining => "draining",
            Self::Normal => "normal",
            Self::Shutdown => "shutdown",
            Self::Inactive => "inactive",
            Self::Kicked => "kicked",
            Self::Revoked => "revoked",
            Self::Expired => "expired",
            Self::Crashed => "crashed",
            Self::ShutdownFor(reason) | Self::Other(reason) => reason,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_a15_a20_reasons() {
        for (reason, is_graceful, text) in [
            (Reason::Left, true, "left"),
            (Reason::Closed, true, "closed"),
            (Reason::Duplicate, true, "duplicate join"),
            (Reason::Draining, true, "draining"),
            (Reason::Normal, true, "normal"),
            (Reason::Shutdown, true, "shutdown"),
            (Reason::ShutdownFor("tea".into()), true, "tea"),
            (Reason::Inactive, true, "inactive"),
            (Reason::Kicked, true, "kicked"),
            (Reason::Revoked, true, "revoked"),
            (Reason::Expired, false, "expired"),
            (Reason::Crashed, false, "crashed"),
            (Reason::Other("weird".into()), false, "weird"),
        ] {
            assert_eq!((reason.is_graceful(), reason.to_string().as_str()), (is_graceful, text));
        }
    }
}
