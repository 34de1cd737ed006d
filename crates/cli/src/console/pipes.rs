//! Reads messages from a pipe and writes messages to a pipe.

use std::collections::VecDeque;
use std::io::{self, BufWriter, ErrorKind, IsTerminal as _, Stdout, Write as _};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;
use wingbeat::transport::{Signal, Signals};

use super::messages::{InputBatch, MessageDelimiter, read_stdin};
use super::{ConsoleInput, readable};
use crate::exit::Failure;

/// How long [`has_more`](Pipes::has_more) waits for more input.
const MORE_INPUT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Pipes {
    batches: mpsc::Receiver<InputBatch>,
    /// Messages that were read and not returned yet.
    ready: VecDeque<Vec<u8>>,
    interrupts: Signals,
    has_ended: bool,
    out: BufWriter<Stdout>,
    /// The byte that is printed after each message.
    end: u8,
    /// Whether the output is a terminal, although the input is not.
    is_terminal: bool,
    has_reader: bool,
}

impl Pipes {
    pub(super) fn open(framing: MessageDelimiter) -> io::Result<Self> {
        let (sender, batches) = mpsc::channel(1);
        // A read of standard input cannot be cancelled, so it runs on a thread that ends with the process.
        std::thread::Builder::new().name("stdin".to_owned()).spawn(move || read_stdin(framing, &sender))?;
        let interrupts = Signals::new([Signal::Interrupt])?;
        let is_terminal = io::stdout().is_terminal();
        let end = if is_terminal { b'\n' } else { framing.end() };
        let ready = VecDeque::new();
        let out = BufWriter::new(io::stdout());
        Ok(Self { batches, ready, interrupts, has_ended: false, out, end, is_terminal, has_reader: true })
    }

    /// The next message, if the caller `wants_messages`. Cancel-safe: nothing is awaited after a message was taken.
    pub(super) async fn next(&mut self, wants_messages: bool) -> Result<ConsoleInput, Failure> {
        if wants_messages && !self.ready.is_empty() {
            // Yield now and then, so that a long queue of messages does not starve the other tasks on this thread.
            tokio::task::coop::consume_budget().await;
            return Ok(self.ready.pop_front().map_or(ConsoleInput::End, ConsoleInput::Line));
        }
        let batch = tokio::select! {
            _ = self.interrupts.recv() => return Ok(ConsoleInput::Interrupted),
            batch = self.batches.recv(), if wants_messages && !self.has_ended => batch,
        };
        match batch {
            Some(Ok(batch)) => self.ready.extend(batch),
            Some(Err(error)) => return Err(Failure::input(format!("standard input cannot be read: {error}"))),
            None => self.has_ended = true,
        }
        Ok(self.ready.pop_front().map_or(ConsoleInput::End, ConsoleInput::Line))
    }

    /// Detects the end of the input without consuming a message. If messages arrive instead, they stay queued and the
    /// result is `None`. Cancel-safe.
    pub(super) async fn look_ahead(&mut self) -> Result<Option<ConsoleInput>, Failure> {
        match self.next(self.ready.is_empty()).await? {
            ConsoleInput::Line(message) => {
                self.ready.push_front(message);
                Ok(None)
            }
            input => Ok(Some(input)),
        }
    }

    pub(super) fn has_waiting_input(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Whether there is input that was not read. Waits a moment for a program that is still writing.
    pub(super) async fn has_more(&mut self) -> bool {
        if self.ready.is_empty() && !self.has_ended {
            match timeout(MORE_INPUT_TIMEOUT, self.batches.recv()).await {
                Ok(Some(Ok(batch))) => self.ready.extend(batch),
                Ok(None) => self.has_ended = true,
                // A read error or a timeout counts as "no more input", because the writing program may never write
                // again.
                Ok(Some(Err(_))) | Err(_) => {}
            }
        }
        !self.ready.is_empty()
    }

    pub(super) fn print(&mut self, message: &str) -> io::Result<()> {
        if !self.has_reader {
            return Ok(());
        }
        let message = if self.is_terminal { readable(message) } else { message.into() };
        let printed = self.out.write_all(message.as_bytes()).and_then(|()| self.out.write_all(&[self.end]));
        self.note_reader(printed)
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        if !self.has_reader {
            return Ok(());
        }
        let flushed = self.out.flush();
        self.note_reader(flushed)
    }

    pub(super) fn has_reader(&self) -> bool {
        self.has_reader
    }

    /// Checks the result of a write. A broken pipe is no error: it means that the reader, such as `head`, has exited.
    fn note_reader(&mut self, written: io::Result<()>) -> io::Result<()> {
        match written {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.has_reader = false;
                Ok(())
            }
            written => written,
        }
    }
}
