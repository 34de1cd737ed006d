//! Users who connect with a JWT, and a backend that notifies each of them through the HTTP API. No two notifications
//! are equal, and each one is checked where it arrives.

pub(crate) mod backend;
mod protocol;

use std::io;
use std::net::TcpStream;
use std::time::Duration;

pub use protocol::Protocol;

use super::idle::{MemorySlope, slope};
use super::phoenix::Answer;
use super::report::{Meter, Report, histogram};
use super::target::Target;
use backend::{Caller, Notification};

/// The secret with which the server must verify tokens.
pub const JWT_SECRET: &str = "the-secret-of-the-benchmark-of-notifications";
/// The key that the server's HTTP API must accept.
pub const API_KEY: &str = "the-key-of-the-benchmark-of-notifications";

/// The number of users who connect at the same time.
const CONNECTING: usize = 100;

/// How the backend calls the API.
#[derive(Clone, Copy, Debug)]
pub struct Calls {
    /// The notifications in one request. More than one make a batch.
    pub messages: usize,
    /// The HTTP connections, each with one request in flight.
    pub connections: usize,
}

/// Connected users, each in their own topic.
#[derive(Debug)]
pub struct Users {
    target: Target,
    protocol: Protocol,
    streams: Vec<TcpStream>,
    /// The number of notifications so far.
    sent: usize,
}

impl Users {
    /// Creates the load without users. `connect` adds them.
    pub fn new(target: Target, protocol: Protocol) -> Self {
        Self { target, protocol, streams: Vec::new(), sent: 0 }
    }

    /// Connects `count` users. Returns the time and the memory for all but the first fifth, who warm the server up.
    ///
    /// # Errors
    /// The server refuses a user, or its process is not known.
    pub fn connect(&mut self, count: usize) -> io::Result<(Report, MemorySlope)> {
        let mut last = None;
        let memory = slope(&self.target, count / 5, count, |_, count| {
            let (meter, end) = (Meter::start(self.target.pid, 0)?, self.streams.len() + count);
            for first in (self.streams.len()..end).step_by(CONNECTING) {
                self.streams.extend(self.protocol.connect(&self.target, first..end.min(first + CONNECTING))?);
            }
            last = Some(meter.stop(count as u64, &histogram())?);
            Ok(Vec::<()>::new())
        })?;
        Ok((last.ok_or_else(|| io::Error::other("no user has connected"))?, memory))
    }

    /// Notifies one user after the other, until `count` notifications have arrived or the time `within` is over. There
    /// must be at least as many users as notifications in flight.
    ///
    /// # Errors
    /// A request fails, or a user does not get exactly the next notification.
    ///
    /// # Panics
    /// No user is connected.
    pub fn notify(&mut self, calls: Calls, count: usize, within: Duration) -> io::Result<Report> {
        let callers = (0..calls.connections).map(|_| Caller::connect(&self.target));
        let mut callers = callers.collect::<io::Result<Vec<_>>>()?;
        let (meter, end) = (Meter::start(self.target.pid, self.sent as u64)?, self.sent + count);
        while self.sent < end && meter.since().elapsed() < within {
            let serials = self.sent..self.sent + calls.connections * calls.messages;
            let in_flight =
                Vec::from_iter(serials.map(|serial| Notification::new(serial, serial % self.streams.len())));
            for (caller, notifications) in callers.iter_mut().zip(in_flight.chunks(calls.messages)) {
                caller.send(notifications)?;
            }
            callers.iter_mut().try_for_each(|caller| caller.check_response(calls.messages))?;
            // Waits for the newest notification first. The generator then sleeps only once, and the server's writes do
            // not each have to wake it, which would add to the server's CPU time.
            for notification in in_flight.iter().rev() {
                self.protocol.check_delivery(&Answer::receive(&mut self.streams[notification.user])?, notification)?;
            }
            self.sent += in_flight.len();
        }
        meter.stop(self.sent as u64, &histogram())
    }
}
