//! Parses JSON into types of the application.
//!
//! serde parses almost every text at the first attempt. If serde fails, [`SecondReading`] parses the text again: it
//! replaces half a surrogate pair with U+FFFD, and adds the name of the field to an error. The repaired text has the
//! same length as the original, so the strings that the application borrows can be taken from the same offsets in the
//! original.
//!
//! Most of this file is forwarding code for that second attempt. serde has no hook for "each string" or "each field",
//! so two wrappers stand between `serde_json` and the application's type, at every level of nesting:
//!
//! - `RepairingAdapter` wraps deserializers, visitors and seeds. It only passes calls on and wraps their arguments,
//!   except in `visit_borrowed_str` and `visit_borrowed_bytes`, which swap in the slice of the original text.
//! - `RepairingAccess` wraps arrays and objects. When an item fails, it adds the item's index or key to the error's path.
//!
//! Throughout, `'a` is the lifetime of the original text, and `'m` is the shorter one of the repaired text.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use core::cell::{Cell, RefCell};
use core::fmt;
use core::marker::PhantomData;
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, Error as _, Visitor};
use serde_json::Error;

use crate::half_surrogate::replace_half_surrogates;
use crate::shorten::shorten;

/// Parses JSON like `serde_json::from_str`, but also accepts text that was cut within an emoji. Browsers write the rest
/// of the emoji as half a surrogate pair, such as `"\ud83d"`; a Rust string gets U+FFFD for it, and a `RawValue` keeps
/// it unchanged.
///
/// # Errors
/// The text is not JSON, or does not match `T`. In the latter case the error begins with the field:
/// `user.name: invalid type: ..`.
#[inline]
pub fn from_json<'a, T: Deserialize<'a>>(json: &'a str) -> Result<T, Error> {
    match serde_json::from_str(json) {
        Ok(read) => Ok(read),
        Err(error) => read_again(json, error),
    }
}

/// The second attempt. Returns the `error` of the first one if a second cannot help.
#[cold]
fn read_again<'a, T: Deserialize<'a>>(json: &'a str, error: Error) -> Result<T, Error> {
    match SecondReading::after(&error, json) {
        Some(text) => text.explain(|text| text.read(PhantomData)),
        None => Err(error),
    }
}

/// A text that serde could not parse, to be parsed again with better results or errors.
pub(crate) struct SecondReading<'a> {
    text: &'a str,
    /// The text without halves of surrogate pairs. All other characters have the same offset as in `text`.
    repaired: Cow<'a, str>,
    /// The string that serde has parsed last. Directly after an object's key was parsed, this field has that key.
    last: Cell<Option<&'a str>>,
    /// Where parsing failed, such as `user.names[3]`.
    failed_at: RefCell<String>,
}

impl<'a> SecondReading<'a> {
    /// Prepares to parse `text` again after serde has failed with `error`. `None` if that could neither succeed nor
    /// give a better error.
    #[cold]
    pub(crate) fn after(error: &Error, text: &'a str) -> Option<Self> {
        let repaired = replace_half_surrogates(text);
        let may_help = error.is_data() || matches!(repaired, Cow::Owned(_));
        may_help.then(|| Self { text, repaired, last: Cell::new(None), failed_at: RefCell::default() })
    }

    /// Calls `read`. If that fails, puts the path of the wrong field in front of the error's text.
    pub(crate) fn explain<T>(&self, read: impl FnOnce(&Self) -> Result<T, Error>) -> Result<T, Error> {
        read(self).map_err(|error| match &**self.failed_at.borrow() {
            // The new error keeps the line and the column of `error`: they are at the end of its text, from where
            // `serde_json` parses them.
            field if !field.is_empty() && error.is_data() => Error::custom(format_args!("{field}: {error}")),
            _ => error,
        })
    }

    /// Parses the text with `seed`.
    pub(crate) fn read<S: DeserializeSeed<'a>>(&self, seed: S) -> Result<S::Value, Error> {
        let mut from = serde_json::Deserializer::from_str(&self.repaired);
        let value = seed.deserialize(RepairingAdapter { inner: &mut from, text: self })?;
        from.end().map(|()| value)
    }

    /// The slice of the original text that has the same offset and length as `part` has in the repaired text.
    fn original(&self, part: &str) -> Option<&'a str> {
        let at = offset_within(part, &self.repaired)?;
        self.text.get(at..at + part.len())
    }

    /// Puts `name` in front of the path to the failed field. An error passes through the innermost array or object
    /// first, so the path is built from its end.
    fn note_failure_in(&self, name: fmt::Arguments<'_>) {
        let mut failed_at = self.failed_at.borrow_mut();
        let dot = if failed_at.is_empty() || failed_at.starts_with('[') { "" } else { "." };
        *failed_at = format!("{name}{dot}{failed_at}");
    }
}

