//! Refs: the client's ids for its messages. The server returns them unchanged, whatever JSON they are.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use serde_json::value::RawValue;

use crate::reading::from_json;

/// A `ref` or `join_ref` from a client, as JSON text.
#[derive(Clone, Debug)]
pub struct Ref<'a>(Cow<'a, str>);

impl<'a> Ref<'a> {
    /// The ref `null`.
    pub const NULL: Ref<'static> = Ref(Cow::Borrowed("null"));

    /// Reads a ref from the JSON of a frame.
    pub fn from_raw(raw: &'a RawValue) -> Self {
        Self::from_json(raw.get())
    }

    /// Wraps one JSON value.
    pub(crate) const fn from_json(json: &'a str) -> Self {
        Self(Cow::Borrowed(json))
    }

    /// Returns the JSON text.
    pub fn as_json(&self) -> &str {
        &self.0
    }

    /// Returns the ref as it's written in binary frames.
    ///
    /// That is a string's contents, an empty string for `null`, or the JSON text of any other value.
    pub fn to_text(&self) -> Cow<'_, str> {
        match self.0.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(inner) if !inner.contains('\\') => Cow::Borrowed(inner),
            Some(_) => from_json(&self.0).map_or(Cow::Borrowed(self.as_json()), Cow::Owned),
            None if self.is_null() => Cow::Borrowed(""),
            None => Cow::Borrowed(self.as_json()),
        }
    }

    /// The same as [`to_text`](Self::to_text), but borrowed from the frame if possible. `None` for `null`.
    pub(crate) fn into_text(self) -> Option<Cow<'a, str>> {
        if self.is_null() {
            return None;
        }
        let Cow::Borrowed(json) = self.0 else { return Some(Cow::Owned(self.to_text().into_owned())) };
        let inner = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).filter(|text| !text.contains('\\'));
        Some(inner.map_or_else(|| Cow::Owned(self.to_text().into_owned()), Cow::Borrowed))
    }

    /// Returns whether the client sent `null`.
    pub fn is_null(&self) -> bool {
        self.0 == "null"
    }

    /// Returns whether two refs are the same JSON value.
    ///
    /// For example, `4` and `"4"` are different, but `"4"` and `"\u0034"` are the same (protocol.md, "Refs").
    pub fn is_same(&self, other: &Ref<'_>) -> bool {
        self.0 == other.0
            || ((self.has_other_spellings() || other.has_other_spellings())
                && self.value().is_some_and(|value| other.value() == Some(value)))
    }

    /// Whether a different JSON text may have the same value as this ref. That is possible unless the ref is a string
    /// without escapes: `1.0` equals `1.00`, for example.
    fn has_other_spellings(&self) -> bool {
        !self.0.starts_with('"') || self.0.contains('\\')
    }

    fn value(&self) -> Option<serde_json::Value> {
        serde_json::from_str(&self.0).ok()
    }

    /// Makes an owned copy of the ref. Refs of up to 22 bytes don't allocate.
    pub fn to_buf(&self) -> RefBuf {
        let json = self.as_json();
        if self.is_null() {
            return RefBuf(RefStorage::Null);
        }
        let mut bytes = [0; MAX_INLINE_BYTES];
        match bytes.get_mut(..json.len()) {
            Some(start) => {
                start.copy_from_slice(json.as_bytes());
                RefBuf(RefStorage::Inline(json.len() as u8, bytes))
            }
            None => RefBuf(RefStorage::Heap(json.into())),
        }
    }
}

/// The longest ref that a [`RefBuf`] stores without an allocation.
const MAX_INLINE_BYTES: usize = 22;

/// An owned [`Ref`].
///
/// It takes 24 bytes and rarely allocates, because clients use short refs. For example, phoenix.js uses a counter.
#[derive(Clone, Debug, Default)]
pub struct RefBuf(RefStorage);

#[derive(Clone, Debug, Default)]
enum RefStorage {
    #[default]
    Null,
    Inline(u8, [u8; MAX_INLINE_BYTES]),
    Heap(Box<str>),
}

impl RefBuf {
    /// Returns the ref for a number, as a JSON string such as `"12"`. Never allocates.
    pub fn from_number(mut number: u64) -> Self {
        let mut bytes = [b'"'; MAX_INLINE_BYTES];
        let mut start = MAX_INLINE_BYTES - 1;
        loop {
            start -= 1;
            bytes[start] = b'0' + (number % 10) as u8;
            number /= 10;
            if number == 0 {
                break;
            }
        }
        start -= 1;
        bytes.copy_within(start.., 0);
        Self(RefStorage::Inline((MAX_INLINE_BYTES - start) as u8, bytes))
    }

    /// Borrows the ref.
    pub fn as_ref(&self) -> Ref<'_> {
        match &self.0 {
            RefStorage::Null => Ref::NULL,
            // The bytes are always valid UTF-8, because they are copied from a complete `str`.
            RefStorage::Inline(len, bytes) => {
                Ref::from_json(core::str::from_utf8(&bytes[..usize::from(*len)]).unwrap_or("null"))
            }
            RefStorage::Heap(json) => Ref::from_json(json),
        }
    }

    /// Returns whether the ref is `null`.
    pub fn is_null(&self) -> bool {
        matches!(self.0, RefStorage::Null)
    }

    /// See [`Ref::is_same`].
    pub fn is_same(&self, other: &Ref<'_>) -> bool {
        self.as_bytes() == other.as_json().as_bytes() || self.as_ref().is_same(other)
    }

    /// The JSON text as bytes, without a check for UTF-8.
    fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            RefStorage::Null => b"null",
            RefStorage::Inline(len, bytes) => &bytes[..usize::from(*len)],
            RefStorage::Heap(json) => json.as_bytes(),
        }
    }
}

const _: () = assert!(size_of::<RefBuf>() <= 24);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_r14_refs_are_compared_as_json_values() {
        for (one, other, expected) in [
            (r#""4""#, r#""4""#, true),
            ("4", r#""4""#, false),
            ("4", "4", true),
            (r#""\u0034""#, r#""4""#, true),
            ("null", r#""4""#, false),
            (r#""""#, r#""""#, true),
            (r#""4""#, r#""5""#, false),
            (r#"{"a":1}"#, r#"{ "a":1}"#, true),
        ] {
            let (one, other) = (Ref::from_json(one), Ref::from_json(other));
            assert_eq!(one.is_same(&other), expected, "{one:?} and {other:?}");
            assert_eq!(one.to_buf().is_same(&other), expected, "{one:?}, kept, and {other:?}");
        }
    }

    #[test]
    fn refs_from_numbers_are_json_strings() {
        for (number, json) in [(0, r#""0""#), (7, r#""7""#), (120, r#""120""#), (u64::MAX, r#""18446744073709551615""#)]
        {
            assert_eq!(RefBuf::from_number(number).as_ref().as_json(), json);
        }
    }

    #[test]
    fn ch_m16_copied_refs_are_unchanged() {
        for json in
            ["null", "7", r#""""#, r#""12345678901234567890""#, r#""a ref that is longer than 22 bytes""#, r#""żółć""#]
        {
            let owned = Ref::from_json(json).to_buf();
            assert_eq!(owned.as_ref().as_json(), json);
            assert_eq!(owned.is_null(), json == "null");
        }
    }
}
