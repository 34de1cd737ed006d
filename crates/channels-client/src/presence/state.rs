//! Computes who is present from the server's events: the complete state after each join, then diffs
//! (`docs/protocol.md`, "Presence"). A diff can arrive before the state of its join. Then it must wait, because
//! the state replaces the whole list. This file does no IO.
//!
//! A key, such as a user's id, has one meta for each of its tabs or devices.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// How many diffs may wait for the state of their join. Beyond this the oldest is dropped, because the state very
/// likely includes it.
const MAX_EARLY: usize = 1000;

/// The presence list, indexed by key. A key is usually a user ID.
pub type Presences = BTreeMap<String, Arc<Entry>>;

/// The presences under one key, such as one user's tabs and devices.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// One meta for each tab or device, the oldest first.
    pub metas: Vec<Meta>,
    /// Other fields that the server adds to the key.
    #[serde(flatten)]
    pub more: Map<String, Value>,
}

/// The data of one tab or device.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Meta {
    /// Identifies this meta. The value changes with each update of the meta.
    pub phx_ref: String,
    /// The fields that the server tracks.
    #[serde(flatten)]
    pub fields: Map<String, Value>,
}

impl Meta {
    /// Parses the tracked fields as `T`.
    ///
    /// # Errors
    /// Returns an error if the fields do not fit `T`.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        T::deserialize(&self.fields)
    }
}

/// The payload of `presence_diff`.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct DiffPayload {
    #[serde(deserialize_with = "deserialize_presences")]
    pub(super) joins: Presences,
    #[serde(deserialize_with = "deserialize_presences")]
    pub(super) leaves: Presences,
}

