//! All details of a frame, for the page: its header, content, fragments and related frames. `Opened` in
//! `src/ui/protocol.d.ts` has the same fields, and the page looks for the views `JSON`, `Text`, `Hex` and `Base64` by
//! name.

use serde_json::{Value, json};
use wingbeat_websocket::Opcode;

use super::request_handler::PageError;
use crate::decode::{Decoded, Protocol, View, changes};
use crate::record::{Connection, Frame};
use crate::recorder::Recorder;
use crate::view::{Row, fields, meaning};

/// The maximum number of lines in a hexadecimal dump. With 16 bytes per line, they show 64 KiB.
const MAX_HEX_LINES: usize = 4096;
/// How many frames are searched for the request of an answer, the answer of a request, and the previous message of the
/// same kind.
const NEIGHBOURS: u64 = 2_000;
/// The maximum number of frames that the details of a fragmented message list.
const MAX_FRAGMENTS: usize = 1_000;

pub(super) fn of_frame(recorder: &Recorder, connection: u64, number: u64) -> Result<Value, PageError> {
    let known = recorder.connection(connection).ok_or_else(|| PageError::new("there is no such connection"))?;
    let frame = recorder.frame(connection, number).ok_or_else(|| {
        let first = known.forgotten_frames + 1;
        PageError::new(format!("frame {number} is not kept any more; the oldest frame has the number {first}"))
    })?;
    let near = Neighbours::new(recorder, &known, &frame);
    let decoded = meaning(near.protocol, &frame);
    let row = |frame: &Frame| Row::of(&known, frame, &meaning(near.protocol, frame));
    let fragments = match &frame.message {
        Some(message) if message.fragments > 1 => {
            let count = (number + 1).saturating_sub(message.first) as usize;
            recorder.frames(connection, message.first, count.min(MAX_FRAGMENTS)).iter().map(row).collect()
        }
        _ => Vec::new(),
    };
    let content = frame.content().map_or(&[][..], |content| content);
    Ok(json!({
        "row": Row::of(&known, &frame, &decoded),
        "header": fields(&frame),
        "frames": fragments,
        "decoded": decoded_json(&decoded),
        "views": views(content),
        "keptBytes": content.len(),
        "masked": frame.masked.iter().map(|range| [range.start, range.end]).collect::<Vec<_>>(),
        "withheld": frame.payload.is_none(),
        "answers": near.find_request(&frame, &decoded),
        "answeredBy": near.find_answer(&frame, &decoded),
        "diff": near.difference(&frame, &decoded),
    }))
}

/// The frames before and after a frame.
struct Neighbours {
    protocol: Option<Protocol>,
    before: Vec<Frame>,
    after: Vec<Frame>,
}

impl Neighbours {
    fn new(recorder: &Recorder, connection: &Connection, frame: &Frame) -> Self {
        let first = frame.number.saturating_sub(NEIGHBOURS).max(1);
        let mut before = recorder.frames(connection.id, first, (frame.number - first) as usize);
        // `frames` starts at the oldest stored frame if `first` was already removed, and can then reach `frame` and
        // beyond. Keep only the earlier frames.
        before.retain(|other| other.number < frame.number);
        let after = recorder.frames(connection.id, frame.number + 1, NEIGHBOURS as usize);
        let sniff = || {
            let messages = before.iter().chain([frame]);
            messages
                .filter_map(|frame| Some((frame.from, frame.message.as_ref()?)))
                .find_map(|(from, message)| Protocol::sniff(from, message))
        };
        let protocol = Protocol::recognise(&connection.handshake).or_else(sniff);
        Self { protocol, before, after }
    }

    /// The request that this frame answers.
    fn find_request(&self, frame: &Frame, decoded: &Decoded) -> Option<Value> {
        let name = decoded.reply_to.as_ref();
        if name.is_none() && !is_pong(frame) {
            return None;
        }

        let asks = |other: &&Frame| match name {
            Some(_) => meaning(self.protocol, other).request.as_ref() == name,
            None => is_ping(other) && other.payload == frame.payload,
        };
        let request = self.before.iter().rev().filter(|other| other.from != frame.from).find(asks)?;
        Some(counterpart(request, frame.at.since(request.at)))
    }

