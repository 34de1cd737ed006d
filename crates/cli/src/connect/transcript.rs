//! Formats sent and received messages for a terminal, for a pipe or as JSON.

use std::borrow::Cow;
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use wingbeat::client::{CloseFrame, Received};

use crate::console::{Tone, readable};
use crate::form::OutputFormat;
use crate::notation::Notation;
use crate::record::{Direction, unix_seconds};

#[derive(Clone, Copy, Debug)]
pub(super) struct MessageFormatter {
    pub(super) form: OutputFormat,
    pub(super) notation: Notation,
}

/// A line of `--json`. Programs parse it, so do not rename the fields.
#[derive(Serialize)]
struct MessageJsonLine<'a> {
    direction: Direction,
    time: f64,
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<u16>,
    data: Cow<'a, str>,
}

impl MessageFormatter {
    /// The line for a message or control frame. `None` if this format omits it.
    pub(super) fn line<'a>(&self, direction: Direction, message: &'a Received<'_>) -> Option<Cow<'a, str>> {
        match self.form {
            OutputFormat::Json => Some(Cow::Owned(json(direction, message))),
            // Only JSON output repeats the messages that the user has sent.
            _ if direction == Direction::Out => None,
            OutputFormat::Plain => match message {
                Received::Text(text) => Some(Cow::Borrowed(text)),
                Received::Binary(bytes) => Some(Cow::Owned(self.notation.write(bytes))),
                Received::Ping(_) | Received::Pong(_) | Received::Close(_) => None,
            },
            OutputFormat::Terminal(palette) => {
                let message = match message {
                    Received::Text(text) => readable(text),
                    Received::Binary(bytes) => {
                        Cow::Owned(format!("{} ({} bytes)", self.notation.write(bytes), bytes.len()))
                    }
                    Received::Ping(_) | Received::Pong(_) | Received::Close(_) => return None,
                };
                Some(Cow::Owned(format!("{} {message}", palette.paint(Tone::Incoming, "<"))))
            }
        }
    }
}

fn json(direction: Direction, message: &Received<'_>) -> String {
    let encoded = |bytes: &[u8]| Cow::Owned(STANDARD.encode(bytes));
    let (code, data) = match message {
        Received::Text(text) => (None, Cow::Borrowed(&**text)),
        Received::Binary(bytes) | Received::Ping(bytes) | Received::Pong(bytes) => (None, encoded(bytes)),
        Received::Close(frame) => {
            let reason = frame.as_ref().map(CloseFrame::reason).unwrap_or_default();
            (frame.as_ref().map(|frame| frame.code().value()), Cow::Borrowed(reason))
        }
    };
    let record = MessageJsonLine { direction, time: unix_seconds(SystemTime::now()), kind: message.name(), code, data };
    serde_json::to_string(&record).expect("text and numbers have a form in JSON")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use wingbeat::client::CloseCode;

    use super::*;

    fn said() -> [Received<'static>; 5] {
        [
            Received::Text("two\nlines".into()),
            Received::Binary(b"\x01\x02"[..].into()),
            Received::Ping(b"hi"[..].into()),
            Received::Pong(b""[..].into()),
            Received::Close(Some(CloseFrame::new(CloseCode::POLICY, "no"))),
        ]
    }

    #[test]
    fn pipes_get_messages_and_nothing_else() {
        let transcript = MessageFormatter { form: OutputFormat::Plain, notation: Notation::Hex };
        let said = said();
        let lines = said.each_ref().map(|said| transcript.line(Direction::In, said));
        assert_eq!(lines, [Some("two\nlines".into()), Some("hex:0102".into()), None, None, None]);
        assert_eq!(transcript.line(Direction::Out, &said[0]), None);
    }

    #[test]
    fn json_has_everything_in_both_directions() {
        let transcript = MessageFormatter { form: OutputFormat::Json, notation: Notation::Hex };
        for (said, kind, data) in [
            (&said()[0], "text", "two\nlines"),
            (&said()[1], "binary", "AQI="),
            (&said()[2], "ping", "aGk="),
            (&said()[3], "pong", ""),
            (&said()[4], "close", "no"),
            (&Received::Close(None), "close", ""),
        ] {
            for (direction, name) in [(Direction::In, "in"), (Direction::Out, "out")] {
                let line = transcript.line(direction, said).expect("a line");
                assert!(!line.contains('\n'), "{line}");
                let mut record: Value = serde_json::from_str(&line).expect("JSON");
                let record = record.as_object_mut().expect("an object");
                assert!(record.remove("time").and_then(|time| time.as_f64()).is_some_and(|time| time > 1.7e9));
                let code = record.remove("code");
                assert_eq!(code, matches!(said, Received::Close(Some(_))).then(|| json!(1008)));
                assert_eq!(json!(record), json!({ "direction": name, "kind": kind, "data": data }));
            }
        }
    }
}
