//! Loads for channels: echo, fan-out and idle memory, with messages of Phoenix's V2 serializer for the reference app.

use std::io::{self, Write};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::bursts::{Bursts, RunLength};
use super::flow::RepeatedFrame;
use super::frame::{Opcode, server_frame};
use super::idle::{MemorySlope, slope};
use super::paced::PacedBroadcasts;
use super::phoenix::{Answer, ask, broadcast, join, own_topic, payload, push_frame};
use super::report::Report;
use super::target::Target;
use super::windows::{self, Pace};

/// The topic that all members join.
pub const SHARED_TOPIC: &str = "room:shared";
/// The reference app answers this event with its payload.
pub(super) const ECHO: &str = "echo";
/// The reference app broadcasts this event.
pub(super) const SHOUT: &str = "shout";

/// The payload size, in bytes, of the one message that a connection pushes before it becomes idle.
const PUSHED_BYTES: usize = 64;

/// The path of the reference app's socket.
pub const SOCKET_PATH: &str = "/socket/websocket?vsn=2.0.0";

/// Pushes with replies. Each connection has its own topic.
#[derive(Clone, Debug)]
pub struct ChannelEchoLoad {
    /// The path of the socket.
    pub path: String,
    /// The size of the JSON payload in bytes.
    pub size: usize,
    /// The number of connections, each with one joined channel.
    pub connections: usize,
    /// Messages in flight, duration and rate.
    pub pace: Pace,
}

impl ChannelEchoLoad {
    /// Runs the measurement. Each connection first joins and receives one reply, which is checked; some connections
    /// check another one afterwards.
    pub fn run(&self, target: &Target) -> io::Result<Report> {
        let payload = payload(self.size);
        let mut streams = target.open(&self.path, self.connections)?;
        join(&mut streams, own_topic)?;
        let answer_len = check_echo(&mut streams, &payload)?;
        let row = |index| RepeatedFrame::new(&push_frame(&own_topic(index), ECHO, &payload), self.pace.window);
        let rows = (0..self.connections).map(row).collect();
        let (report, mut streams) = windows::run(target, self.pace, streams, rows, answer_len)?;
        check_echo(&mut streams, &payload)?;
        Ok(report)
    }
}

/// Sends one push on each connection and checks the reply. Returns the length of the replies, which must be equal.
fn check_echo(streams: &mut [TcpStream], payload: &Value) -> io::Result<usize> {
    let mut reply_len = 0;
    let frame = |index| push_frame(&own_topic(index), ECHO, payload);
    ask(streams, frame, |index, answer| {
        answer.check_reply(&own_topic(index), Some(payload))?;
        same_len(&mut reply_len, &answer)
    })?;
    Ok(reply_len)
}

pub(super) fn same_len(len: &mut usize, answer: &Answer) -> io::Result<()> {
    if *len != 0 && *len != answer.0.len() {
        return Err(io::Error::other("answers are of different lengths, so they cannot be counted by bytes"));
    }
    *len = answer.0.len();
    Ok(())
}

/// Broadcasts to the members of one topic.
#[derive(Clone, Debug)]
pub struct ChannelFanoutLoad {
    /// The path of the socket.
    pub path: String,
    /// The topic that all connections join.
    pub topic: &'static str,
    /// The size of the JSON payload in bytes.
    pub size: usize,
    /// Connections that join the topic. The sender is one of them, and receives its own broadcasts.
    pub members: usize,
    /// Messages per burst. The next burst begins when all members have received this one.
    pub window: usize,
    /// The duration of the measurement.
    pub duration: Duration,
}

impl ChannelFanoutLoad {
    /// The length of the text that each member receives. The floor must send messages of the same length.
    pub fn delivery_bytes(&self) -> usize {
        broadcast(self.topic, SHOUT, &payload(self.size)).len()
    }

    /// Runs the measurement. One broadcast before and one after it are checked. The report counts deliveries; its
    /// latency is the time from the start of a burst to its last receipt.
    pub fn run(&self, target: &Target) -> io::Result<Report> {
        self.run_checked(target, |streams, frame, delivery_len| {
            let (receivers, window) = (self.members, self.window);
            let bursts = Bursts { streams, receivers, sender: 0, frame, window, delivery_len };
            bursts.run(target, RunLength::Time(self.duration))
        })
    }

