//! A terminal with a line editor at the bottom. Received messages appear above it.

use std::io::{self, ErrorKind, Write as _};

use rustyline_async::{Readline, ReadlineError, ReadlineEvent, SharedWriter};

use super::palette::{Palette, Tone};
use super::{ConsoleInput, readable};
use crate::exit::Failure;

pub(crate) struct Terminal {
    readline: Readline,
    writer: SharedWriter,
    palette: Palette,
}

impl Terminal {
    pub(super) fn open() -> io::Result<Self> {
        let palette = Palette::new(true);
        let (readline, writer) = Readline::new(palette.paint(Tone::Prompt, "> ")).map_err(io_error)?;
        Ok(Self { readline, writer, palette })
    }

    pub(super) async fn next(&mut self) -> Result<ConsoleInput, Failure> {
        let event = self.readline.readline().await;
        match event.map_err(|error| Failure::input(format!("the terminal is gone: {error}")))? {
            ReadlineEvent::Line(line) => {
                if !line.is_empty() {
                    self.readline.add_history_entry(line.clone());
                }
                Ok(ConsoleInput::Line(line.into_bytes()))
            }
            ReadlineEvent::Eof => Ok(ConsoleInput::End),
            ReadlineEvent::Interrupted => Ok(ConsoleInput::Interrupted),
        }
    }

    pub(super) fn print(&mut self, line: &str) -> io::Result<()> {
        match self.writer.write(format!("{line}\n").as_bytes()) {
            // The queue of lines for the terminal is full, and the writer has kept the new line in its own buffer.
            // `flush` prints the queued lines, which makes space. The empty write then moves the new line into the
            // queue.
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                self.readline.flush().map_err(io_error)?;
                self.writer.write(b"").map(|_| ())
            }
            written => written.map(|_| ()),
        }
    }

    pub(super) fn set_prompt(&mut self, prompt: &str) -> Result<(), Failure> {
        let prompt = self.palette.paint(Tone::Prompt, prompt);
        let shown = self.readline.update_prompt(&prompt);
        shown.map_err(|error| Failure::input(format!("the terminal is gone: {error}")))
    }

    pub(super) fn remark(&self) -> RemarkWriter {
        RemarkWriter { writer: self.writer.clone(), palette: self.palette }
    }
}

impl Drop for Terminal {
    /// Prints what is still queued, and removes the prompt.
    fn drop(&mut self) {
        let _ = self.readline.flush();
    }
}

/// Prints status lines for the user above the line that the user types.
#[derive(Clone)]
pub(super) struct RemarkWriter {
    writer: SharedWriter,
    palette: Palette,
}

impl RemarkWriter {
    pub(super) fn say(&self, remark: &str) {
        let mut writer = self.writer.clone();
        // Ignore the error: if the queue of lines for the terminal is full, this status line is dropped.
        let _ = writer.write_all((self.palette.paint(Tone::Faint, &readable(remark)) + "\n").as_bytes());
    }
}

fn io_error(error: ReadlineError) -> io::Error {
    match error {
        ReadlineError::IO(error) => error,
        error => io::Error::other(error),
    }
}
