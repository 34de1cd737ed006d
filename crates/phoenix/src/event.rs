//! Converts between events and the application's enums. serde gets the event and its payload as one map. If serde
//! fails, the event is parsed a second time, to accept more payloads or to give a better error.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use core::cell::Cell;
use core::fmt;
use serde::de::value::{BorrowedStrDeserializer, StrDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize, forward_to_deserialize_any, ser};
use serde_json::value::RawValue;

use crate::error::PayloadError;
use crate::message::Name;
use crate::payload::{Payload, PayloadRef};
use crate::readable::PayloadCheck;
use crate::reading::SecondReading;
use crate::scan::scan_json;
use crate::shorten::shorten;
use crate::writing::to_json;

/// The hint for the most frequent mistake in a [`FromEvent`] type.
const UNTAGGED: &str = "the type lacks #[serde(tag = \"event\", content = \"payload\")]";

/// A type that a channel's incoming events can be parsed into.
///
/// ```
/// use serde::Deserialize;
/// use wingbeat_phoenix::{FromEvent, Name, Payload};
///
/// #[derive(Deserialize, Debug, PartialEq)]
/// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
/// enum Said {
///     Message { text: String },
///     Typing,
/// }
///
/// let payload = Payload::json(&serde_json::json!({ "text": "hi" }))?;
/// let said = Said::from_event(&Name::from("message"), payload.borrow())?;
/// assert_eq!(said, Said::Message { text: "hi".into() });
/// # Ok::<_, wingbeat_phoenix::PayloadError>(())
/// ```
///
/// This trait is implemented for [`RawEvent`] and for any type that serde can deserialize from
/// `{"event": .., "payload": ..}`. That's usually an enum with `#[serde(tag = "event", content = "payload")]`. An event
/// with no matching variant is an error, which the client receives as an `error` reply.
///
/// To accept a binary payload, use a variant such as `Upload(Bytes)`. Its only field must be `bytes::Bytes`,
/// `serde_bytes::ByteBuf`, or another type that deserializes from bytes.
pub trait FromEvent: Sized {
    /// Converts one event.
    ///
    /// # Errors
    ///
    /// Returns an error if the event has no variant, or the payload does not match it.
    fn from_event(event: &Name<'_>, payload: PayloadRef<'_>) -> Result<Self, PayloadError>;

    /// Converts one event, given what the server has already checked about its payload. Override this if your type
    /// would otherwise repeat that check. Default: calls [`from_event`](Self::from_event).
    ///
    /// # Errors
    ///
    /// Returns the same errors as `from_event`.
    #[inline]
    fn from_checked_event(event: &Name<'_>, payload: PayloadRef<'_>, _: PayloadCheck) -> Result<Self, PayloadError> {
        Self::from_event(event, payload)
    }

    /// Converts an event whose payload has not been checked to be JSON. If this returns `None`, the caller checks the
    /// payload and calls [`from_event`](Self::from_event), which accepts more payloads and explains its errors.
    ///
    /// Override this only if your type parses the whole payload as JSON. Default: `None`.
    fn from_unchecked_event(_event: &str, _payload: &str) -> Option<Self> {
        None
    }
}

impl<T: DeserializeOwned> FromEvent for T {
    fn from_event(event: &Name<'_>, payload: PayloadRef<'_>) -> Result<Self, PayloadError> {
        let event = text(event)?;
        let first = match payload {
            PayloadRef::Json(json) => FirstReading::Json(json.get()),
            PayloadRef::Binary(bytes) => FirstReading::Binary(bytes),
        };
        match (T::deserialize(EventDeserializer { event, payload: Some(first) }), payload) {
            (Ok(read), _) => Ok(read),
            (Err(error), PayloadRef::Json(json)) => read_again(event, json.get(), error).map_err(PayloadError::Json),
            (Err(_), PayloadRef::Binary(bytes)) => Err(PayloadError::Binary(bytes.len())),
        }
    }

    fn from_unchecked_event(event: &str, text: &str) -> Option<Self> {
        // Leave `{}` to `from_event`. This payload usually belongs to a variant without fields, for which serde refuses
        // any payload. Only `from_event` then tries again without the payload.
        if text == "{}" {
            return None;
        }
        let is_read = Cell::new(false);
        let read = T::deserialize(EventDeserializer { event, payload: Some(FirstReading::Unchecked(text, &is_read)) });
        match read {
            Ok(event) if is_read.get() => Some(event),
            _ => None,
        }
    }
}

