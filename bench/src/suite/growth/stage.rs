//! Starts the nodes of a load, and measures one of them.

use std::io::{self, Error};
use std::net::SocketAddr;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::load::growth::{Bystander, Crowd, Login, call};
use crate::load::notifications::backend::{TOKEN_SECONDS, unix_seconds};
use crate::load::notifications::{API_KEY, JWT_SECRET};
use crate::process::{CpuMeter, peak_bytes};
use crate::suite::programs::Program;
use crate::suite::server::{Placement, Server};

const SETTINGS: [(&str, &str); 5] = [
    ("WINGBEAT_JWT_SECRET", JWT_SECRET),
    ("WINGBEAT_API_KEY", API_KEY),
    ("RUST_LOG", "error"),
    // The loads exceed the default rates. The server still checks these.
    ("WINGBEAT_API_RATE", "1000000/s"),
    ("WINGBEAT_JOIN_RATE", "1000000/s"),
];

/// How often and how long [`wait_until`] asks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

/// The server's program, the cores and the clients with which a load runs.
pub(super) struct Stage {
    pub(super) program: Program,
    pub(super) placement: Placement,
    pub(super) crowd: Crowd,
}

/// The result of a load at one size.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    /// The CPU time of one unit.
    pub(super) cpu_us: f64,
    pub(super) peak_mib: f64,
    /// The longest wait of the bystander.
    pub(super) wait_ms: f64,
}

impl Stage {
    /// Starts the standalone server with these options, and waits until it is ready.
    pub(super) fn node(&self, options: &str, redis: Option<SocketAddr>) -> io::Result<Server> {
        let mut command = Command::new(&self.program.path);
        command.envs(SETTINGS).arg("serve").args(options.split_whitespace());
        command.args(redis.map(|address| format!("--redis=redis://{address}")));
        let node = Server::start_as(&mut command, &self.program, self.placement)?;
        wait_until("a ready node", || Ok(call(node.target(), "GET /ready", "").is_ok()))?;
        Ok(node)
    }
}

/// A login that outlasts the load.
pub(super) fn login(node: &Server) -> Login {
    Login { target: node.target(), expires_at: unix_seconds() + TOKEN_SECONDS }
}

/// Measures `load` until the node is idle again. `load` returns its number of units, and the clients that must stay
/// connected until then.
pub(super) fn measure<C>(node: &Server, load: impl FnOnce() -> io::Result<(usize, C)>) -> io::Result<Sample> {
    let bystander = node.measure(|_| Bystander::start(login(node)))?;
    let meter = CpuMeter::start(node.pid())?;
    let (units, _clients) = node.measure(|_| load())?;
    Ok(Sample {
        cpu_us: meter.stop()?.as_secs_f64() * 1e6 / units as f64,
        wait_ms: bystander.stop()?.as_secs_f64() * 1e3,
        peak_mib: peak_bytes(node.pid())? as f64 / f64::from(1 << 20),
    })
}

/// Waits for a state that no event announces.
pub(super) fn wait_until(state: &str, holds: impl Fn() -> io::Result<bool>) -> io::Result<()> {
    let begun = Instant::now();
    while !holds()? {
        if begun.elapsed() > POLL_TIMEOUT {
            return Err(Error::other(format!("expected {state} within {POLL_TIMEOUT:?}")));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}
