//! Clients that together ask a server for ten times its memory, and bystanders that use it normally meanwhile. The
//! server is the program `overloaded`.

mod bystanders;
mod polling;

use std::io::{self, Error, ErrorKind, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use flate2::{Compress, Compression, FlushCompress};
use serde::Serialize;
use serde_json::{Value, json};
use socket2::SockRef;

use super::frame::{Opcode, client_frame, read_server_frame, server_header_len};
use super::phoenix::{join_frame, own_topic, push_frame};
use super::target::Target;
use super::tls;
use crate::process::peak_bytes;

/// The memory limit with which the server is configured.
pub const MEMORY_BYTES: usize = 512 << 20;
/// The size of a large message. It fits into the body of a long-poll request.
pub const LARGE_BYTES: usize = 7_900_000;

/// The number of clients. With one large message each, they need ten times the server's memory.
const CLIENTS: usize = (10 * MEMORY_BYTES).div_ceil(LARGE_BYTES);
const HANDSHAKES: usize = 5000;
const PATH: &str = "/socket/websocket?vsn=2.0.0";
/// The size of a write, and of a push to a stuck channel.
const PIECE_BYTES: usize = 100_000;
/// The kernel's send buffer for each client. Real clients have these buffers on other machines. On one machine, buffers
/// of the default size would exceed `net.ipv4.tcp_mem`, which limits the TCP sockets of the bystanders, too.
const SEND_BUFFER_BYTES: usize = 2 * PIECE_BYTES;
/// How long the clients stay connected after their last successful write.
const STAY: Duration = Duration::from_secs(3);
/// The bit of a compressed frame (RFC 7692 §6).
const RSV1: u8 = 0x40;

/// The behaviour of the clients. None of them reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overload {
    /// All clients send a large message at the same time, but hold back its last byte.
    Uploads,
    /// Each client pushes a large, compressed message to a callback that never ends.
    CompressedUploads,
    /// Each client sends the bytes of a large message as many small pushes, to a callback that never ends.
    StuckChannels,
    /// Each client asks for a large reply.
    SlowReaders,
    /// All clients send a large POST at the same time, but hold back its last byte.
    LongPollUploads,
    /// All clients poll for the same large broadcast.
    LongPollReaders,
    /// 5,000 clients begin their TLS handshakes at the same time.
    Handshakes,
}

/// The result of an [`Overload`].
#[derive(Clone, Copy, Debug, Serialize)]
pub struct OverloadResult {
    /// The largest resident memory of the server.
    pub peak_bytes: u64,
    /// The pushes of bystanders that got the right reply.
    pub replies: u64,
    /// The bystanders that missed a reply or lost their connection.
    pub failed_bystanders: usize,
    /// The 99th percentile of the time from when a bystander's push was due to its reply.
    pub p99_ms: f64,
}

impl Overload {
    /// Runs this overload against a newly started server. If its clients begin one after another, they do so within
    /// `spread`.
    pub fn run(self, target: &Target, spread: Duration) -> io::Result<OverloadResult> {
        let (mut streams, is_over) = (target.open(PATH, bystanders::COUNT)?, AtomicBool::new(false));
        join_all(&mut streams)?;
        let (loaded, seen) = std::thread::scope(|scope| {
            let bystanders = scope.spawn(|| bystanders::run(streams, &is_over));
            let loaded = self.load(target, spread);
            is_over.store(true, Ordering::Relaxed);
            (loaded, bystanders.join().expect("bystanders do not panic"))
        });
        loaded?;
        Ok(OverloadResult {
            peak_bytes: peak_bytes(target.pid.ok_or(ErrorKind::NotFound)?)?,
            replies: seen.latency.len(),
            failed_bystanders: seen.failed,
            p99_ms: seen.latency.value_at_quantile(0.99) as f64 / 1e6,
        })
    }

