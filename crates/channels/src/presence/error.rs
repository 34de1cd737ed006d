//! The errors of tracking a presence.

use wingbeat_phoenix::{PayloadError, Topic};
use wingbeat_transport::hooks::{ServerMemory, note_limit};

use crate::refusal::Refusal;

/// The error returned when a presence can't be tracked or updated. The list is unchanged, and clients receive no diff.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum TrackError {
    /// This channel already tracks the key. Use `update` to change its meta.
    #[error("{key:?} is tracked in \"{topic}\" already, by this very channel")]
    AlreadyTracked {
        /// The topic.
        topic: Topic,
        /// The key.
        key: String,
    },
    /// The key is not tracked by this channel, so it cannot be updated. Phoenix calls this error `nopresence`.
    #[error("{key:?} is not tracked in \"{topic}\" by this channel")]
    NotTracked {
        /// The topic.
        topic: Topic,
        /// The key.
        key: String,
    },
    /// The meta is not a JSON object.
    #[error("a meta is a JSON object, this is {0}")]
    NotAnObject(String),
    /// The meta cannot be serialized.
    #[error("the meta cannot be serialized: {0}")]
    Payload(#[from] PayloadError),
    /// The meta is longer than [the limit](super::PresenceOptions::with_max_bytes).
    #[error("a meta of {bytes} bytes is too long, at most {max} are allowed")]
    MetaTooLong {
        /// The length of the meta in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// The key is longer than [the limit](super::PresenceOptions::with_max_bytes).
    #[error("a key of {bytes} bytes is too long, at most {max} are allowed")]
    KeyTooLong {
        /// The length of the key in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// The channel has reached its [limit on tracked keys](super::PresenceOptions::with_max_keys_per_channel).
    #[error("a channel may track {0} keys, and does already")]
    TooManyKeys(usize),
    /// The topic has reached its [limit on presences](super::PresenceOptions::with_max_metas_per_topic).
    #[error("a topic may have {0} presences, and this one has them already")]
    TooManyMetas(usize),
    /// The key has reached its [limit on presences in this topic](super::PresenceOptions::with_max_metas_per_key).
    #[error("a key may have {0} presences in a topic, and this one has them already")]
    TooManyMetasOfKey(usize),
    /// The server doesn't have enough memory for another presence or a longer meta. Try again later.
    #[error("the server has no memory for the presence")]
    NoMemory,
    /// A drain or shutdown has stopped the workers, so no client would see the presence.
    #[error("the server is shutting down")]
    ShuttingDown,
}

wingbeat_base::debug_as_sentence!(TrackError);

/// If the topic or the key has reached its limit of presences, the client gets the reason `too many presences`. If the
/// server has no memory, the client gets a time to retry. All other errors are [internal](Refusal::internal).
impl From<TrackError> for Refusal {
    fn from(error: TrackError) -> Self {
        match error {
            TrackError::TooManyMetas(_) | TrackError::TooManyMetasOfKey(_) => Self::reason("too many presences"),
            TrackError::NoMemory => {
                note_limit("memory", None);
                Self::unavailable("unavailable").with_retry_after(ServerMemory::RETRY_AFTER)
            }
            error => Self::internal(error),
        }
    }
}
