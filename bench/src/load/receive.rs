//! A server that sends one client as much as the TCP socket accepts, to measure how fast the client receives. The
//! messages are encoded in advance, so that the client is the bottleneck.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use serde::Serialize;
use wingbeat_websocket::{Connection, Limits, Role};

use crate::floor::upgrade;
use crate::process::Usage;

/// The warm-up before the measurement, in which buffers grow to their size.
const WARM_UP: Duration = Duration::from_millis(200);
/// The minimum size of a write.
const BATCH_BYTES: usize = 64 << 10;

/// The topic of the events.
pub const TOPIC: &str = "room:lobby";
/// The name of the events.
pub const EVENT: &str = "new_msg";

/// A measurement of a client that receives equal messages.
#[derive(Clone, Copy, Debug)]
pub struct ReceiveLoad {
    /// The size of a message in bytes.
    pub size: usize,
    /// Whether to send channel events with payloads of this size instead of plain messages.
    pub are_events: bool,
    /// The duration of the measurement.
    pub duration: Duration,
}

/// The result of the measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct ReceiveResult {
    /// Messages per second.
    pub rate: f64,
    /// CPU time of the client per message, in nanoseconds.
    pub cpu_ns: f64,
    /// All messages that were sent, including those outside the measurement.
    #[serde(skip)]
    pub sent: u64,
}

impl ReceiveLoad {
    /// Accepts the next connection, which process `pid` has opened. Opens its WebSocket, sends messages, and closes it.
    pub fn run(&self, listener: &TcpListener, pid: u32) -> io::Result<ReceiveResult> {
        let mut stream = listener.accept()?.0;
        accept_websocket(&mut stream)?;
        let (batch, messages) = self.batch();
        let mut sent = 0;
        let mut send_for = |duration: Duration| -> io::Result<(u64, Duration)> {
            let (begin, before) = (Instant::now(), sent);
            while begin.elapsed() < duration {
                stream.write_all(&batch)?;
                sent += messages;
            }
            Ok((sent - before, begin.elapsed()))
        };
        send_for(WARM_UP)?;
        let before = Usage::of(pid)?;
        let (count, took) = send_for(self.duration)?;
        let ran = Usage::of(pid)?.ran - before.ran;
        // Closing with unread input would send a reset, and the client would lose messages that it has not read yet.
        stream.shutdown(Shutdown::Write)?;
        io::copy(&mut stream, &mut io::sink())?;
        let rate = count as f64 / took.as_secs_f64();
        Ok(ReceiveResult { rate, cpu_ns: ran.as_nanos() as f64 / count as f64, sent })
    }

    /// Encoded frames, and their number.
    fn batch(&self) -> (Vec<u8>, u64) {
        let (payload, mut batch, mut messages) = (vec![7; self.size], Vec::new(), 0);
        let text = "x".repeat(self.size.saturating_sub(r#"{"text":""}"#.len()));
        let event = format!(r#"[null,null,"{TOPIC}","{EVENT}",{{"text":"{text}"}}]"#);
        let mut connection = Connection::new(Role::Server, Limits::DEFAULT);
        while batch.len() < BATCH_BYTES {
            let sent = match self.are_events {
                true => connection.send_text(&event, &mut batch),
                false => connection.send_binary(&payload, &mut batch),
            };
            sent.expect("nobody has said Close");
            messages += 1;
        }
        (batch, messages)
    }
}

fn accept_websocket(stream: &mut TcpStream) -> io::Result<()> {
    let mut head = Vec::new();
    let mut chunk = [0; 1024];
    loop {
        let count = stream.read(&mut chunk)?;
        if count == 0 || head.len() > upgrade::MAX_HEAD_BYTES {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        head.extend_from_slice(&chunk[..count]);
        if let Some(upgrade) = upgrade::read(&head) {
            return stream.write_all(upgrade.response.as_bytes());
        }
    }
}
