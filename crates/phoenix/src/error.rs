//! Errors, by who caused them: the peer ([`DecodeError`], [`VsnError`]) or the application (all others). `outline`
//! gives their text for logs, without values from the payload, which may be secret. It finds these values by the
//! wording of serde's errors.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};

use serde_json::error::Category;

use crate::shorten::shorten;

/// The error returned when the peer sends a malformed message.
///
/// Phoenix responds by closing the connection with code 1011 (protocol.md, "Routing").
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The frame isn't valid JSON, or doesn't have the shape of a message.
    #[error("not a message: {0}")]
    Json(serde_json::Error),
    /// The binary frame is malformed.
    #[error("not a message: {expected}, at byte {at}")]
    Bytes {
        /// What was expected.
        expected: &'static str,
        /// The offset in the frame, in bytes.
        at: usize,
    },
    /// The frame isn't valid MessagePack, or doesn't have the shape of a message.
    #[error("not a message: {0}")]
    Msgpack(Box<dyn core::error::Error + Send + Sync>),
    /// This serializer does not support frames of this kind, `text` or `binary`.
    #[error("{0} frames are not supported by this serializer")]
    Kind(&'static str),
}

impl DecodeError {
    /// Describes the error without quoting the frame, which may contain secrets. Use this for logging.
    pub fn outline(&self) -> String {
        match self {
            Self::Json(error) => outline(error),
            #[cfg(feature = "msgpack")]
            Self::Msgpack(error) if crate::serializer::msgpack::may_quote_frame(&**error) => {
                "not a message: MessagePack of another shape".to_string()
            }
            Self::Msgpack(_) | Self::Bytes { .. } | Self::Kind(_) => self.to_string(),
        }
    }
}

/// The error returned when the protocol can't represent a message.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The payload is not a JSON object. Only [`Payload::require_object`](crate::Payload::require_object) returns this error.
    #[error("expected a JSON object as the payload, got {0}")]
    NotAnObject(String),
    /// The payload is bytes, but the client's version of the protocol has no binary payloads.
    #[error("this serializer cannot carry a binary payload")]
    Binary,
    /// A ref, topic, event or status in a binary frame has more than 255 bytes.
    #[error("the {what} of a binary frame is {bytes} bytes long, at most 255 are allowed")]
    TooLong {
        /// `join_ref`, `ref`, `topic`, `event` or `status`.
        what: &'static str,
        /// Its length in bytes.
        bytes: usize,
    },
    /// The JSON cannot be converted to MessagePack: it is nested too deeply, or has a number that is too large for a
    /// float.
    #[error("the message cannot be written as MessagePack: {0}")]
    Msgpack(Box<dyn core::error::Error + Send + Sync>),
    /// The payload could not be serialized.
    #[error(transparent)]
    Payload(#[from] PayloadError),
}

/// The error returned when a payload doesn't match the requested type, or a value can't be serialized.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PayloadError {
    /// The JSON doesn't match the type, or the value can't be represented as JSON.
    #[error("{0}")]
    Json(serde_json::Error),
    /// The payload is bytes, but JSON was expected.
    #[error("expected a JSON payload, got {0} bytes of binary")]
    Binary(usize),
    /// The event is not a string.
    #[error("expected the event to be a string, got {0}")]
    Event(String),
}

impl PayloadError {
    /// Describes the error without quoting the payload's values, which may be secret. Use this for logging.
    ///
    /// Field names are kept, as in `user.age: invalid type: string, expected u8 at line 1 column 23`.
    pub fn outline(&self) -> String {
        match self {
            Self::Json(error) => outline(error),
            Self::Binary(_) | Self::Event(_) => self.to_string(),
        }
    }

    /// The `reason` in the error reply for the client that sent the wrong event or payload.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            // An unknown variant at line 0 means that the event's name is unknown. serde gets that name as a plain
            // string, but reads all other values from JSON text, so their errors have a line number.
            Self::Json(error) if error.line() == 0 && error.to_string().starts_with("unknown variant `") => {
                "unknown event"
            }
            _ => INVALID_PAYLOAD,
        }
    }

    /// The payload of the error reply for the client that sent the wrong payload.
    pub(crate) fn explain(&self) -> impl serde::Serialize + use<> {
        let Self::Json(error) = self else {
            return Explanation { reason: INVALID_PAYLOAD, field: None, message: self.to_string() };
        };
        let text = error.to_string();
        let text = text.strip_suffix(&format!(" at line {} column {}", error.line(), error.column())).unwrap_or(&text);
        let (path, fault) = split_path(text);
        let message = without_values(fault).unwrap_or_else(|| fault.chars().take(MAX_MESSAGE_CHARS).collect());
        // Some of serde's messages name a field, as in "missing field `age`".
        let prefixes = ["missing field `", "unknown field `", "duplicate field `"];
        let name = prefixes.iter().find_map(|prefix| message.strip_prefix(prefix)?.split('`').next());
        let field = match (path, name) {
            (Some(path), Some(name)) => Some(format!("{path}.{name}")),
            (path, name) => path.or(name).map(String::from),
        };
        Explanation { reason: self.reason(), field, message }
    }
}

const INVALID_PAYLOAD: &str = "invalid payload";

