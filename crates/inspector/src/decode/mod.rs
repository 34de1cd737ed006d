//! Decodes messages of protocols on top of WebSockets.
//!
//! ```text
//! handshake ─► Protocol::recognise ─┐
//! message ───► Protocol::sniff ─────┼─► decode ─► Decoded ─► Latencies, Statistics
//! the user's choice ────────────────┘
//! ```
//!
//! Only [`Latencies`] and [`Statistics`] have state. They take the time from the frames and read no clock.
//!
//! Messages can come from anyone, and long ones are cut at [`MAX_DECODED_BYTES`]: a decoder accepts any bytes without a
//! panic, and returns `None` for what it cannot read.

// This folder does no IO.

mod cursor;
mod encoding;
mod latency;
mod plain;
mod protocol;
mod raw_message;
mod statistics;
mod summary;
mod view;
mod written;

use serde_json::Value;

use crate::record::{Message, Side};
use crate::surrogates::without_half_surrogates;

pub(crate) use encoding::Encoding;
pub(crate) use latency::{Exchange, Latencies};
pub use protocol::Protocol;
pub(crate) use statistics::Statistics;
#[cfg(test)]
pub(crate) use summary::MAX_SUMMARY_BYTES;
pub use view::{MAX_CHANGES, View, changes};

pub(crate) use cursor::ByteCursor;
use raw_message::RawMessage;
pub(crate) use summary::counted;

/// Only this many bytes of a message are decoded: 256 KiB. For a longer message, that is enough to read the headers of
/// most protocols, but not the complete payload.
pub(crate) const MAX_DECODED_BYTES: usize = 256 << 10;

/// The number of protocol messages that are decoded from one WebSocket message: 64. Others are ignored.
pub(crate) const MAX_TOGETHER: usize = 64;

/// A decoded message.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decoded {
    /// The name of the protocol, such as `Phoenix`, `Socket.IO`, `JSON` or `text`.
    pub protocol: &'static str,
    /// A summary in one line of at most 240 bytes, without control characters.
    pub summary: String,
    /// Whether it is a heartbeat.
    pub is_heartbeat: bool,
    /// The topic, channel, destination or namespace.
    pub topic: Option<String>,
    /// The event, method or command.
    pub event: Option<String>,
    /// The status, if this answers a request: `ok`, `error`, or another value of the protocol.
    pub status: Option<String>,
    /// If this message is a request: its name, which is the id that an answer repeats, such as Phoenix's ref.
    pub request: Option<String>,
    /// If this message is an answer: the name (id) of its request.
    pub reply_to: Option<String>,
    /// Other fields, with their names in the protocol, such as `join_ref` or `qos`.
    pub parts: Vec<(&'static str, String)>,
    /// The payload as a tree, if it can be parsed.
    pub body: Option<Value>,
    /// The other protocol messages, if one WebSocket message contained several: packets of MQTT, records of SignalR, or
    /// a batch of JSON-RPC. There are at most 63. The summary covers all of them.
    pub more: Vec<Decoded>,
}

impl Decoded {
    /// All protocol messages: this one and [`more`](Self::more).
    pub fn each(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.more)
    }

    /// Whether this Phoenix message belongs to a recovery: a join that asks for missed messages, or the server's event
    /// that says whether the history still has them.
    #[must_use]
    pub(crate) fn is_recovery(&self) -> bool {
        protocol::is_recovery(self)
    }

    /// Whether both messages have the same protocol, topic and event, so that their [changes] are meaningful.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self.protocol == other.protocol && self.topic == other.topic && self.event == other.event
    }
}

/// Decodes a message of `protocol` or, if that is `None`, of the protocol that it [looks like](Protocol::sniff). A
/// message that is not valid in `protocol` is decoded as JSON or a similar format, as text or as binary data. The
/// result's `parts` then have an item `expected` with the name of `protocol`.
///
/// The result depends only on the message. Where a protocol needs earlier messages for decoding, the result is a guess,
/// which the protocol's [variant](Protocol) describes.
#[must_use]
pub(crate) fn decode(protocol: Option<Protocol>, from: Side, message: &Message) -> Decoded {
    let raw = RawMessage::new(from, message);
    // Browsers write and read unpaired surrogates in JSON, but `serde_json` rejects them, so decode a repaired copy
    // first. If the copy turns out to be plain text, use the original message, which must be shown unchanged.
    let repaired = raw.text().and_then(without_half_surrogates);
    let of_repaired = repaired.as_ref().map(|text| read(protocol, RawMessage { bytes: text.as_bytes(), ..raw }));
    let decoded = match of_repaired {
        Some(decoded) if decoded.protocol != "text" => decoded,
        _ => read(protocol, raw),
    };

    match protocol {
        Some(expected) if expected.name() != decoded.protocol && !expected.may_hold_others() => {
            decoded.part("expected", Some(expected.name().to_owned()))
        }
        _ => decoded,
    }
}

fn read(protocol: Option<Protocol>, raw: RawMessage<'_>) -> Decoded {
    let protocol = protocol.or_else(|| Protocol::sniff_raw(raw));
    protocol.and_then(|protocol| protocol.read(raw)).unwrap_or_else(|| plain::decode(raw))
}
