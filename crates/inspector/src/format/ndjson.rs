//! Lines of JSON, one for each entry. `wingbeat inspect --json` prints this format, and the page exports it.
//!
//! ```json
//! {"kind":"open","connection":1,"time":1797532254.100001,"url":"wss://example.com/socket/websocket","method":"GET",..,"status":101,..}
//! {"kind":"text","connection":1,"time":1797532254.2,"from":"client","data":"hello","number":1,"mask":"37fa213d"}
//! {"kind":"ping","connection":1,"time":1797532255.2,"from":"server","base64":"aGk=","number":2}
//! {"kind":"close","connection":1,"time":1797532256.2,"from":"client","code":1000,"data":"bye","number":3,"mask":"37fa213d"}
//! {"kind":"end","connection":1,"time":1797532256.3,"code":1000,"reason":"bye","by":"client","clean":true}
//! ```
//!
//! Each line has a `kind`, the number of its `connection`, and its `time` in seconds since 1970. The kind of a frame is
//! the name of its opcode: `text`, `binary`, `continuation`, `close`, `ping`, `pong`, or `reserved` with the number in
//! `opcode`.
//!
//! - `data` is the content as text: the joined and inflated message that ends with the frame, or the frame's own
//!   payload. For a Close it is the reason, and `code` has the code. Content that is not text is in `base64`.
//! - `number` counts the frames of a connection, `from` is `client` or `server`, and `mask` is the masking key, if
//!   there was one.
//! - `header` is `false` if the frame's header was not recorded, as in a browser's HAR. The `open` line then has
//!   `lacks_headers`.
//! - `rsv`, `fin`, `payload` (the data as it was sent, in base64), `first` and `fragments` describe compressed and
//!   fragmented messages. `message` is `text` or `binary` at the end of such a message.
//! - `header_bytes`, `payload_bytes`, `message_bytes` and `wire_bytes` are sizes that do not follow from other values.
//!   `withheld` marks a payload that may contain a secret, `violation` describes a violation of the protocol, and
//!   `origin` tells whether the inspector or a rule was involved.
//!
//! `masked_ranges` lists the parts of the content that hide secrets, each as the offset of its first byte and that of
//! the byte after it: `{"token":"***"}` has `[[10,13]]`. For a Close, the offsets include the two bytes of the code.
//!
//! Users keep these files, and scripts read them: fields must keep their names and meanings.
//!
//! Usual values are left out: without `fin`, a frame has it set. Unknown fields are ignored, but an unknown `kind` is
//! an error. A violation that belongs to no frame has the kind `violation` and a description in `what`.

use std::{borrow::Cow, io};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use wingbeat_websocket::MessageKind;

use super::{
    connection::{ConnectionJson, EndJson},
    frame::{FrameJsonDetails, FrameOutline, SideName},
    is_default,
    objects::leniently,
};
use crate::record::{Connection, Entry, Frame, Handshake, Timestamp};

const KINDS: [(&str, u8); 6] = [
    ("text", TEXT),
    ("binary", BINARY),
    ("continuation", CONTINUATION),
    ("close", CLOSE),
    ("ping", 0x9),
    ("pong", 0xA),
];
const CONTINUATION: u8 = 0x0;
const TEXT: u8 = 0x1;
const BINARY: u8 = 0x2;
const CLOSE: u8 = 0x8;
/// The `kind` of frames with a reserved opcode. The line's field `opcode` has the actual number.
const RESERVED: (&str, u8) = ("reserved", u8::MAX);

/// A line to write. The field `kind` comes first.
#[derive(Serialize)]
struct Line<T> {
    kind: &'static str,
    connection: u64,
    #[serde(flatten)]
    rest: T,
}

/// The fields that every line has.
#[derive(Deserialize)]
struct NdjsonHead<'l> {
    #[serde(borrow)]
    kind: Cow<'l, str>,
    connection: u64,
}

#[derive(Serialize, Deserialize)]
struct OpenLine {
    time: f64,
    #[serde(default, skip_serializing_if = "is_default")]
    url: String,
    #[serde(default, skip_serializing_if = "is_default")]
    method: String,
    #[serde(default, skip_serializing_if = "is_default")]
    version: String,
    #[serde(default, skip_serializing_if = "is_default")]
    request: Vec<(String, String)>,
    #[serde(default, skip_serializing_if = "is_default")]
    status: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    response: Vec<(String, String)>,
    #[serde(default, skip_serializing_if = "is_default")]
    body: String,
    #[serde(flatten)]
    state: ConnectionJson,
}

/// A frame.
#[derive(Serialize, Deserialize)]
struct FrameLine<'f> {
    time: f64,
    from: SideName,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Cow<'f, str>>,
    #[serde(flatten)]
    details: FrameJsonDetails<'f>,
}

/// A violation of the protocol that belongs to no frame.
#[derive(Serialize, Deserialize)]
struct Violation<'v> {
    time: f64,
    from: SideName,
    what: Cow<'v, str>,
}

/// Writes each entry as a line.
pub fn write(entries: &[Entry], mut out: impl io::Write) -> io::Result<()> {
    for entry in entries {
        writeln!(out, "{}", line(entry))?;
    }
    Ok(())
}

