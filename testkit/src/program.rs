//! A program that a test has started, and its output.

use std::io::{BufRead as _, BufReader, Read};
use std::net::SocketAddr;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Instant;

use crate::process::{Process, place_in};
use crate::{PATIENCE, eventually};

/// A running program. Dropping it kills the process.
pub struct Program {
    child: Process,
    /// Standard output. It has no lines unless the command pipes it.
    pub stdout: Lines,
    /// Standard error. It has no lines unless the command pipes it.
    pub stderr: Lines,
    /// The text after `listening on`, such as `http://127.0.0.1:4000`. It is empty after [`Program::start`].
    pub place: String,
}

impl Program {
    /// Starts a program.
    #[track_caller]
    pub fn start(command: &mut Command) -> Self {
        let mut child = Process::start(command).expect("the program starts");
        let (stdout, stderr) = (Lines::of(child.stdout.take()), Lines::of(child.stderr.take()));
        Self { child, stdout, stderr, place: String::new() }
    }

    /// Starts a server, and waits for its first line, which must be `listening on PLACE`.
    #[track_caller]
    pub fn listening(command: &mut Command) -> Self {
        let mut program = Self::start(command.stdout(Stdio::piped()));
        let Some(line) = program.stdout.next() else { panic!("it has ended: {}", program.stderr.rest()) };
        program.place = place_in(&line).expect("a server");
        program
    }

    /// The TCP address in [`place`](Self::place).
    #[track_caller]
    pub fn address(&self) -> SocketAddr {
        self.place.rsplit("://").next().and_then(|address| address.parse().ok()).expect(&self.place)
    }

    /// The id of the process.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal, such as `TERM`.
    #[track_caller]
    pub fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Waits until the program has ended.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        eventually("the program ends", || self.child.try_wait().expect("it is a child of this process"))
    }
}

/// Sends a signal, such as `TERM`, to a process. This needs Unix.
#[track_caller]
pub fn signal(child: &Child, name: &str) {
    // Every shell has the command `kill`, but a small container has no such program.
    let status = Command::new("sh").args(["-c", &format!("kill -{name} {}", child.id())]).status();
    assert!(status.expect("the program `sh`").success(), "cannot send {name}");
}

/// The lines of a pipe. A thread reads them at once, so the program never blocks on a full pipe.
pub struct Lines(Receiver<String>);

impl Lines {
    fn of(pipe: Option<impl Read + Send + 'static>) -> Self {
        let (sender, lines) = channel();
        if let Some(pipe) = pipe {
            let mut lines = BufReader::new(pipe).lines();
            std::thread::spawn(move || lines.try_for_each(|line| sender.send(line.expect("text"))));
        }
        Self(lines)
    }

    /// Returns the lines up to the next one that contains `text`, including that one.
    #[track_caller]
    pub fn up_to(&mut self, text: &str) -> String {
        self.read_until(text, |lines| lines.contains(text))
    }

    /// Reads lines until `is_enough` accepts the text read so far, and returns that text. `what` describes the expected
    /// output, for the panic message.
    #[track_caller]
    pub fn read_until(&mut self, what: &str, is_enough: impl Fn(&str) -> bool) -> String {
        let (deadline, mut lines) = (Instant::now() + PATIENCE, String::new());
        while !is_enough(&lines) {
            match self.0.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) => lines.extend([&line, "\n"]),
                Err(error) => panic!("expected {what:?} ({error}) in:\n{lines}"),
            }
        }
        lines
    }

    /// Returns all remaining lines, once the program has ended.
    pub fn rest(&mut self) -> String {
        self.map(|line| line + "\n").collect()
    }
}

impl Iterator for Lines {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let line = self.0.recv_timeout(PATIENCE);
        assert_ne!(line, Err(RecvTimeoutError::Timeout), "the program neither prints nor ends");
        line.ok()
    }
}
