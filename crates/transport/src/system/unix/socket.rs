//! A connected TCP or Unix socket.

use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use rustix::net::{RecvFlags, SendFlags};
use socket2::SockRef;

use super::{LocalStream, send_queue};
use crate::system::{DeliveryProgress, ReadOutcome, SentBytes};

/// A write to a closed connection must not raise SIGPIPE. Apple has no flag for this, but Rust programs ignore the
/// signal anyway.
#[cfg(not(target_vendor = "apple"))]
const SEND_FLAGS: SendFlags = SendFlags::NOSIGNAL;
#[cfg(target_vendor = "apple")]
const SEND_FLAGS: SendFlags = SendFlags::empty();

/// A socket that never blocks.
pub(crate) struct Socket {
    fd: OwnedFd,
    /// The number of written bytes, modulo 2^32.
    written: u32,
    is_tcp: bool,
}

impl Socket {
    /// Takes a stream that does not block.
    pub(crate) fn tcp(stream: TcpStream) -> Self {
        Self { fd: stream.into(), written: 0, is_tcp: true }
    }

    pub(super) fn unix(stream: impl Into<OwnedFd>) -> Self {
        Self { fd: stream.into(), written: 0, is_tcp: false }
    }

    /// Takes a stream from tokio.
    pub(crate) fn local(stream: LocalStream) -> io::Result<Self> {
        stream.into_std().map(Self::unix)
    }

    /// Returns the TCP stream. A Unix socket is returned as the error.
    pub(crate) fn into_tcp(self) -> Result<TcpStream, Self> {
        if self.is_tcp { Ok(self.fd.into()) } else { Err(self) }
    }

    /// Reads with a direct system call, without the C library. In a process with threads, that library makes each call
    /// a cancellation point, which costs atomic operations.
    #[inline]
    pub(crate) fn recv(&self, buffer: &mut [u8]) -> io::Result<ReadOutcome> {
        let asked = buffer.len();
        let (count, _) = rustix::net::recv(&self.fd, buffer, RecvFlags::empty())?;
        // A short read shows that the socket is empty.
        Ok(ReadOutcome { count, is_drained: count < asked })
    }

    /// Writes as much as the socket accepts. After a short write, a readiness event reports when the socket accepts
    /// more.
    #[inline]
    pub(crate) fn send(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = rustix::net::send(&self.fd, bytes, SEND_FLAGS)?;
        self.written = self.written.wrapping_add(count as u32);
        Ok(count)
    }

    pub(crate) fn send_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let count = rustix::io::writev(&self.fd, slices)?;
        self.written = self.written.wrapping_add(count as u32);
        Ok(count)
    }

    /// Sends a FIN. Errors are ignored, because the peer may have disconnected already.
    pub(crate) fn shutdown_write(&self) {
        let _ = SockRef::from(self).shutdown(Shutdown::Write);
    }

    /// Refuses writes while about `bytes` wait to be sent. Only TCP on Linux has this.
    pub(crate) fn limit_unsent(&self, bytes: u32) {
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(self).set_tcp_notsent_lowat(bytes);
        #[cfg(not(target_os = "linux"))]
        let _ = (self, bytes);
    }

    /// Fails the connection if the peer acknowledges nothing for `time`, or keeps its window closed for as long. Only
    /// TCP on Linux has this.
    pub(crate) fn limit_unacknowledged(&self, time: Duration) {
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(self).set_tcp_user_timeout(Some(time));
        #[cfg(not(target_os = "linux"))]
        let _ = (self, time);
    }

    /// The number of the file descriptor.
    pub(crate) fn descriptor(&self) -> Option<u64> {
        std::os::fd::AsRawFd::as_raw_fd(&self.fd).try_into().ok()
    }

    pub(crate) fn peer_addr(&self) -> Option<SocketAddr> {
        SockRef::from(self).peer_addr().ok()?.as_socket()
    }

    pub(crate) fn sent(&self) -> SentBytes {
        let unacknowledged = if self.is_tcp { send_queue::len(self.as_fd()) } else { None };
        SentBytes {
            written: self.written,
            unacknowledged: unacknowledged.unwrap_or(0),
            has_acknowledgements: unacknowledged.is_some(),
        }
    }

    /// The progress of the delivery to the peer, if the operating system reports it.
    pub(crate) fn delivery(&self) -> Option<DeliveryProgress> {
        if !self.is_tcp {
            return None;
        }
        if super::is_linux()
            && let Some(local) = SockRef::from(self).local_addr().ok()?.as_socket()
            && let Some(delivery) = wingbeat_base::link::delivery(local, self.peer_addr()?)
        {
            return Some(delivery);
        }
        self.delivery_by_send_queue()
    }

    fn delivery_by_send_queue(&self) -> Option<DeliveryProgress> {
        let waiting = send_queue::len(self.as_fd())?;
        Some(DeliveryProgress {
            waiting,
            acknowledged: self.written.wrapping_sub(waiting).into(),
            ..DeliveryProgress::default()
        })
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

#[cfg(test)]
impl Socket {
    /// Two connected sockets that do not block.
    pub(crate) fn pair() -> (Self, socket2::Socket) {
        let (ours, theirs) = mio::net::UnixStream::pair().expect("a pair");
        (Self::unix(ours), OwnedFd::from(theirs).into())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;
    use std::time::Instant;

    use super::*;

    #[test]
    fn both_ways_to_ask_tell_what_a_peer_has_not_received() {
        let ways = [Socket::delivery, Socket::delivery_by_send_queue];
        for (address, way) in ["127.0.0.1:0", "[::1]:0"].into_iter().flat_map(|address| ways.map(|way| (address, way)))
        {
            let Ok(listener) = TcpListener::bind(address) else { continue };
            let mut peer = TcpStream::connect(listener.local_addr().expect("bound")).expect("it listens");
            let (stream, _) = listener.accept().expect("one");
            stream.set_nonblocking(true).expect("an option");
            let mut socket = Socket::tcp(stream);
            let ask = |socket: &Socket| way(socket).expect("the system tells");
            let before = ask(&socket);
            assert_eq!(before.waiting, 0);
            let mut written = socket.send_vectored(&[IoSlice::new(b"one"), IoSlice::new(b"two")]).expect("space");
            while let Ok(count) = socket.send(&[7; 1 << 16]) {
                written += count;
            }
            let full = ask(&socket);
            assert!(full.waiting > 0, "{full:?}");
            assert_eq!(full.acknowledged + u64::from(full.waiting), before.acknowledged + written as u64);
            peer.read_exact(&mut vec![0; written]).expect("all of it");
            // The last bytes may be acknowledged a little later.
            let begun = Instant::now();
            while ask(&socket).waiting > 0 {
                assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", ask(&socket));
                std::thread::yield_now();
            }
            assert_eq!(ask(&socket).acknowledged, before.acknowledged + written as u64);
        }
    }
}
