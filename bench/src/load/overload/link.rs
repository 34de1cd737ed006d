//! A TCP connection that behaves like a real link: it has a fixed rate in each direction, and the kernel buffers little.

use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{Instant, sleep_until};

use crate::load::target::Target;

/// The size of each kernel buffer, which Linux doubles. On loopback, the default buffers grow to megabytes. They would
/// hold whole messages in place of the server, and exceed `net.ipv4.tcp_mem`, which also limits the bystanders.
const BUFFER_BYTES: usize = 32 << 10;
/// With the 64 KiB segments of loopback, such small buffers would stall TCP.
const SEGMENT_BYTES: u32 = 1400;
/// A link makes up for a timer that is this late. It saves up nothing more during a pause.
const MAX_LATENESS: Duration = Duration::from_millis(20);

pub(super) struct Uplink {
    stream: OwnedWriteHalf,
    pace: Pace,
}

pub(super) struct Downlink {
    stream: OwnedReadHalf,
    pace: Pace,
    input: BytesMut,
}

#[derive(Clone, Copy)]
struct Pace {
    bytes_per_second: usize,
    free_at: Instant,
}

/// Gives the server small kernel buffers for the connections that it accepts from now on.
pub(super) fn narrow_server(pid: u32) -> io::Result<()> {
    crate::process::listeners(pid)?.iter().try_for_each(narrow)
}

pub(super) async fn connect(target: Target, bytes_per_second: usize) -> io::Result<(Uplink, Downlink)> {
    let socket = TcpSocket::new_v4()?;
    let options = SockRef::from(&socket);
    narrow(&options)?;
    options.set_tcp_mss(SEGMENT_BYTES)?;
    options.set_tcp_nodelay(true)?;
    options.set_linger(Some(Duration::ZERO))?;
    let (reading, writing) = socket.connect(target.address).await?.into_split();
    let pace = Pace { bytes_per_second, free_at: Instant::now() };
    Ok((Uplink { stream: writing, pace }, Downlink { stream: reading, pace, input: BytesMut::new() }))
}

fn narrow(socket: &socket2::Socket) -> io::Result<()> {
    socket.set_send_buffer_size(BUFFER_BYTES)?;
    socket.set_recv_buffer_size(BUFFER_BYTES)
}

impl Uplink {
    pub(super) async fn send(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let piece_bytes = self.pace.next_piece().await.min(bytes.len());
            let sent_bytes = self.stream.write(&bytes[..piece_bytes]).await?;
            self.pace.count(sent_bytes);
            bytes = &bytes[sent_bytes..];
        }
        Ok(())
    }
}

impl Downlink {
    /// Receives one frame, head or body. `len_of` returns its length as soon as the input shows it.
    pub(super) async fn receive(&mut self, len_of: impl Fn(&[u8]) -> Option<usize>) -> io::Result<BytesMut> {
        loop {
            if let Some(len) = len_of(&self.input).filter(|len| *len <= self.input.len()) {
                return Ok(self.input.split_to(len));
            }
            let piece_bytes = self.pace.next_piece().await;
            self.input.reserve(piece_bytes);
            match self.stream.read_buf(&mut (&mut self.input).limit(piece_bytes)).await? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                received_bytes => self.pace.count(received_bytes),
            }
        }
    }

    /// Receives the head of an HTTP response, which must have this status.
    pub(super) async fn receive_head(&mut self, status: u16) -> io::Result<String> {
        let head = self.receive(|input| Some(input.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4)).await?;
        let head = String::from_utf8_lossy(&head);
        if !head.starts_with(&format!("HTTP/1.1 {status}")) {
            return Err(io::Error::other(format!("expected the status {status}, found {head:.12}")));
        }
        Ok(head.into_owned())
    }
}

impl Pace {
    /// Waits until the link is free, and returns how many bytes the next read or write may have.
    async fn next_piece(&self) -> usize {
        if self.free_at > Instant::now() {
            sleep_until(self.free_at).await;
        }
        BUFFER_BYTES.min(self.bytes_per_second / 10)
    }

    fn count(&mut self, bytes: usize) {
        let begun_at = self.free_at.max(Instant::now() - MAX_LATENESS);
        self.free_at = begun_at + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_link_is_no_faster_after_a_pause() {
        let mut pace = Pace { bytes_per_second: 100_000, free_at: Instant::now() };
        tokio::time::advance(Duration::from_secs(10)).await;
        let resumed_at = Instant::now();
        for _ in 0..=10 {
            let bytes = pace.next_piece().await;
            pace.count(bytes);
        }
        assert!((970..=1000).contains(&resumed_at.elapsed().as_millis()), "{:?}", resumed_at.elapsed());
    }
}
