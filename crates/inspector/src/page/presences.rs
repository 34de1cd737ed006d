//! Tracks the presences of a topic from the events that the server sends to clients: `presence_state` and
//! `presence_diff`. Each client in the topic gets the same events, so a repeated event must change nothing.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The number of keys that are stored for one topic. Others are ignored.
const MAX_KEYS: usize = 10_000;

/// The presences of one topic: metas by key.
#[derive(Debug, Default)]
pub(super) struct TopicPresences(BTreeMap<String, Vec<Value>>);

impl TopicPresences {
    /// Processes an event. Ignores other events, and parts of the payload with an unexpected type.
    pub(super) fn handle_event(&mut self, event: &str, payload: &Value) {
        match event {
            "presence_state" => {
                self.0.clear();
                self.join(payload);
            }
            "presence_diff" => {
                self.join(&payload["joins"]);
                self.leave(&payload["leaves"]);
            }
            _ => {}
        }
    }

    fn join(&mut self, joins: &Value) {
        for (key, presence) in joins.as_object().into_iter().flatten() {
            if self.0.len() >= MAX_KEYS && !self.0.contains_key(key) {
                return;
            }
            let metas = self.0.entry(key.clone()).or_default();
            for meta in presence["metas"].as_array().into_iter().flatten() {
                // Replace the meta if it is already known: the server sends the same event to each client in the topic.
                metas.retain(|known| known["phx_ref"] != meta["phx_ref"]);
                metas.push(meta.clone());
            }
        }
    }

    fn leave(&mut self, leaves: &Value) {
        for (key, presence) in leaves.as_object().into_iter().flatten() {
            let Some(metas) = self.0.get_mut(key) else { continue };
            let left = presence["metas"].as_array().into_iter().flatten();
            let left: Vec<_> = left.map(|meta| &meta["phx_ref"]).collect();
            metas.retain(|meta| !left.contains(&&meta["phx_ref"]));
            if metas.is_empty() {
                self.0.remove(key);
            }
        }
    }

    /// The metas are JSON in a string, because a browser would round their large integers.
    pub(super) fn to_json(&self) -> Vec<Value> {
        self.0.iter().map(|(key, metas)| json!({ "key": key, "metas": json!(metas).to_string() })).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_there() {
        let mut presences = TopicPresences::default();
        let meta = |phx_ref: &str| json!({ "metas": [{ "phx_ref": phx_ref }] });
        presences.handle_event("presence_state", &json!({ "ada": meta("1"), "bob": meta("2") }));
        let diff = json!({ "joins": { "ada": meta("3") }, "leaves": { "ada": meta("1"), "bob": meta("2") } });
        presences.handle_event("presence_diff", &diff);
        presences.handle_event("presence_diff", &diff);
        presences.handle_event("presence_diff", &json!(7));
        assert_eq!(presences.to_json(), [json!({ "key": "ada", "metas": r#"[{"phx_ref":"3"}]"# })]);
    }
}
