//! Builds [`Decoded`] messages and their summaries. Lists and terminals show a summary as it is, so it is one short
//! line without control characters.

use std::io::{self, Write};

use serde_json::Value;

use super::Decoded;
use super::written::as_written;

/// The longest summary, in bytes: 240. Longer ones are cut and end with `…`.
pub(crate) const MAX_SUMMARY_BYTES: usize = 240;

impl Decoded {
    /// A message of this protocol, without a summary yet.
    pub(super) fn of(protocol: &'static str, event: impl Into<String>) -> Self {
        Self { protocol, event: Some(event.into()), ..Self::default() }
    }

    /// Adds a protocol field, such as `join_ref`, to `parts`. Does nothing if `value` is `None`.
    pub(super) fn part(mut self, name: &'static str, value: Option<String>) -> Self {
        if let Some(value) = value {
            self.parts.push((name, value));
        }
        self
    }

    /// Writes the summary from topic, event, status and body, for a body that did not come as JSON.
    pub(super) fn summed_up(self) -> Self {
        self.summed_up_from(b"")
    }

    /// Writes the summary from topic, event, status and body. `source` is what the body was parsed from. If it is JSON,
    /// the summary shows the body as it is written there.
    pub(super) fn summed_up_from(mut self, source: &[u8]) -> Self {
        let mut line = SummaryLine::default();
        for word in [&self.topic, &self.event, &self.status].into_iter().flatten() {
            line.word(word);
        }
        if let Some(body) = &self.body {
            line.value(body, source);
        }
        self.summary = line.finish();
        self
    }

    /// Combines the protocol messages of one WebSocket message: returns the first, with the others in its field `more`.
    pub(super) fn together(all: Vec<Self>) -> Option<Self> {
        let mut line = SummaryLine::default();
        for (index, decoded) in all.iter().enumerate() {
            if index > 0 {
                line.word("·");
            }
            line.word(&decoded.summary);
        }
        let are_heartbeats = all.iter().all(|decoded| decoded.is_heartbeat);
        let mut all = all.into_iter();
        let first = all.next()?;
        Some(Self { summary: line.finish(), is_heartbeat: are_heartbeats, more: all.collect(), ..first })
    }
}

/// A number with its noun: `1 message`, `2 messages`.
pub(crate) fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Builds a summary. It stops writing at the limit.
#[derive(Default)]
pub(super) struct SummaryLine {
    bytes: Vec<u8>,
    is_cut: bool,
}

impl SummaryLine {
    pub(super) fn word(&mut self, word: &str) {
        // An error means that the summary has reached its limit. `finish` then appends `…`.
        let _ = self.gap().and_then(|()| self.write_all(word.as_bytes()));
    }

    /// Appends text unchanged and other values as JSON: as they are written in `source`, if that is JSON. Empty values
    /// are left out.
    pub(super) fn value(&mut self, value: &Value, source: &[u8]) {
        match value {
            Value::Null => {}
            Value::Array(items) if items.is_empty() => {}
            Value::Object(members) if members.is_empty() => {}
            Value::String(text) => self.word(text),
            _ => match as_written(value, source) {
                // Indentation would fill the line. A string of JSON has no line break, so no value changes.
                Some(text) => {
                    for line in text.lines() {
                        self.word(line.trim());
                    }
                }
                None => {
                    let _ = self.gap().and_then(|()| Ok(serde_json::to_writer(&mut *self, value)?));
                }
            },
        }
    }

    fn gap(&mut self) -> io::Result<()> {
        if self.bytes.is_empty() { Ok(()) } else { self.write_all(b" ") }
    }

    /// Returns the line, with spaces for line breaks and other control characters.
    pub(super) fn finish(mut self) -> String {
        if self.is_cut {
            let end = match std::str::from_utf8(&self.bytes) {
                Ok(text) => text.len(),
                Err(error) => error.valid_up_to(),
            };
            self.bytes.truncate(end);
            self.bytes.extend_from_slice("…".as_bytes());
        }
        let line = String::from_utf8_lossy(&self.bytes);
        line.trim_end().replace(char::is_control, " ")
    }
}

impl Write for SummaryLine {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let space = MAX_SUMMARY_BYTES - "…".len() - self.bytes.len();
        let taken = bytes.len().min(space);
        self.bytes.extend_from_slice(&bytes[..taken]);
        self.is_cut |= taken < bytes.len();
        if self.is_cut { Err(io::ErrorKind::WriteZero.into()) } else { Ok(taken) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_summary_is_one_line_that_ends() {
        let summary = |topic: &str, body| {
            Decoded { topic: Some(topic.into()), body: Some(body), ..Decoded::of("x", "say") }.summed_up().summary
        };
        assert_eq!(summary("room:1", json!({ "a": [1] })), r#"room:1 say {"a":[1]}"#);
        assert_eq!(summary("room:1", json!({})), "room:1 say");
        assert_eq!(summary("a\n\u{1b}[2J", json!("b")), "a  [2J say b");
        for topic in ["ä".repeat(500), format!("x{}", "ä".repeat(500))] {
            let long = summary(&topic, json!(null));
            assert!(long.len() <= MAX_SUMMARY_BYTES && long.len() > MAX_SUMMARY_BYTES - 4, "{} bytes", long.len());
            assert!(long.ends_with("ä…"), "{long}");
        }
        let long = summary("t", vec![1; 1000].into());
        assert!(long.ends_with("1…") || long.ends_with(",…"), "{long}");
    }
}
