//! A member: one channel that has entered a room.

use wingbeat_channels::Payload;

/// One channel in a room. A client that joins again is a new member.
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
    /// A number that no other member has, on any node. It is below 2^53, so JavaScript reads it exactly.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The id of the client's socket, as [`Socket::id`](wingbeat_channels::Socket::id) has returned it.
    pub fn socket_id(&self) -> Option<&str> {
        self.socket_id.as_deref()
    }

    /// The value that the application has passed to [`Access::new`](crate::Access::new) or [`enter`](crate::enter),
    /// such as a name and a role. Read it with [`Payload::parse`].
    pub fn meta(&self) -> &Payload {
        &self.meta
    }

    /// The span that adds the member's socket id to log lines.
    pub(crate) fn span(&self) -> tracing::Span {
        wingbeat_channels::hooks::user_span(self.socket_id())
    }
}
