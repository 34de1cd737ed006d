//! Frames as JSON, for `ndjson` and `har`. Values that follow from other values are left out, so most frames are short.
//! Users keep these files, so the names of fields must not change, nor the meaning of a missing field.
//!
//! A file stores a frame in two parts. The `FrameOutline` is what every frame needs, such as its time and its content.
//! `FrameJsonDetails` holds whatever differs from the usual frame: a whole message in one frame, with the shortest
//! header and no reserved bits. `FrameJsonDetails::new` writes the details, and `FrameJsonDetails::frame` puts the two
//! parts together again. `unless(value, usual)` is `None` for the usual value, which leaves the field out.
//!
//! The *payload* is the bytes of one frame as they were sent. The *content* is the whole, decompressed message if the
//! frame ends one, and otherwise the payload.
//!
//! Everything that is read is checked, because code that encodes a [`Frame`] relies on its header.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use wingbeat_websocket::MessageKind;

use super::masked::{self, MaskedRanges};
use super::unless;
use crate::record::{Frame, Message, Origin, Side, Timestamp};

/// The side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum SideName {
    Client,
    Server,
}

impl From<Side> for SideName {
    fn from(side: Side) -> Self {
        match side {
            Side::Client => Self::Client,
            Side::Server => Self::Server,
        }
    }
}

impl From<SideName> for Side {
    fn from(side: SideName) -> Self {
        match side {
            SideName::Client => Self::Client,
            SideName::Server => Self::Server,
        }
    }
}

/// The basic data of a frame, which each file format stores in its own way. [`FrameJsonDetails`] has the rest.
#[derive(Clone, Debug)]
pub(super) struct FrameOutline {
    pub(super) connection: u64,
    pub(super) at: Timestamp,
    pub(super) from: Side,
    pub(super) opcode: u8,
    /// The kind of the message that ends with this frame, if one does. A kind in [`FrameJsonDetails`] overrides it.
    pub(super) message: Option<MessageKind>,
    pub(super) content: Bytes,
}

/// The data of a frame beyond its `FrameOutline`. A field is left out of the file if it has its usual value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct FrameJsonDetails<'f> {
    /// The frame's number in its connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) number: Option<u64>,
    /// `false` if the header was not recorded, as in a browser's HAR.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) header: Option<bool>,
    /// The FIN bit. It is only stored if it is `false`: more fragments of the message follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fin: Option<bool>,
    /// The reserved bits, if any is set: RSV1 is 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    rsv: Option<u8>,
    /// The opcode, if it has no name or differs from that of its message.
    #[serde(skip_serializing_if = "Option::is_none")]
    opcode: Option<u8>,
    /// The masking key as eight hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    mask: Option<String>,
    /// The size of the header, if the length is not encoded in its shortest form, or if a client did not mask its
    /// frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    header_bytes: Option<u8>,
    /// The size of the payload, if the payload is incomplete.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_bytes: Option<u64>,
    /// The content in base64, if it is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) base64: Option<String>,
    /// The payload as it was sent, in base64, if it differs from the content: compressed, or the last of several
    /// frames.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    /// `true` if the payload is withheld, because it may contain a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    withheld: Option<bool>,
    /// The start and the end of each part of the content that hides a secret, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    masked_ranges: Option<MaskedRanges>,
    /// The kind of the message that ends with this frame, if a reader cannot tell it from the opcode: `text` or
    /// `binary` for the last of several frames. `none` if opcode and FIN suggest a message, but the recording has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<Cow<'f, str>>,
    /// The number of the message's first frame, if it had several.
    #[serde(skip_serializing_if = "Option::is_none")]
    first: Option<u64>,
    /// The number of the message's frames, if it had several.
    #[serde(skip_serializing_if = "Option::is_none")]
    fragments: Option<u32>,
    /// The size of the message, if its content is incomplete.
    #[serde(skip_serializing_if = "Option::is_none")]
    message_bytes: Option<u64>,
    /// The size of all frames of the message including their headers, if it had several.
    #[serde(skip_serializing_if = "Option::is_none")]
    wire_bytes: Option<u64>,
    /// How the frame violates the protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    violation: Option<Cow<'f, str>>,
    /// `injected`, `dropped` or `edited`, if the inspector or a rule was involved.
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<Cow<'f, str>>,
}

impl<'f> FrameJsonDetails<'f> {
    /// The details of `frame`, without its content. A reader of the file assumes this opcode, and that the frame ends
    /// a message of this kind. So the frame's own values are stored only if they differ.
    pub(super) fn new(frame: &'f Frame, assumed_opcode: u8, assumed_kind: Option<MessageKind>) -> Self {
        let content_bytes = frame.content().map_or(0, Bytes::len) as u64;
        let message = frame.message.as_ref();
        let payload = frame.payload.as_ref();
        let differs_from_message = message.is_some_and(|message| payload != Some(&message.payload));
        let own_payload = if differs_from_message { payload } else { None };
        // The kind is itself an `Option`: it is `None` if the frame ends no message.
        let unexpected_kind = unless(message.map(|message| message.kind), assumed_kind);
        let is_shortest = frame.header_bytes == shortest_header(frame.mask.is_some(), frame.payload_bytes);
        let is_usual_header = is_shortest && (frame.from == Side::Server || frame.mask.is_some());
        Self {
            number: Some(frame.number),
            header: unless(frame.has_header(), true),
            fin: unless(frame.fin, true),
            rsv: unless(frame.reserved, 0),
            opcode: unless(frame.opcode, assumed_opcode),
            mask: frame.mask.map(|mask| format!("{:08x}", u32::from_be_bytes(mask))),
            header_bytes: (frame.has_header() && !is_usual_header).then_some(frame.header_bytes),
            payload_bytes: unless(frame.payload_bytes, payload.map_or(0, |payload| payload.len() as u64)),
            base64: None,
            payload: own_payload.map(|payload| STANDARD.encode(payload)),
            withheld: payload.is_none().then_some(true),
            masked_ranges: masked::write(frame),
            message: unexpected_kind.map(|kind| kind.map_or("none", kind_name).into()),
            first: message.and_then(|message| unless(message.first, frame.number)),
            fragments: message.and_then(|message| unless(message.fragments, 1)),
            message_bytes: message.and_then(|message| unless(message.message_bytes, content_bytes)),
            wire_bytes: message.and_then(|message| unless(message.wire_bytes, frame.wire_bytes())),
            violation: frame.violation.as_deref().map(Cow::Borrowed),
            origin: unless(frame.origin, Origin::Wire).map(|origin| origin.name().into()),
        }
    }