/// The payload of `presence_state`.
#[derive(Deserialize)]
pub(super) struct StatePayload(#[serde(deserialize_with = "deserialize_presences")] pub(super) Presences);

fn deserialize_presences<'de, D: Deserializer<'de>>(from: D) -> Result<Presences, D::Error> {
    let entries = BTreeMap::<String, Entry>::deserialize(from)?;
    Ok(entries.into_iter().map(|(key, entry)| (key, Arc::new(entry))).collect())
}

/// A change of one key.
#[derive(Debug, PartialEq)]
pub(super) enum KeyChange {
    /// The key, its previous entry, and an entry with only the new metas.
    Joined(String, Option<Arc<Entry>>, Arc<Entry>),
    /// The key, an entry with the remaining metas, and an entry with the removed ones.
    Left(String, Arc<Entry>, Arc<Entry>),
}

/// Holds who is present. A diff can arrive before the state of its join; then it waits for that state.
#[derive(Debug, Default)]
pub(super) struct PresenceMirror {
    pub(super) presences: Arc<Presences>,
    /// The ref of the join after which the latest `presence_state` arrived.
    join_ref: Option<u64>,
    /// Diffs that arrived before the state of their join, with the ref of that join.
    early: VecDeque<(Option<u64>, DiffPayload)>,
}

impl PresenceMirror {
    /// Replaces the presence list with `state`, the complete list that the server sends after the join `join_ref`. Then
    /// applies the diffs that have waited for this list, and returns all changes.
    pub(super) fn handle_state(&mut self, state: Presences, join_ref: Option<u64>) -> Vec<KeyChange> {
        self.join_ref = join_ref;
        let presences = Arc::make_mut(&mut self.presences);
        let mut changes = sync_state(presences, state);
        // Apply only the waiting diffs of this join. The new list already includes the diffs of older joins.
        for (_, diff) in std::mem::take(&mut self.early).into_iter().filter(|(early, _)| *early == join_ref) {
            changes.extend(sync_diff(presences, diff));
        }
        changes
    }

    /// Applies a diff, and returns the changes. If the `presence_state` of the join `join_ref` has not arrived yet,
    /// keeps the diff for later and returns `None`.
    pub(super) fn handle_diff(&mut self, diff: DiffPayload, join_ref: Option<u64>) -> Option<Vec<KeyChange>> {
        if self.join_ref.is_some() && self.join_ref == join_ref {
            return Some(sync_diff(Arc::make_mut(&mut self.presences), diff));
        }
        self.early.push_back((join_ref, diff));
        if self.early.len() > MAX_EARLY {
            self.early.pop_front();
        }
        None
    }
}

/// Changes `presences` to `state`, by computing the diff between the two and applying it.
fn sync_state(presences: &mut Presences, state: Presences) -> Vec<KeyChange> {
    // Each key counts as a leave, until it is found in `state`.
    let mut diff = DiffPayload { joins: Presences::new(), leaves: presences.clone() };
    for (key, entry) in state {
        let Some(before) = diff.leaves.remove(&key) else {
            diff.joins.insert(key, with_metas(&entry, entry.metas.clone()));
            continue;
        };
        let joined = metas_only_in(&entry, &before);
        let gone = metas_only_in(&before, &entry);
        if !gone.is_empty() {
            diff.leaves.insert(key.clone(), with_metas(&before, gone));
        }
        if !joined.is_empty() {
            diff.joins.insert(key, with_metas(&entry, joined));
        }
    }
    sync_diff(presences, diff)
}

/// Applies the joins of a diff to `presences`, then its leaves, and returns the changes.
fn sync_diff(presences: &mut Presences, DiffPayload { joins, leaves }: DiffPayload) -> Vec<KeyChange> {
    let mut changes = Vec::with_capacity(joins.len() + leaves.len());
    for (key, joined) in joins {
        let before = presences.get(&key).cloned();
        // Skips metas that are already known: the diff about a client's own join often repeats what the state has (row
        // T34).
        if before.as_ref().is_some_and(|before| metas_only_in(&joined, before).is_empty()) {
            continue;
        }
        let all = match &before {
            Some(before) => {
                let mut metas = metas_only_in(before, &joined);
                metas.extend_from_slice(&joined.metas);
                with_metas(&joined, metas)
            }
            None => joined.clone(),
        };
        presences.insert(key.clone(), all);
        changes.push(KeyChange::Joined(key, before, joined));
    }
    for (key, gone) in leaves {
        let Some(before) = presences.get(&key) else { continue };
        let remaining = with_metas(before, metas_only_in(before, &gone));
        if remaining.metas.is_empty() {
            presences.remove(&key);
        } else {
            presences.insert(key.clone(), remaining.clone());
        }
        changes.push(KeyChange::Left(key, remaining, gone));
    }
    changes
}

/// Returns the metas of `entry` that `others` does not have.
fn metas_only_in(entry: &Entry, others: &Entry) -> Vec<Meta> {
    let is_new = |meta: &&Meta| others.metas.iter().all(|other| other.phx_ref != meta.phx_ref);
    entry.metas.iter().filter(is_new).cloned().collect()
}

fn with_metas(entry: &Entry, metas: Vec<Meta>) -> Arc<Entry> {
    Arc::new(Entry { metas, more: entry.more.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Builds presences from a short form. `{"u1": "ab"}` is the key `u1` with two metas, whose refs are `a` and `b`.
    fn presences(keys: &Value) -> Presences {
        let entry = |refs: &str| {
            let metas: Vec<Value> = refs.chars().map(|phx_ref| json!({ "phx_ref": phx_ref, "at": 1 })).collect();
            serde_json::from_value(json!({ "metas": metas })).unwrap()
        };
        let keys = keys.as_object().unwrap().iter();
        keys.map(|(key, refs)| (key.clone(), Arc::new(entry(refs.as_str().unwrap())))).collect()
    }

    fn refs(entry: &Entry) -> String {
        entry.metas.iter().map(|meta| &*meta.phx_ref).collect()
    }

    fn told(changes: Vec<KeyChange>) -> Vec<String> {
        let told = changes.into_iter().map(|change| match change {
            KeyChange::Joined(key, before, joined) => {
                format!("{key} {}+{}", before.map_or_else(|| "-".into(), |before| refs(&before)), refs(&joined))
            }
            KeyChange::Left(key, left, gone) => format!("{key} {}-{}", refs(&left), refs(&gone)),
        });
        told.collect()
    }

    #[test]
    fn a_state_is_compared_by_refs() {
        for (known, state, expected, after) in [
            (json!({}), json!({ "u": "ab" }), &["u -+ab"][..], json!({ "u": "ab" })),
            (json!({ "u": "a" }), json!({ "u": "ab" }), &["u a+b"], json!({ "u": "ab" })),
            (json!({ "u": "ab" }), json!({ "u": "b" }), &["u b-a"], json!({ "u": "b" })),
            (json!({ "u": "a" }), json!({ "u": "b" }), &["u a+b", "u b-a"], json!({ "u": "b" })),
            (json!({ "u": "a", "v": "b" }), json!({ "u": "a" }), &["v -b"], json!({ "u": "a" })),
            (json!({ "u": "a" }), json!({ "u": "a" }), &[], json!({ "u": "a" })),
        ] {
            let mut known = presences(&known);
            assert_eq!(told(sync_state(&mut known, presences(&state))), expected, "{state}");
            assert_eq!(known, presences(&after));
        }
    }

    #[test]
    fn ch_t35_diffs_put_older_metas_first_and_ignore_unknown_keys() {
        let mut known = presences(&json!({ "u": "a" }));
        let diff = |joins, leaves| DiffPayload { joins: presences(&joins), leaves: presences(&leaves) };
        let changes = sync_diff(&mut known, diff(json!({ "u": "b", "__proto__": "c" }), json!({ "u": "a", "w": "x" })));
        assert_eq!(told(changes), ["__proto__ -+c", "u a+b", "u b-a"]);
        assert_eq!(known, presences(&json!({ "u": "b", "__proto__": "c" })));
    }

    #[test]
    fn ch_t34_diffs_wait_for_the_state_of_their_own_join() {
        let mut tracker = PresenceMirror::default();
        let join = |joins| DiffPayload { joins: presences(&joins), leaves: Presences::new() };
        assert!(tracker.handle_diff(join(json!({ "gone": "z" })), Some(1)).is_none());
        assert!(tracker.handle_diff(join(json!({ "u": "b" })), Some(3)).is_none());
        assert!(tracker.handle_diff(join(json!({ "u": "a" })), Some(3)).is_none());
        assert_eq!(told(tracker.handle_state(presences(&json!({ "u": "a" })), Some(3))), ["u -+a", "u a+b"]);
        assert_eq!(told(tracker.handle_diff(join(json!({ "v": "c" })), Some(3)).unwrap()), ["v -+c"]);
        // The channel has rejoined, and its new state has not arrived yet.
        assert!(tracker.handle_diff(join(json!({ "w": "d" })), Some(5)).is_none());
        for _ in 0..2 * MAX_EARLY {
            tracker.handle_diff(join(json!({})), Some(5));
        }
        assert_eq!(tracker.early.len(), MAX_EARLY);
    }
}