/// Parses an event again after serde has refused it with `error`. Accepts an empty payload for a variant without
/// fields, and half a surrogate pair in a string. If it still fails, the error names the wrong field.
#[cold]
fn read_again<T: DeserializeOwned>(
    event: &str,
    payload: &str,
    error: serde_json::Error,
) -> Result<T, serde_json::Error> {
    // A unit variant has no content, but clients always send a payload, such as `{}` or null.
    if matches!(payload, "{}" | "null")
        && let Ok(read) = T::deserialize(EventDeserializer { event, payload: None::<FirstReading<'_>> })
    {
        return Ok(read);
    }
    // Try `{}` in place of null. phoenix.js sends `{}` for a missing payload, so web pages use both for an event
    // without fields.
    if payload == "null"
        && let Ok(read) = T::deserialize(EventDeserializer { event, payload: Some(FirstReading::Json("{}")) })
    {
        return Ok(read);
    }
    let error = match SecondReading::after(&error, payload) {
        Some(text) => match text.explain(|text| T::deserialize(EventDeserializer { event, payload: Some(text) })) {
            Ok(read) => return Ok(read),
            Err(error) => error,
        },
        None => error,
    };
    let text = error.to_string();
    if text.starts_with("invalid type: map, expected enum ") {
        return Err(de::Error::custom(format_args!("{text}; {UNTAGGED}")));
    }
    Err(error)
}

/// An event with an unparsed payload, for channels that forward payloads or parse them manually.
///
/// ```
/// # use wingbeat_phoenix::*;
/// fn describe(RawEvent { event, payload }: RawEvent) -> String {
///     match (event.as_str(), payload.as_binary()) {
///         ("upload", Some(bytes)) => format!("an upload of {} bytes", bytes.len()),
///         _ => format!("the event {event}"),
///     }
/// }
///
/// let upload = RawEvent { event: "upload".into(), payload: Payload::Binary(vec![1, 2, 3].into()) };
/// assert_eq!(describe(upload), "an upload of 3 bytes");
/// ```
///
/// The client chooses the event name. Before you broadcast under that name, check that it isn't
/// [reserved](crate::events::is_reserved).
#[derive(Clone, Debug)]
pub struct RawEvent {
    /// The name of the event.
    pub event: String,
    /// The payload, unparsed.
    pub payload: Payload,
}

impl RawEvent {
    /// Splits an enum variant into an event name and a payload.
    ///
    /// ```
    /// #[derive(serde::Serialize)]
    /// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    /// enum Heard {
    ///     Message { text: String },
    /// }
    ///
    /// let raw = wingbeat_phoenix::RawEvent::new(Heard::Message { text: "hi".into() })?;
    /// assert_eq!((raw.event.as_str(), raw.payload.as_json()), ("message", Some(r#"{"text":"hi"}"#)));
    /// # Ok::<_, wingbeat_phoenix::PayloadError>(())
    /// ```
    ///
    /// The enum must have the attribute `#[serde(tag = "event", content = "payload")]`. A variant without fields gets
    /// the payload `{}`. For the reverse conversion, see [`FromEvent`].
    ///
    /// # Errors
    /// Returns an error if `event` can't be serialized, or doesn't serialize to `{"event": .., "payload": ..}`.
    pub fn new<E: Serialize>(event: E) -> Result<Self, PayloadError> {
        let json = to_json(&event).map_err(PayloadError::Json)?;
        let Ok(TaggedEvent { event, payload }) = serde_json::from_str(json.get()) else {
            let name = core::any::type_name::<E>();
            return Err(PayloadError::Json(ser::Error::custom(format_args!("{name} is not an event: {UNTAGGED}"))));
        };
        Ok(Self { event, payload: payload.map_or_else(Payload::empty, Payload::Json) })
    }
}

/// An event as serde writes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TaggedEvent {
    event: String,
    #[serde(default, deserialize_with = "keep_null")]
    payload: Option<Box<RawValue>>,
}

fn keep_null<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}

/// `RawEvent` must not implement `Deserialize`: the implementation of `FromEvent` for all such types would conflict
/// with this one. This one is needed because `RawEvent` also accepts binary payloads, which serde would refuse.
impl FromEvent for RawEvent {
    fn from_event(event: &Name<'_>, payload: PayloadRef<'_>) -> Result<Self, PayloadError> {
        Ok(Self { event: text(event)?.to_string(), payload: payload.to_payload() })
    }

    fn from_unchecked_event(event: &str, text: &str) -> Option<Self> {
        let payload = PayloadRef::Json(scan_json(text)?);
        Some(Self { event: event.to_string(), payload: payload.to_payload() })
    }
}

