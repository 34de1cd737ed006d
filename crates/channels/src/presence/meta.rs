//! The meta of a presence: the application's JSON object, and the refs by which clients identify it. It is stored and
//! sent to other nodes as one JSON text, which always begins with `phx_ref`, then `phx_ref_prev` if there is one. The
//! refs are read from these places, so their order and spacing must not change.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use wingbeat_base::random_bytes;
use wingbeat_phoenix::hooks::from_json;
use wingbeat_phoenix::{IntoPayload, Payload, PayloadError};

use super::error::TrackError;

/// The number of characters in a ref.
const REF_LEN: usize = 16;
/// The JSON text in a meta before the value of `phx_ref` (`REF`), and before the value of `phx_ref_prev` (`PREV`).
const REF: &str = r#"{"phx_ref":""#;
const PREV: &str = r#","phx_ref_prev":""#;

/// An opaque 16-character ID that identifies one meta across all nodes.
///
/// Refs are never reused, and updating a meta gives it a new ref.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PhxRef([u8; REF_LEN]);

impl PhxRef {
    /// Returns the ref as clients see it.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("base64url is ASCII")
    }

    /// Converts the id that another system, such as Phoenix, has given to a meta. An id that has the form of our refs
    /// stays unchanged; any other id is hashed.
    pub(super) fn of_foreign(text: &str, hasher: &RandomState) -> Self {
        Self::read(text).unwrap_or_else(|| Self::new(hasher.hash_one(text), [0; 4]))
    }

    fn new(number: u64, node: [u8; 4]) -> Self {
        let mut bytes = [0; 12];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        bytes[8..].copy_from_slice(&node);
        let mut text = [0; REF_LEN];
        URL_SAFE_NO_PAD.encode_slice(bytes, &mut text).expect("twelve bytes are sixteen characters");
        Self(text)
    }

    /// Reads 16 characters of base64url.
    fn read(text: &str) -> Option<Self> {
        let is_base64url = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if !is_base64url {
            return None;
        }
        text.as_bytes().try_into().ok().map(Self)
    }
}

impl fmt::Display for PhxRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for PhxRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PhxRef({self})")
    }
}

impl Serialize for PhxRef {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// Creates unique refs. Each consists of a time in nanoseconds, which is increased if it would repeat, and four random
/// bytes that identify this node.
pub(crate) struct Refs {
    node: [u8; 4],
    last: AtomicU64,
}

impl Refs {
    pub(crate) fn new() -> Self {
        Self { node: random_bytes(), last: AtomicU64::new(0) }
    }

    pub(crate) fn next(&self) -> PhxRef {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
        let last = self.last.try_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(now.max(last + 1)));
        // `try_update` returns the previous value, so compute the stored one again.
        PhxRef::new(now.max(last.unwrap_or_default() + 1), self.node)
    }
}

/// The JSON object that describes one presence, such as one of a user's tabs.
///
/// It contains the object you tracked, its `phx_ref` and, after an update, the previous ref as `phx_ref_prev`. It's
/// cheap to clone, and is stored as JSON text so that the server can build lists by copying.
#[derive(Clone)]
pub struct Meta(Arc<RawValue>);

impl Meta {
    pub(crate) fn new(phx_ref: PhxRef, prev: Option<PhxRef>, object: &MetaObject) -> Self {
        let members = object.members();
        let mut text = String::with_capacity(REF.len() + PREV.len() + 2 * REF_LEN + members.len() + 4);
        text.push_str(REF);
        text.push_str(phx_ref.as_str());
        text.push('"');
        if let Some(prev) = prev {
            text.push_str(PREV);
            text.push_str(prev.as_str());
            text.push('"');
        }
        if !members.is_empty() {
            text.push(',');
            text.push_str(members);
        }
        text.push('}');
        Self(Arc::from(RawValue::from_string(text).expect("adding fields keeps the JSON valid")))
    }

    /// Reads the meta of another node; `None` if it is invalid.
    pub(crate) fn read(json: &str) -> Option<Self> {
        let phx_ref = json.strip_prefix(REF)?.get(..REF_LEN)?;
        PhxRef::read(phx_ref)?;
        let after = json[REF.len() + REF_LEN..].strip_prefix('"')?;
        if let Some(prev) = after.strip_prefix(PREV) {
            PhxRef::read(prev.get(..REF_LEN)?)?;
            prev[REF_LEN..].strip_prefix('"')?;
        }
        let value: Box<RawValue> = serde_json::from_str(json).ok()?;
        Some(Self(Arc::from(value)))
    }

    /// The same meta with another `phx_ref_prev`, or without one.
    pub(crate) fn with_prev(&self, prev: Option<PhxRef>) -> Self {
        Self::new(self.phx_ref(), prev, &self.object())
    }

    /// Returns the `phx_ref` of this meta.
    pub fn phx_ref(&self) -> PhxRef {
        PhxRef::read(&self.as_json()[REF.len()..REF.len() + REF_LEN]).expect("a meta begins with its ref")
    }

    /// Returns the `phx_ref` of the meta that this one replaced, or `None` if it isn't the result of an update.
    pub fn phx_ref_prev(&self) -> Option<PhxRef> {
        PhxRef::read(self.after_ref().strip_prefix(PREV)?.get(..REF_LEN)?)
    }

    /// Returns the complete JSON object, including the refs.
    pub fn as_json(&self) -> &str {
        self.0.get()
    }

    /// Deserializes the JSON object as a `T`, which may borrow from it.
    ///
    /// # Errors
    /// Returns an error if the object cannot be deserialized as a `T`.
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, PayloadError> {
        from_json(self.as_json()).map_err(PayloadError::Json)
    }

