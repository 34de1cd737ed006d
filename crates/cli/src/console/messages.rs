//! Reads messages from standard input, on a thread of its own because such a read cannot be cancelled. It reads only a
//! little ahead of the connection, so that a long input does not fill the memory.

use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Read};

use tokio::sync::mpsc;
use wingbeat_base::text::TextReader;

use crate::system::TERMINAL_LINE_BYTES;

/// Maximum size of a message, in bytes. A longer one is an error.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// Limits how much of standard input is read ahead: the reading thread hands over a batch of messages once they have
/// this many bytes in total.
const MAX_AHEAD_BYTES: usize = 64 << 10;

/// Where a message ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageDelimiter {
    /// At a line break. The text may be UTF-8 or UTF-16, with the line breaks of any system.
    Lines,
    /// At a line feed. All other bytes stay unchanged.
    Bytes,
    /// At a zero byte, so that a message can have several lines.
    Zeros,
}

impl MessageDelimiter {
    pub(super) const fn end(self) -> u8 {
        if matches!(self, Self::Zeros) { 0 } else { b'\n' }
    }
}

/// Messages that were read together, or the error that ended the input.
pub(super) type InputBatch = io::Result<Vec<Vec<u8>>>;

/// Sends messages to `batches` until the input ends or the receiver is dropped.
pub(super) fn read_stdin(framing: MessageDelimiter, batches: &mpsc::Sender<InputBatch>) {
    let stdin = io::stdin().lock();
    let cut_bytes = if stdin.is_terminal() { TERMINAL_LINE_BYTES } else { None };
    match framing {
        MessageDelimiter::Lines => StdinReader::new(TextReader::new(stdin), framing, cut_bytes).send_all(batches),
        MessageDelimiter::Bytes => StdinReader::new(stdin, framing, cut_bytes).send_all(batches),
        MessageDelimiter::Zeros => StdinReader::new(TextReader::by_mark(stdin), framing, cut_bytes).send_all(batches),
    }
}

/// Whether more input may follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InputState {
    Open,
    Ended,
}

struct StdinReader<R> {
    input: BufReader<R>,
    framing: MessageDelimiter,
    /// Whether the input so far had at least one delimiter of `framing`: a line feed or a zero byte.
    has_end: bool,
    /// The length at which the source cuts lines, in bytes.
    cut_bytes: Option<usize>,
}

impl<R: Read> StdinReader<R> {
    fn new(input: R, framing: MessageDelimiter, cut_bytes: Option<usize>) -> Self {
        Self { input: BufReader::new(input), framing, has_end: false, cut_bytes }
    }

    fn send_all(mut self, batches: &mpsc::Sender<InputBatch>) {
        loop {
            let mut batch = Vec::new();
            let state = self.read_batch(&mut batch);
            if !batch.is_empty() && batches.blocking_send(Ok(batch)).is_err() {
                return;
            }
            match state {
                Ok(InputState::Open) => {}
                Ok(InputState::Ended) => return,
                Err(error) => {
                    // If the receiver is gone, nobody needs the error.
                    let _ = batches.blocking_send(Err(error));
                    return;
                }
            }
        }
    }

    /// Reads one message into `batch`, and then further messages that are already in the input buffer.
    fn read_batch(&mut self, batch: &mut Vec<Vec<u8>>) -> io::Result<InputState> {
        let mut bytes = 0;
        loop {
            if self.read(batch)? == InputState::Ended {
                return Ok(InputState::Ended);
            }
            bytes += batch.last().map_or(0, Vec::len);
            if bytes >= MAX_AHEAD_BYTES || !self.input.buffer().contains(&self.framing.end()) {
                return Ok(InputState::Open);
            }
        }
    }