    /// The answer to this frame.
    fn find_answer(&self, frame: &Frame, decoded: &Decoded) -> Option<Value> {
        let name = decoded.request.as_ref();
        if name.is_none() && !is_ping(frame) {
            return None;
        }

        let answers = |other: &&Frame| match name {
            Some(_) => meaning(self.protocol, other).reply_to.as_ref() == name,
            None => is_pong(other) && other.payload == frame.payload,
        };
        let answer = self.after.iter().filter(|other| other.from != frame.from).find(answers)?;
        Some(counterpart(answer, answer.at.since(frame.at)))
    }

    /// The differences from the previous message of the same kind.
    fn difference(&self, frame: &Frame, decoded: &Decoded) -> Option<Value> {
        let content = &frame.message.as_ref()?.payload;
        let is_like = |other: &&Frame| {
            other.from == frame.from && other.message.is_some() && meaning(self.protocol, other).is_like(decoded)
        };
        let previous = self.before.iter().rev().find(is_like)?;
        let before = &previous.message.as_ref()?.payload;
        let lines = changes(before, content).into_iter().flat_map(|change| {
            let line = |sign: &str, of: &Frame, value: &Value| {
                let line = format!("{} {value}", change.at);
                let is_masked = !of.masked.is_empty() && line.contains('*');
                json!([sign, if is_masked { line + " (masked)" } else { line }])
            };
            [change.before.map(|value| line("-", previous, &value)), change.after.map(|value| line("+", frame, &value))]
        });
        Some(lines.flatten().collect())
    }
}

fn is_ping(frame: &Frame) -> bool {
    frame.opcode == Opcode::Ping as u8
}

fn is_pong(frame: &Frame) -> bool {
    frame.opcode == Opcode::Pong as u8
}

/// The page's link from a request to its answer, or from an answer to its request. `frame` is the link's target.
fn counterpart(frame: &Frame, latency: std::time::Duration) -> Value {
    json!({ "connection": frame.connection, "number": frame.number, "latency": latency.as_secs_f64() })
}

fn decoded_json(decoded: &Decoded) -> Value {
    json!({
        "protocol": decoded.protocol,
        "summary": decoded.summary,
        "topic": decoded.topic,
        "event": decoded.event,
        "status": decoded.status,
        "request": decoded.request,
        "replyTo": decoded.reply_to,
        "parts": decoded.parts,
        "body": decoded.body,
        "more": decoded.more.iter().map(decoded_json).collect::<Vec<_>>(),
    })
}

fn views(content: &[u8]) -> Vec<Value> {
    let view = View::new(content);
    let text = view.text();
    let mut views = Vec::new();
    if let Some((encoding, tree)) = view.tree() {
        // The tree is sent as text, because a browser would round its large integers.
        views.push(json!({ "name": encoding.name(), "tree": tree.to_string() }));
    }
    let name =
        if text.broken_at.is_some() { "Text, Bytes that are not valid UTF-8 are shown as \u{fffd}" } else { "Text" };
    views.push(json!({ "name": name, "text": text.text }));
    let dump = view.hex(0..MAX_HEX_LINES);
    let dump: Vec<_> =
        dump.iter().map(|line| format!("{:08x}  {:<47}  {}", line.offset, line.hex, line.text)).collect();
    views.push(json!({ "name": "Hex", "text": dump.join("\n") }));
    views.push(
        json!({ "name": "Base64", "text": View::new(&content[..content.len().min(MAX_HEX_LINES * 16)]).base64() }),
    );
    views
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page shows what follows the comma as a sentence.
    #[test]
    fn the_remark_on_invalid_text_is_a_sentence() {
        assert_eq!(views(b"a\xff")[0]["name"], "Text, Bytes that are not valid UTF-8 are shown as \u{fffd}");
    }
}