/// The line for an entry, without a line break.
#[must_use]
pub fn line(entry: &Entry) -> String {
    let connection = entry.connection();
    match entry {
        Entry::Open(connection) => open(connection),
        Entry::Frame(frame) => {
            let (kind, opcode) = KINDS.into_iter().find(|(_, opcode)| *opcode == frame.opcode).unwrap_or(RESERVED);
            json(&Line { kind, connection, rest: FrameLine::new(frame, opcode) })
        }
        Entry::Violation { at, from, what, .. } => {
            let rest = Violation { time: at.seconds(), from: (*from).into(), what: what.into() };
            json(&Line { kind: "violation", connection, rest })
        }
        Entry::End { end, .. } => json(&Line { kind: "end", connection, rest: EndJson::new(end) }),
    }
}

fn open(connection: &Connection) -> String {
    let Handshake { url, method, version, request, status, response, body, faults: _ } = connection.handshake.clone();
    let time = connection.opened_at.seconds();
    let state = ConnectionJson::new(connection);
    let rest = OpenLine { time, url, method, version, request, status, response, body, state };
    json(&Line { kind: "open", connection: connection.id, rest })
}

fn json(line: &impl Serialize) -> String {
    serde_json::to_string(line).expect("text and numbers have a form in JSON")
}

/// Reads one line. The error tells what was expected and what was found.
pub fn entry(line: &str) -> Result<Entry, String> {
    leniently(line, parse_entry)
}

fn parse_entry(line: &str) -> Result<Entry, String> {
    let NdjsonHead { kind, connection } = parse(line)?;
    match &*kind {
        "open" => {
            let OpenLine { time, url, method, version, request, status, response, body, state } = parse(line)?;
            let handshake = Handshake { url, method, version, request, status, response, body, faults: Vec::new() };
            let opened_at = Timestamp::of_number(time);
            Ok(Entry::Open(Box::new(state.connection(connection, opened_at, handshake))))
        }
        "violation" => {
            let Violation { time, from, what } = parse(line)?;
            let at = Timestamp::of_number(time);
            let from = from.into();
            let what = what.into_owned();
            Ok(Entry::Violation { connection, at, from, what })
        }
        "end" => Ok(Entry::End { connection, end: parse::<EndJson>(line)?.end() }),
        kind => {
            let known = KINDS.into_iter().chain([RESERVED]).find(|(name, _)| *name == kind);
            let (_, opcode) = known.ok_or_else(|| {
                format!("expected `open`, `end`, `violation` or the name of an opcode as the kind, found `{kind}`")
            })?;
            Ok(Entry::Frame(Box::new(parse::<FrameLine<'_>>(line)?.frame(connection, opcode)?)))
        }
    }
}

fn parse<'l, T: Deserialize<'l>>(line: &'l str) -> Result<T, String> {
    serde_json::from_str(line).map_err(|error| error.to_string())
}

impl<'f> FrameLine<'f> {
    fn new(frame: &'f Frame, opcode: u8) -> Self {
        let mut details = FrameJsonDetails::new(frame, opcode, complete_message_kind(opcode, frame.fin));
        let mut code = None;
        let mut data = None;
        let content = frame.content().map_or(&b""[..], |content| content);
        let (is_text, text) = match (&frame.message, frame.opcode, content) {
            (Some(message), ..) => (message.kind == MessageKind::Text, content),
            (None, CLOSE, [high, low, reason @ ..]) => {
                code = Some(u16::from_be_bytes([*high, *low]));
                (true, reason)
            }
            (None, opcode, _) => (matches!(opcode, TEXT | CONTINUATION), content),
        };
        match std::str::from_utf8(text) {
            Ok("") => {}
            Ok(text) if is_text => data = Some(Cow::Borrowed(text)),
            Ok(_) | Err(_) => {
                code = None;
                details.base64 = Some(STANDARD.encode(content));
            }
        }
        Self { time: frame.at.seconds(), from: frame.from.into(), code, data, details }
    }

    fn frame(self, connection: u64, opcode: u8) -> Result<Frame, String> {
        let Self { time, from, code, data, details } = self;
        let number = details.number.ok_or("expected the `number` of the frame, found none")?;
        let data = data.unwrap_or_default().into_owned().into_bytes();
        let code = code.map_or_else(Vec::new, |code| code.to_be_bytes().to_vec());
        let outline = FrameOutline {
            connection,
            at: Timestamp::of_number(time),
            from: from.into(),
            opcode,
            message: complete_message_kind(opcode, details.fin.unwrap_or(true)),
            content: if code.is_empty() { data.into() } else { [code, data].concat().into() },
        };
        details.frame(number, outline)
    }
}

/// The kind of the message, if a frame with this opcode and FIN bit is a whole message by itself.
const fn complete_message_kind(opcode: u8, fin: bool) -> Option<MessageKind> {
    match opcode {
        TEXT if fin => Some(MessageKind::Text),
        BINARY if fin => Some(MessageKind::Binary),
        _ => None,
    }
}
