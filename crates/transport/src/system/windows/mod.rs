//! The code for Windows. There, tokio cannot watch a poll of mio, so tokio itself watches each socket.

mod poller;
mod socket;

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::task::{Context, Poll};

use mio::event::Source;
/// There are no Unix sockets, so a proxy on this machine connects over TCP.
pub(crate) use tokio::net::TcpStream as LocalStream;
use tokio::signal::windows::{self, CtrlBreak, CtrlC, CtrlClose, CtrlShutdown};

pub(crate) use self::poller::{Events, Poller, Readiness};
pub(crate) use self::socket::Socket;
use super::Signal;

pub(crate) fn balances_listeners() -> bool {
    false
}

pub(crate) fn open_files_limit() -> u64 {
    u64::MAX
}

/// Sets the options of a TCP listener before it is bound. SO_REUSEADDR stays off: here it would let a second server
/// take a port that is in use, and a restart does not need it.
pub(crate) fn prepare_listener(socket: &socket2::Socket, address: SocketAddr, is_shared: bool) -> io::Result<()> {
    if is_shared {
        return Err(io::Error::new(ErrorKind::Unsupported, "processes cannot share a port on Windows"));
    }
    // `[::]` accepts IPv4, too, as on Linux.
    if address.is_ipv6() { socket.set_only_v6(false) } else { Ok(()) }
}

/// A listening socket.
#[derive(Debug)]
pub(crate) struct Acceptor(mio::net::TcpListener);

impl Acceptor {
    pub(crate) fn tcp(listener: TcpListener) -> Self {
        Self(mio::net::TcpListener::from_std(listener))
    }

    pub(crate) fn unix(_: &Path, _: Option<u32>, _: usize, _: bool) -> io::Result<Vec<Self>> {
        Err(io::Error::new(ErrorKind::Unsupported, "Unix sockets are not supported on Windows; use a TCP address"))
    }

    pub(crate) fn accept(&self) -> io::Result<(Socket, Option<SocketAddr>)> {
        let (stream, peer) = self.0.accept()?;
        // Make the stream non-blocking explicitly. mio does not, but relies on the stream to inherit that mode from the
        // listener.
        let stream = std::net::TcpStream::from(stream);
        stream.set_nonblocking(true)?;
        let _ = stream.set_nodelay(true);
        Ok((Socket::tcp(stream), Some(peer)))
    }

    /// Always `false`, because mio reports the next connection only after an accept has found none.
    pub(crate) fn is_empty(&self) -> bool {
        false
    }

    pub(crate) fn next_descriptor(&self) -> io::Result<Option<u64>> {
        Ok(None)
    }

    pub(crate) fn source(&mut self) -> &mut dyn Source {
        &mut self.0
    }
}

/// A source of console events, which take the place of Unix signals on Windows.
pub(super) enum SignalSource {
    CtrlC(CtrlC),
    CtrlBreak(CtrlBreak),
    Close(CtrlClose),
    Shutdown(CtrlShutdown),
}

impl SignalSource {
    pub(super) fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<()>> {
        match self {
            Self::CtrlC(source) => source.poll_recv(cx),
            Self::CtrlBreak(source) => source.poll_recv(cx),
            Self::Close(source) => source.poll_recv(cx),
            Self::Shutdown(source) => source.poll_recv(cx),
        }
    }
}

pub(super) fn signal_sources(wanted: Signal) -> io::Result<Vec<SignalSource>> {
    Ok(match wanted {
        Signal::Interrupt => vec![SignalSource::CtrlC(windows::ctrl_c()?)],
        Signal::Terminate => vec![
            SignalSource::CtrlBreak(windows::ctrl_break()?),
            SignalSource::Close(windows::ctrl_close()?),
            SignalSource::Shutdown(windows::ctrl_shutdown()?),
        ],
        Signal::Hangup => Vec::new(),
    })
}
