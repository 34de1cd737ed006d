//! A crowd of clients of the reference app that never read, next to a few that do. Measures the peak of the server's
//! memory, and checks that the readers get every broadcast. The server must be newly started.

use std::io::{self, Error, ErrorKind, Write};
use std::net::TcpStream;
use std::thread;

use serde::Serialize;
use serde_json::json;

use super::channels::SOCKET_PATH;
use super::phoenix::{self, Answer, push_frame};
use super::target::Target;
use crate::process::{narrow_listeners, peak_bytes};

const TOPIC: &str = "room:crowd";
const READERS: usize = 10;
/// The kernel's buffers for each connection. With their default sizes, the crowd would use up the kernel's memory first.
const BUFFER_BYTES: usize = 16 << 10;
/// The payload size of a broadcast or a push, in bytes.
const PAYLOAD_BYTES: usize = 1000;
/// The number of broadcasts that the readers get in each round. Before them, the crowd sends its pushes of that round.
const BROADCASTS_PER_ROUND: usize = 500;
const ROUNDS: usize = 32;
/// How many pushes each client of the crowd tries to send in a round.
const PUSHES_PER_ROUND: usize = 32;

/// The activity of the clients that never read.
#[derive(Clone, Copy, Debug)]
pub enum Crowd {
    /// The clients join the same topic as the readers, so the server sends them every broadcast.
    Listens,
    /// Each client pushes this event to another topic, as fast as the server takes it.
    Pushes(&'static str),
}

/// The result of the measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct CrowdResult {
    /// The largest resident memory of the server.
    pub peak_bytes: u64,
    /// The broadcasts that each reader has got, all in order.
    pub broadcasts: usize,
}

impl Crowd {
    /// Runs the measurement with this many clients that never read. Fails if a reader misses a broadcast.
    pub fn run(self, target: &Target, clients: usize) -> io::Result<CrowdResult> {
        let pid = target.pid.ok_or_else(|| Error::other("memory needs the server's process: --pid"))?;
        narrow_listeners(pid, BUFFER_BYTES)?;
        let mut readers = target.open(SOCKET_PATH, READERS + 1)?;
        phoenix::join(&mut readers, |_| TOPIC.into())?;
        let mut publisher = readers.remove(0);
        let mut crowd = target.open_narrow(SOCKET_PATH, clients, BUFFER_BYTES)?;
        let topic = if let Self::Listens = self { TOPIC } else { "room:own" };
        phoenix::join(&mut crowd, |_| topic.into())?;
        let pushes = match self {
            Self::Listens => Vec::new(),
            Self::Pushes(event) => push_frame(topic, event, &phoenix::payload(PAYLOAD_BYTES)).repeat(PUSHES_PER_ROUND),
        };
        let mut offsets = vec![0; clients];
        for stream in &crowd {
            stream.set_nonblocking(true)?;
            socket2::SockRef::from(stream).set_send_buffer_size(BUFFER_BYTES)?;
        }
        for round in 0..ROUNDS {
            for (stream, offset) in crowd.iter_mut().zip(&mut offsets).filter(|_| !pushes.is_empty()) {
                // The write fails if the server does not read, or has dropped the client.
                *offset = (*offset + stream.write(&pushes[*offset..]).unwrap_or(0)) % pushes.len();
            }
            broadcast(&mut publisher, &mut readers, round * BROADCASTS_PER_ROUND)?;
        }
        Ok(CrowdResult { peak_bytes: peak_bytes(pid)?, broadcasts: ROUNDS * BROADCASTS_PER_ROUND })
    }
}

/// Sends the broadcasts of one round, with the numbers from `first` on, and receives them on each of `readers`.
fn broadcast(publisher: &mut TcpStream, readers: &mut [TcpStream], first: usize) -> io::Result<()> {
    let numbers = first..first + BROADCASTS_PER_ROUND;
    let payload = |number| json!({ "n": number, "m": "x".repeat(PAYLOAD_BYTES) });
    let receive = |reader: &mut TcpStream| {
        numbers.clone().try_for_each(|number| Answer::receive(reader)?.check_broadcast(TOPIC, "from", &payload(number)))
    };
    thread::scope(|scope| {
        let receiving: Vec<_> = readers.iter_mut().map(|reader| scope.spawn(|| receive(reader))).collect();
        numbers.clone().try_for_each(|number| publisher.write_all(&push_frame(TOPIC, "from", &payload(number))))?;
        receiving.into_iter().try_for_each(|reader| reader.join().unwrap_or_else(|_| Err(ErrorKind::Other.into())))
    })
}
