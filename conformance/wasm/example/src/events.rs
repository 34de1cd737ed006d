//! The events of the room. They need only serde, so a server can share them: move them to a crate of their own, and
//! write `type In = RoomEvent` in the server's channel.

use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub enum RoomEvent {
    Shout(Shout),
}

/// A text for everybody in the room.
#[derive(Deserialize, Serialize)]
pub struct Shout {
    pub text: String,
}