    /// Creates the frame with this number. Fails if its data is inconsistent.
    pub(super) fn frame(self, number: u64, outline: FrameOutline) -> Result<Frame, String> {
        let FrameOutline { connection, at, from, opcode, message, content } = outline;
        let has_header = self.has_header(from);
        let mut content = match &self.base64 {
            Some(base64) => decoded(base64)?,
            None => content,
        };
        // Only Wingbeat numbers its frames, and other programs mask nothing.
        let is_ours = self.number.is_some();
        let masked = if is_ours { masked::read(&mut content, self.masked_ranges.as_ref())? } else { Vec::new() };
        let payload = match (self.withheld, &self.payload) {
            (Some(true), _) => None,
            (_, Some(payload)) => Some(decoded(payload)?),
            (_, None) => Some(content.clone()),
        };
        let mask = self.mask.as_deref().map(parse_mask).transpose()?;
        let payload_bytes = self.payload_bytes.unwrap_or(payload.as_ref().map_or(0, |payload| payload.len() as u64));
        let shortest = shortest_header(mask.is_some(), payload_bytes);
        let frame = Frame {
            connection,
            number,
            at,
            from,
            fin: self.fin.unwrap_or(true),
            reserved: at_most("reserved bits", self.rsv.unwrap_or(0), 7)?,
            opcode: at_most("an opcode", self.opcode.unwrap_or(opcode), 15)?,
            mask,
            header_bytes: if has_header { self.header_bytes.unwrap_or(shortest) } else { 0 },
            payload_bytes,
            payload,
            message: None,
            masked,
            violation: self.violation.map(Cow::into_owned),
            origin: self.origin.as_deref().map_or(Ok(Origin::Wire), parse_origin)?,
        };

        // A header has one of three sizes, plus four bytes for a masking key (RFC 6455 §5.2).
        let headers = [2, 4, 10].map(|bytes| if mask.is_some() { bytes + 4 } else { bytes });
        if has_header && (!headers.contains(&frame.header_bytes) || frame.header_bytes < shortest) {
            return Err(format!("expected a header of {shortest} bytes or more, found {}", frame.header_bytes));
        }

        let kind = match &self.message {
            Some(name) => parse_kind(name)?,
            None => message,
        };
        let message = kind.map(|kind| Message {
            kind,
            first: self.first.unwrap_or(number),
            fragments: self.fragments.unwrap_or(1),
            wire_bytes: self.wire_bytes.unwrap_or(frame.wire_bytes()),
            message_bytes: self.message_bytes.unwrap_or(content.len() as u64),
            payload: content,
        });
        Ok(Frame { message, ..frame })
    }

    /// Whether the file has the header of a frame that `from` sent.
    fn has_header(&self, from: Side) -> bool {
        if self.mask.is_some() || self.rsv.is_some() || self.header_bytes.is_some() {
            return true;
        }
        // A client must mask its frames. Without a key or a violation, nobody has seen this frame on the wire.
        self.header.unwrap_or(from == Side::Server || self.violation.is_some())
    }
}

/// The size of a header whose length is encoded in its shortest form (RFC 6455 §5.2).
fn shortest_header(is_masked: bool, payload_bytes: u64) -> u8 {
    let length = match payload_bytes {
        0..=125 => 2,
        126..=0xFFFF => 4,
        _ => 10,
    };
    if is_masked { length + 4 } else { length }
}

pub(super) fn decoded(text: &str) -> Result<Bytes, String> {
    STANDARD.decode(text).map(Bytes::from).map_err(|error| format!("expected base64: {error}"))
}

fn parse_mask(text: &str) -> Result<[u8; 4], String> {
    let is_key = text.len() == 8 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    match u32::from_str_radix(text, 16) {
        Ok(key) if is_key => Ok(key.to_be_bytes()),
        _ => Err(format!("expected a mask of eight hexadecimal digits, found `{text}`")),
    }
}

fn at_most(what: &str, value: u8, max: u8) -> Result<u8, String> {
    if value <= max { Ok(value) } else { Err(format!("expected {what} of at most {max}, found {value}")) }
}

fn parse_origin(name: &str) -> Result<Origin, String> {
    let origins = [Origin::Wire, Origin::Injected, Origin::Dropped, Origin::Edited];
    let origin = origins.into_iter().find(|origin| origin.name() == name);
    origin.ok_or_else(|| format!("expected `injected`, `dropped` or `edited` as the origin, found `{name}`"))
}

const fn kind_name(kind: MessageKind) -> &'static str {
    match kind {
        MessageKind::Text => "text",
        MessageKind::Binary => "binary",
    }
}

fn parse_kind(name: &str) -> Result<Option<MessageKind>, String> {
    match name {
        "text" => Ok(Some(MessageKind::Text)),
        "binary" => Ok(Some(MessageKind::Binary)),
        "none" => Ok(None),
        _ => Err(format!("expected `text`, `binary` or `none` as the message, found `{name}`")),
    }
}
