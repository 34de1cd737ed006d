//! Parses a line of input: an event to push or, at a terminal, a command.

use serde_json::value::RawValue;
use wingbeat::channels_client::Payload;

use crate::notation;

/// The answer to `/help`.
pub(super) const HELP: &str = "\
EVENT [JSON]   pushes an event; write a binary payload as hex:.. or base64:..
/who           lists the presences in the channel with their metadata
/ping          measures the round trip to the server
Ctrl-D or Ctrl-C leaves the channel.";

/// A parsed line.
#[derive(Debug)]
pub(super) enum InputLine<'a> {
    Push(&'a str, Payload),
    Who,
    Ping,
    Help,
    Blank,
}

impl<'a> InputLine<'a> {
    /// Parses a line from a pipe, which can only be an event.
    pub(super) fn piped(line: &'a str) -> Result<Self, String> {
        let line = line.trim();
        if line.is_empty() {
            return Ok(Self::Blank);
        }
        let (event, payload) = line.split_once(char::is_whitespace).unwrap_or((line, "{}"));
        Ok(Self::Push(event, payload_of(payload.trim_start())?))
    }

    /// Parses a line that a user typed.
    pub(super) fn typed(line: &'a str) -> Result<Self, String> {
        match line.trim() {
            "/who" => Ok(Self::Who),
            "/ping" => Ok(Self::Ping),
            "/help" => Ok(Self::Help),
            command if command.starts_with('/') => Err(format!("there is no command {command}; /help lists them")),
            _ => Self::piped(line),
        }
    }
}

fn payload_of(text: &str) -> Result<Payload, String> {
    if notation::is_bytes(text) {
        return Ok(Payload::Binary(notation::read(text.as_bytes())?.into()));
    }
    let json: Box<RawValue> = serde_json::from_str(text)
        .map_err(|error| format!("expected EVENT [JSON], but the payload is not JSON: {error}"))?;
    Ok(Payload::Json(json))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_with_or_without_a_payload() {
        for (line, expected) in [
            ("say", Some(("say", "{}"))),
            (r#"say {"text": "a b"}"#, Some(("say", r#"{"text": "a b"}"#))),
            ("say\t 1 ", Some(("say", "1"))),
            ("say {", None),
            ("say hello", None),
        ] {
            let read = InputLine::piped(line).ok();
            let read = read.as_ref().map(|line| match line {
                InputLine::Push(event, payload) => (*event, payload.as_json().expect("JSON")),
                line => panic!("{line:?}"),
            });
            assert_eq!(read, expected, "{line}");
        }
        let Ok(InputLine::Push("say", Payload::Binary(bytes))) = InputLine::piped("say hex:0001") else {
            panic!("bytes")
        };
        assert_eq!(&bytes[..], [0, 1]);
    }

    #[test]
    fn only_typed_lines_can_be_commands() {
        assert!(matches!(InputLine::typed("/who "), Ok(InputLine::Who)));
        assert!(matches!(InputLine::piped("/who"), Ok(InputLine::Push("/who", _))));
        assert!(matches!(InputLine::typed(""), Ok(InputLine::Blank)));
        assert!(InputLine::typed("/quit").is_err());
    }
}