    /// The object that the application has tracked, without the refs.
    pub(crate) fn object(&self) -> MetaObject {
        let mut members = self.after_ref();
        if let Some(prev) = members.strip_prefix(PREV) {
            members = &prev[REF_LEN + 1..];
        }
        // `members` still ends with the closing brace, so only the opening one is added.
        MetaObject(format!("{{{}", members.strip_prefix(',').unwrap_or(members)))
    }

    fn after_ref(&self) -> &str {
        &self.as_json()[REF.len() + REF_LEN + 1..]
    }
}

impl fmt::Debug for Meta {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_json())
    }
}

impl PartialEq for Meta {
    fn eq(&self, other: &Self) -> bool {
        self.as_json() == other.as_json()
    }
}

impl Eq for Meta {}

impl Serialize for Meta {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

/// The JSON object that the application tracks, without the reserved fields `phx_ref` and `phx_ref_prev`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MetaObject(String);

impl MetaObject {
    /// # Errors
    /// `from` is not a JSON object, or is longer than `max_bytes`.
    pub(crate) fn new(from: impl IntoPayload, max_bytes: usize) -> Result<Self, TrackError> {
        Self::of_payload(from.into_payload()?, max_bytes)
    }

    fn of_payload(payload: Payload, max_bytes: usize) -> Result<Self, TrackError> {
        let Payload::Json(json) = payload else { return Err(TrackError::NotAnObject("bytes".into())) };
        let text = json.get();
        if !text.starts_with('{') {
            return Err(TrackError::NotAnObject(text.chars().take(40).collect()));
        }
        if text.len() > max_bytes {
            return Err(TrackError::MetaTooLong { bytes: text.len(), max: max_bytes });
        }
        // Parse the object only if it may contain a name that we or serde_json reserve. A client may have written such
        // a name with `\u` escapes.
        if !text.contains("phx_ref") && !text.contains("$serde_json") && !text.contains("\\u") {
            return Ok(Self(text.to_owned()));
        }
        let mut members: BTreeMap<String, Box<RawValue>> = from_json(text).map_err(PayloadError::Json)?;
        members.remove("phx_ref");
        members.remove("phx_ref_prev");
        Ok(Self(serde_json::to_string(&members).map_err(PayloadError::Json)?))
    }

    pub(super) fn into_json(self) -> String {
        self.0
    }

    /// The text between the braces.
    pub(super) fn members(&self) -> &str {
        self.0[1..self.0.len() - 1].trim_ascii()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use std::collections::HashSet;

    fn object(from: Value) -> MetaObject {
        MetaObject::new(from, 1000).unwrap()
    }

    #[test]
    fn ch_t1_a_ref_is_sixteen_characters_and_never_the_same() {
        let refs = Refs::new();
        let made: HashSet<PhxRef> = (0..10_000).map(|_| refs.next()).collect();
        assert_eq!(made.len(), 10_000);
        assert!(made.iter().all(|made| made.as_str().len() == 16 && PhxRef::read(made.as_str()) == Some(*made)));
    }

    #[test]
    fn ch_t5_a_meta_has_its_refs_and_what_was_tracked() {
        let refs = Refs::new();
        let (one, other) = (refs.next(), refs.next());
        for tracked in [json!({}), json!({ "a": 1 }), json!({ "a": "}", "b": { "phx": [] } })] {
            for prev in [None, Some(other)] {
                let meta = Meta::new(one, prev, &object(tracked.clone()));
                assert_eq!((meta.phx_ref(), meta.phx_ref_prev()), (one, prev));
                let mut expected = tracked.clone();
                expected["phx_ref"] = one.as_str().into();
                if let Some(prev) = prev {
                    expected["phx_ref_prev"] = prev.as_str().into();
                }
                assert_eq!(meta.parse::<Value>().unwrap(), expected);
                assert_eq!(meta.object(), object(tracked.clone()));
                assert_eq!(Meta::read(meta.as_json()), Some(meta.clone()));
                assert_eq!(meta.with_prev(None).phx_ref_prev(), None);
                assert_eq!(meta.with_prev(Some(one)).phx_ref_prev(), Some(one));
            }
        }
    }

    #[test]
    fn nobody_chooses_the_ref_of_a_meta() {
        let phx_ref = Refs::new().next();
        for text in [r#"{"phx_ref":"mine","a":1}"#, r#"{"a":1,"phx\u005fref":"mine","phx_ref_prev":"x"}"#] {
            let raw: Box<RawValue> = serde_json::from_str(text).unwrap();
            let meta = Meta::new(phx_ref, None, &MetaObject::new(raw, 1000).unwrap());
            assert_eq!(meta.parse::<Value>().unwrap(), json!({ "phx_ref": phx_ref.as_str(), "a": 1 }), "{text}");
        }
    }

    #[test]
    fn an_object_that_serde_json_would_not_read_again_is_rejected() {
        let tracked = json!({ "a": [{ "$serde_json::private::RawValue": 1 }] });
        assert!(MetaObject::new(tracked, 1000).is_err());
    }

    #[test]
    fn what_is_no_object_is_told_so() {
        for (from, expected) in [
            (json!([1]), "a meta is a JSON object, this is [1]"),
            (json!("x"), "a meta is a JSON object, this is \"x\""),
            (json!({ "a": "x".repeat(20) }), "a meta of 28 bytes is too long, at most 20 are allowed"),
        ] {
            assert_eq!(MetaObject::new(from, 20).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn what_is_no_meta_is_not_read() {
        let good = Meta::new(Refs::new().next(), None, &object(json!({ "a": 1 })));
        let good = good.as_json();
        for bad in ["", "{}", "[]", &good[..20], &good[..good.len() - 1], &good.replace("phx_ref", "phx_rex")] {
            assert_eq!(Meta::read(bad), None, "{bad}");
        }
    }
}
