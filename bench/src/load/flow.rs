//! One connection under load: how many bytes it must still send, and how much of the current frame it has received.
//! Received bytes are never parsed. Their number is divided by the length of an answer, so all answers must have the
//! same length.

use std::io::{self, ErrorKind, Read};
use std::net::TcpStream;
use std::os::fd::AsRawFd;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};

pub(super) use super::link::DiscardBuffer;
use super::link::Link;

/// The approximate size of a buffer with repeated frames. A larger one would push other data out of the CPU cache.
const REPEATED_BYTES: usize = 512 << 10;

/// A buffer with copies of one frame. A write can thus take several frames as one slice, even if it begins in the
/// middle of a frame.
#[derive(Debug)]
pub(super) struct RepeatedFrame {
    bytes: Vec<u8>,
    frame_len: usize,
}

impl RepeatedFrame {
    /// Repeats `frame` often enough for writes of up to `window` frames.
    pub(super) fn new(frame: &[u8], window: usize) -> Self {
        let repeats = window.min(REPEATED_BYTES / frame.len()).max(1) + 1;
        Self { bytes: frame.repeat(repeats), frame_len: frame.len() }
    }
}

/// A connection that sends copies of one frame, and receives frames of equal length.
#[derive(Debug)]
pub(super) struct Flow<L = TcpStream> {
    stream: L,
    /// Bytes that are due but not sent yet.
    unsent: usize,
    /// The position of the next byte to send within its frame.
    frame_offset: usize,
    /// The bytes received of an incomplete frame.
    partial_bytes: usize,
}

impl<L: Link> Flow<L> {
    pub(super) fn new(stream: L, registry: &Registry, token: usize) -> io::Result<Self> {
        stream.socket().set_nonblocking(true)?;
        let interest = Interest::READABLE | Interest::WRITABLE;
        registry.register(&mut SourceFd(&stream.socket().as_raw_fd()), Token(token), interest)?;
        Ok(Self { stream, unsent: 0, frame_offset: 0, partial_bytes: 0 })
    }

    /// Discards the available input, and returns how many frames of `frame_len` bytes were completed.
    pub(super) fn receive(&mut self, discard_buffer: &mut DiscardBuffer, frame_len: usize) -> io::Result<usize> {
        self.partial_bytes += self.stream.discard(discard_buffer)?;
        let whole = self.partial_bytes / frame_len;
        self.partial_bytes %= frame_len;
        Ok(whole)
    }

    /// Whether the input so far ends exactly at the end of a frame.
    pub(super) fn is_between_frames(&self) -> bool {
        self.partial_bytes == 0
    }

    /// Sends `count` more frames, now or as soon as the kernel accepts them.
    pub(super) fn send(&mut self, frames: &RepeatedFrame, count: usize) -> io::Result<()> {
        self.unsent += count * frames.frame_len;
        self.flush(frames)
    }

    /// Writes the bytes that are due, as far as the kernel accepts them.
    pub(super) fn flush(&mut self, frames: &RepeatedFrame) -> io::Result<()> {
        while self.unsent > 0 {
            let end = frames.bytes.len().min(self.frame_offset + self.unsent);
            let wanted = end - self.frame_offset;
            match self.stream.write(&frames.bytes[self.frame_offset..end]) {
                Ok(sent) => {
                    self.unsent -= sent;
                    self.frame_offset = (self.frame_offset + sent) % frames.frame_len;
                    if sent < wanted {
                        return Ok(());
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        match self.stream.flush() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            flushed => flushed,
        }
    }

    /// Returns the stream in blocking mode, so that the caller can check another answer after the measurement.
    pub(super) fn into_stream(self, registry: &Registry) -> io::Result<L> {
        registry.deregister(&mut SourceFd(&self.stream.socket().as_raw_fd()))?;
        self.stream.socket().set_nonblocking(false)?;
        Ok(self.stream)
    }
}

/// Receives as many bytes as `expected` has, and fails if they differ.
pub(super) fn expect(stream: &mut impl Read, expected: &[u8], received: &mut Vec<u8>) -> io::Result<()> {
    received.resize(expected.len(), 0);
    stream.read_exact(received)?;
    if received == expected {
        return Ok(());
    }
    let at = received.iter().zip(expected).position(|(one, other)| one != other).unwrap_or(0);
    Err(io::Error::new(
        ErrorKind::InvalidData,
        format!("the server sends other bytes than asked for, from byte {at} on"),
    ))
}
