//! The errors that keep an endpoint from starting. `main` prints the error that it returns with `Debug`, so `Debug`
//! shows the message and its sources.

use crate::cluster::AdapterError;
use crate::config::ConfigError;
use crate::presence::ReplicationOptionsError;
use crate::serializers::{MAX_SERIALIZERS, TooManySerializers};
use crate::token::SecretError;

/// The error returned when an endpoint can't start.
///
/// ```
/// # use wingbeat_channels::*;
/// let endpoint = Endpoint::new(Config::new().with_secret_key_base("too short"));
/// assert!(matches!(endpoint.into_service(), Err(Error::Secret(_))));
/// ```
///
/// Errors caused by clients are never reported here. They affect only that client's connection.
///
/// [`wingbeat_transport::Error`] is a separate type for starting the underlying WebSocket server. It appears here as
/// [`Transport`](Self::Transport).
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An environment variable is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The secret is too short.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// An HTTP API key is too short, or contains characters that aren't allowed in a header. The string says which.
    #[error("invalid key for the HTTP API: {0}")]
    ApiKey(String),
    /// The endpoint's mounts use too many different serializers.
    #[error("the endpoint has more than {0} serializers; share one, by cloning its options, between mounts")]
    TooManySerializers(usize),
    /// The version requirement of a serializer is invalid.
    #[error(transparent)]
    Requirement(#[from] wingbeat_phoenix::RequirementError),
    /// A mount has sessions, but neither checks the origin nor requires a CSRF token.
    #[error("a mount has sessions, CheckOrigin::Any and no check_csrf: any page could act for a logged-in user")]
    UnguardedSession,
    /// The program was built with `panic = "abort"`, so a panic in one channel would terminate the whole server.
    #[error("built with panic = \"abort\": a panic in one channel would end the server, build with panic = \"unwind\"")]
    PanicAbort,
    /// The presence replication options are invalid.
    #[error("cannot replicate presences between nodes: {0}")]
    Replication(#[from] ReplicationOptionsError),
    /// The topic pattern of a history or a room is invalid.
    #[error(transparent)]
    Pattern(#[from] wingbeat_phoenix::PatternError),
    /// A channel intercepts broadcasts on a topic that has history enabled.
    ///
    /// This isn't allowed, because a rejoining client would receive messages that `handle_out` would have changed or
    /// dropped.
    #[error(
        "topics {history} have a history, but the channel of {route} intercepts broadcasts: give it topics of its own"
    )]
    InterceptedHistory {
        /// The pattern of the history.
        history: String,
        /// The pattern of the route.
        route: String,
    },
    /// The endpoint has histories, but its adapter has no shared log for them.
    #[error("topics with history need an adapter with a shared log: other nodes would keep other messages")]
    HistoryOfOneNode,
    /// The endpoint has rooms, but its adapter has no [leases](crate::Adapter::leases).
    #[error("rooms need an adapter with leases: without them each node would load its own room for a topic")]
    RoomsWithoutLeases,
    /// The endpoint [reports who is online](crate::Endpoint::with_online), but its adapter has no
    /// [leases](crate::Adapter::leases).
    #[error("online reports need an adapter with leases: without them the nodes cannot choose the one that reports")]
    OnlineWithoutLeases,
    /// The endpoint [has revocations](crate::Endpoint::with_revocations), but no place to keep them across a restart.
    #[error(
        "a restart would undo all revocations, because they have no store: call Endpoint::with_state_file (feature \
         state-file) or with_adapter, or call with_revocations_in_memory to accept that"
    )]
    RevocationsWithoutStore,
    /// The state file is damaged or can't be read. The string contains its path and explains what to do.
    #[error("cannot load the state file {0}")]
    StateFile(String),
    /// The adapter to other nodes cannot be used.
    #[error("cannot join the other nodes: {0}")]
    Adapter(#[from] AdapterError),
    /// The address is in use, a path cannot be mounted, or a worker cannot start.
    #[error(transparent)]
    Transport(#[from] wingbeat_transport::Error),
}

wingbeat_base::debug_as_sentence!(Error);

impl From<TooManySerializers> for Error {
    fn from(_: TooManySerializers) -> Self {
        Self::TooManySerializers(MAX_SERIALIZERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When `fn main() -> Result<(), Error>` fails, Rust prints the error with `Debug`.
    #[test]
    fn an_error_that_main_returns_is_printed_as_a_sentence_with_its_sources() {
        let disk = std::io::Error::other("no disk");
        for (error, expected) in [
            (Error::from(SecretError::TooShort(5)), "secret key base is 5 bytes long, at least 20 are needed"),
            (ConfigError::NotUnicode { name: "PORT" }.into(), "PORT is not UTF-8"),
            (AdapterError::Engine(Box::new(disk)).into(), "cannot join the other nodes: no disk"),
        ] {
            let main = || -> Result<(), Error> { Err(error) };
            assert_eq!(format!("{:?}", main().unwrap_err()), expected);
        }
    }
}
