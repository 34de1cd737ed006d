//! WebSockets over TLS for the generator. The client offers only TLS 1.3 with AES-128-GCM, X25519 and ECDSA or RSA,
//! and resumes no session, so all servers do the same work. It checks neither certificates nor signatures, so it is
//! only for measurements.

pub mod browser;
mod opening;
mod records;

use std::io;
use std::time::{Duration, Instant};

use super::report::{Meter, Report, histogram};
use super::target::Target;
use opening::Openings;
pub(super) use records::TlsLink;

const WARM_UP: Duration = Duration::from_millis(200);

/// Opens `count` WebSockets with `request`, while `already` connections are open. They block like those of
/// [`Target::open`].
pub(super) fn open(target: &Target, request: &str, already: usize, count: usize) -> io::Result<Vec<TlsLink>> {
    let mut openings = Openings::new(target, request)?;
    let mut links = Vec::with_capacity(count);
    for index in already..already + count {
        links.extend(openings.begin(index)?.map(|opened| opened.link));
    }
    while let Some(opened) = openings.finish()? {
        links.push(opened.link);
    }
    Ok(links)
}

/// Opens `count` WebSockets on `path`, whose handshakes all begin at the same time.
pub(super) fn open_at_once(target: &Target, path: &str, count: usize) -> io::Result<Vec<TlsLink>> {
    let mut openings = Openings::new(target, &target.request(path))?;
    openings.begin_at_once(count)?;
    std::iter::from_fn(|| openings.take_response().transpose()).map(|opened| Ok(opened?.link)).collect()
}

/// A measurement of new connections: each makes a full TLS handshake and the WebSocket handshake, and is then reset.
#[derive(Clone, Debug)]
pub struct HandshakeLoad {
    /// The path of the WebSocket.
    pub path: String,
    /// The duration of the measurement.
    pub duration: Duration,
}

impl HandshakeLoad {
    /// Runs the measurement. The report counts opened WebSockets; latency is measured from connect to the response.
    pub fn run(&self, target: &Target) -> io::Result<Report> {
        let mut openings = Openings::new(target, &target.request(&self.path))?;
        let warm = Instant::now() + WARM_UP;
        while Instant::now() < warm {
            openings.begin(0)?;
        }
        let (meter, mut latency) = (Meter::start(target.pid, 0)?, histogram());
        while meter.since().elapsed() < self.duration {
            if let Some(opened) = openings.begin(0)? {
                latency.saturating_record(opened.took.as_nanos() as u64);
            }
        }
        meter.stop(latency.len(), &latency)
    }
}