fn text<'a>(event: &'a Name<'_>) -> Result<&'a str, PayloadError> {
    event.as_str().ok_or_else(|| PayloadError::Event(shorten(event.as_json().unwrap_or_default()).into()))
}

/// A payload that serde can read, either at the first attempt ([`FirstReading`]) or at the second ([`SecondReading`]).
trait ReadablePayload<'de> {
    fn read<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, serde_json::Error>;
}

/// A payload as the client sent it, for the first attempt to parse it.
enum FirstReading<'a> {
    Json(&'a str),
    /// Text that may not be JSON. The flag is set once serde has parsed the whole text. If the application's type
    /// ignores its payload, the flag stays unset, and the text must still be checked.
    Unchecked(&'a str, &'a Cell<bool>),
    Binary(&'a [u8]),
}

impl<'de> ReadablePayload<'de> for FirstReading<'de> {
    fn read<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, serde_json::Error> {
        let mut deserializer = match self {
            Self::Json(text) | Self::Unchecked(text, _) => serde_json::Deserializer::from_str(text),
            Self::Binary(bytes) => return seed.deserialize(OnlyBytes(bytes)),
        };
        let value = seed.deserialize(&mut deserializer)?;
        deserializer.end()?;
        if let Self::Unchecked(_, is_read) = self {
            is_read.set(true);
        }
        Ok(value)
    }
}

impl<'de> ReadablePayload<'de> for &SecondReading<'de> {
    fn read<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, serde_json::Error> {
        SecondReading::read(self, seed)
    }
}

/// A deserializer that gives a binary payload only to a type that asks for bytes. With serde's own deserializer for
/// bytes, a `String` or an ignored field would accept the payload, too.
struct OnlyBytes<'de>(&'de [u8]);

impl<'de> Deserializer<'de> for OnlyBytes<'de> {
    type Error = serde_json::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, serde_json::Error> {
        Err(de::Error::custom(fmt::Error))
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, serde_json::Error> {
        visitor.visit_borrowed_bytes(self.0)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, serde_json::Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, serde_json::Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, serde_json::Error> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string unit unit_struct seq tuple tuple_struct map
        struct enum identifier ignored_any
    }
}

/// Gives serde the event and the payload as a map with two entries. The tag comes first, so serde need not buffer the
/// content.
struct EventDeserializer<'a, T> {
    event: &'a str,
    payload: Option<T>,
}

