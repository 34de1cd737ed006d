//! A message as an item of `_webSocketMessages`. The fields `type`, `time`, `opcode` and `data` are those of Chromium,
//! and other programs read them; fields with `_` are ours. Other programs write some values differently, so reading is
//! lenient.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::value::RawValue;
use wingbeat_websocket::{MessageKind, Opcode};

use crate::{
    format::{
        date,
        frame::{FrameJsonDetails, FrameOutline, decoded},
        objects::leniently,
    },
    record::{self, Entry, Frame, Side, Timestamp},
};

/// An item of `_webSocketMessages`: a message, or a control frame or error that another program has stored there.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::format) struct HarMessage<'m> {
    /// `send`, `receive` or `error`.
    #[serde(rename = "type")]
    direction: Cow<'m, str>,
    /// The time in seconds since 1970; [`Timestamp::of_number`] accepts other units.
    #[serde(deserialize_with = "time")]
    pub(super) time: Option<f64>,
    #[serde(deserialize_with = "number", serialize_with = "whole")]
    opcode: Option<f64>,
    data: Option<Cow<'m, str>>,
    #[serde(rename = "_fin", deserialize_with = "optional", skip_serializing_if = "Option::is_none")]
    fin: Option<bool>,
    #[serde(rename = "_masked", skip_deserializing, skip_serializing_if = "Option::is_none")]
    masked: Option<bool>,
    #[serde(rename = "_compressed", skip_deserializing, skip_serializing_if = "Option::is_none")]
    compressed: Option<bool>,
    #[serde(rename = "_wireLength", skip_deserializing, skip_serializing_if = "Option::is_none")]
    wire_length: Option<u64>,
    #[serde(rename = "_frame", deserialize_with = "optional")]
    details: Option<FrameJsonDetails<'m>>,
}

impl<'m> HarMessage<'m> {
    /// The item for `message`, which ends with `frame`.
    pub(super) fn new(frame: &'m Frame, message: &'m record::Message, compressed: bool) -> Self {
        let opcode = Opcode::from(message.kind) as u8;
        let mut details = FrameJsonDetails::new(frame, opcode, frame.fin.then_some(message.kind));
        let data = match (message.kind, String::from_utf8_lossy(&message.payload)) {
            (MessageKind::Binary, _) => STANDARD.encode(&message.payload).into(),
            (MessageKind::Text, text) => {
                // `Owned` means that invalid UTF-8 was replaced, for example because the text was cut within a
                // character. Store the original bytes in base64 too.
                if let Cow::Owned(_) = text {
                    details.base64 = Some(STANDARD.encode(&message.payload));
                }
                text
            }
        };
        let has_header = frame.has_header();
        Self {
            direction: if frame.from == Side::Client { "send" } else { "receive" }.into(),
            time: Some(frame.at.seconds()),
            opcode: Some(opcode.into()),
            data: Some(data),
            fin: has_header.then_some(frame.fin),
            masked: has_header.then_some(frame.mask.is_some()),
            compressed: has_header.then_some(compressed),
            wire_length: has_header.then_some(message.wire_bytes),
            details: Some(details),
        }
    }

    /// A message from a browser's event.
    pub(in crate::format) fn from_browser(
        direction: &'m str,
        time: f64,
        opcode: Option<f64>,
        data: Option<String>,
    ) -> Self {
        Self { direction: direction.into(), time: Some(time), opcode, data: data.map(Cow::Owned), ..Self::default() }
    }

    /// The number of the message's last frame in its connection, if the file has it.
    pub(super) fn number(&self) -> Option<u64> {
        self.details.as_ref()?.number
    }

    /// Whether this is an error, not a message.
    pub(super) fn is_error(&self) -> bool {
        self.direction == "error" || self.opcode.is_some_and(|opcode| opcode < 0.0)
    }

    /// The text of an error.
    pub(super) fn text(&self) -> &str {
        self.data.as_deref().unwrap_or_default()
    }

    /// Converts an item that is no error to an entry. Fails if its data is inconsistent.
    pub(super) fn entry(self, connection: u64, number: u64, at: Timestamp) -> Result<Entry, String> {
        let data = self.data.unwrap_or_default();
        let from = match &*self.direction {
            "send" => Side::Client,
            "receive" => Side::Server,
            other => return Err(format!("expected `send`, `receive` or `error` as the type, found `{other}`")),
        };
        let opcode = self.opcode.unwrap_or(1.0);
        let bits = (0..=15_u8).find(|bits| f64::from(*bits) == opcode);
        let bits = bits.ok_or_else(|| format!("expected an opcode of at most 15, found {opcode}"))?;
        let mut details = self.details.unwrap_or_default();
        details.fin = details.fin.or(self.fin);
        // Only Wingbeat numbers frames, and no other program stores their headers.
        if details.number.is_none() {
            details.header = Some(false);
        }
        let is_fin = details.fin.unwrap_or(true);
        let message = match Opcode::from_bits(bits) {
            Some(Opcode::Text) if is_fin => Some(MessageKind::Text),
            Some(Opcode::Binary) if is_fin => Some(MessageKind::Binary),
            _ => None,
        };
        let text = || Bytes::from(data.clone().into_owned());
        // Some programs write binary data as text instead of base64.
        let content = if bits == Opcode::Text as u8 { text() } else { decoded(&data).unwrap_or_else(|_| text()) };
        let outline = || FrameOutline { connection, at, from, opcode: bits, message, content: content.clone() };
        // The `_frame` of another program may use our names for other values.
        let mut plain = FrameJsonDetails::default();
        plain.fin = details.fin;
        plain.header = Some(false);
        let frame = details.frame(number, outline()).or_else(|_| plain.frame(number, outline()))?;
        Ok(Entry::Frame(Box::new(frame)))
    }
}

/// Reads an optional field, or ignores it if it has another shape. Programs use the same names for different contents.
pub(super) fn optional<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<Option<T>, D::Error> {
    let json = Box::<RawValue>::deserialize(deserializer)?;
    Ok(leniently(json.get(), |json| serde_json::from_str(json)).ok())
}

/// Reads a number, or a text that contains one.
pub(super) fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    number_or(deserializer, |_| None)
}

/// The same as [`number`], but also accepts a date.
fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    number_or(deserializer, |text| date::read(text).map(Timestamp::seconds))
}

/// Reads a number, a text that contains one, or a text that `read` converts.
fn number_or<'de, D: Deserializer<'de>>(
    deserializer: D,
    read: impl Fn(&str) -> Option<f64>,
) -> Result<Option<f64>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Lenient {
        Number(f64),
        Text(String),
        Other(IgnoredAny),
    }
    Ok(match Lenient::deserialize(deserializer)? {
        Lenient::Number(number) => Some(number),
        Lenient::Text(text) => text.trim().parse().ok().or_else(|| read(text.trim())),
        Lenient::Other(_) => None,
    })
}

/// Writes `1` instead of `1.0`.
fn whole<S: serde::Serializer>(number: &Option<f64>, serializer: S) -> Result<S::Ok, S::Error> {
    number.map(|number| number as i64).serialize(serializer)
}
