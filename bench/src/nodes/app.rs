//! A node of the reference app with one worker, whose CPU time is measured.

use std::io::{self, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use wingbeat_engine::testing::Server;

use super::child::Process;
use super::{BrokerKind, ROUTINGS};
use crate::load::channels::SOCKET_PATH;
use crate::load::phoenix::{Answer, join_frame};
use crate::load::target::Target;
use crate::process::{Usage, raise_open_files, resident_bytes};

/// A running node. It is killed when this value is dropped.
pub(super) struct App {
    process: Process,
    target: Target,
}

impl App {
    /// Starts a node with this routing, which is also the name of its cluster.
    pub(super) fn start(app: &Path, broker: BrokerKind, server: &Server, routing: &str) -> io::Result<Self> {
        let url = server.url();
        let mut options = vec![broker.option(), &url, "--cluster", routing];
        // The default routing is not passed as an option, because the app of an earlier version has no `--routing`.
        if routing != ROUTINGS[0].1 {
            options.extend(["--routing", routing]);
        }
        Self::with_options(app, &options)
    }

    pub(super) fn with_options(app: &Path, options: &[&str]) -> io::Result<Self> {
        raise_open_files()?;
        let (process, address) =
            Process::start_app(app, Ipv4Addr::LOCALHOST, &[options, &["--threads", "1"]].concat())?;
        let pid = Some(process.id());
        Ok(Self { process, target: Target { address: address.parse().map_err(io::Error::other)?, pid } })
    }

    pub(super) fn target(&self) -> Target {
        self.target
    }

    pub(super) fn connect(&self) -> io::Result<TcpStream> {
        Ok(self.target.open(SOCKET_PATH, 1)?.remove(0))
    }

    pub(super) fn resident_bytes(&self) -> io::Result<u64> {
        resident_bytes(self.process.id())
    }

    /// Connects a client that joins `topic`.
    pub(super) fn join(&self, topic: &str) -> io::Result<TcpStream> {
        let mut client = self.connect()?;
        client.write_all(&join_frame(topic))?;
        Answer::receive(&mut client)?.check_reply(topic, None)?;
        Ok(client)
    }

    /// The CPU time that the node has used.
    pub(super) fn cpu(&self) -> io::Result<Duration> {
        Ok(Usage::of(self.process.id())?.ran)
    }
}
