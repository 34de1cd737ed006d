//! A connected TCP socket.
//!
//! Windows reports readiness again only after a call has failed with `WouldBlock` inside of mio; a short read or write
//! is not enough. So reads and writes go on until such a failure, and then report the failure to mio.

use std::io::{self, ErrorKind, IoSlice, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::task::{Context, Poll, Waker};

use socket2::SockRef;
use tokio::io::Interest;

use super::LocalStream;
use crate::system::{DeliveryProgress, ReadOutcome, SentBytes};

/// The maximum size of one write. Windows accepts a write of any size while its send buffer is not full, and does not
/// report what the peer has received. With small writes, the data of a slow reader stays in the output, where the
/// worker sees its progress.
const MAX_WRITE_BYTES: usize = 64 << 10;

/// A socket that never blocks.
pub(crate) struct Socket(SocketRegistration);

enum SocketRegistration {
    Free(TcpStream),
    Watched(Box<RegisteredStream>),
    /// Registering the stream with tokio, or deregistering it, has failed, and tokio has closed the stream.
    Lost,
}

/// A stream that the runtime of this thread watches.
struct RegisteredStream {
    stream: tokio::net::TcpStream,
    /// The wakers that report events to a worker: one for reading and one for writing. `None` if a task polls for
    /// readiness itself.
    wakers: Option<[Waker; 2]>,
}

impl Socket {
    /// Takes a stream that does not block.
    pub(crate) fn tcp(stream: TcpStream) -> Self {
        Self(SocketRegistration::Free(stream))
    }

    /// Takes a stream from tokio.
    pub(crate) fn local(stream: LocalStream) -> io::Result<Self> {
        stream.into_std().map(Self::tcp)
    }

    /// Returns the TCP stream. While tokio watches the socket, the socket is returned as the error.
    pub(crate) fn into_tcp(self) -> Result<TcpStream, Self> {
        if let SocketRegistration::Free(stream) = self.0 { Ok(stream) } else { Err(self) }
    }

    /// Does nothing: Windows cannot limit the unsent bytes of a socket, but its send buffers are small.
    pub(crate) fn limit_unsent(&self, _bytes: u32) {}

    /// Does nothing: Windows has `TCP_MAXRT` to limit the time for an acknowledgement, but socket2 does not offer that
    /// option.
    pub(crate) fn limit_unacknowledged(&self, _time: std::time::Duration) {}

    /// Windows does not report what the peer has acknowledged, so only blocked output shows its progress.
    pub(crate) fn sent(&self) -> SentBytes {
        SentBytes::default()
    }

    pub(crate) fn recv(&self, buffer: &mut [u8]) -> io::Result<ReadOutcome> {
        let socket = self.socket()?;
        let mut count = 0;
        while count < buffer.len() {
            match (&*socket).read(&mut buffer[count..]) {
                Ok(0) => break,
                Ok(read) => count += read,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.wait_for(Interest::READABLE);
                    return if count == 0 { Err(error) } else { Ok(ReadOutcome { count, is_drained: true }) };
                }
                // Return the data first. The next read finds that the connection has ended.
                Err(_) if count > 0 => break,
                Err(error) => return Err(error),
            }
        }
        Ok(ReadOutcome { count, is_drained: false })
    }

    /// Writes as much as the socket accepts. After a short write, a readiness event reports when the socket accepts
    /// more.
    pub(crate) fn send(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send_vectored(&[IoSlice::new(bytes)])
    }

    pub(crate) fn send_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let socket = self.socket()?;
        let mut written = 0;
        // The slices that are not written completely, and the number of written bytes at their beginning.
        let mut rest = slices;
        let mut skipped = 0;
        loop {
            while let Some((first, others)) = rest.split_first()
                && skipped >= first.len()
            {
                rest = others;
                skipped -= first.len();
            }
            let Some(first) = rest.first() else { return Ok(written) };
            let sent = match count_fitting(rest) {
                count @ 2.. if skipped == 0 => socket.send_vectored(&rest[..count]),
                _ => socket.send(&first[skipped..first.len().min(skipped + MAX_WRITE_BYTES)]),
            };
            match sent {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(count) => {
                    written += count;
                    skipped += count;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.wait_for(Interest::WRITABLE);
                    return if written == 0 { Err(error) } else { Ok(written) };
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Sends a FIN. Errors are ignored, because the peer may have disconnected already.
    pub(crate) fn shutdown_write(&self) {
        let _ = self.socket().and_then(|socket| socket.shutdown(Shutdown::Write));
    }

    /// Always `None`, because Windows sockets are not file descriptors.
    pub(crate) fn descriptor(&self) -> Option<u64> {
        None
    }

    pub(crate) fn peer_addr(&self) -> Option<SocketAddr> {
        self.socket().ok()?.peer_addr().ok()?.as_socket()
    }

    /// Windows has no call for the length of a send queue.
    pub(crate) fn delivery(&self) -> Option<DeliveryProgress> {
        None
    }

    fn socket(&self) -> io::Result<SockRef<'_>> {
        match &self.0 {
            SocketRegistration::Free(stream) => Ok(stream.into()),
            SocketRegistration::Watched(watched) => Ok((&watched.stream).into()),
            SocketRegistration::Lost => Err(ErrorKind::NotConnected.into()),
        }
    }
}

/// Methods that ask tokio to report when the socket is ready.
impl Socket {
    /// Makes the runtime of this thread watch the socket.
    pub(super) fn watch(&mut self, wakers: Option<[Waker; 2]>) -> io::Result<()> {
        let stream = tokio::net::TcpStream::from_std(self.take_stream()?)?;
        self.0 = SocketRegistration::Watched(Box::new(RegisteredStream { stream, wakers }));
        Ok(())
    }

    pub(super) fn unwatch(&mut self) -> io::Result<()> {
        self.0 = SocketRegistration::Free(self.take_stream()?);
        Ok(())
    }

    pub(super) fn poll_ready(&self, interest: Interest, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.0 {
            SocketRegistration::Watched(watched) if interest.is_readable() => watched.stream.poll_read_ready(cx),
            SocketRegistration::Watched(watched) => watched.stream.poll_write_ready(cx),
            SocketRegistration::Free(_) | SocketRegistration::Lost => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }

    /// Asks for an event when the socket is ready for `interest`. Call this after `WouldBlock`. No event is lost
    /// between that failure and this call, because Windows also reports a socket that is ready already.
    fn wait_for(&self, interest: Interest) {
        let SocketRegistration::Watched(watched) = &self.0 else { return };
        let _ = watched.stream.try_io(interest, || Err::<(), _>(ErrorKind::WouldBlock.into()));
        let Some([reading, writing]) = &watched.wakers else { return };
        let waker = if interest.is_readable() { reading } else { writing };
        if self.poll_ready(interest, &mut Context::from_waker(waker)).is_ready() {
            waker.wake_by_ref();
        }
    }

    fn take_stream(&mut self) -> io::Result<TcpStream> {
        match std::mem::replace(&mut self.0, SocketRegistration::Lost) {
            SocketRegistration::Free(stream) => Ok(stream),
            SocketRegistration::Watched(watched) => watched.stream.into_std(),
            SocketRegistration::Lost => Err(ErrorKind::NotConnected.into()),
        }
    }
}

/// How many of the first slices fit into one write.
fn count_fitting(slices: &[IoSlice<'_>]) -> usize {
    let totals = slices.iter().scan(0, |total, slice| {
        *total += slice.len();
        Some(*total)
    });
    totals.take_while(|total| *total <= MAX_WRITE_BYTES).count()
}

#[cfg(test)]
impl Socket {
    /// Two connected sockets that do not block.
    pub(crate) fn pair() -> (Self, socket2::Socket) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a loopback port");
        let theirs = TcpStream::connect(listener.local_addr().expect("bound")).expect("it listens");
        let (ours, _) = listener.accept().expect("one");
        // Make the send buffer as small as that of a Unix socket, so that tests can fill it.
        SockRef::from(&ours).set_send_buffer_size(64 << 10).expect("an option");
        for stream in [&ours, &theirs] {
            stream.set_nonblocking(true).and_then(|()| stream.set_nodelay(true)).expect("options");
        }
        (Self::tcp(ours), theirs.into())
    }
}
