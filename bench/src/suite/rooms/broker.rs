//! A broker that reports how many requests it has received.

use std::io::{self, Error, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::Value;
use wingbeat_engine::hooks::HeldPort;
use wingbeat_engine::testing::Server;

use crate::nodes::BrokerKind;

/// A running broker. Dropping it ends the process.
pub(super) struct Broker {
    server: Server,
    /// The port at which NATS serves its statistics.
    monitor: Option<HeldPort>,
}

impl Broker {
    pub(super) fn start(kind: BrokerKind) -> io::Result<Self> {
        let (server, monitor) = match kind {
            BrokerKind::Redis => (Server::redis("appendfsync everysec"), None),
            BrokerKind::Nats => {
                let monitor = HeldPort::take();
                (Server::nats(&format!("http: \"{}\"", monitor.address())), Some(monitor))
            }
        };
        Ok(Self { server: server.ok_or_else(|| Error::other(format!("{kind:?} is not installed")))?, monitor })
    }

    pub(super) fn url(&self) -> String {
        self.server.url()
    }

    /// The commands that Redis has run, or the messages that NATS has received.
    pub(super) fn requests(&self) -> io::Result<u64> {
        let count = if let Some(monitor) = &self.monitor {
            let response = ask(&monitor.address().to_string(), "GET /varz HTTP/1.0\r\n\r\n")?;
            let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body);
            serde_json::from_str::<Value>(body)?["in_msgs"].as_u64()
        } else {
            let response = ask(&self.server.address(), "INFO stats\r\nQUIT\r\n")?;
            response.lines().find_map(|line| line.strip_prefix("total_commands_processed:")?.parse().ok())
        };
        count.ok_or_else(|| Error::other("the statistics of the broker have no count of requests"))
    }
}

fn ask(address: &str, request: &str) -> io::Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut response)?;
    Ok(response)
}
