//! The log target that tells a user's *story*: each connect, join, renewal, refusal, leave and close.
//!
//! An operator enables only this target, and searches for one `socket_id`. So a line belongs to no span, has the id as
//! a field of its own, and is never throttled. It contains no token, no payload, and no close reason of a client.
//!
//! `socket/story.rs` has the lines about an accepted client.
//!
//! `tracing` evaluates the fields of a line only if the line is enabled. Callers that must prepare something ask
//! [`is_enabled`] first.

use tracing::Level;

use super::{PeerIp, logged_id};

pub(crate) const TARGET: &str = "wingbeat_channels::users";

/// The reason of a refusal that has none, or none that the log may show.
pub(crate) const REFUSED: &str = "refused";

#[inline]
pub(crate) fn is_enabled() -> bool {
    tracing::enabled!(target: TARGET, Level::DEBUG)
}

/// `socket_id` must come from credentials that are known to be authentic.
pub(crate) fn refused_connection(socket_id: Option<&str>, reason: Option<&str>, transport: &str, peer: PeerIp) {
    tracing::debug!(
        target: TARGET,
        parent: None,
        socket_id = socket_id.map(logged_id),
        reason = reason.unwrap_or(REFUSED),
        transport,
        peer = peer.field(),
        "refused a connection"
    );
}