    /// Like [`run`](Self::run), but sends single broadcasts at fixed times, and ignores `window`. The latency counts
    /// from the time at which a broadcast was due.
    pub fn run_at(&self, per_second: u32, target: &Target) -> io::Result<Report> {
        self.run_checked(target, |streams, frame, delivery_len| {
            PacedBroadcasts { frame, delivery_len, per_second, duration: self.duration }.run(target, streams)
        })
    }

    /// Joins the members, and checks one broadcast before and one after `measure`. That function gets the connections,
    /// the frame to send, and the length of a delivery.
    fn run_checked(
        &self,
        target: &Target,
        measure: impl FnOnce(Vec<TcpStream>, Vec<u8>, usize) -> io::Result<(Report, Vec<TcpStream>)>,
    ) -> io::Result<Report> {
        let payload = payload(self.size);
        let mut streams = target.open(&self.path, self.members)?;
        join(&mut streams, |_| self.topic.to_owned())?;
        let frame = push_frame(self.topic, SHOUT, &payload);
        let delivery_len = self.check(&mut streams, &frame, &payload)?;
        if delivery_len != server_frame(Opcode::Text, &vec![0; self.delivery_bytes()]).len() {
            return Err(io::Error::other(format!("a delivery of {delivery_len} bytes is not as long as the floor's")));
        }
        let (report, mut streams) = measure(streams, frame.clone(), delivery_len)?;
        self.check(&mut streams, &frame, &payload)?;
        Ok(report)
    }

    /// Sends one broadcast from the first connection and checks it on all. Returns the length of the received frame.
    fn check(&self, streams: &mut [TcpStream], frame: &[u8], payload: &Value) -> io::Result<usize> {
        let mut delivery_len = 0;
        if let Some(sender) = streams.first_mut() {
            sender.write_all(frame)?;
        }
        for stream in streams {
            let answer = Answer::receive(stream)?;
            answer.check_broadcast(self.topic, SHOUT, payload)?;
            same_len(&mut delivery_len, &answer)?;
        }
        Ok(delivery_len)
    }
}

/// Idle connections with one joined channel each.
#[derive(Clone, Debug)]
pub struct ChannelIdleLoad {
    /// The path of the socket.
    pub path: String,
    /// Connections at the first measurement.
    pub from: usize,
    /// Connections at the second measurement.
    pub to: usize,
    /// Whether all connections join the same topic. Otherwise each has its own.
    pub is_shared: bool,
    /// Whether each connection first pushes one message.
    pub is_pushed: bool,
    /// The time without messages before each measurement, for servers that free the memory of idle connections.
    pub rest: Duration,
}

impl ChannelIdleLoad {
    /// Opens the connections, joins, and measures the server's memory at both counts. Fails if the server closes the
    /// oldest connection meanwhile, because closed connections take no memory.
    pub fn run(&self, target: &Target) -> io::Result<MemorySlope> {
        let mut oldest = None;
        let slope = slope(target, self.from, self.to, |already, count| {
            let mut streams = target.open_from(&self.path, already, count)?;
            let topic = |index| match self.is_shared {
                true => SHARED_TOPIC.to_owned(),
                false => own_topic(already + index),
            };
            join(&mut streams, topic)?;
            if self.is_pushed {
                let payload = payload(PUSHED_BYTES);
                let frame = |index| push_frame(&topic(index), ECHO, &payload);
                ask(&mut streams, frame, |index, answer| answer.check_reply(&topic(index), Some(&payload)))?;
            }
            if oldest.is_none() {
                oldest = streams.first().map(TcpStream::try_clone).transpose()?;
            }
            sleep(self.rest);
            Ok(streams)
        })?;
        oldest.as_ref().map_or(Ok(()), check_idle)?;
        Ok(slope)
    }
}

/// Checks that the connection is open, and that nothing has arrived on it.
fn check_idle(stream: &TcpStream) -> io::Result<()> {
    stream.set_nonblocking(true)?;
    match stream.peek(&mut [0]) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
        _ => Err(io::Error::other("expected an idle connection, but the server has closed it or sent a message")),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_closed_connection_is_not_idle() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, _) = listener.accept().unwrap();
        assert!(check_idle(&client).is_ok());
        drop(server);
        client.set_nonblocking(false).unwrap();
        assert_eq!(client.peek(&mut [0]).unwrap(), 0);
        assert!(check_idle(&client).is_err());
    }
}
