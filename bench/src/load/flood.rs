//! Floods: many tiny frames, and messages that become large when they are decompressed. A test checks the server's
//! memory with them. The server must be newly started, because the peak of its memory counts from its start.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use flate2::{Compress, Compression, FlushCompress};

use super::deflate::RSV1;
use super::flow::{RepeatedFrame, expect};
use super::frame::{Opcode, client_frame, server_frame};
use super::target::Target;
use super::windows::{self, Pace};
use crate::process::{peak_bytes, resident_bytes};

/// Fragments per message. This is below the server's default limit of 16,384.
const FRAGMENTS: usize = 1000;
/// The payload of frames that are not empty.
const SMALL_PAYLOAD: [u8; 5] = *b"hello";
/// Messages in flight on each connection.
const WINDOW: usize = 16;
/// Frames per write in [`Flood::UnreadPings`].
const UNREAD_BATCH: usize = 1000;
/// If the sockets accept no data for this time, the server has stopped reading.
const STUCK_AFTER: Duration = Duration::from_millis(200);
const FIN: u8 = 0x80;

/// A kind of flood.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flood {
    /// Pings with five bytes. The client reads the Pongs.
    Pings,
    /// Pings with five bytes. The client does not read the Pongs.
    UnreadPings,
    /// Empty messages, which the server echoes.
    EmptyMessages,
    /// Messages of 1,000 fragments with one byte each.
    TinyFragments,
    /// Messages of 1,000 fragments, of which only the last is not empty.
    EmptyFragments,
    /// Compressed messages that contain this many zero bytes. Each has its own connection, which the server must close
    /// with 1009.
    Bombs(usize),
}

/// A flood measurement.
#[derive(Clone, Debug)]
pub struct FloodLoad {
    /// The kind of flood.
    pub flood: Flood,
    /// A path that echoes. For bombs it must accept compression.
    pub path: String,
    /// The number of connections.
    pub connections: usize,
    /// The duration of the measurement, for floods without an end of their own.
    pub duration: Duration,
}

impl FloodLoad {
    /// Returns by how many bytes the server's memory has grown at its peak, since all connections were open. Each
    /// connection first compares one echo byte by byte.
    pub fn run(&self, target: &Target) -> io::Result<u64> {
        let pid = target.pid.ok_or_else(|| Error::other("memory needs the server's process id"))?;
        let mut streams = match self.flood {
            Flood::Bombs(_) => target.open_deflating(&self.path, self.connections)?,
            _ => target.open(&self.path, self.connections)?,
        };
        let (frame, answer) =
            (client_frame(Opcode::Binary, &SMALL_PAYLOAD), server_frame(Opcode::Binary, &SMALL_PAYLOAD));
        let mut received = Vec::new();
        for stream in &mut streams {
            stream.write_all(&frame)?;
            expect(stream, &answer, &mut received)?;
        }
        let before = resident_bytes(pid)?;
        match self.flood {
            Flood::Pings => {
                let ping = client_frame(Opcode::Ping, &SMALL_PAYLOAD);
                self.echoed(target, streams, &ping, &server_frame(Opcode::Pong, &SMALL_PAYLOAD))?;
            }
            Flood::EmptyMessages => {
                self.echoed(target, streams, &client_frame(Opcode::Binary, &[]), &server_frame(Opcode::Binary, &[]))?;
            }
            Flood::TinyFragments => self.fragments(target, streams, &[b'x'; FRAGMENTS], 1)?,
            Flood::EmptyFragments => self.fragments(target, streams, b"x", 0)?,
            Flood::UnreadPings => Self::unread(streams)?,
            Flood::Bombs(bytes) => bombs(streams, bytes)?,
        }
        Ok(peak_bytes(pid)?.saturating_sub(before))
    }

