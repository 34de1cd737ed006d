//! Formats the events of a channel for a terminal, for a pipe or as JSON. Each entry is one line, whatever the
//! server has sent.

use std::borrow::Cow;
use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde_json::value::RawValue;
use wingbeat::channels_client::Payload;
use wingbeat_base::escaped::{Escaped, controls_display};

use crate::console::Tone;
use crate::form::OutputFormat;
use crate::notation::Notation;
use crate::record::{Direction, unix_seconds};

#[derive(Clone, Copy, Debug)]
pub(super) struct EventFormatter {
    pub(super) form: OutputFormat,
}

/// Something to print.
#[derive(Clone, Copy, Debug)]
pub(super) enum TranscriptEntry<'a> {
    /// An event that this client pushed.
    Push(&'a str, &'a Payload),
    /// An event from the server, with its position if the topic has a history.
    Event(&'a str, &'a Payload, Option<&'a str>),
    /// The position in the history, which the next run of the command can pass to `--since`.
    Position(&'a str),
    /// The history no longer has the events up to this position.
    Gap(&'a str),
    /// The reply to a push: event, status, response and round-trip time.
    Reply(&'a str, &'a str, &'a Payload, Duration),
    /// A presence has joined.
    PresenceJoined(&'a str),
    /// A presence has left.
    PresenceLeft(&'a str),
}

/// A line of `--json`. Programs parse it, so do not rename the fields.
#[derive(Serialize)]
struct EventJsonLine<'a> {
    direction: Direction,
    time: f64,
    kind: &'static str,
    event: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rtt_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    position: Option<&'a str>,
    data: JsonPayload<'a>,
}

/// The payload of a `phx_history` line.
#[derive(Serialize)]
struct HistoryRecord<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'static str>,
    at: &'a str,
}

/// A payload: JSON unchanged, bytes as `base64:..`.
#[derive(Serialize)]
#[serde(untagged)]
enum JsonPayload<'a> {
    Json(&'a RawValue),
    Text(Cow<'a, str>),
    HistoryRecord(HistoryRecord<'a>),
}

impl EventFormatter {
    /// The line for an entry. `None` if this format omits it.
    pub(super) fn line(&self, entry: TranscriptEntry<'_>) -> Option<String> {
        match self.form {
            OutputFormat::Json => Some(json(entry)),
            OutputFormat::Plain => plain(entry),
            OutputFormat::Terminal(palette) => {
                let line = plain(entry)?;
                let (mark, tone) = match entry {
                    TranscriptEntry::Reply(_, "ok", ..) => ("=", Tone::Incoming),
                    TranscriptEntry::Reply(..) => ("=", Tone::Bad),
                    // Lines about presences need no prefix, because they already begin with `+` or `-`.
                    TranscriptEntry::PresenceJoined(_) | TranscriptEntry::PresenceLeft(_) => {
                        return Some(palette.paint(Tone::Faint, &line));
                    }
                    _ => ("<", Tone::Incoming),
                };
                Some(format!("{} {line}", palette.paint(tone, mark)))
            }
        }
    }
}

fn plain(entry: TranscriptEntry<'_>) -> Option<String> {
    Some(match entry {
        // Only JSON output repeats the events that the user has pushed.
        TranscriptEntry::Push(..) => return None,
        TranscriptEntry::Event(event, payload, _) => format!("{} {}", Escaped(event), text(payload)),
        TranscriptEntry::Position(at) => format!("phx_history {}", to_json(&HistoryRecord { state: None, at })),
        TranscriptEntry::Gap(at) => format!("phx_history {}", to_json(&HistoryRecord { state: Some("gap"), at })),
        TranscriptEntry::Reply(event, status, payload, rtt) => {
            format!("{} {} {} {:.3} ms", Escaped(event), Escaped(status), text(payload), rtt.as_secs_f64() * 1e3)
        }
        TranscriptEntry::PresenceJoined(key) => format!("+ {}", Escaped(key)),
        TranscriptEntry::PresenceLeft(key) => format!("- {}", Escaped(key)),
    })
}

/// Formats a payload: JSON on one line, bytes as `hex:..`.
pub(super) fn text(payload: &Payload) -> Cow<'_, str> {
    match payload {
        Payload::Json(json) => json_line(json.get().into()),
        Payload::Binary(bytes) => Cow::Owned(Notation::Hex.write(bytes)),
    }
}

impl<'a> EventJsonLine<'a> {
    fn new(direction: Direction, kind: &'static str, event: &'a str, data: JsonPayload<'a>) -> Self {
        let time = unix_seconds(SystemTime::now());
        Self { direction, time, kind, event, status: None, rtt_ms: None, position: None, data }
    }
}

impl<'a> JsonPayload<'a> {
    fn new(payload: &'a Payload) -> Self {
        match payload {
            Payload::Json(json) => Self::Json(json),
            Payload::Binary(bytes) => Self::Text(Cow::Owned(Notation::Base64.write(bytes))),
        }
    }
}

fn json(entry: TranscriptEntry<'_>) -> String {
    let presence =
        |event, key| EventJsonLine::new(Direction::In, "presence", event, JsonPayload::Text(Cow::Borrowed(key)));
    let place = |place| EventJsonLine::new(Direction::In, "history", "phx_history", JsonPayload::HistoryRecord(place));
    let record = match entry {
        TranscriptEntry::Push(event, payload) => {
            EventJsonLine::new(Direction::Out, "push", event, JsonPayload::new(payload))
        }
        TranscriptEntry::Event(event, payload, position) => {
            EventJsonLine { position, ..EventJsonLine::new(Direction::In, "event", event, JsonPayload::new(payload)) }
        }
        TranscriptEntry::Position(at) => place(HistoryRecord { state: None, at }),
        TranscriptEntry::Gap(at) => place(HistoryRecord { state: Some("gap"), at }),
        TranscriptEntry::Reply(event, status, payload, rtt) => {
            let record = EventJsonLine::new(Direction::In, "reply", event, JsonPayload::new(payload));
            EventJsonLine { status: Some(status), rtt_ms: Some(rtt.as_secs_f64() * 1e3), ..record }
        }
        TranscriptEntry::PresenceJoined(key) => presence("join", key),
        TranscriptEntry::PresenceLeft(key) => presence("leave", key),
    };
    to_json(&record)
}

fn to_json(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("text, numbers and JSON have a form in JSON");
    json_line(json.into()).into_owned()
}

/// Puts JSON on one line without parsing it, because parsing could round numbers and reorder keys. Line breaks and tabs
/// can only occur between tokens, so they are removed. Other characters that some readers take for the end of a line,
/// such as U+2028, can only occur in strings, so they are escaped.
fn json_line(json: Cow<'_, str>) -> Cow<'_, str> {
    if !json.contains(controls_display) {
        return json;
    }
    let mut line = String::with_capacity(json.len());
    for letter in json.split(['\n', '\r', '\t']).flat_map(|part| part.trim_ascii().chars()) {
        if controls_display(letter) {
            line.push_str(&format!("\\u{:04x}", u32::from(letter)));
        } else {
            line.push(letter);
        }
    }
    Cow::Owned(line)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn no_text_of_the_server_starts_a_new_line() {
        let json = "{\r\n  \"b\": \" \u{2028}\u{85}\\n \",\n\t\"a\": 1.10\n}";
        let expected = r#"{"b": " \u2028\u0085\n ","a": 1.10}"#;
        let payload = Payload::Json(serde_json::from_str(json).expect("JSON"));
        let name = "a\n+ b\r\u{2029}";
        for (entry, has_payload) in [
            (TranscriptEntry::Event(name, &payload, Some(name)), true),
            (TranscriptEntry::Reply(name, name, &payload, Duration::ZERO), true),
            (TranscriptEntry::Position(name), false),
            (TranscriptEntry::Gap(name), false),
            (TranscriptEntry::PresenceJoined(name), false),
            (TranscriptEntry::PresenceLeft(name), false),
        ] {
            let lines = [OutputFormat::Plain, OutputFormat::Json]
                .map(|form| EventFormatter { form }.line(entry).expect("a line"));
            for line in &lines {
                assert!(!line.contains(controls_display) && line.contains(r"a\n+ b\r"), "{line:?}");
                assert_eq!(line.contains(expected), has_payload, "{line}");
            }
            serde_json::from_str::<Value>(&lines[1]).expect("JSON");
        }
    }

    #[test]
    fn entries_as_text_and_as_json() {
        let payload = Payload::json(&json!({ "a": 1 })).expect("JSON");
        let bytes = Payload::Binary(b"\x01".to_vec().into());
        let rtt = Duration::from_micros(1500);
        for (entry, line, record) in [
            (
                TranscriptEntry::Push("say", &payload),
                None,
                json!({ "direction": "out", "kind": "push", "event": "say", "data": { "a": 1 } }),
            ),
            (
                TranscriptEntry::Event("said", &payload, None),
                Some(r#"said {"a":1}"#),
                json!({ "direction": "in", "kind": "event", "event": "said", "data": { "a": 1 } }),
            ),
            (
                TranscriptEntry::Event("said", &bytes, Some("@a.1")),
                Some("said hex:01"),
                json!({ "direction": "in", "kind": "event", "event": "said", "position": "@a.1", "data": "base64:AQ==" }),
            ),
            (
                TranscriptEntry::Position("@a.2"),
                Some(r#"phx_history {"at":"@a.2"}"#),
                json!({ "direction": "in", "kind": "history", "event": "phx_history", "data": { "at": "@a.2" } }),
            ),
            (
                TranscriptEntry::Gap("@a.3"),
                Some(r#"phx_history {"state":"gap","at":"@a.3"}"#),
                json!({ "direction": "in", "kind": "history", "event": "phx_history", "data": { "state": "gap", "at": "@a.3" } }),
            ),
            (
                TranscriptEntry::Reply("say", "ok", &payload, rtt),
                Some(r#"say ok {"a":1} 1.500 ms"#),
                json!({ "direction": "in", "kind": "reply", "event": "say", "status": "ok", "rtt_ms": 1.5, "data": { "a": 1 } }),
            ),
            (
                TranscriptEntry::PresenceJoined("ada"),
                Some("+ ada"),
                json!({ "direction": "in", "kind": "presence", "event": "join", "data": "ada" }),
            ),
            (
                TranscriptEntry::PresenceLeft("ada"),
                Some("- ada"),
                json!({ "direction": "in", "kind": "presence", "event": "leave", "data": "ada" }),
            ),
        ] {
            assert_eq!(EventFormatter { form: OutputFormat::Plain }.line(entry).as_deref(), line);
            let told = EventFormatter { form: OutputFormat::Json }.line(entry).expect("a line");
            let mut told: Value = serde_json::from_str(&told).expect("JSON");
            assert!(told.as_object_mut().expect("an object").remove("time").is_some());
            assert_eq!(told, record);
        }
    }
}
