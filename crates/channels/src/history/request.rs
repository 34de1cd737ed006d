//! The history that a client requests when it joins, and the decision which messages it gets. The names in the JSON of
//! both are part of the protocol (`docs/protocol.md`). This file does no IO.
//!
//! A *position* names a message in the log. A client sends the position of the last message that it has got. If the
//! history cannot continue from there, the client is told of a *gap*.

use serde::Deserialize;
use serde_json::value::RawValue;
use wingbeat_phoenix::hooks::from_json;
use wingbeat_phoenix::{PayloadRef, events};

use super::marks::{Marks, PositionCheck};
use super::memory::{HistoryMemory, KeptRecord};
use crate::delivery::{Author, Position};

/// The value of `phx_history` in the payload of a join.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HistoryRequest {
    heard: ClientPosition,
    /// The sender id that the server assigned to the client when it joined first.
    pub(crate) author: Option<Author>,
    /// How many of the last messages the client wants if it is new or there is a gap.
    last: usize,
}

/// Which messages of the topic the client has got already.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ClientPosition {
    /// The client has got no messages, because it was not in the topic before.
    #[default]
    Nothing,
    Upto(Position),
    /// The client was in the topic before, but has no usable position: it is malformed, or the history lacks messages.
    Unknown,
}

#[derive(Deserialize)]
struct JoinPayload<'a> {
    #[serde(borrow)]
    phx_history: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct RequestPayload {
    at: Option<String>,
    #[serde(rename = "self")]
    author: Option<String>,
    last: Option<usize>,
}

impl HistoryRequest {
    /// Reads the payload of a join. `None` if the client does not ask for history.
    ///
    /// # Errors
    /// The request is malformed. The text says why, for the client.
    pub(crate) fn read(join: PayloadRef<'_>) -> Result<Option<Self>, String> {
        let PayloadRef::Json(json) = join else { return Ok(None) };
        if !json.get().contains(events::HISTORY) {
            return Ok(None);
        }
        let Ok(JoinPayload { phx_history: Some(json) }) = from_json::<JoinPayload<'_>>(json.get()) else {
            return Ok(None);
        };
        let RequestPayload { at, author, last } = from_json(json.get()).map_err(|error| {
            format!(r#"phx_history: expected an object with at, self and last, such as {{"last":20}}: {error}"#)
        })?;
        let heard = match at.as_deref().map(str::parse) {
            None => ClientPosition::Nothing,
            Some(Ok(position)) => ClientPosition::Upto(position),
            Some(Err(_)) => ClientPosition::Unknown,
        };
        let author = author.and_then(|author| author.parse().ok());
        Ok(Some(Self { heard, author, last: last.unwrap_or_default() }))
    }

    /// Decides which messages of `topic` the client gets from a worker that has delivered everything up to `delivered`.
    /// `hears` says whether the client may get a message at all.
    pub(crate) fn answer(
        &self,
        memory: &HistoryMemory,
        marks: &Marks,
        topic: &str,
        delivered: Position,
        hears: impl Fn(&KeptRecord) -> bool,
    ) -> Recovery {
        // Counts the missed messages after a position. The count is 0 for a client that is ahead of this worker: the
        // worker will skip the messages that the client has already.
        let count = |after: Position| {
            Some(memory.between(topic, after.place, delivered.place)?.filter(|record| hears(record)).count())
        };
        // The client recovers if its position may belong to this log, and if no later message of the topic has bypassed
        // the log or been dropped.
        if let ClientPosition::Upto(after) = self.heard
            && marks.check(after) != PositionCheck::Unknown
            && after.place >= memory.bypassed.of(topic)
            && let Some(missed) = count(after)
        {
            return Recovery { state: RecoveryState::Recovered, after, missed };
        }
        // Otherwise it gets only the last few messages, as many as it has asked for.
        let after = memory.before_last(topic, self.last, delivered.place).unwrap_or(delivered);
        Recovery { state: self.state_without_recovery(), after, missed: count(after).unwrap_or_default() }
    }

    /// A copy of the request that is answered with a gap, unless the client is new. For a client that may have missed
    /// messages which no history has.
    pub(super) fn with_gap(&self) -> Self {
        let heard = match self.heard {
            ClientPosition::Nothing => ClientPosition::Nothing,
            ClientPosition::Upto(_) | ClientPosition::Unknown => ClientPosition::Unknown,
        };
        Self { heard, ..*self }
    }

    /// Whether the client was not in the topic before.
    pub(crate) fn is_new(&self) -> bool {
        self.heard == ClientPosition::Nothing
    }

    fn state_without_recovery(&self) -> RecoveryState {
        if self.is_new() { RecoveryState::New } else { RecoveryState::Gap }
    }
}

/// The answer to a history request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Recovery {
    pub(crate) state: RecoveryState,
    /// The client gets all messages after this position.
    pub(crate) after: Position,
    /// How many messages after the position `after` the client has missed so far.
    pub(crate) missed: usize,
}

/// Whether the client can get all messages that it missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryState {
    /// The client was not in the topic before.
    New,
    /// The client gets all messages that it missed.
    Recovered,
    /// Some messages that the client missed are no longer kept.
    Gap,
}

/// The payload that tells a client that it has missed messages, and that delivery continues after `at`.
pub(crate) fn gap(at: Position) -> serde_json::Value {
    serde_json::json!({ "state": RecoveryState::Gap.name(), "at": at.to_string() })
}

/// The answer for a topic without a history. The client sends `"at": "none"` back with its next join. That is no valid
/// position, so the client then gets a gap, also from a node that has the history.
pub(crate) fn not_kept(request: &HistoryRequest) -> serde_json::Value {
    serde_json::json!({ "state": request.state_without_recovery().name(), "missed": 0, "at": "none", "kept": false })
}

impl RecoveryState {
    /// The value of the JSON field `state` in the answer that the client gets.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Recovered => "recovered",
            Self::Gap => "gap",
        }
    }
}
