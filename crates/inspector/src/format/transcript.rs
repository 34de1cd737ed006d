//! Writes a recording as text for people.
//!
//! ```text
//! 2026-12-17T18:30:54.1Z #1 wss://example.com/socket/websocket from 127.0.0.1:4242: 101
//!     +0.001204 #1 → ["1","1","room:lobby","phx_join",{}]
//!     +0.012000 #1 ← [3 bytes] 00 ff 10
//!     +9.100000 #1 → close 1000 bye
//! 2026-12-17T18:31:03.3Z #1 closed with 1000 by the client
//! ```
//!
//! `→` is the client and `←` the server. Times count from the opening of the connection. Fragments are shown as one
//! message. Control characters are escaped as in Rust, `\n` or `\u{1b}`, because a payload could otherwise control the
//! terminal. A line ends with `(masked)` if stars in it stand for a secret.

use std::{collections::HashMap, io};

use wingbeat_websocket::{MessageKind, Opcode};

use super::date;
use crate::record::{Connection, End, Entry, Frame, Origin, Side, Timestamp};

/// The number of bytes that are shown of binary data.
const MAX_SHOWN_BYTES: usize = 64;

/// Writes a line for each entry. A fragmented message gets only one line, at its last frame.
pub(crate) fn write(entries: &[Entry], out: impl io::Write) -> io::Result<()> {
    Transcript::default().write(entries, out)
}

/// Writes a transcript while the recording grows. It stores when each connection opened.
#[derive(Debug, Default)]
pub struct Transcript {
    opened: HashMap<u64, Timestamp>,
    /// The status of each refused connection that has not ended yet.
    refusals: HashMap<u64, u16>,
}

impl Transcript {
    /// Writes new entries.
    pub fn write(&mut self, entries: &[Entry], mut out: impl io::Write) -> io::Result<()> {
        for entry in entries {
            let id = entry.connection();
            let at = entry.at();
            let since = at.since(*self.opened.entry(id).or_insert(at)).as_secs_f64();
            match entry {
                Entry::Open(connection) => {
                    if let Some(status) = connection.handshake.refusal() {
                        self.refusals.insert(id, status);
                    }
                    writeln!(out, "{} #{id} {}", date::format(at), opening(connection))?;
                }
                Entry::Frame(frame) => {
                    if let Some(text) = frame_text(frame) {
                        writeln!(out, "{since:>+14.6} #{id} {} {text}", arrow(frame.from))?;
                    }
                }
                Entry::Violation { from, what, .. } => {
                    writeln!(out, "{since:>+14.6} #{id} {} ! {}", arrow(*from), readable(what))?;
                }
                Entry::End { end, .. } => {
                    self.opened.remove(&id);
                    writeln!(out, "{} #{id} {}", date::format(at), ending(end, self.refusals.remove(&id)))?;
                }
            }
        }
        Ok(())
    }
}

const fn arrow(from: Side) -> char {
    match from {
        Side::Client => '→',
        Side::Server => '←',
    }
}

fn opening(connection: &Connection) -> String {
    let client = connection.client.map(|client| format!(" from {client}")).unwrap_or_default();
    let faults: String = connection.handshake.faults.iter().map(|fault| format!(" ! {}", readable(fault))).collect();
    let status = match connection.handshake.status {
        0 => String::new(),
        status => format!(": {status}"),
    };
    format!("{}{client}{status}{faults}", readable(&connection.handshake.url))
}

fn ending(end: &End, refusal: Option<u16>) -> String {
    let reason = if end.reason.is_empty() { String::new() } else { format!(" {}", readable(&end.reason)) };
    let by = end.by.map(|side| format!(" by the {}", side.name())).unwrap_or_default();
    let cause = end.cause.as_ref().map(|cause| format!(": {}", readable(cause))).unwrap_or_default();
    let code = end.known_code().map(|code| format!(" with {code}")).unwrap_or_default();
    match refusal {
        Some(status) => format!("refused with {status}"),
        None => format!("closed{code}{reason}{by}{cause}"),
    }
}

/// The content of a frame; `None` if its message continues.
fn frame_text(frame: &Frame) -> Option<String> {
    let payload = frame.content().map_or(&b""[..], |content| content);
    let size = frame.message.as_ref().map_or(frame.payload_bytes, |message| message.message_bytes);
    let bytes = |payload| bytes(payload, size);
    let mut text = match (&frame.message, frame.known_opcode()) {
        (Some(message), _) if message.kind == MessageKind::Text => readable(&String::from_utf8_lossy(payload)),
        (Some(_), _) => bytes(payload),
        (None, Some(Opcode::Close)) => match payload {
            [high, low, reason @ ..] => {
                let code = u16::from_be_bytes([*high, *low]);
                format!("close {code} {}", readable(&String::from_utf8_lossy(reason))).trim_end().to_owned()
            }
            [] | [_] => "close".to_owned(),
        },
        (None, Some(Opcode::Ping)) => format!("ping {}", bytes(payload)).trim_end().to_owned(),
        (None, Some(Opcode::Pong)) => format!("pong {}", bytes(payload)).trim_end().to_owned(),
        (None, Some(Opcode::Continuation | Opcode::Text | Opcode::Binary)) if frame.violation.is_none() => return None,
        (None, Some(_) | None) => format!("opcode {} {}", frame.opcode, bytes(payload)).trim_end().to_owned(),
    };
    if frame.message.as_ref().is_some_and(|message| message.kind == MessageKind::Text) && (payload.len() as u64) < size
    {
        text += &format!(" (the first {} of {size} bytes)", payload.len());
    }
    if !frame.masked.is_empty() {
        text += " (masked)";
    }
    if let Some(violation) = &frame.violation {
        text += &format!(" ! {}", readable(violation));
    }
    if frame.origin != Origin::Wire {
        text += &format!(" ({})", frame.origin.name());
    }
    Some(text)
}

/// Formats binary data as its `size` and its first bytes in hexadecimal: `[2 bytes] 01 ff`. Empty if there are no
/// bytes.
fn bytes(bytes: &[u8], size: u64) -> String {
    if bytes.is_empty() {
        return String::new();
    }
    let shown: String = bytes.iter().take(MAX_SHOWN_BYTES).map(|byte| format!(" {byte:02x}")).collect();
    let is_cut = (bytes.len().min(MAX_SHOWN_BYTES) as u64) < size;
    format!("[{size} bytes]{shown}{}", if is_cut { " .." } else { "" })
}

/// `text` in one line, without control characters.
fn readable(text: &str) -> String {
    let mut readable = String::with_capacity(text.len());
    for next in text.chars() {
        if next.is_control() { readable.extend(next.escape_debug()) } else { readable.push(next) }
    }
    readable
}