    /// Reads up to the next delimiter, or to the end of the input, and adds the result to `batch`.
    fn read(&mut self, batch: &mut Vec<Vec<u8>>) -> io::Result<InputState> {
        let end = self.framing.end();
        let mut message = Vec::new();
        self.input.by_ref().take(MAX_MESSAGE_BYTES as u64 + 1).read_until(end, &mut message)?;
        let is_whole = message.pop_if(|last| *last == end).is_some();
        self.check_length(&message)?;
        if is_whole {
            self.has_end = true;
            batch.push(message);
            Ok(InputState::Open)
        } else {
            self.add_remainder(message, batch);
            Ok(InputState::Ended)
        }
    }

    /// Fails if `message` is too long, or if the terminal has cut one of its lines.
    fn check_length(&self, message: &[u8]) -> io::Result<()> {
        if message.len() > MAX_MESSAGE_BYTES {
            return Err(io::Error::other(format!("a message is longer than {MAX_MESSAGE_BYTES} bytes")));
        }
        if let Some(limit) = self.cut_bytes
            && message.split(|byte| *byte == b'\n').any(|line| line.len() == limit)
        {
            return Err(io::Error::other(format!(
                "the terminal cuts a line at {limit} bytes, so it was not sent; pass it through a pipe or a file"
            )));
        }
        Ok(())
    }

    /// Adds the end of the input, which follows the last delimiter, to `batch`.
    fn add_remainder(&self, mut message: Vec<u8>, batch: &mut Vec<Vec<u8>>) {
        if message.is_empty() {
            return;
        }
        match self.framing {
            // The whole input has no line feed: its lines end with a carriage return, as on classic Mac OS.
            MessageDelimiter::Lines if !self.has_end && message.ends_with(b"\r") => {
                message.pop();
                batch.extend(message.split(|byte| *byte == b'\r').map(<[u8]>::to_vec));
            }
            MessageDelimiter::Lines | MessageDelimiter::Bytes => batch.push(message),
            // The last message has no zero byte after it. Remove a final line break, which ends the file and is not
            // part of the message.
            MessageDelimiter::Zeros => {
                if message.pop_if(|last| *last == b'\n').is_some() {
                    message.pop_if(|last| *last == b'\r');
                }
                batch.push(message);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_end_as_their_framing_says() {
        for (framing, input, expected) in [
            (MessageDelimiter::Lines, &b"a\n\nb\r\nc"[..], &[&b"a"[..], b"", b"b\r", b"c"][..]),
            (MessageDelimiter::Lines, b"a\rb\r", &[b"a", b"b"]),
            (MessageDelimiter::Lines, b"a\rb", &[b"a\rb"]),
            (MessageDelimiter::Lines, b"a\nb\rc\r", &[b"a", b"b\rc\r"]),
            (MessageDelimiter::Lines, b"\xff\xfea\0\n\0b\0", &[b"a", b"b"]),
            (MessageDelimiter::Bytes, b"\xff\xfea\0\n\0b\0", &[b"\xff\xfea\0", b"\0b\0"]),
            (MessageDelimiter::Zeros, b"a\n\n\0b\0", &[b"a\n\n", b"b"]),
            (MessageDelimiter::Zeros, b"{\r\n}\r\n", &[b"{\r\n}"]),
            (MessageDelimiter::Lines, b"", &[]),
        ] {
            let (sender, mut batches) = mpsc::channel(10);
            match framing {
                MessageDelimiter::Bytes => StdinReader::new(input, framing, None).send_all(&sender),
                MessageDelimiter::Lines => StdinReader::new(TextReader::new(input), framing, None).send_all(&sender),
                MessageDelimiter::Zeros => {
                    StdinReader::new(TextReader::by_mark(input), framing, None).send_all(&sender);
                }
            }
            drop(sender);
            let mut messages = Vec::new();
            while let Some(batch) = batches.blocking_recv() {
                messages.extend(batch.expect("it can be read"));
            }
            assert_eq!(messages, expected, "{framing:?}: {}", input.escape_ascii());
        }
    }
}
