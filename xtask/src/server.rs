//! Starts a server for tests on a free port, and stops it when its handle is dropped.

#[allow(unreachable_pub, reason = "the kit exports it")]
#[path = "../../testkit/src/process.rs"]
mod process;

use std::path::Path;
use std::process::{Command, Stdio};
use std::{io, thread};

use self::process::Process;
use crate::workspace::Failure;

/// A running server. Dropping it ends the process.
pub(crate) struct Server {
    _process: Process,
    /// The address on which it listens: `127.0.0.1:PORT`.
    pub(crate) address: String,
}

impl Server {
    /// Starts the binary and waits until it prints `listening on ADDRESS`. Its error output is shown only if
    /// `is_verbose` is true: test suites provoke many errors.
    pub(crate) fn start(binary: &Path, is_verbose: bool) -> Result<Self, Failure> {
        Self::start_with(binary, &[], is_verbose)
    }

    /// The same as [`start`](Self::start), with more arguments.
    pub(crate) fn start_with(binary: &Path, arguments: &[&str], is_verbose: bool) -> Result<Self, Failure> {
        let mut command = Command::new(binary);
        command
            .args(["--listen", "127.0.0.1:0"])
            .args(arguments)
            .env("RUST_BACKTRACE", "0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        if !is_verbose {
            command.stderr(Stdio::null());
        }
        let mut process = Process::start(&mut command)?;
        let address = process.read_place().map_err(|error| Failure(format!("{}: {error}", binary.display())))?;
        // The output must be read, or the server would block when the pipe is full.
        let mut stdout = process.stdout.take().expect("standard output is piped");
        thread::spawn(move || io::copy(&mut stdout, &mut io::sink()));
        Ok(Self { _process: process, address })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_ends_without_listening_is_told() {
        for (program, error) in [("true", "ended before it listened"), ("echo", "expected the line `listening on")] {
            let failure = Server::start(Path::new(program), true).err().map(|failure| failure.to_string());
            assert!(failure.is_some_and(|text| text.contains(error)), "{program}");
        }
        assert!(Server::start(Path::new("no-such-program"), true).is_err());
    }
}