    /// Sends `payload` in [`FRAGMENTS`] fragments. All except the last have `bytes_each` bytes.
    fn fragments(&self, target: &Target, streams: Vec<TcpStream>, payload: &[u8], bytes_each: usize) -> io::Result<()> {
        let mut frames = Vec::new();
        for index in 0..FRAGMENTS {
            let is_last = index + 1 == FRAGMENTS;
            let begin = (index * bytes_each).min(payload.len());
            let end = if is_last { payload.len() } else { begin + bytes_each };
            let mut frame = client_frame(Opcode::Binary, &payload[begin..end]);
            frame[0] = if index == 0 { Opcode::Binary as u8 } else { 0 } | if is_last { FIN } else { 0 };
            frames.extend_from_slice(&frame);
        }
        let answer = server_frame(Opcode::Binary, payload);
        self.echoed(target, streams, &frames, &answer)
    }

    fn echoed(&self, target: &Target, mut streams: Vec<TcpStream>, message: &[u8], answer: &[u8]) -> io::Result<()> {
        super::echo::check(&mut streams, message, answer)?;
        let pace = Pace { window: WINDOW, duration: self.duration, rate: None };
        let rows = vec![RepeatedFrame::new(message, WINDOW)];
        let (_, mut streams) = windows::run(target, pace, streams, rows, answer.len())?;
        super::echo::check(&mut streams, message, answer)
    }

    /// Sends Pings on all connections and reads no Pongs, until the server stops reading.
    fn unread(mut streams: Vec<TcpStream>) -> io::Result<()> {
        let batch = client_frame(Opcode::Ping, &SMALL_PAYLOAD).repeat(UNREAD_BATCH);
        let frame_len = batch.len() / UNREAD_BATCH;
        for stream in &streams {
            stream.set_nonblocking(true)?;
        }
        let (mut sent, mut last) = (vec![0usize; streams.len()], Instant::now());
        while last.elapsed() < STUCK_AFTER {
            for (stream, sent) in streams.iter_mut().zip(&mut sent) {
                match stream.write(&batch[*sent % frame_len..]) {
                    Ok(count) => (*sent, last) = (*sent + count, Instant::now()),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }
}

/// Sends one bomb on each connection. The server must answer with Close 1009.
fn bombs(streams: Vec<TcpStream>, bytes: usize) -> io::Result<()> {
    let mut bomb = client_frame(Opcode::Binary, &deflated_zeros(bytes)?);
    bomb[0] |= RSV1;
    for mut stream in streams {
        stream.write_all(&bomb)?;
        let mut close = [0; 4];
        stream.read_exact(&mut close)?;
        if close[0] != FIN | 8 || close[2..] != 1009u16.to_be_bytes() {
            return Err(Error::new(ErrorKind::InvalidData, format!("a bomb is answered by {close:02x?}")));
        }
    }
    Ok(())
}

/// A compressed message of zeros, as permessage-deflate defines it: without the last four bytes of the flush (RFC 7692
/// §7.2.1).
fn deflated_zeros(bytes: usize) -> io::Result<Vec<u8>> {
    static CHUNK: [u8; 1 << 16] = [0; 1 << 16];
    let mut deflate = Compress::new(Compression::best(), false);
    let mut out = Vec::new();
    while (deflate.total_in() as usize) < bytes {
        out.reserve(CHUNK.len());
        let chunk = &CHUNK[..CHUNK.len().min(bytes - deflate.total_in() as usize)];
        deflate.compress_vec(chunk, &mut out, FlushCompress::None)?;
    }
    out.reserve(CHUNK.len());
    deflate.compress_vec(&[], &mut out, FlushCompress::Sync)?;
    out.truncate(out.len().saturating_sub(4));
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Decompress, FlushDecompress};

    #[test]
    fn a_bomb_grows_a_thousand_times() {
        let bytes = 4 << 20;
        let bomb = deflated_zeros(bytes).expect("it can be made");
        assert!(bytes / bomb.len() > 900, "{} bytes", bomb.len());
        let mut inflated = Vec::with_capacity(bytes + 1);
        let whole = [bomb, vec![0, 0, 0xff, 0xff]].concat();
        Decompress::new(false).decompress_vec(&whole, &mut inflated, FlushDecompress::Sync).expect("it is whole");
        assert!(inflated.len() == bytes && inflated.iter().all(|&byte| byte == 0));
    }
}
