//! The interface through which a channel passes on its client's pushes before they are due. The channels of rooms use
//! it for a room on another node, so that a push does not wait for the round trip of the one before.
//!
//! A push is *due* when the channel has handled all earlier items of its mailbox, the queue of a busy channel.

use wingbeat_phoenix::{Name, PayloadRef};

use super::outcome::Outcome;
use crate::pubsub::BoxFuture;

/// The outcome of a push that was forwarded. It is first polled when the push is due, in place of `handle_in`. Dropping
/// it before that must have the effect of [`PushForwarder::withdraw`].
pub type ForwardedOutcome = BoxFuture<'static, Outcome>;

/// Handles the pushes that wait in a channel's mailbox, in place of the channel's `handle_in`. The worker offers a push
/// only if all earlier items of the mailbox were forwarded, and the client still has access to the topic.
///
/// The channel's own expiry is not checked, so a channel with a forwarder must not set one.
pub trait PushForwarder: Send + Sync {
    /// Whether a message of this size may be forwarded now. If not, the worker asks again later.
    fn has_space_for(&self, bytes: usize) -> bool;

    /// Forwards a push. After `None` or a panic, the push waits for `handle_in`, and all later pushes wait behind it.
    fn forward(&self, event: &Name<'_>, payload: PayloadRef<'_>) -> Option<ForwardedOutcome>;

    /// Keeps the forwarded pushes that have not begun from running, because the channel ends.
    fn withdraw(&self);
}
