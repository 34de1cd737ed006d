//! The byte stream under a WebSocket of the load generator. This file implements it for TCP, and [`tls`](super::tls)
//! for TLS.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;

use rustix::net::{RecvFlags, recv};

/// The most bytes that one call discards.
const MAX_DISCARDED_BYTES: usize = 8 << 20;

/// A stream to the server. It blocks if its socket does.
pub(super) trait Link: Read + Write {
    fn socket(&self) -> &TcpStream;

    /// Discards the available input, and returns its length. The socket must not block.
    fn discard(&mut self, buffer: &mut DiscardBuffer) -> io::Result<usize>;
}

/// The buffer for input that is discarded.
#[derive(Debug)]
pub(super) struct DiscardBuffer(Vec<u8>);

impl DiscardBuffer {
    pub(super) fn new() -> Self {
        Self(vec![0; MAX_DISCARDED_BYTES])
    }

    /// Receives until `socket` is empty, and passes each piece to `take`.
    pub(super) fn drain(
        &mut self,
        socket: &TcpStream,
        flags: RecvFlags,
        mut take: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        loop {
            match recv(socket, self.0.as_mut_slice(), flags).map_err(io::Error::from) {
                Ok((_, 0)) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok((_, count)) => {
                    take(&self.0[..count]);
                    if count < MAX_DISCARDED_BYTES {
                        return Ok(());
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }
}

impl Link for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }

    /// The kernel drops the bytes without a copy (MSG_TRUNC).
    fn discard(&mut self, buffer: &mut DiscardBuffer) -> io::Result<usize> {
        let mut count = 0;
        buffer.drain(self, RecvFlags::TRUNC, |piece| count += piece.len())?;
        Ok(count)
    }
}