impl<'de, T: ReadablePayload<'de>> Deserializer<'de> for EventDeserializer<'de, T> {
    type Error = serde_json::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, serde_json::Error> {
        visitor.visit_map(EventEntries { event: Some(self.event), payload: self.payload })
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

struct EventEntries<'a, T> {
    event: Option<&'a str>,
    payload: Option<T>,
}

impl<'de, T: ReadablePayload<'de>> MapAccess<'de> for EventEntries<'de, T> {
    type Error = serde_json::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, serde_json::Error> {
        let key = match (self.event, &self.payload) {
            (Some(_), _) => "event",
            (None, Some(_)) => "payload",
            (None, None) => return Ok(None),
        };
        seed.deserialize(StrDeserializer::new(key)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, serde_json::Error> {
        if let Some(event) = self.event.take() {
            return seed.deserialize(BorrowedStrDeserializer::new(event));
        }
        let Some(payload) = self.payload.take() else {
            return Err(de::Error::custom(fmt::Error));
        };
        payload.read(seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::test_runner::{Config, RngSeed};
    use serde_json::Value;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    enum Said {
        Broadcast {
            message: String,
        },
        Typing,
        Any(Value),
        Options {
            #[serde(default)]
            loud: bool,
        },
    }

    fn read<T: FromEvent>(event: &str, payload: &str) -> Result<T, PayloadError> {
        let raw: &RawValue = serde_json::from_str(payload).unwrap();
        T::from_event(&Name::from(event), PayloadRef::Json(raw))
    }

    #[test]
    fn null_is_an_empty_object_unless_the_type_takes_null() {
        #[derive(Deserialize, Debug, PartialEq)]
        struct Filter {
            text: Option<u8>,
        }
        #[derive(Deserialize, Debug, PartialEq)]
        #[serde(tag = "event", content = "payload")]
        enum Event {
            Always(Filter),
            Maybe(Option<Filter>),
        }
        let null = PayloadRef::Json(RawValue::NULL);
        let read = ["Always", "Maybe"].map(|event| Event::from_event(&Name::from(event), null).unwrap());
        assert_eq!(read, [Event::Always(Filter { text: None }), Event::Maybe(None)]);
        assert_eq!((null.parse().ok(), null.parse().ok()), (Some(Filter { text: None }), Some(None::<Filter>)));
    }

    #[test]
    fn typed_events() {
        for (event, payload, expected) in [
            ("broadcast", r#"{"message":"a\nb","more":1}"#, Said::Broadcast { message: "a\nb".into() }),
            ("typing", "{}", Said::Typing),
            ("typing", "null", Said::Typing),
            ("any", "[1]", Said::Any(serde_json::json!([1]))),
            ("any", "{}", Said::Any(serde_json::json!({}))),
            ("options", "{}", Said::Options { loud: false }),
        ] {
            assert_eq!(read::<Said>(event, payload).unwrap(), expected, "{event} {payload}");
        }
    }

    #[test]
    fn an_event_is_read_as_it_was_written() {
        for (said, event, payload) in [
            (Said::Broadcast { message: "a\nb".into() }, "broadcast", r#"{"message":"a\nb"}"#),
            (Said::Typing, "typing", "{}"),
            (Said::Any(Value::Null), "any", "null"),
            (Said::Any(u64::MAX.into()), "any", "18446744073709551615"),
        ] {
            let raw = RawEvent::new(&said).unwrap();
            assert_eq!((raw.event.as_str(), raw.payload.as_json()), (event, Some(payload)));
            assert_eq!(read::<Said>(event, payload).unwrap(), said);
        }
    }

    #[test]
    fn an_enum_with_other_tags_is_not_written() {
        #[derive(Serialize)]
        enum External {
            Say { text: u8 },
        }
        #[derive(Serialize)]
        #[serde(tag = "event")]
        enum Internal {
            Say { text: u8 },
        }
        for error in [RawEvent::new(External::Say { text: 1 }), RawEvent::new(Internal::Say { text: 1 })] {
            let error = error.unwrap_err().to_string();
            assert!(error.ends_with(&alloc::format!("ternal is not an event: {UNTAGGED}")), "{error}");
        }
    }

    #[test]
    fn undeclared_events_are_errors() {
        for (event, payload) in
            [("nope", "{}"), ("broadcast", "{}"), ("broadcast", r#"{"message":5}"#), ("typing", "[1]"), ("", "{}")]
        {
            assert!(read::<Said>(event, payload).is_err(), "{event} {payload}");
        }
    }

    #[test]
    fn text_cut_within_an_emoji_is_read_with_a_replacement_character() {
        let cut = "hi \u{FFFD}";
        let said = read::<Said>("broadcast", r#"{"message":"hi \ud83d","more":"\ude00"}"#).unwrap();
        assert_eq!(said, Said::Broadcast { message: cut.into() });
        let said = read::<Said>("any", r#"["\ud83d\ude00",{"\ud83d":"hi \ud83d"}]"#).unwrap();
        assert_eq!(said, Said::Any(serde_json::json!(["😀", { "\u{FFFD}": cut }])));
        let raw = read::<RawEvent>("broadcast", r#""hi \ud83d""#).unwrap();
        assert_eq!(raw.payload.as_json(), Some(r#""hi \ud83d""#), "what is passed on stays as it is");
    }

    #[test]
    fn an_enum_without_its_tag_gets_a_hint() {
        #[derive(Debug, Deserialize)]
        #[allow(dead_code, reason = "it is never read")]
        enum Untagged {
            Say(String),
        }
        let error = read::<Untagged>("Say", r#""hi""#).unwrap_err();
        let expected = "invalid type: map, expected enum Untagged; the type lacks #[serde(tag = \"event\", content = \"payload\")]";
        assert_eq!((error.to_string().as_str(), error.outline().as_str()), (expected, expected));
    }

    #[test]
    fn an_error_names_the_field() {
        for (event, payload, expected) in [
            ("broadcast", "{}", "missing field `message` at line 1 column 2"),
            (
                "broadcast",
                r#"{"message":5}"#,
                "message: invalid type: integer `5`, expected a string at line 1 column 12",
            ),
            ("broadcast", r#"{"message":5,"more":"\ud83d"}"#, "message: invalid type: integer `5`, expected a string"),
            ("nope", "[]", "unknown variant `nope`, expected one of `broadcast`, `typing`, `any`, `options`"),
        ] {
            let error = read::<Said>(event, payload).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}, not {expected}");
        }
    }

    #[test]
    fn the_client_is_told_the_field() {
        #[derive(Debug, Deserialize)]
        #[serde(tag = "event", content = "payload", rename_all = "snake_case", deny_unknown_fields)]
        #[allow(dead_code, reason = "it is never read")]
        enum Edit {
            Add { cards: alloc::collections::BTreeMap<String, alloc::vec::Vec<Card>> },
        }
        #[derive(Debug, Deserialize)]
        #[allow(dead_code, reason = "it is never read")]
        struct Card {
            size: u8,
            text: Option<Short>,
        }
        #[derive(Debug, Deserialize)]
        #[serde(try_from = "String")]
        struct Short;
        impl TryFrom<String> for Short {
            type Error = String;
            fn try_from(text: String) -> Result<Self, String> {
                Err(alloc::format!("too long: {text}"))
            }
        }
        let told =
            |event, payload: &str| serde_json::to_value(read::<Edit>(event, payload).unwrap_err().explain()).unwrap();
        let long = alloc::format!(r#"{{"cards":{{"a":[{{"text":"{}"}}]}}}}"#, "é".repeat(1000));
        for (payload, field, message) in [
            ("{}", Some("cards"), "missing field `cards`"),
            ("5", None, "invalid type: integer, expected struct variant Edit::Add"),
            (r#"{"cards":{},"more":1}"#, Some("more"), "unknown field `more`, expected `cards`"),
            (r#"{"cards":{"a":[{"size":1},{}]}}"#, Some("cards.a[1].size"), "missing field `size`"),
            (r#"{"cards":{"a: b":[{"size":300}]}}"#, Some("cards.a: b[0].size"), "invalid value: integer, expected u8"),
            (r#"{"cards":{"a":[{"size":"x"}]}}"#, Some("cards.a[0].size"), "invalid type: string, expected u8"),
            (&long, Some("cards.a[0].text"), &alloc::format!("too long: {}", "é".repeat(190))),
        ] {
            let told = told("add", payload);
            assert_eq!((told["field"].as_str(), told["message"].as_str()), (field, Some(message)));
            assert_eq!(told["reason"], "invalid payload");
        }
        let unknown =
            serde_json::json!({ "reason": "unknown event", "message": "unknown variant `cut`, expected `add`" });
        assert_eq!(told("cut", "{}"), unknown);
    }

    #[test]
    fn only_a_variant_that_asks_for_bytes_takes_a_binary_payload() {
        #[derive(Debug, PartialEq, Deserialize)]
        #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
        enum Sent {
            Bytes(alloc::ffi::CString),
            Text(String),
            Any(Value),
            Nothing,
        }
        let read = |event| Sent::from_event(&Name::from(event), PayloadRef::Binary(b"hi"));
        assert_eq!(read("bytes").unwrap(), Sent::Bytes(c"hi".into()));
        for event in ["text", "any", "nothing", "unknown"] {
            assert!(matches!(read(event), Err(PayloadError::Binary(2))), "{event}");
        }
        let untagged = Value::from_event(&Name::from("any"), PayloadRef::Binary(b"hi"));
        assert!(matches!(untagged, Err(PayloadError::Binary(2))));
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), cases: 5000, ..Config::default() })]

        #[test]
        fn an_unchecked_payload_is_read_only_if_it_is_json(text in r#"\{"text":"a"(,"b":|[\[\]{},1 "\\\n]){0,4}\}"#) {
            #[derive(Debug, PartialEq, Deserialize)]
            #[serde(tag = "event", content = "payload")]
            enum Sent {
                Say { text: String },
            }
            let checked = serde_json::from_str(&text).ok().map(PayloadRef::Json);
            let expected = checked.and_then(|payload| Sent::from_event(&"Say".into(), payload).ok());
            assert_eq!(Sent::from_unchecked_event("Say", &text), expected);
            assert_eq!(RawEvent::from_unchecked_event("Say", &text).is_some(), checked.is_some());
        }
    }

    #[test]
    fn a_type_that_ignores_its_payload_leaves_the_check_to_the_caller() {
        struct Deaf;
        impl<'de> Deserialize<'de> for Deaf {
            fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
                Ok(Self)
            }
        }
        assert!(Deaf::from_unchecked_event("say", "no JSON").is_none());
    }

    #[test]
    fn ch_a32_raw_events_take_anything() {
        let raw = read::<RawEvent>("whatever", r#"[1, 2]"#).unwrap();
        assert_eq!((raw.event.as_str(), raw.payload.as_json()), ("whatever", Some("[1, 2]")));
        let bytes = RawEvent::from_event(&Name::from("bin"), PayloadRef::Binary(&[1, 2])).unwrap();
        assert_eq!(bytes.payload.as_binary().unwrap().as_ref(), [1, 2]);
    }
}