    fn load(self, target: &Target, spread: Duration) -> io::Result<()> {
        let push = |event, bytes| push_frame(&own_topic(0), event, &json!({ "data": "x".repeat(bytes) }));
        let joined = |mut streams: Vec<TcpStream>| join_all(&mut streams).map(|_| streams);
        let (streams, bytes, spread) = match self {
            Self::Uploads => {
                let mut upload = push("store", LARGE_BYTES);
                upload.pop();
                (target.open(PATH, CLIENTS)?, upload, Duration::ZERO)
            }
            Self::CompressedUploads => (joined(target.open_deflating(PATH, CLIENTS)?)?, compressed_upload()?, spread),
            Self::StuckChannels => {
                let pushes = push("hang", PIECE_BYTES).repeat(LARGE_BYTES / PIECE_BYTES);
                (joined(target.open(PATH, CLIENTS)?)?, pushes, Duration::ZERO)
            }
            Self::SlowReaders => (joined(target.open_narrow(PATH, CLIENTS, 4096)?)?, push("load", 0), spread),
            Self::LongPollUploads => (polling::begin_posts(target)?, vec![b' '; LARGE_BYTES - 1], Duration::ZERO),
            Self::LongPollReaders => return polling::broadcast_to_polls(target, spread),
            Self::Handshakes => {
                let joined = join_all(&mut target.open(PATH, 1)?)?;
                let address = serde_json::from_value(joined["tls"].clone())?;
                return tls::open_at_once(&Target { address, ..*target }, PATH, HANDSHAKES).map(drop);
            }
        };
        send_all(&streams, &bytes, spread)
    }
}

/// Lets all streams join the same topic. Returns the last response.
fn join_all(streams: &mut [TcpStream]) -> io::Result<Value> {
    streams.iter_mut().try_for_each(|stream| stream.write_all(&join_frame(&own_topic(0))))?;
    streams.iter_mut().try_fold(Value::Null, |_, stream| receive_ok(stream))
}

/// Receives a reply with the status `ok`, and returns its response.
fn receive_ok(stream: &mut TcpStream) -> io::Result<Value> {
    let frame = read_server_frame(stream)?;
    let mut reply: Value = serde_json::from_slice(&frame[server_header_len(frame[1])..])?;
    if reply[4]["status"] == "ok" { Ok(reply[4]["response"].take()) } else { Err(Error::other(reply.to_string())) }
}

/// Sends `bytes` on each stream, one piece per stream in turn, until the server accepts no more. The streams begin one
/// after another, within `spread`.
fn send_all(streams: &[TcpStream], bytes: &[u8], spread: Duration) -> io::Result<()> {
    for stream in streams {
        stream.set_nonblocking(true)?;
        SockRef::from(stream).set_send_buffer_size(SEND_BUFFER_BYTES)?;
    }
    let (mut rests, begun) = (vec![bytes; streams.len()], Instant::now());
    let mut sent_at = begun;
    while sent_at.elapsed() < STAY {
        let is_due = |index: &usize| begun.elapsed() >= spread.mul_f64(*index as f64 / streams.len() as f64);
        for index in (0..streams.len()).take_while(is_due) {
            let rest = &mut rests[index];
            match (!rest.is_empty()).then(|| (&streams[index]).write(&rest[..rest.len().min(PIECE_BYTES)])) {
                Some(Ok(count)) => (*rest, sent_at) = (&rest[count..], Instant::now()),
                // The server has closed the connection.
                Some(Err(error)) if error.kind() != ErrorKind::WouldBlock => *rest = &[],
                _ => {}
            }
        }
        sleep(Duration::from_millis(5));
    }
    Ok(())
}

/// A large push that compresses almost as well as the server allows, which is 100 to 1.
fn compressed_upload() -> io::Result<Vec<u8>> {
    let line = |n: u64| format!("{:016x}{}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15), "x".repeat(984));
    let data: String = (0..LARGE_BYTES as u64 / 1000).map(line).collect();
    let text = json!([null, null, own_topic(0), "hang", { "data": data }]).to_string();
    let mut deflated = Vec::with_capacity(text.len());
    Compress::new(Compression::default(), false).compress_vec(text.as_bytes(), &mut deflated, FlushCompress::Sync)?;
    if deflated.len() * 100 < text.len() {
        return Err(Error::other("the upload compresses so well that the server would refuse it"));
    }
    // The message lacks the last four bytes of the flush (RFC 7692 §7.2.1).
    let mut frame = client_frame(Opcode::Text, &deflated[..deflated.len() - 4]);
    frame[0] |= RSV1;
    Ok(frame)
}
