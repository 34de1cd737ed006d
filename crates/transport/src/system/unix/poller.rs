//! Finds ready sockets. A worker has a poll of its own, and tokio watches only the descriptor of this poll. So a
//! connection costs no memory in tokio.

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use tokio::io::unix::AsyncFd;

use super::Socket;
use crate::system::ReadinessEvent;

/// Reports which sockets of one worker are ready.
pub(crate) struct Poller {
    /// This field comes first, so that it is dropped before the descriptor that it watches.
    watch: Option<AsyncFd<RawFd>>,
    poll: mio::Poll,
}

/// The readiness events of one turn.
pub(crate) struct Events(mio::Events);

impl Poller {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { watch: None, poll: mio::Poll::new()? })
    }

    /// Makes tokio watch this poller. Call this before the other methods, on the runtime of the worker.
    pub(crate) fn start(&mut self) -> io::Result<()> {
        self.watch = Some(watch(self.poll.as_raw_fd(), tokio::io::Interest::READABLE)?);
        Ok(())
    }

    /// Where a worker registers listeners of its own, if the system allows that.
    pub(crate) fn registry(&self) -> Option<&Registry> {
        Some(self.poll.registry())
    }

    /// Registers a socket once, for both directions.
    pub(crate) fn register(&self, socket: &mut Socket, token: usize) -> io::Result<()> {
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll.registry().register(&mut SourceFd(&socket.as_fd().as_raw_fd()), Token(token), interest)
    }

    pub(crate) fn deregister(&self, socket: &mut Socket) -> io::Result<()> {
        self.poll.registry().deregister(&mut SourceFd(&socket.as_fd().as_raw_fd()))
    }

    /// Whether [`take_ready`](Self::take_ready) may find events. If not, the task of `cx` is woken when events arrive.
    #[inline]
    pub(crate) fn is_ready(&self, cx: &mut Context<'_>) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.poll_read_ready(cx).is_ready())
    }

    /// Takes events, if tokio has seen that there are some.
    #[inline]
    pub(crate) fn take_ready(&mut self, events: &mut Events) -> io::Result<()> {
        let Some(watch) = &self.watch else { return Ok(()) };
        // Take the guard before polling. Then `clear_ready` keeps the readiness of sockets that become ready after the
        // poll.
        let Poll::Ready(guard) = watch.poll_read_ready(&mut Context::from_waker(Waker::noop())) else { return Ok(()) };
        let mut guard = guard?;
        events.fill(&mut self.poll)?;
        if events.0.iter().count() < events.0.capacity() {
            guard.clear_ready();
        }
        Ok(())
    }

    /// Takes events without asking tokio, for a worker that spins.
    pub(crate) fn take_now(&mut self, events: &mut Events) -> io::Result<()> {
        events.fill(&mut self.poll)
    }
}

impl Events {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Self(mio::Events::with_capacity(capacity))
    }

    #[inline]
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub(crate) fn iter(&self) -> impl Iterator<Item = ReadinessEvent> {
        self.0.iter().map(|event| ReadinessEvent {
            token: event.token().0,
            is_readable: event.is_readable(),
            is_writable: event.is_writable(),
            has_ended: event.is_read_closed() || event.is_error(),
        })
    }

    fn fill(&mut self, poll: &mut mio::Poll) -> io::Result<()> {
        match poll.poll(&mut self.0, Some(Duration::ZERO)) {
            Err(error) if error.kind() != ErrorKind::Interrupted => Err(error),
            _ => Ok(()),
        }
    }
}

/// Wakes a task when a socket that no worker polls becomes ready. Drop this value before the socket.
pub(crate) struct Readiness(AsyncFd<RawFd>);

impl Readiness {
    pub(crate) fn new(socket: &mut Socket) -> io::Result<Self> {
        let interest = tokio::io::Interest::READABLE | tokio::io::Interest::WRITABLE;
        watch(socket.as_fd().as_raw_fd(), interest).map(Self)
    }

    /// Waits until the socket is readable. Call this after a read has emptied the socket, and read again when it
    /// returns `Ready`.
    pub(crate) fn poll_readable(&self, _: &Socket, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.0.poll_read_ready(cx))?.clear_ready();
        Poll::Ready(Ok(()))
    }

    /// Waits until the socket is writable. Call this after a write has filled the socket, and write again when it
    /// returns `Ready`.
    pub(crate) fn poll_writable(&self, _: &Socket, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.0.poll_write_ready(cx))?.clear_ready();
        Poll::Ready(Ok(()))
    }

    /// Takes the socket from tokio, so that a worker can register it.
    pub(crate) fn release(self, _: &mut Socket) -> io::Result<()> {
        Ok(())
    }
}

#[expect(deprecated, reason = "its replacement is unsafe; each caller drops the watch before the descriptor")]
fn watch(fd: RawFd, interest: tokio::io::Interest) -> io::Result<AsyncFd<RawFd>> {
    AsyncFd::with_interest(fd, interest)
}
