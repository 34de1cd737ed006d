//! Reads the refusal of a join or of a renewal. The browser client has the same in `refusal.js`.

use std::time::Duration;

use serde_json::Value;

use crate::error::PushError;
use crate::retry_after;

/// The server's own reasons for refusing a join that say nothing about its tokens. After `revoked`, the server also
/// closes the channel, which counts as a new revocation.
const TEMPORARY_REASONS: &[&str] = &[
    "busy",
    "closed",
    "internal error",
    "join crashed",
    "join timeout",
    "no answer",
    "not ready",
    "not saved",
    "rate_limited",
    "revoked",
    "room busy",
    "room crashed",
    "room unavailable",
    "token_expired",
    "too many channels joined",
    "too many presences",
    "too many rooms",
    "unavailable",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusalKind {
    /// No token gives the right to join.
    NoRight,
    /// The join lacks the right, because its own token is revoked.
    RevokedToken,
    /// The join lacks the right, because the socket's token is revoked for the topic.
    RevokedSocket,
    /// The token of the request is missing, expired or invalid.
    InvalidToken,
    /// The socket may not join a further topic.
    TooManyChannels,
    /// The credentials of a renewal are valid, but not those of the connection's user.
    OtherUser,
    /// No token would help, as far as the client knows.
    Other,
}

impl RefusalKind {
    pub(crate) fn of(error: &PushError) -> Self {
        let response = error.response().and_then(|response| response.parse().ok());
        Self::read(&response.unwrap_or_default())
    }

    fn read(response: &Value) -> Self {
        if response["other_user"] == true {
            return Self::OtherUser;
        }
        let reason = response["reason"].as_str().unwrap_or_default();
        // `right` names the right that is missing, and `stale` the token that the client should replace.
        let stale = response["stale"].as_str().filter(|name| !name.is_empty());
        match (response["right"].as_str(), stale) {
            (Some("join"), None) => Self::NoRight,
            (Some("join"), Some("socket")) => Self::RevokedSocket,
            (Some("join"), Some(_)) => Self::RevokedToken,
            (_, Some(_)) => Self::InvalidToken,
            // This refusal is Phoenix's, and so has no field.
            _ if reason == "too many channels joined" => Self::TooManyChannels,
            _ => Self::Other,
        }
    }
}

/// The least delay before a refused renewal may succeed with the same credentials; `None` if the refusal is not
/// temporary. Only the reason shows that the server's check has failed.
pub(super) fn temporary_delay(error: &PushError) -> Option<Duration> {
    let has_check_failed = matches!(error.reason().as_deref(), Some("reauth timeout" | "reauth crashed"));
    retry_after::of_refusal(error).or(has_check_failed.then_some(Duration::ZERO))
}

/// Whether a join that has failed with `error` may succeed later with the same tokens.
pub(super) fn is_temporary_for_join(error: &PushError) -> bool {
    let has_temporary_reason = error.reason().is_some_and(|reason| TEMPORARY_REASONS.contains(&reason.as_str()));
    has_temporary_reason || error.response().is_none() || retry_after::of_refusal(error).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_has_its_kind_from_its_fields() {
        let cases = include_str!("../../../../js/tests/refusal_kinds.json");
        for (kind, response) in serde_json::from_str::<Vec<(String, Value)>>(cases).unwrap() {
            let found = format!("{:?}", RefusalKind::read(&response));
            assert_eq!(found.to_lowercase(), kind.replace(' ', ""), "{response}");
        }
    }
}
