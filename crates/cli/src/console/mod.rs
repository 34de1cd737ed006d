//! Input and output of `connect` and `join`: a user at a terminal, or programs at both ends of pipes.

mod messages;
mod palette;
mod pipes;
mod readable;
mod terminal;

use std::io::{self, IsTerminal as _};

pub(crate) use self::messages::MessageDelimiter;
pub(crate) use self::palette::{Palette, Tone};
use self::pipes::Pipes;
pub(crate) use self::readable::readable;
use self::terminal::{RemarkWriter, Terminal};
use crate::exit::Failure;
use crate::output;

/// Input from the terminal or pipe.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ConsoleInput {
    /// A line without its line break, or a message of the pipe's [`MessageDelimiter`].
    Line(Vec<u8>),
    /// The end of the input.
    End,
    /// The user has pressed Ctrl-C.
    Interrupted,
}

/// The source of input and the target of output: a terminal if both standard input and standard output are terminals,
/// or else pipes.
pub(crate) enum Console {
    Terminal(Terminal),
    Pipes(Pipes),
}

impl Console {
    /// Opens the console. `framing` defines where a message ends in a pipe.
    pub(crate) fn open(framing: MessageDelimiter) -> Result<Self, Failure> {
        let failed = |error: io::Error| Failure::input(format!("cannot open the terminal: {error}"));
        if io::stdin().is_terminal() && io::stdout().is_terminal() {
            Ok(Self::Terminal(Terminal::open().map_err(failed)?))
        } else {
            Ok(Self::Pipes(Pipes::open(framing).map_err(failed)?))
        }
    }

    pub(crate) fn is_terminal(&self) -> bool {
        matches!(self, Self::Terminal(_))
    }

    /// Waits for the next input. Lines from a pipe are returned only if `wants_lines` is true; lines from a terminal
    /// always are. At a terminal, the output of `print` appears only while this function runs. Cancel-safe.
    pub(crate) async fn next(&mut self, wants_lines: bool) -> Result<ConsoleInput, Failure> {
        match self {
            Self::Terminal(terminal) => terminal.next().await,
            Self::Pipes(pipes) => pipes.next(wants_lines).await,
        }
    }

    /// Like [`next`](Self::next), but also detects the end of a pipe while `wants_lines` is false. If lines arrive
    /// instead of the end, they stay queued and the result is `None`.
    pub(crate) async fn next_or_end(&mut self, wants_lines: bool) -> Result<Option<ConsoleInput>, Failure> {
        match self {
            Self::Pipes(pipes) if !wants_lines => pipes.look_ahead().await,
            _ => self.next(wants_lines).await.map(Some),
        }
    }

    /// Whether lines were read from a pipe that `next` has not returned yet.
    pub(crate) fn has_waiting_input(&self) -> bool {
        matches!(self, Self::Pipes(pipes) if pipes.has_waiting_input())
    }

    /// Whether a pipe has input that was not read. A terminal never has.
    pub(crate) async fn has_more(&mut self) -> bool {
        match self {
            Self::Terminal(_) => false,
            Self::Pipes(pipes) => pipes.has_more().await,
        }
    }

    /// Prints a line on standard output. Call [`flush`](Self::flush) to write it.
    pub(crate) fn print(&mut self, line: &str) -> Result<(), Failure> {
        let printed = match self {
            Self::Terminal(terminal) => terminal.print(line),
            Self::Pipes(pipes) => pipes.print(line),
        };
        printed.map_err(|error| output::failure(&error))
    }

    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        match self {
            Self::Terminal(_) => Ok(()),
            Self::Pipes(pipes) => pipes.flush().map_err(|error| output::failure(&error)),
        }
    }

    /// Whether standard output still has a reader.
    pub(crate) fn has_reader(&self) -> bool {
        match self {
            Self::Terminal(_) => true,
            Self::Pipes(pipes) => pipes.has_reader(),
        }
    }

    /// Sets the prompt of a terminal.
    pub(crate) fn set_prompt(&mut self, prompt: &str) -> Result<(), Failure> {
        match self {
            Self::Terminal(terminal) => terminal.set_prompt(prompt),
            Self::Pipes(_) => Ok(()),
        }
    }

    /// Returns a handle that prints status lines to standard error without disturbing the line that the user types.
    pub(crate) fn remarks(&self) -> Remarks {
        match self {
            // Print through the line editor only if standard error is the terminal too, and not redirected to a file.
            Self::Terminal(terminal) if io::stderr().is_terminal() => Remarks(Some(terminal.remark())),
            _ => Remarks(None),
        }
    }
}

/// Prints remarks, which are status lines for the user, to standard error. The connection's messages go to standard
/// output.
#[derive(Clone)]
pub(crate) struct Remarks(Option<RemarkWriter>);

impl Remarks {
    pub(crate) fn say(&self, remark: &str) {
        match &self.0 {
            Some(terminal) => terminal.say(remark),
            None => output::remark(remark),
        }
    }
}
