//! Prints recorded events as lines of JSON, which `wingbeat inspect` can read again, or of readable text.

use std::io::{self, BufWriter, ErrorKind, IsTerminal as _, Stdout, Write};

use wingbeat::inspector::hooks::{Entry, Transcript, ndjson};

use crate::console::readable;
use crate::exit::Failure;
use crate::output;

/// Prints recorded frames, and the openings and ends of connections, on standard output.
pub(super) struct Printer {
    /// Formats the entries as readable text. `None` if they are printed as lines of JSON.
    transcript: Option<Transcript>,
    out: BufWriter<Stdout>,
    /// Whether the output is a terminal, which would obey control characters.
    is_terminal: bool,
    has_reader: bool,
}

impl Printer {
    pub(super) fn json() -> Self {
        let out = BufWriter::new(io::stdout());
        let is_terminal = io::stdout().is_terminal();
        Self { transcript: None, out, is_terminal, has_reader: true }
    }

    pub(super) fn text() -> Self {
        Self { transcript: Some(Transcript::default()), ..Self::json() }
    }

    /// Whether standard output still has a reader.
    pub(super) const fn has_reader(&self) -> bool {
        self.has_reader
    }

    pub(super) fn print(&mut self, entries: &[Entry]) -> Result<(), Failure> {
        match self.write(entries).and_then(|()| self.out.flush()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => self.has_reader = false,
            printed => printed.map_err(|error| output::failure(&error))?,
        }
        Ok(())
    }

    fn write(&mut self, entries: &[Entry]) -> io::Result<()> {
        // For a terminal, collect the lines first, to escape their control characters. Otherwise `lines` stays empty.
        let mut lines = Vec::new();
        let out: &mut dyn Write = if self.is_terminal { &mut lines } else { &mut self.out };
        match &mut self.transcript {
            Some(transcript) => transcript.write(entries, out)?,
            None => ndjson::write(entries, out)?,
        }
        self.out.write_all(readable(&String::from_utf8_lossy(&lines)).as_bytes())
    }
}
