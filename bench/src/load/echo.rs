//! Echo: the server sends each message back. Echoes are compared byte by byte before and after the measurement, and
//! only counted during it.

use std::io;

use super::flow::{RepeatedFrame, expect};
use super::link::Link;
use super::payload::Payload;
use super::report::Report;
use super::target::Target;
use super::tls;
use super::windows::{self, Pace};

/// An echo measurement.
#[derive(Clone, Debug)]
pub struct EchoLoad {
    /// The path that echoes.
    pub path: String,
    /// The payload of a message in bytes.
    pub size: usize,
    /// The kind of payload.
    pub payload: Payload,
    /// The number of connections.
    pub connections: usize,
    /// Messages in flight, duration and rate.
    pub pace: Pace,
}

impl EchoLoad {
    /// Runs the measurement. Each connection first compares one echo byte by byte; some compare another one afterwards.
    pub fn run(&self, target: &Target) -> io::Result<Report> {
        self.run_on(target, target.open(&self.path, self.connections)?)
    }

    /// The same as [`run`](Self::run), over TLS.
    pub fn run_over_tls(&self, target: &Target) -> io::Result<Report> {
        self.run_on(target, tls::open(target, &target.request(&self.path), 0, self.connections)?)
    }

    fn run_on(&self, target: &Target, mut streams: Vec<impl Link>) -> io::Result<Report> {
        let frame = self.payload.client_frame(self.size);
        let answer = self.payload.server_frame(self.size);
        check(&mut streams, &frame, &answer)?;
        let frames = vec![RepeatedFrame::new(&frame, self.pace.window)];
        let (report, mut streams) = windows::run(target, self.pace, streams, frames, answer.len())?;
        check(&mut streams, &frame, &answer)?;
        Ok(report)
    }
}

/// Sends one message on each connection, and compares the echo byte by byte.
pub(super) fn check(streams: &mut [impl Link], frame: &[u8], answer: &[u8]) -> io::Result<()> {
    let mut received = Vec::new();
    for batch in streams.chunks_mut(16) {
        for stream in &mut *batch {
            stream.write_all(frame)?;
        }
        for stream in batch {
            expect(stream, answer, &mut received)?;
        }
    }
    Ok(())
}
