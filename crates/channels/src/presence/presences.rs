//! Lists, diffs and counts of presences. They serialize to the payloads of `presence_state`, `presence_diff` and
//! `presence_count`, which clients parse, so their JSON must stay compatible.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};
use wingbeat_phoenix::hooks::from_json;
use wingbeat_phoenix::{Payload, Topic};

use super::delta::PresenceKey;
use super::meta::Meta;
use crate::delivery::SharedPush;

/// The name of the JSON field that holds the metas of a key in a list.
const METAS: &str = "metas";

/// A topic's presence list.
///
/// The keys are in no particular order, and each key's metas are ordered from oldest to newest. The list is cheap to
/// clone.
///
/// It serializes to the payload of `presence_state`: `{"alice": {"metas": [{"phx_ref": ..}, ..]}, ..}`.
#[derive(Clone, Default)]
pub struct Presences(Arc<SharedList>);

#[derive(Default)]
struct SharedList {
    listed: Vec<Listed>,
    /// The encoded payload, created when it is first needed. Many clients can share it.
    encoded: OnceLock<Payload>,
    pushes: SharedPush,
}

/// A list is cloned only to be changed, so the clone has no encoded payload.
impl Clone for SharedList {
    fn clone(&self) -> Self {
        Self { listed: self.listed.clone(), ..Self::default() }
    }
}

/// An entry in a presence list, which consists of a key and its metas.
#[derive(Clone)]
pub struct Listed {
    key: PresenceKey,
    metas: Metas,
    /// The data that [`Presence::fetch`](super::Presence::fetch) has added.
    added: Option<Box<Map<String, Value>>>,
}

/// The metas of a key. Most keys have only one.
#[derive(Clone)]
enum Metas {
    One(Meta),
    Many(Vec<Meta>),
}

impl Presences {
    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.0.listed.len()
    }

    /// Returns whether there are no presences.
    pub fn is_empty(&self) -> bool {
        self.0.listed.is_empty()
    }

    /// Returns an iterator over the keys and their metas.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Listed> {
        self.0.listed.iter()
    }

    /// Returns the keys.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &str> {
        self.iter().map(Listed::key)
    }

    /// Returns the entry for `key`. This is a linear search.
    pub fn find(&self, key: &str) -> Option<&Listed> {
        self.iter().find(|listed| *listed.key == *key)
    }

    /// Adds a JSON field called `name` alongside `metas`, in each entry for which `value` returns `Some`.
    ///
    /// Call this in [`Presence::fetch`](super::Presence::fetch). The field replaces any existing field with the same
    /// name.
    ///
    /// Some third-party Phoenix clients can't read a list with extra fields. JavaPhoenixClient gets stuck in a
    /// reconnect loop, and SwiftPhoenixClient ignores the list.
    ///
    /// If a value can't be serialized, the server logs an error, and that entry doesn't get the field.
    ///
    /// # Panics
    /// Panics if `name` is `metas`. If this happens in `fetch`, clients receive none of the data that `fetch` added.
    #[track_caller]
    pub fn add<T: Serialize>(&mut self, name: &str, mut value: impl FnMut(&Listed) -> Option<T>) {
        assert_ne!(name, METAS, "the metas of a presence are what was tracked");
        let list = Arc::make_mut(&mut self.0);
        // `make_mut` does not clone a list that has only one owner. If that list was pushed to clients before, its
        // cached encodings are now outdated.
        list.encoded = OnceLock::new();
        list.pushes = SharedPush::default();
        for listed in &mut list.listed {
            let Some(value) = value(listed) else { continue };
            // Raw JSON in a value may contain half of a surrogate pair, from text that was cut inside an emoji.
            // `to_value` refuses that, but `from_json` accepts it.
            match serde_json::to_value(&value).or_else(|_| from_json(&serde_json::to_string(&value)?)) {
                Ok(value) => {
                    listed.added.get_or_insert_default().insert(name.to_owned(), value);
                }
                Err(error) => {
                    let error = error.to_string();
                    wingbeat_base::error_throttled!(name, error, "a field of a presence cannot be serialized");
                }
            }
        }
    }

    /// The payload of `presence_state`. It is encoded once for all clones of this list.
    pub(crate) fn payload(&self) -> &Payload {
        self.0.encoded.get_or_init(|| Payload::json(&ByKey(&self.0.listed)).unwrap_or_else(|_| Payload::empty()))
    }

    /// The cache with which the clients that get this list share one copy of its encoded [`payload`](Self::payload).
    pub(crate) fn pushes(&self) -> &SharedPush {
        &self.0.pushes
    }

    /// Makes a list of entries whose keys may repeat. A key gets its metas in their order, and the last added data.
    pub(super) fn grouped(entries: impl IntoIterator<Item = Listed>) -> Self {
        let mut listed: Vec<Listed> = Vec::new();
        let mut places = HashMap::new();
        for entry in entries {
            // A new key gets the index just beyond the end, so `get_mut` fails, and the entry is pushed there.
            let place = *places.entry(entry.key.clone()).or_insert(listed.len());
            if let Some(first) = listed.get_mut(place) {
                for meta in entry.metas() {
                    first.push(meta.clone());
                }
                first.added = entry.added;
            } else {
                listed.push(entry);
            }
        }
        listed.into_iter().collect()
    }

    /// The entry of a list that has at most one key.
    pub(crate) fn into_only(mut self) -> Option<Listed> {
        Arc::make_mut(&mut self.0).listed.pop()
    }
}

