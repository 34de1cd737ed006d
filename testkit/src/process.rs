//! A child process that ends with its owner.
//!
//! `xtask` includes this file with `#[path]`, so that it builds without the dependencies of the kit. Use only `std` here.

use std::io::{self, BufRead as _, BufReader};
use std::ops::{Deref, DerefMut};
use std::process::{Child, Command};

/// A running process. Dropping it kills the process.
///
/// Unlike a `Program`, it returns errors instead of panicking, and starts no thread that could disturb a benchmark.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Starts a process.
    ///
    /// # Errors
    /// If the program cannot be started. The error names the program.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        match command.spawn() {
            Ok(child) => Ok(Self(child)),
            Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", command.get_program().display()))),
        }
    }

    /// Waits for the first line of a server, and returns the `PLACE` in `listening on PLACE`. The standard output must
    /// be piped. It stays open, because a write to a closed pipe would end the server.
    ///
    /// # Errors
    /// If the server prints something else, or ends.
    pub fn read_place(&mut self) -> io::Result<String> {
        let stdout = self.0.stdout.as_mut().ok_or_else(|| io::Error::other("its standard output is not piped"))?;
        let mut line = String::new();
        // A larger buffer would swallow the lines that follow.
        if BufReader::with_capacity(1, stdout).read_line(&mut line)? == 0 {
            return Err(io::Error::other(format!("it ended before it listened: {}", self.0.wait()?)));
        }
        place_in(&line)
    }
}

/// The `PLACE` in the line `listening on PLACE`.
pub(crate) fn place_in(line: &str) -> io::Result<String> {
    match line.trim_end().strip_prefix("listening on ") {
        Some(place) => Ok(place.to_owned()),
        None => Err(io::Error::other(format!("expected the line `listening on ADDRESS`, found {line:?}"))),
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
