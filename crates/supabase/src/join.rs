//! The payload of a join. Parsing is lenient: clients in several languages and versions write the same request in
//! different ways. Fields that cannot be understood count as missing. Only `private` is strict: an unclear value
//! refuses the join.

use serde_json::{Map, Value};
use wingbeat_phoenix::events;

use crate::flag::{flag, privacy};

/// The payload of a join. It holds a token, so it implements `Debug` only in tests.
#[derive(Clone, Default, PartialEq)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct RealtimeJoin {
    /// Whether the server replies to the client's broadcasts.
    pub(crate) acks: bool,
    /// Whether the client receives its own broadcasts.
    pub(crate) receives_own: bool,
    /// The unparsed request for older broadcasts, if there is one.
    pub(crate) replay: Option<Map<String, Value>>,
    /// Whether the client requests missed messages in Wingbeat's way, with `phx_history`.
    pub(crate) recovers: bool,
    /// Whether the client asks, with `replication_ready`, to be told as soon as it can receive broadcasts from the
    /// database.
    pub(crate) awaits_replication: bool,
    /// Whether the client wants presence events. True if the client does not say, because clients from before 2025
    /// always expect them.
    pub(crate) presence: bool,
    /// The client's presence key; `None` if the server must generate one.
    pub(crate) presence_key: Option<String>,
    /// Whether the channel is private. `None` if the value is neither true nor false: the server refuses such a join.
    pub(crate) is_private: Option<bool>,
    pub(crate) postgres_changes: Vec<Map<String, Value>>,
    /// Whether the join must fail if it cannot subscribe to `postgres_changes`.
    pub(crate) waits_for_changes: bool,
    pub(crate) access_token: Option<String>,
}

impl RealtimeJoin {
    /// The defaults for a join without a payload.
    fn silent() -> Self {
        Self { presence: true, is_private: Some(false), ..Self::default() }
    }

    pub(crate) fn read(payload: Value) -> Self {
        let Value::Object(mut payload) = payload else { return Self::silent() };
        let mut token = |name| match payload.remove(name) {
            Some(Value::String(token)) => Some(token),
            _ => None,
        };
        // Publishable keys (`sb_..`) identify no user, so `user_token` is then ignored, too. Otherwise `user_token`,
        // the older name, has priority, as on Realtime.
        let access_token = match (token("access_token"), token("user_token")) {
            (Some(key), _) if key.starts_with("sb_") => None,
            (access_token, user_token) => user_token.or(access_token),
        };
        let recovers = payload.get(events::HISTORY).is_some_and(Value::is_object);
        let config = payload.remove("config").unwrap_or_default();
        let broadcast = &config["broadcast"];
        let presence = &config["presence"];
        Self {
            acks: flag(&broadcast["ack"]) == Some(true),
            receives_own: flag(&broadcast["self"]) == Some(true),
            replay: broadcast["replay"].as_object().cloned(),
            recovers,
            awaits_replication: flag(&broadcast["replication_ready"]) == Some(true),
            presence: flag(&presence["enabled"]) != Some(false),
            presence_key: key(&presence["key"]),
            is_private: privacy(&config["private"]),
            postgres_changes: changes(&config["postgres_changes"]),
            waits_for_changes: flag(&config["postgres_changes_options"]["wait"]) == Some(true),
            access_token,
        }
    }
}

/// Whether a join is for a private channel. An unclear value counts as private, so that nobody joins a public channel
/// by mistake.
pub(crate) fn is_private(join: &Value) -> bool {
    privacy(&join["config"]["private"]) != Some(false)
}

fn key(value: &Value) -> Option<String> {
    match value {
        Value::String(key) if !key.is_empty() => Some(key.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

fn changes(value: &Value) -> Vec<Map<String, Value>> {
    value.as_array().into_iter().flatten().filter_map(Value::as_object).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn joins_are_read_leniently() {
        let nothing = RealtimeJoin::silent();
        for (payload, expected) in [
            (json!(null), nothing.clone()),
            (json!([]), nothing.clone()),
            (json!({ "config": null }), nothing.clone()),
            (
                json!({ "config": { "broadcast": [], "presence": "x", "postgres_changes": { "a": 1 } } }),
                nothing.clone(),
            ),
            (
                json!({ "config": { "broadcast": { "ack": "True", "self": true }, "presence": { "key": 7, "enabled": "false" }, "private": "TRUE" } }),
                RealtimeJoin {
                    acks: true,
                    receives_own: true,
                    presence: false,
                    presence_key: Some("7".into()),
                    is_private: Some(true),
                    ..RealtimeJoin::default()
                },
            ),
            (
                json!({ "config": { "presence": { "key": "" }, "private": 1 }, "access_token": "t" }),
                RealtimeJoin { access_token: Some("t".into()), is_private: Some(true), ..nothing.clone() },
            ),
            (
                json!({ "access_token": null, "user_token": "u" }),
                RealtimeJoin { access_token: Some("u".into()), ..nothing.clone() },
            ),
            (
                json!({ "access_token": "t", "user_token": "u" }),
                RealtimeJoin { access_token: Some("u".into()), ..nothing.clone() },
            ),
            (json!({ "access_token": "sb_publishable_1", "user_token": "u" }), nothing.clone()),
            (
                json!({ "config": { "broadcast": { "replication_ready": "true" } } }),
                RealtimeJoin { awaits_replication: true, ..nothing.clone() },
            ),
            (json!({ "config": { "private": "yes" } }), RealtimeJoin { is_private: None, ..nothing.clone() }),
            (json!({ "phx_history": {} }), RealtimeJoin { recovers: true, ..nothing.clone() }),
            (
                json!({ "config": { "broadcast": { "replay": { "since": 1 } }, "postgres_changes": [null, { "event": "*" }], "postgres_changes_options": { "wait": true } }, "user_token": "u" }),
                RealtimeJoin {
                    replay: Some(Map::from_iter([("since".to_owned(), json!(1))])),
                    waits_for_changes: true,
                    postgres_changes: vec![Map::from_iter([("event".to_owned(), json!("*"))])],
                    access_token: Some("u".into()),
                    ..nothing
                },
            ),
        ] {
            assert_eq!(RealtimeJoin::read(payload.clone()), expected, "{payload}");
        }
    }
}
