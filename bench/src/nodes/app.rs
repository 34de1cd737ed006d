//! A node of the reference app with one worker.

use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use wingbeat_testkit::{Process, ask, eventually};

use crate::load::channels::SOCKET_PATH;
use crate::load::phoenix::{Answer, join_frame};
use crate::load::target::Target;

/// A running node. It is killed when this value is dropped.
pub(super) struct App {
    _process: Process,
    address: SocketAddr,
}

impl App {
    pub(super) fn start(app: &Path, options: &[&str]) -> io::Result<Self> {
        let mut command = Command::new(app);
        command.args(["--listen", "127.0.0.1:0", "--threads", "1"]).args(options);
        let mut process = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let address = process.read_place()?.parse().map_err(io::Error::other)?;
        Ok(Self { _process: process, address })
    }

    /// Waits until the node is ready for clients.
    pub(super) fn wait_until_ready(&self) {
        let request = "GET /ready HTTP/1.1\r\nHost: node\r\n\r\n";
        eventually("the node is ready", || ask(self.address, request).starts_with("HTTP/1.1 200"));
    }

    /// Connects a client that joins `topic`.
    pub(super) fn join(&self, topic: &str) -> io::Result<TcpStream> {
        let mut client = Target { address: self.address, pid: None }.open(SOCKET_PATH, 1)?.remove(0);
        client.write_all(&join_frame(topic))?;
        Answer::receive(&mut client)?.check_reply(topic, None)?;
        Ok(client)
    }
}