/// Wraps a deserializer, visitor or seed of serde. serde parses the repaired text, but strings that the caller borrows
/// come from the original one.
struct RepairingAdapter<'a, 'm, T> {
    inner: T,
    text: &'m SecondReading<'a>,
}

impl<'a, 'm, T> RepairingAdapter<'a, 'm, T> {
    /// Wraps another value, for the same text.
    fn with<U>(&self, inner: U) -> RepairingAdapter<'a, 'm, U> {
        RepairingAdapter { inner, text: self.text }
    }
}

/// Defines methods that take a visitor. Each wraps the visitor, and calls the same method of `inner`.
macro_rules! pass_on {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'a>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            let visitor = self.with(visitor);
            self.inner.$method($($argument,)* visitor)
        }
    )*};
}

impl<'a, 'm, D: Deserializer<'m>> Deserializer<'a> for RepairingAdapter<'a, 'm, D> {
    type Error = D::Error;

    pass_on! {
        deserialize_any() deserialize_bool() deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64()
        deserialize_i128() deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_f32() deserialize_f64() deserialize_char() deserialize_str() deserialize_string() deserialize_bytes()
        deserialize_byte_buf() deserialize_option() deserialize_unit() deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str) deserialize_seq() deserialize_tuple(len: usize)
        deserialize_tuple_struct(name: &'static str, len: usize) deserialize_map()
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
        deserialize_identifier() deserialize_ignored_any()
    }
}

/// Defines visitor methods for values that borrow nothing from the text. Each passes its value on unchanged.
macro_rules! visit {
    ($($method:ident: $type:ty),*) => {$(
        fn $method<E: de::Error>(self, value: $type) -> Result<V::Value, E> {
            self.inner.$method(value)
        }
    )*};
}

/// Defines the visitor methods for arrays and objects. Each wraps the items in a `RepairingAccess`.
macro_rules! visit_parts {
    ($($method:ident: $trait:ident),*) => {$(
        fn $method<A: de::$trait<'m>>(self, parts: A) -> Result<V::Value, A::Error> {
            let parts = RepairingAccess { inner: parts, text: self.text, count: 0, key: None };
            self.inner.$method(parts)
        }
    )*};
}

impl<'a, 'm, V: Visitor<'a>> Visitor<'m> for RepairingAdapter<'a, 'm, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    visit! {
        visit_bool: bool, visit_i64: i64, visit_i128: i128, visit_u64: u64, visit_u128: u128, visit_f64: f64,
        visit_str: &str, visit_string: String, visit_bytes: &[u8]
    }

    fn visit_borrowed_str<E: de::Error>(self, value: &'m str) -> Result<V::Value, E> {
        let original = self.text.original(value);
        self.text.last.set(original);
        match original {
            Some(original) => self.inner.visit_borrowed_str(original),
            None => self.inner.visit_str(value),
        }
    }

    fn visit_borrowed_bytes<E: de::Error>(self, value: &'m [u8]) -> Result<V::Value, E> {
        match core::str::from_utf8(value).ok().and_then(|value| self.text.original(value)) {
            Some(original) => self.inner.visit_borrowed_bytes(original.as_bytes()),
            None => self.inner.visit_bytes(value),
        }
    }

    fn visit_none<E: de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    fn visit_unit<E: de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_unit()
    }

    fn visit_some<D: Deserializer<'m>>(self, from: D) -> Result<V::Value, D::Error> {
        let from = self.with(from);
        self.inner.visit_some(from)
    }

    fn visit_newtype_struct<D: Deserializer<'m>>(self, from: D) -> Result<V::Value, D::Error> {
        let from = self.with(from);
        self.inner.visit_newtype_struct(from)
    }

    visit_parts! { visit_seq: SeqAccess, visit_map: MapAccess }

    fn visit_enum<A: de::EnumAccess<'m>>(self, from: A) -> Result<V::Value, A::Error> {
        let from = self.with(from);
        self.inner.visit_enum(from)
    }
}

impl<'a, 'm, S: DeserializeSeed<'a>> DeserializeSeed<'m> for RepairingAdapter<'a, 'm, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'m>>(self, from: D) -> Result<S::Value, D::Error> {
        let from = self.with(from);
        self.inner.deserialize(from)
    }
}

impl<'a, 'm, A: de::EnumAccess<'m>> de::EnumAccess<'a> for RepairingAdapter<'a, 'm, A> {
    type Error = A::Error;
    type Variant = RepairingAdapter<'a, 'm, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let seed = self.with(seed);
        let text = self.text;
        self.inner.variant_seed(seed).map(|(value, inner)| (value, RepairingAdapter { inner, text }))
    }
}

impl<'a, 'm, A: de::VariantAccess<'m>> de::VariantAccess<'a> for RepairingAdapter<'a, 'm, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<S::Value, A::Error> {
        let seed = self.with(seed);
        self.inner.newtype_variant_seed(seed)
    }

    pass_on! { tuple_variant(len: usize) struct_variant(fields: &'static [&'static str]) }
}

