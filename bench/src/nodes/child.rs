//! Child processes that report their state in lines on standard output.

use std::io::{self, BufRead as _, BufReader};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// A child process. It is killed when this value is dropped.
pub(super) struct Process {
    child: Child,
    pub(super) input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Process {
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (Some(input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        Ok(Self { child, input, output: BufReader::new(output) })
    }

    /// Starts the reference app on a free port of `ip`. Returns the address that it listens on, too.
    pub(super) fn start_app(app: &Path, ip: Ipv4Addr, options: &[&str]) -> io::Result<(Self, String)> {
        let mut app = Self::start(Command::new(app).args(["--listen", &format!("{ip}:0")]).args(options))?;
        let address = app.expect("listening on ")?;
        Ok((app, address))
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Reads a line that begins with `start`, and returns the rest of it.
    pub(super) fn expect(&mut self, start: &str) -> io::Result<String> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        let rest = line.trim().strip_prefix(start).map(str::to_owned);
        rest.ok_or_else(|| io::Error::other(format!("expected a line with {start:?}, found {line:?}")))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls only fail if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
