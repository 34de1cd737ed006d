//! The position in a history that a channel sends to the server (`docs/protocol.md`).

use serde::Serialize;
use serde_json::value::RawValue;
use wingbeat_phoenix::Payload;

use crate::history::HistoryOptions;

/// A channel's position in the history of its topic. Its serialized form is the field `phx_history` of a join's
/// payload.
#[derive(Debug, Serialize)]
pub(super) struct HistoryCursor {
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<u32>,
    /// The newest known position.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    /// The id that the server has given to this client. The client sends it back in each rejoin, so that the server can
    /// leave out the client's own messages from the missed ones.
    #[serde(rename = "self", skip_serializing_if = "Option::is_none")]
    pub(super) client: Option<Box<str>>,
    /// Whether the server has sent the position at which the current join starts. Until then, the session ignores the
    /// positions of messages.
    #[serde(skip)]
    pub(super) is_confirmed: bool,
    /// Whether the application has requested the history.
    #[serde(skip)]
    is_explicit: bool,
    #[serde(skip)]
    pub(super) accepted_joins: u64,
}

impl HistoryCursor {
    pub(super) fn new(options: HistoryOptions) -> Self {
        let HistoryOptions { last, since } = options;
        Self { last, at: since, client: None, is_confirmed: false, is_explicit: true, accepted_joins: 0 }
    }

    /// The cursor of a channel without options. It stays out of the join's payload until the server has sent a position,
    /// so topics without history and Phoenix servers never see it.
    pub(super) fn implicit() -> Self {
        Self { is_explicit: false, ..Self::new(HistoryOptions::default()) }
    }

    pub(super) fn is_explicit(&self) -> bool {
        self.is_explicit
    }

    /// Whether joins carry the cursor.
    pub(super) fn is_sent(&self) -> bool {
        self.is_explicit || self.at.is_some()
    }

    /// Whether the channel was joined before, although the server takes it for new. This happens if the earlier join
    /// gave it no position, or if its payload cannot carry one.
    pub(super) fn has_rejoined_as_new(&self) -> bool {
        !self.is_explicit && self.accepted_joins > 1
    }

    /// Starts a join: adds the history request to its payload. A payload that is not a JSON object stays unchanged, and
    /// the channel gets no history.
    pub(super) fn begin(&mut self, payload: Payload) -> Payload {
        self.is_confirmed = false;
        if !self.is_sent() {
            return payload;
        }
        let Some(members) = payload.as_json().and_then(|json| json.strip_prefix('{')) else { return payload };
        let comma = if members.trim_start().starts_with('}') { "" } else { "," };
        let Ok(cursor) = serde_json::to_string(self) else { return payload };
        match RawValue::from_string(format!(r#"{{"phx_history":{cursor}{comma}{members}"#)) {
            Ok(json) => Payload::Json(json),
            Err(_) => payload,
        }
    }

    /// Sets the newest known position. Reuses the string's memory, because this runs for every message.
    pub(super) fn move_to(&mut self, position: &str) {
        let at = self.at.get_or_insert_default();
        at.clear();
        at.push_str(position);
    }
}
