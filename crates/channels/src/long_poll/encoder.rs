//! Writes the messages of a poll's response as the elements of a JSON array, piece by piece. So a response needs no copy
//! of a large message. This file does no IO.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use wingbeat_transport::Message;
use wingbeat_transport::hooks::SharedMessage;

/// How much of a message is encoded at a time. It is a multiple of 3, so that pieces of base64 need no padding.
pub(super) const PIECE_BYTES: usize = 12 << 10;

/// Text messages become strings. Binary messages become `{"binary": "<base64>"}`.
#[derive(Default)]
pub(super) struct MessageEncoder {
    /// How much of the current message is encoded.
    offset: usize,
}

impl MessageEncoder {
    /// Appends the next piece of `message` to `output`. Returns whether the message is complete.
    pub(super) fn encode(&mut self, message: &SharedMessage, output: &mut Vec<u8>) -> bool {
        let [start, end] = delimiters(message);
        if self.offset == 0 {
            output.extend_from_slice(start.as_bytes());
        }

        // A message is stored in two parts, its beginning and its rest. The next piece may cover bytes of both.
        let beginning = message.beginning().as_bytes();
        let until = message.bytes().min(self.offset + PIECE_BYTES);
        let in_beginning = self.offset.min(beginning.len())..until.min(beginning.len());
        let in_rest = self.offset.saturating_sub(beginning.len())..until.saturating_sub(beginning.len());
        let parts = [&beginning[in_beginning], &message.rest()[in_rest]];
        match message.beginning() {
            Message::Text(_) => {
                for part in parts {
                    escape(part, |bytes| output.extend_from_slice(bytes));
                }
            }
            Message::Binary(_) => output.extend_from_slice(STANDARD.encode(parts.concat()).as_bytes()),
        }

        let is_complete = until == message.bytes();
        if is_complete {
            output.extend_from_slice(end.as_bytes());
        }
        self.offset = if is_complete { 0 } else { until };
        is_complete
    }
}

/// The size of the encoded `message`.
pub(super) fn encoded_bytes(message: &SharedMessage) -> usize {
    let [start, end] = delimiters(message);
    let content = match message.beginning() {
        Message::Text(text) => escaped_bytes(text.as_bytes()) + message.measure_rest(escaped_bytes),
        Message::Binary(_) => message.bytes().div_ceil(3) * 4,
    };
    start.len() + content + end.len()
}

fn delimiters(message: &SharedMessage) -> [&'static str; 2] {
    match message.beginning() {
        Message::Text(_) => ["\"", "\""],
        Message::Binary(_) => [r#"{"binary":""#, r#""}"#],
    }
}

fn escaped_bytes(text: &[u8]) -> usize {
    let mut sum = 0;
    escape(text, |bytes| sum += bytes.len());
    sum
}

/// Passes `text` to `write` as the content of a JSON string. `text` may begin and end inside a character, whose bytes
/// need no escape.
fn escape(text: &[u8], mut write: impl FnMut(&[u8])) {
    for part in text.chunks(PIECE_BYTES).flat_map(<[u8]>::utf8_chunks) {
        let quoted = serde_json::to_vec(part.valid()).expect("a string is JSON");
        write(&quoted[1..quoted.len() - 1]);
        write(part.invalid());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wingbeat_transport::OwnedMessage;

    use super::*;

    #[test]
    fn the_pieces_are_the_json_of_the_message_and_have_the_measured_size() {
        for bytes in [0, 1, 2, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES + 2] {
            let text: String = "\"é\\\n\u{1}😀x".chars().cycle().take(bytes).collect();
            let data: Vec<_> = (0..bytes).map(|at| at as u8).collect();
            for (expected, message) in [
                (json!(text), OwnedMessage::Text(text.clone())),
                (json!({ "binary": STANDARD.encode(&data) }), OwnedMessage::Binary(data.clone())),
            ] {
                let message = SharedMessage::from(message);
                let mut encoder = MessageEncoder::default();
                let mut output = Vec::new();
                while !encoder.encode(&message, &mut output) {}
                assert!(output == expected.to_string().as_bytes(), "{bytes} bytes");
                assert_eq!(encoded_bytes(&message), output.len());
            }
        }
    }
}