/// The maximum number of characters that a client gets of an error from the application's own `Deserialize`. Such an
/// error may quote the whole payload.
const MAX_MESSAGE_CHARS: usize = 200;

/// The words with which serde's own error messages begin.
const FAULTS: [&str; 7] = [
    "invalid type: ",
    "invalid value: ",
    "invalid length ",
    "unknown variant `",
    "unknown field `",
    "missing field `",
    "duplicate field `",
];

/// The payload of the reply to a message of the wrong shape.
#[derive(serde::Serialize)]
struct Explanation {
    reason: &'static str,
    /// The path of the wrong field, such as `cards[2].text`; `None` if the payload as a whole is wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<String>,
    message: String,
}

/// Splits `user.age: invalid type ..` into the path of the field, which `SecondReading` has put in front, and the rest.
fn split_path(text: &str) -> (Option<&str>, &str) {
    let split = match FAULTS.iter().filter_map(|fault| text.find(fault)).min() {
        Some(at) => text[..at].strip_suffix(": ").map(|path| (path, &text[at..])),
        // This error comes from the application, and its own text may contain a colon. So only a single word before the
        // first colon counts as a path.
        None => text.split_once(": ").filter(|(path, _)| !path.contains(' ')),
    };
    match split {
        Some((path, fault)) => (Some(path), fault),
        None => (None, text),
    }
}

fn outline(error: &serde_json::Error) -> String {
    let what = match error.classify() {
        Category::Syntax => "no JSON",
        Category::Eof => "JSON that ends too early",
        Category::Data | Category::Io => match without_values(&error.to_string()) {
            Some(text) => return text,
            None => "JSON of another shape than expected",
        },
    };
    format!("{what}, at line {} column {}", error.line(), error.column())
}

/// Removes the values from serde's error text, and shortens names. `None` if serde did not write the text: a type of
/// the application can return any text.
fn without_values(text: &str) -> Option<String> {
    let (at, fault) = FAULTS.iter().filter_map(|fault| Some((text.find(fault)?, *fault))).min()?;
    // `before` is kept unchanged: it has the path of the field and the first words of serde's error.
    let (before, rest) = text.split_at(at + fault.len());
    let end = match fault {
        "invalid type: " | "invalid value: " => rest.rfind(", expected ")?,
        "unknown variant `" | "unknown field `" => {
            rest.rfind("`, expected ").or_else(|| rest.rfind("`, there are no "))?
        }
        _ => return Some(text.into()),
    };
    // The rest begins with a value such as ``integer `5` ``, `string "hunter2"` or `map`, or with the name of a
    // variant.
    let is_name = fault.ends_with('`');
    let shown = if is_name { shorten(&rest[..end]) } else { rest[..end].split([' ', '`', '"']).next()? };
    Some(format!("{before}{shown}{}", &rest[end..]))
}

/// The error returned when a client's `vsn` isn't a valid version.
///
/// Reject the connection with 403 (protocol.md, "Connecting").
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("vsn {0:?} is not a version of three components")]
pub struct VsnError(pub(crate) String);

/// The error returned when a string isn't a valid version [`Requirement`](crate::Requirement).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a requirement such as \"~> 3.0.0\", \">= 3.0.0\" or \"3.0.0\"")]
pub struct RequirementError(pub(crate) String);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reading::from_json;
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;
    use serde::Deserialize;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code, reason = "it is only read")]
    struct User {
        name: String,
        ages: Option<Vec<u8>>,
        kind: Option<Kind>,
    }

    #[derive(Debug, Deserialize)]
    enum Kind {
        Guest,
    }

    #[test]
    fn an_outline_has_the_field_and_the_expected_type_but_no_value() {
        for (json, expected) in [
            (r#"{"ann":{"name":7}}"#, "ann.name: invalid type: integer, expected a string at line 1 column 16"),
            (
                r#"{"ann":{"name":"","ages":[1,"hunter2, expected `x`"]}}"#,
                "ann.ages[1]: invalid type: string, expected u8 at line 1 column 51",
            ),
            (
                r#"{"ann":{"name":"","ages":[700]}}"#,
                "ann.ages[0]: invalid value: integer, expected u8 at line 1 column 29",
            ),
            (
                r#"{"ann":{"name":"","ages":{}}}"#,
                "ann.ages: invalid type: map, expected a sequence at line 1 column 25",
            ),
            (r#"{"ann":{}}"#, "ann: missing field `name` at line 1 column 9"),
            (
                r#"{"ann":{"nick":""}}"#,
                "ann: unknown field `nick`, expected one of `name`, `ages`, `kind` at line 1 column 14",
            ),
            (
                r#"{"ann":{"name":"","kind":"a kind that is much longer than a log wants it"}}"#,
                "ann.kind: unknown variant `a kind that is much longer than a log wa`, expected `Guest` at line 1 column 73",
            ),
            ("{", "JSON that ends too early, at line 1 column 1"),
            ("{]", "no JSON, at line 1 column 2"),
        ] {
            let error = from_json::<BTreeMap<String, User>>(json).unwrap_err();
            assert_eq!(PayloadError::Json(error).outline(), expected, "{json}");
        }
        let custom: serde_json::Error = serde::de::Error::custom("hunter2 is not a date");
        assert_eq!(PayloadError::Json(custom).outline(), "JSON of another shape than expected, at line 0 column 0");
    }
}
