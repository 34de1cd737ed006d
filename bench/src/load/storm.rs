//! Many clients that connect, upgrade and join a channel, as after the restart of a server. A fixed number of them does
//! so at the same time.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};

use super::frame::server_frame_len;
use super::phoenix::{Answer, join_frame, own_topic};
use super::report::{Meter, Report, histogram};
use super::target::{Target, check_response};

/// The longest time without any progress.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A measurement of joins.
#[derive(Clone, Debug)]
pub struct StormLoad {
    /// The path of the socket.
    pub path: String,
    /// The number of connections. Each joins its own topic.
    pub connections: usize,
    /// The number of connections that join at the same time.
    pub in_flight: usize,
    /// Whether to check that the answer is an ok reply. Turn it off to measure an echo server as the lower bound.
    pub is_checked: bool,
}

/// A connection that is joining.
struct JoiningClient {
    stream: TcpStream,
    since: Instant,
    is_upgraded: bool,
    received: Vec<u8>,
}

impl StormLoad {
    /// Runs until all clients have joined. The report counts joins; latency is measured from connect to reply.
    pub fn run(&self, target: &Target) -> io::Result<Report> {
        let mut run = StormRun {
            poll: Poll::new()?,
            clients: Vec::with_capacity(self.connections),
            request: target.request(&self.path),
            is_checked: self.is_checked,
            latency: histogram(),
        };
        let meter = Meter::start(target.pid, 0)?;
        let mut events = Events::with_capacity(1024);
        let mut joined = 0;
        while joined < self.connections {
            while run.clients.len() < self.connections && run.clients.len() - joined < self.in_flight {
                run.connect(target)?;
            }
            run.poll.poll(&mut events, Some(TIMEOUT))?;
            if events.is_empty() {
                return Err(Error::new(ErrorKind::TimedOut, format!("{joined} have joined, then nothing happened")));
            }
            for event in &events {
                joined += usize::from(event.is_readable() && run.advance(event.token().0)?);
            }
        }
        meter.stop(joined as u64, &run.latency)
    }
}

struct StormRun {
    poll: Poll,
    clients: Vec<JoiningClient>,
    request: String,
    is_checked: bool,
    latency: Histogram<u64>,
}

impl StormRun {
    fn connect(&mut self, target: &Target) -> io::Result<()> {
        let index = self.clients.len();
        let since = Instant::now();
        let stream = target.connect(index)?;
        stream.set_nonblocking(true)?;
        let mut stream = TcpStream::from_std(stream);
        stream.write_all(self.request.as_bytes())?;
        self.poll.registry().register(&mut stream, Token(index), Interest::READABLE)?;
        self.clients.push(JoiningClient { stream, since, is_upgraded: false, received: Vec::new() });
        Ok(())
    }

    /// Receives input. Returns true when the reply to the join has arrived.
    fn advance(&mut self, index: usize) -> io::Result<bool> {
        let client = &mut self.clients[index];
        let mut chunk = [0; 4096];
        match client.stream.read(&mut chunk) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(received) => client.received.extend_from_slice(&chunk[..received]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error),
        }
        let topic = own_topic(index);
        if !client.is_upgraded {
            if check_response(&client.received)? {
                client.is_upgraded = true;
                client.received.clear();
                client.stream.write_all(&join_frame(&topic))?;
            }
            return Ok(false);
        }
        let Some(len) = server_frame_len(&client.received).filter(|len| *len <= client.received.len()) else {
            return Ok(false);
        };
        let answer = Answer(client.received.drain(..len).collect());
        if self.is_checked {
            answer.check_reply(&topic, None)?;
        }
        self.latency.saturating_record(client.since.elapsed().as_nanos() as u64);
        Ok(true)
    }
}
