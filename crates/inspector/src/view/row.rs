//! Rows of a list of frames, for the page and the terminal. `Row` in `src/ui/protocol.d.ts` has the same fields.

use serde::Serialize;
use wingbeat_websocket::Opcode;

use crate::decode::Decoded;
use crate::problem::{is_bad_end, is_bad_handshake, is_error};
use crate::record::{Connection, End, Frame, Origin, Side, Timestamp};

/// The longest preview, in characters.
const MAX_PREVIEW: usize = 240;

/// A row of a list: a frame, or the beginning or end of a connection. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Row {
    /// The number of the connection.
    pub connection: u64,
    /// The number of the frame in its connection. `None` for the beginning or end of a connection, and for a violation
    /// that belongs to no frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The kind: `open`, `text`, `binary`, `continuation`, `close`, `ping`, `pong`, `reserved`, `violation` or `end`.
    /// The last frame of a fragmented message has the kind of that message.
    pub kind: &'static str,
    /// The sender, `client` or `server`; `None` for the beginning and the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<&'static str>,
    /// The time since 1970.
    pub at: f64,
    /// The time since the connection opened.
    pub since_open: f64,
    /// The time since the previous event of the connection.
    pub since_previous: f64,
    /// Whether the frame's header [was recorded](Frame::has_header). If not, its bits, its masking key and its size on
    /// the wire are unknown and must not be shown.
    pub has_header: bool,
    /// The first byte of the frame: FIN, the reserved bits and the opcode.
    pub first_byte: u8,
    /// The masking key as eight hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mask: Option<String>,
    /// The size on the wire including headers, in bytes. For the last frame of a message, it is the size of all the
    /// message's frames.
    pub wire_bytes: u64,
    /// The size of the content in bytes. For the last frame of a message, it is the size of the whole uncompressed
    /// message.
    pub message_bytes: u64,
    /// The number of frames of the message that ends here; 0 if none does.
    pub fragments: u32,
    /// The number of the message's first frame.
    pub first: u64,
    /// The protocol on top of WebSockets.
    pub protocol: &'static str,
    /// The content in one line.
    pub preview: String,
    /// The topic, channel, destination or namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The event, method or command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// The status, if this answers a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// The latency, if this answers a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<f64>,
    /// Whether it is a heartbeat.
    pub is_heartbeat: bool,
    /// Whether it shows a problem: a violation of the protocol, an abnormal close, an end without a Close, or an error
    /// status.
    pub is_error: bool,
    /// How the frame violates the protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub violation: Option<String>,
    /// `injected`, `dropped` or `edited`, if the inspector or a rule was involved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<&'static str>,
}

impl Row {
    /// The row of a single frame.
    pub(crate) fn of(connection: &Connection, frame: &Frame, decoded: &Decoded) -> Self {
        let since_open = frame.at.since(connection.opened_at).as_secs_f64();
        Self { since_open, ..Self::of_frame(frame, decoded) }
    }

    /// The row of a frame. The caller fills in the values that depend on other frames.
    pub(super) fn of_frame(frame: &Frame, decoded: &Decoded) -> Self {
        let message = frame.message.as_ref();
        Self {
            connection: frame.connection,
            number: Some(frame.number),
            kind: kind(frame),
            from: Some(frame.from.name()),
            at: frame.at.seconds(),
            has_header: frame.has_header(),
            first_byte: u8::from(frame.fin) << 7 | frame.reserved << 4 | frame.opcode,
            mask: frame.mask.map(|key| format!("{:08x}", u32::from_be_bytes(key))),
            wire_bytes: message.map_or(frame.wire_bytes(), |message| message.wire_bytes),
            message_bytes: message.map_or(frame.payload_bytes, |message| message.message_bytes),
            fragments: message.map_or(0, |message| message.fragments),
            first: message.map_or(frame.number, |message| message.first),
            protocol: decoded.protocol,
            preview: preview(&decoded.summary),
            topic: decoded.topic.clone(),
            event: decoded.event.clone(),
            status: decoded.status.clone(),
            is_heartbeat: decoded.is_heartbeat,
            is_error: is_error(frame, &decoded),
            violation: frame.violation.clone(),
            origin: (frame.origin != Origin::Wire).then_some(frame.origin.name()),
            ..Self::default()
        }
    }