/// Collects keys with their presences into a list. The keys must be distinct.
impl FromIterator<Listed> for Presences {
    fn from_iter<I: IntoIterator<Item = Listed>>(listed: I) -> Self {
        Self(Arc::new(SharedList { listed: listed.into_iter().collect(), ..SharedList::default() }))
    }
}

impl Serialize for Presences {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.encoded.get() {
            Some(Payload::Json(json)) => json.serialize(serializer),
            _ => ByKey(&self.0.listed).serialize(serializer),
        }
    }
}

impl fmt::Debug for Presences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter().map(|listed| (listed.key(), listed.metas()))).finish()
    }
}

/// Serializes the entries as a JSON object, by their keys.
struct ByKey<'a>(&'a [Listed]);

impl Serialize for ByKey<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|listed| (&*listed.key, listed)))
    }
}

impl Listed {
    /// Creates the entry of `key` in a presence list; `None` if there are no metas.
    pub(crate) fn new(key: PresenceKey, mut metas: impl ExactSizeIterator<Item = Meta>) -> Option<Self> {
        let metas = match metas.len() {
            1 => Metas::One(metas.next()?),
            0 => return None,
            _ => Metas::Many(metas.collect()),
        };
        Some(Self { key, metas, added: None })
    }

    /// An entry with the same key and the same added data, and only `meta`.
    pub(super) fn with_only(&self, meta: Meta) -> Self {
        Self { key: self.key.clone(), metas: Metas::One(meta), added: self.added.clone() }
    }

    fn push(&mut self, meta: Meta) {
        match &mut self.metas {
            Metas::Many(metas) => metas.push(meta),
            Metas::One(first) => self.metas = Metas::Many(vec![first.clone(), meta]),
        }
    }

    /// Returns the key, which is usually a user ID. Keys are always strings.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the key's metas, oldest first. There is always at least one.
    pub fn metas(&self) -> &[Meta] {
        match &self.metas {
            Metas::One(meta) => std::slice::from_ref(meta),
            Metas::Many(metas) => metas,
        }
    }

    /// Returns the data that `fetch` has added as `name`.
    pub fn added(&self, name: &str) -> Option<&Value> {
        self.added.as_ref()?.get(name)
    }
}

impl Serialize for Listed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry(METAS, self.metas())?;
        if let Some(added) = self.added.as_deref() {
            for (name, value) in added {
                map.serialize_entry(name, value)?;
            }
        }
        map.end()
    }
}

impl fmt::Debug for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listed").field("key", &self.key).field("metas", &self.metas()).finish_non_exhaustive()
    }
}

/// A change to a topic's presence list.
///
/// [`joins`](Self::joins) holds the presences that were added, and [`leaves`](Self::leaves) holds those that were
/// removed. An update appears in both.
///
/// It serializes to the payload of `presence_diff`: `{"joins": {..}, "leaves": {..}}`.
#[derive(Clone, Debug)]
pub struct PresenceDiff {
    pub(crate) topic: Topic,
    pub(crate) joins: Presences,
    pub(crate) leaves: Presences,
}

impl PresenceDiff {
    /// Returns the topic.
    pub fn topic(&self) -> &Topic {
        &self.topic
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.joins.is_empty() && self.leaves.is_empty()
    }

    /// Returns the metas that were added, grouped by key.
    pub fn joins(&self) -> &Presences {
        &self.joins
    }

    /// Returns the metas that were removed, grouped by key. A key may still have other metas in the topic.
    pub fn leaves(&self) -> &Presences {
        &self.leaves
    }
}

impl Serialize for PresenceDiff {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("joins", &self.joins)?;
        map.serialize_entry("leaves", &self.leaves)?;
        map.end()
    }
}

/// The number of presences in a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub struct PresenceCount {
    /// The number of keys, usually users.
    pub keys: usize,
    /// The number of metas, usually the devices of these users.
    pub metas: usize,
}
