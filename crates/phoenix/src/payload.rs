//! Payloads: JSON text that is parsed only on demand, or bytes. Forwarding a payload keeps each character of its JSON,
//! so no number loses digits.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::{EncodeError, PayloadError};
use crate::reading::from_json;
use crate::shorten::shorten;
use crate::writing::to_json;

/// The data in a message, which is either JSON or bytes.
///
/// ```
/// use wingbeat_phoenix::Payload;
///
/// let payload = Payload::json(&["a", "b"])?;
/// assert_eq!(payload.as_json(), Some(r#"["a","b"]"#));
/// assert_eq!(payload.parse::<Vec<String>>()?, ["a", "b"]);
/// # Ok::<_, wingbeat_phoenix::PayloadError>(())
/// ```
///
/// JSON is stored as text, so you can forward it without parsing it or losing precision in numbers.
#[derive(Clone, Debug)]
pub enum Payload {
    /// One JSON value.
    Json(Box<RawValue>),
    /// Bytes. Version 1 of the protocol cannot send them.
    Binary(Bytes),
}

impl Payload {
    /// Serializes `value` as JSON.
    ///
    /// # Errors
    ///
    /// Returns an error if the value can't be serialized, such as a map whose keys aren't strings.
    pub fn json(value: &(impl Serialize + ?Sized)) -> Result<Self, PayloadError> {
        to_json(value).map(Self::Json).map_err(PayloadError::Json)
    }

    /// Returns the empty object, `{}`.
    pub fn empty() -> Self {
        Self::Json(RawValue::from_string("{}".to_owned()).unwrap_or_default())
    }

    /// Parses the payload into a `T`, which may borrow from it.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_phoenix::*;
    /// #[derive(serde::Deserialize)]
    /// struct Join {
    ///     nickname: String,
    /// }
    ///
    /// let payload = Payload::json(&json!({ "nickname": "Ann" }))?;
    /// assert_eq!(payload.parse::<Join>()?.nickname, "Ann");
    /// assert!(Payload::empty().parse::<Join>().is_err());
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if the payload is bytes, or does not match `T`.
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, PayloadError> {
        self.borrow().parse()
    }

    /// Returns the JSON text, or `None` if the payload is bytes.
    pub fn as_json(&self) -> Option<&str> {
        match self {
            Self::Json(json) => Some(json.get()),
            Self::Binary(_) => None,
        }
    }

    /// Returns the bytes, or `None` if the payload is JSON.
    ///
    /// ```
    /// # use wingbeat_phoenix::*;
    /// let payload = Payload::Binary(vec![1, 2, 3].into());
    /// assert_eq!(payload.as_binary().unwrap()[..], [1, 2, 3]);
    /// assert_eq!(Payload::empty().as_binary(), None);
    /// ```
    pub fn as_binary(&self) -> Option<&Bytes> {
        match self {
            Self::Json(_) => None,
            Self::Binary(bytes) => Some(bytes),
        }
    }

    /// Returns whether the payload is bytes.
    pub fn is_binary(&self) -> bool {
        matches!(self, Self::Binary(_))
    }

    /// Borrows the payload.
    pub fn borrow(&self) -> PayloadRef<'_> {
        match self {
            Self::Json(json) => PayloadRef::Json(json),
            Self::Binary(bytes) => PayloadRef::Binary(bytes),
        }
    }

    /// Checks that the payload is a JSON object or bytes.
    ///
    /// Phoenix sends no other payloads in pushes and broadcasts, so some third-party clients can't read them. If you
    /// serve such clients, check a client's payload before you forward it.
    ///
    /// # Errors
    /// Returns [`EncodeError::NotAnObject`] for any other JSON value.
    pub fn require_object(&self) -> Result<(), EncodeError> {
        match self.as_json() {
            Some(json) if !json.starts_with('{') => Err(EncodeError::NotAnObject(shorten(json).into())),
            _ => Ok(()),
        }
    }
}

/// A borrowed [`Payload`].
#[derive(Clone, Copy, Debug)]
pub enum PayloadRef<'a> {
    /// One JSON value.
    Json(&'a RawValue),
    /// Bytes.
    Binary(&'a [u8]),
}

impl<'a> PayloadRef<'a> {
    /// Parses the payload into a `T`, which may borrow from it.
    ///
    /// # Errors
    ///
    /// Returns an error if the payload is bytes, or does not match `T`.
    pub fn parse<T: Deserialize<'a>>(self) -> Result<T, PayloadError> {
        match self {
            // If `T` does not accept null, try an empty object instead, as `FromEvent` does.
            Self::Json(json) if json.get() == "null" => {
                from_json("null").or_else(|error| from_json("{}").map_err(|_| PayloadError::Json(error)))
            }
            Self::Json(json) => from_json(json.get()).map_err(PayloadError::Json),
            Self::Binary(bytes) => Err(PayloadError::Binary(bytes.len())),
        }
    }

    /// Returns whether the payload is bytes.
    pub fn is_binary(self) -> bool {
        matches!(self, Self::Binary(_))
    }

    /// Returns the size of the payload in bytes.
    #[allow(clippy::len_without_is_empty, reason = "JSON is never empty")]
    pub fn len(self) -> usize {
        match self {
            Self::Json(json) => json.get().len(),
            Self::Binary(bytes) => bytes.len(),
        }
    }

    /// Copies the payload.
    pub fn to_payload(self) -> Payload {
        match self {
            Self::Json(json) => Payload::Json(json.to_owned()),
            Self::Binary(bytes) => Payload::Binary(Bytes::copy_from_slice(bytes)),
        }
    }
}

/// A value that can be sent as a payload.
///
/// This includes anything that serde can serialize, such as `json!({..})` or your own types, as well as an existing
/// [`Payload`] that you want to forward.
pub trait IntoPayload {
    /// Converts the value into a payload.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Payload::json`].
    fn into_payload(self) -> Result<Payload, PayloadError>;
}

impl<T: Serialize> IntoPayload for T {
    fn into_payload(self) -> Result<Payload, PayloadError> {
        Payload::json(&self)
    }
}

/// `Payload` must not implement `Serialize`: forwarding needs no serializer, and bytes have no form in JSON.
impl IntoPayload for Payload {
    fn into_payload(self) -> Result<Payload, PayloadError> {
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn json_is_forwarded_unchanged() {
        let text = r#"{"f":1.0,"i":10000000000000000000000,"u":"\u0000"}"#;
        let raw: &RawValue = serde_json::from_str(text).unwrap();
        assert_eq!(PayloadRef::Json(raw).to_payload().as_json(), Some(text));
    }

    #[test]
    fn require_object_accepts_only_objects_and_bytes() {
        for (payload, expected) in [
            (json!({}).into_payload().unwrap(), true),
            (json!({ "a": 1 }).into_payload().unwrap(), true),
            (json!("text").into_payload().unwrap(), false),
            (json!([1]).into_payload().unwrap(), false),
            (Value::Null.into_payload().unwrap(), false),
            (Payload::Binary(Bytes::from_static(b"\x01")), true),
        ] {
            assert_eq!(payload.require_object().is_ok(), expected, "{payload:?}");
        }
    }

    #[test]
    fn ch_a32_bytes_are_no_json() {
        let payload = Payload::Binary(Bytes::from_static(b"ab"));
        assert!(matches!(payload.parse::<Value>(), Err(PayloadError::Binary(2))));
        assert_eq!(payload.as_binary().map(Bytes::len), Some(2));
    }
}