    /// The row for the beginning of a connection, or for its refusal.
    pub(super) fn of_open(connection: &Connection) -> Self {
        let handshake = &connection.handshake;
        let faults = handshake.faults.join("; ");
        let outcome = match handshake.status {
            0 => format!("{} {} (no response was recorded)", handshake.method, handshake.url),
            status => format!("{} {} → {status}", handshake.method, handshake.url),
        };
        let preview = if faults.is_empty() { outcome } else { format!("{outcome}: {faults}") };
        Self {
            connection: connection.id,
            kind: "open",
            at: connection.opened_at.seconds(),
            preview,
            is_error: is_bad_handshake(handshake),
            ..Self::default()
        }
    }

    /// The row for the end of a connection.
    pub(super) fn of_end(connection: &Connection, end: &End) -> Self {
        let by = end.by.map_or_else(String::new, |by| format!(" by the {}", by.name()));
        let reason = if end.reason.is_empty() { String::new() } else { format!(": {}", end.reason) };
        let clean = if end.is_unclean() { ", not clean" } else { "" };
        let code = end.known_code().map_or_else(|| "closed".to_owned(), code_with_name);
        let cause = end.cause.as_ref().map_or_else(String::new, |cause| format!(" ({cause})"));
        let preview = match connection.handshake.refusal() {
            Some(status) => format!("refused with {status}"),
            None => format!("{code}{by}{reason}{clean}{cause}"),
        };
        Self {
            connection: connection.id,
            kind: "end",
            at: end.at.seconds(),
            preview,
            is_error: is_bad_end(end),
            ..Self::default()
        }
    }

    /// The row for a violation that belongs to no frame.
    pub(super) fn of_violation(connection: u64, at: Timestamp, from: Side, what: String) -> Self {
        let from = Some(from.name());
        let preview = what.clone();
        let violation = Some(what);
        let row = Self { connection, kind: "violation", from, at: at.seconds(), preview, violation, ..Self::default() };
        Self { is_error: true, ..row }
    }
}

fn kind(frame: &Frame) -> &'static str {
    let of_message = frame.message.as_ref().map(|message| Opcode::from(message.kind));
    match of_message.or(frame.known_opcode()) {
        Some(Opcode::Continuation) => "continuation",
        Some(Opcode::Text) => "text",
        Some(Opcode::Binary) => "binary",
        Some(Opcode::Close) => "close",
        Some(Opcode::Ping) => "ping",
        Some(Opcode::Pong) => "pong",
        None => "reserved",
    }
}

/// The meaning of a close code (§7.4.1 and the IANA registry); empty if applications define it.
pub(crate) fn name_of_close(code: u16) -> &'static str {
    match code {
        1000 => "normal",
        1001 => "going away",
        1002 => "protocol error",
        1003 => "unsupported data",
        1005 => "no code",
        1006 => "lost without a Close",
        1007 => "invalid payload",
        1008 => "policy",
        1009 => "too big",
        1010 => "an extension is missing",
        1011 => "internal error",
        1012 => "service restart",
        1013 => "try again later",
        1014 => "bad gateway",
        1015 => "TLS failed",
        _ => "",
    }
}

/// A close code with its meaning.
pub(super) fn code_with_name(code: u16) -> String {
    match name_of_close(code) {
        "" => code.to_string(),
        name => format!("{code} {name}"),
    }
}

/// Shortens a text to one line without control characters.
fn preview(text: &str) -> String {
    let safe = |letter: char| if letter.is_control() { ' ' } else { letter };
    let mut letters = text.chars();
    let mut preview: String = letters.by_ref().take(MAX_PREVIEW).map(safe).collect();
    if letters.next().is_some() {
        preview.push('…');
    }
    preview
}
