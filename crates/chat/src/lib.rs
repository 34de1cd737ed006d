//! A chat application with login, multiple topics, presence and recovery of missed messages.
//!
//! Both `wingbeat-chat` and `wingbeat demo` run it: they create the [`endpoint`], add optional components such as a
//! broker, and start it. A [`Server`] starts the endpoint and shuts it down on a signal.

mod api;
mod channel;
mod character;
#[doc(hidden)]
pub mod hooks;
mod login;
mod page;
mod server;
mod session;
mod typing;

use std::time::Duration;

use wingbeat::prelude::*;
use wingbeat::{History, LongPollOptions};

use character::CharacterSocket;
pub use server::Server;

/// How long a presence stays after its connection has ended. If the client returns within this time, for example after
/// a reload of the page, the other members do not see it leave.
const LINGER: Duration = Duration::from_secs(5);

/// The history of each topic, for clients that return: messages of one day, and at most as many as the page shows.
const HISTORY: History = History::new().with_max_messages(500).with_max_age(Duration::from_secs(24 * 60 * 60));

/// How long a logout is remembered at least: the lifetime of a token. If the server drops a logout later for lack of
/// space, it ends all sessions that are older.
const REVOKE_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns the endpoint of the chat: its socket at `/socket`, with presence and a history for each topic.
#[must_use]
pub fn endpoint(config: Config) -> Endpoint {
    let options = MountOptions::new().with_longpoll(LongPollOptions::new());
    Endpoint::new(config)
        .socket_with::<CharacterSocket>("/socket", options)
        .with_presence("chat:*", PresenceOptions::new().with_linger(LINGER))
        .with_history("chat:*", HISTORY)
        .with_revocations(REVOKE_FOR)
        // Without a broker, a restart forgets all logouts. A state file would keep them, but it needs SQLite.
        .with_revocations_in_memory()
}
