//! Users who connect with a JWT, and a backend that notifies each of them through the HTTP API. No two notifications
//! are equal, and each one is checked where it arrives.

pub(crate) mod backend;
mod handshakes;
mod protocol;
pub(crate) mod pusher;

use std::io;
use std::iter::repeat_n;
use std::net::TcpStream;
use std::ops::Range;
use std::time::{Duration, Instant};

pub use backend::Calls;
pub use handshakes::TlsUsers;
pub use protocol::Protocol;

use super::idle::{MemorySlope, slope};
use super::phoenix::Answer;
use super::target::Target;
use backend::{Caller, Notification};

/// The secret with which the server must verify tokens.
pub const JWT_SECRET: &str = "the-secret-of-the-benchmark-of-notifications";
/// The key that the server's HTTP API must accept.
pub const API_KEY: &str = "the-key-of-the-benchmark-of-notifications";

/// The number of users who connect at the same time.
const CONNECTING: usize = 100;

/// Connected users, each in their own topic.
#[derive(Debug)]
pub struct Users {
    target: Target,
    protocol: Protocol,
    connections_each: usize,
    topics_each: usize,
    /// The users who are connected. Those before them have disconnected.
    connected: Range<usize>,
    /// The connections, in the order of their users.
    streams: Vec<TcpStream>,
    /// The number of notifications so far.
    sent: usize,
}

impl Users {
    /// Creates the load without users. `connect` adds them.
    pub fn new(target: Target, protocol: Protocol) -> Self {
        Self { target, protocol, connections_each: 1, topics_each: 1, connected: 0..0, streams: Vec::new(), sent: 0 }
    }

    /// Gives each user `count` connections, so that a notification is a broadcast. Call it before `connect`.
    pub fn with_connections_each(self, count: usize) -> Self {
        Self { connections_each: count, ..self }
    }

    /// Lets each user of Wingbeat join `count` topics of their own: the inbox, and others that match `inbox:{sub}:*`.
    /// Call it before `connect`.
    pub fn with_topics_each(self, count: usize) -> Self {
        Self { topics_each: count, ..self }
    }

    /// Connects `count` users whom the server has not seen before.
    ///
    /// # Errors
    /// The server refuses a user.
    pub fn connect(&mut self, count: usize) -> io::Result<()> {
        let new = self.connected.end..self.connected.end + count;
        for users in Vec::from_iter(new.flat_map(|user| repeat_n(user, self.connections_each))).chunks(CONNECTING) {
            let mut streams = self.protocol.connect(&self.target, users)?;
            for number in 1..self.topics_each {
                protocol::join_further_topic(&mut streams, users, number)?;
            }
            self.streams.extend(streams);
        }
        self.connected.end += count;
        Ok(())
    }

    /// Drops all connections.
    pub fn disconnect(&mut self) {
        self.streams.clear();
        self.connected.start = self.connected.end;
    }

    /// Connects `count` users. Returns the memory for all but the first fifth, who warm the server up.
    ///
    /// # Errors
    /// The server refuses a user, or its process is not known.
    pub fn memory(mut self, count: usize) -> io::Result<MemorySlope> {
        let target = self.target;
        slope(&target, count / 5, count, |_, count| self.connect(count).map(|()| Vec::<()>::new()))
    }

    /// Notifies one user after the other, until `count` notifications have arrived or the time `within` is over.
    /// Returns the number of deliveries.
    ///
    /// # Errors
    /// There are fewer users than notifications in flight, a request fails, or a user does not get exactly the next
    /// notification.
    pub fn notify(&mut self, calls: Calls, count: usize, within: Duration) -> io::Result<usize> {
        let at_once = calls.connections() * calls.messages();
        if self.connected.len() < at_once {
            return Err(io::Error::other(format!("expected at least {at_once} users, got {}", self.connected.len())));
        }
        let mut callers =
            Vec::from_iter((0..calls.connections()).map(|_| Caller::new(self.target, self.protocol, calls)));
        let begun = Instant::now();
        let first = self.sent;
        while self.sent - first < count && begun.elapsed() < within {
            let notification = |serial| Notification::new(serial, self.connected.start + serial % self.connected.len());
            let in_flight = Vec::from_iter((self.sent..self.sent + at_once).map(notification));
            for (caller, notifications) in callers.iter_mut().zip(in_flight.chunks(calls.messages())) {
                caller.send(notifications)?;
            }
            callers.iter_mut().try_for_each(Caller::check_response)?;
            // Waits for the newest notification first. The generator then sleeps only once, and the server's writes do
            // not each have to wake it, which would add to the server's CPU time.
            in_flight.iter().rev().try_for_each(|notification| self.receive(notification))?;
            self.sent += at_once;
        }
        Ok((self.sent - first) * self.connections_each)
    }

    fn receive(&mut self, notification: &Notification) -> io::Result<()> {
        let first = (notification.user - self.connected.start) * self.connections_each;
        for stream in self.streams[first..][..self.connections_each].iter_mut().rev() {
            self.protocol.check_delivery(&Answer::receive(stream)?, notification)?;
        }
        Ok(())
    }
}
