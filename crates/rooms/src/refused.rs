//! The reasons with which the server itself refuses a join or a call. Clients compare their texts, so these must stay.
//! `sse/answer.rs` of the channels crate lists those after which a client of server-sent events tries again.

use wingbeat_channels::{Outcome, Refusal, hooks};
use wingbeat_transport::{count_limit, note_limit};

use crate::metrics;

/// The reason in the answer to a call that must not load its room. It stays between the nodes, and is not counted.
pub(crate) const NOT_LOADED: &str = "wingbeat: room not loaded";

/// Why the room has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    TooManyRooms,
    Busy,
    SnapshotTooLarge,
    /// No node serves the room now, or the room that the member has entered is gone. The call has not run.
    Unavailable,
    /// The call may have run.
    NoAnswer,
    Crashed,
    /// Saves fail. A call has run all the same.
    NotSaved,
}

impl Refused {
    /// Whether `outcome` is this refusal. Other nodes send nothing but its reply.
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

/// Counts the refusal, too, and logs it if it is due to a limit.
impl From<Refused> for Refusal {
    fn from(refused: Refused) -> Self {
        metrics::count("wingbeat_rooms_refusals_total", "reason", refused.reason());
        match refused {
            Refused::TooManyRooms => note_limit("rooms", None),
            Refused::Busy => note_limit("waiting_calls", None),
            // The owner logs it, with the size.
            Refused::SnapshotTooLarge => _ = count_limit("snapshot_size"),
            _ => {}
        }
        Self::reason(refused.reason())
    }
}

impl From<Refused> for Outcome {
    fn from(refused: Refused) -> Self {
        Refusal::from(refused).into()
    }
}
