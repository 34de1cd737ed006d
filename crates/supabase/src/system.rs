//! The `system` messages, with which Realtime tells a client about the state of its channel.

use serde::Serialize;

/// The event name of the `system` messages.
pub(crate) const SYSTEM: &str = "system";

/// The `status` of a `system` message after which the channel ends. In version 2 of the protocol, all other errors have
/// this status, too.
pub(crate) const ERROR: &str = "error";

/// The status in protocol 1 of an error after which the channel continues. It cannot be [`ERROR`]: after that status,
/// the Python client (PyPI `realtime` 2.34) joins again, and takes the `phx_close` of its old join for the end of the
/// channel.
pub(crate) const WARNING: &str = "warning";

/// The payload of a `system` message.
#[derive(Debug, Serialize)]
pub(crate) struct SystemMessage<'a> {
    /// The feature that the message concerns: `system`, `broadcast` or `postgres_changes`.
    pub(crate) extension: &'static str,
    pub(crate) status: &'static str,
    pub(crate) message: &'a str,
    /// The name of the channel.
    pub(crate) channel: &'a str,
}

/// The answer to a join that requests `postgres_changes`.
pub(crate) const NO_POSTGRES_CHANGES: &str =
    "postgres_changes is not supported: this server has no database. Broadcast and presence work on this channel";

/// The error text for a client that joins with `replication_ready`, and so waits for broadcasts from a database.
pub(crate) const NO_REPLICATION: &str =
    "replication_ready is not supported: this server has no database. Broadcasts of clients work on this channel";

/// The answer to `persist` and `broadcast.replay` on a channel whose broadcasts the server does not keep.
pub(crate) const NOT_KEPT: &str = "This server does not keep the broadcasts of this channel, see Supabase::with_replay";