/// The items of an array, or the entries of an object.
struct RepairingAccess<'a, 'm, A> {
    inner: A,
    text: &'m SecondReading<'a>,
    /// The number of items parsed so far.
    count: usize,
    /// The key of the next value.
    key: Option<&'a str>,
}

impl<'a, 'm, A: de::SeqAccess<'m>> de::SeqAccess<'a> for RepairingAccess<'a, 'm, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let element = self.inner.next_element_seed(RepairingAdapter { inner: seed, text: self.text });
        if element.is_err() {
            self.text.note_failure_in(format_args!("[{}]", self.count));
        }
        self.count += 1;
        element
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'a, 'm, A: de::MapAccess<'m>> de::MapAccess<'a> for RepairingAccess<'a, 'm, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        // The key's type is the application's, so its text is only visible to `visit_borrowed_str`, which stores it in
        // `last`. A key with an escape sequence is not borrowed, and appears as `?` in the path.
        self.text.last.set(None);
        let key = self.inner.next_key_seed(RepairingAdapter { inner: seed, text: self.text });
        self.key = self.text.last.take();
        key
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let value = self.inner.next_value_seed(RepairingAdapter { inner: seed, text: self.text });
        if value.is_err() {
            self.text.note_failure_in(format_args!("{}", self.key.map_or("?", shorten)));
        }
        value
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

/// The offset of `part` in `whole`, if it is a slice of `whole`. serde passes a borrowed string without its position.
fn offset_within(part: &str, whole: &str) -> Option<usize> {
    let at = (part.as_ptr() as usize).checked_sub(whole.as_ptr() as usize)?;
    (at + part.len() <= whole.len()).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::boxed::Box;
    use alloc::string::ToString;
    use alloc::vec::Vec;
    use serde_json::value::RawValue;
    use serde_json::{Value, json};

    #[derive(Debug, Deserialize)]
    struct Said<'a> {
        from: &'a str,
        #[serde(borrow)]
        text: Cow<'a, str>,
        #[serde(borrow)]
        meta: &'a RawValue,
        own: Box<RawValue>,
        kind: Kind,
        age: Option<u8>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    enum Kind {
        Plain,
        Quote(Vec<String>),
        Reply { to: (u64, f64) },
    }

    const SAID: &str =
        r#"{"from":"ann","text":"hi \ud83d","meta":{"cut":"\ude00"},"own":["\ud83d"],"kind":KIND,"age":7}"#;

    #[test]
    fn a_type_borrows_beside_text_cut_within_an_emoji_and_raw_values_stay() {
        for (kind, expected) in [
            (r#""Plain""#, Kind::Plain),
            (r#"{"Quote":["\ud83d","a"]}"#, Kind::Quote(["\u{FFFD}".to_string(), "a".to_string()].into())),
            (r#"{"Reply":{"to":[18446744073709551615,0.1]}}"#, Kind::Reply { to: (u64::MAX, 0.1) }),
        ] {
            let text = SAID.replace("KIND", kind);
            let said: Said<'_> = from_json(&text).unwrap();
            assert_eq!(offset_within(said.from, &text), Some(9), "borrowed from the text itself");
            assert_eq!((&*said.text, said.kind, said.age), ("hi \u{FFFD}", expected, Some(7)));
            assert_eq!((said.meta.get(), said.own.get()), (r#"{"cut":"\ude00"}"#, r#"["\ud83d"]"#));
        }
    }

    #[test]
    fn values_and_keys_get_replacement_characters() {
        let text = r#"{"\ud83d":["\ude00",1.5,-1,null,true,{"😀\ud83d\ude00":"é\n"}]}"#;
        let expected = json!({ "\u{FFFD}": ["\u{FFFD}", 1.5, -1, null, true, { "😀😀": "é\n" }] });
        assert_eq!(from_json::<Value>(text).unwrap(), expected);
    }

    #[test]
    fn an_error_says_in_which_field_it_is() {
        let wrong_age = SAID.replace("KIND", r#""Plain""#).replace('7', "700");
        for (text, expected) in [
            (&*wrong_age, "age: invalid value: integer `700`, expected u8 at line 1"),
            (r#"{"from":"\ud83d"}"#, "from: invalid type: string \"\u{FFFD}\", expected a borrowed string at line 1"),
            (r#"{"from":"a"}"#, "missing field `text` at line 1 column 12"),
            (r#"{"from":"\ud83d""#, "from: invalid type"),
            ("{", "EOF while parsing an object at line 1 column 1"),
        ] {
            let error = from_json::<Said<'_>>(text).unwrap_err();
            assert!(error.to_string().starts_with(expected), "{error}, not {expected}");
            assert_eq!(error.line(), 1);
        }
        let error = from_json::<Vec<Kind>>(r#"["Plain",{"Reply":{"to":[1,"x"]}}]"#).unwrap_err().to_string();
        assert!(error.starts_with("[1].to[1]: invalid type: string \"x\", expected f64"), "{error}");
    }
}
