//! The events of the channel. They need only serde, so a server can share them: move them to a crate of their own, and
//! write `type In = ChatEvent` in the server's channel.

use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub enum ChatEvent {
    Shout(Shout),
}

/// A text for everybody in the topic.
#[derive(Deserialize, Serialize)]
pub struct Shout {
    pub text: String,
}
