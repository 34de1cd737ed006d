//! The reasons with which the server itself refuses a join or a call. Clients compare their texts, so the texts must
//! not change. `sse/answer.rs` of the channels crate lists the reasons after which a client of server-sent events
//! retries.

use wingbeat_base::warn_throttled;
use wingbeat_channels::{Outcome, Refusal, hooks};
use wingbeat_transport::hooks::{count_limit, note_limit};

use crate::metrics;

/// The reason with which `call_if_loaded` is refused if the room is not loaded. That function turns it into `None`, so
/// the application never sees this text, and no metric counts it.
pub(crate) const NOT_LOADED: &str = "wingbeat: room not loaded";

/// Why the server, and not the room, refuses a join or a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerRefusal {
    TooManyRooms,
    Busy,
    SnapshotTooLarge,
    /// No node serves the room now, or the room that the member has entered is gone. The call has not run.
    Unavailable,
    /// No answer has arrived. The call may have run.
    NoAnswer,
    Crashed,
    /// The room cannot be saved at the moment. A call that gets this refusal has still run.
    NotSaved,
}

impl ServerRefusal {
    /// Whether `outcome` is this refusal. It compares the reason in the reply, because other nodes send only the reply.
    pub(crate) fn is(self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Reply(reply) if hooks::has_reason(reply, self.reason()))
    }

    fn reason(self) -> &'static str {
        match self {
            Self::TooManyRooms => "too many rooms",
            Self::Busy => "room busy",
            Self::SnapshotTooLarge => "snapshot too large",
            Self::Unavailable => "room unavailable",
            Self::NoAnswer => "no answer",
            Self::Crashed => "room crashed",
            Self::NotSaved => "not saved",
        }
    }
}

/// Logs that a request is dropped before its room has begun it. If it is the call of a member, the member joins again.
pub(crate) fn warn_of_dropped_request(topic: &str, cause: &str) {
    warn_throttled!(topic, cause, "a request to a room is dropped; the room or its node may be overloaded");
}

/// The conversion also counts the refusal in the metrics, and logs it if a limit is the cause.
impl From<ServerRefusal> for Refusal {
    fn from(refused: ServerRefusal) -> Self {
        metrics::count("wingbeat_rooms_refusals_total", "reason", refused.reason());
        match refused {
            ServerRefusal::TooManyRooms => note_limit("rooms", None),
            ServerRefusal::Busy => note_limit("waiting_calls", None),
            // Only counted here: the room's owner logs this refusal, with the size of the snapshot.
            ServerRefusal::SnapshotTooLarge => {
                let _ = count_limit("snapshot_size");
            }
            _ => {}
        }
        Self::reason(refused.reason())
    }
}

impl From<ServerRefusal> for Outcome {
    fn from(refused: ServerRefusal) -> Self {
        Refusal::from(refused).into()
    }
}
