//! A member: one channel that has entered a room.

use wingbeat_channels::Payload;

/// A client that has joined a room. Each tab is a separate member, and a client that rejoins is a new member.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_rooms::*;
/// # fn example(member: &Member, cx: &mut RoomContext<impl Room>) -> Result<(), Box<dyn std::error::Error>> {
/// #[derive(serde::Deserialize)]
/// struct Player {
///     name: String,
/// }
///
/// // In `Room::handle_join`:
/// let Player { name } = member.meta().parse()?;
/// cx.broadcast("entered", json!({ "id": member.id(), "name": name }));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Member {
    pub(crate) id: u64,
    pub(crate) socket_id: Option<Box<str>>,
    pub(crate) meta: Payload,
}

impl Member {
    /// Returns an ID that is unique among the members on all nodes. It is less than 2^53, so JavaScript can represent
    /// it exactly.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the ID of the client's socket, which comes from [`Socket::id`](wingbeat_channels::Socket::id).
    pub fn socket_id(&self) -> Option<&str> {
        self.socket_id.as_deref()
    }

    /// Returns the value that you passed to [`Access::new`](crate::Access::new) or [`enter`](crate::enter), such as a
    /// name and a role. Read it with [`Payload::parse`].
    pub fn meta(&self) -> &Payload {
        &self.meta
    }

    /// The span that adds the member's socket id to log lines.
    pub(crate) fn span(&self) -> tracing::Span {
        wingbeat_channels::hooks::user_span(self.socket_id())
    }
}
