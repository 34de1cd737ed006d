//! Linux, macOS and the BSDs.

mod acceptor;
mod poller;
mod send_queue;
mod socket;

use std::io;

pub(crate) use tokio::net::UnixStream as LocalStream;
pub(super) use tokio::signal::unix::Signal as SignalSource;
use tokio::signal::unix::{SignalKind, signal};

pub(crate) use self::acceptor::{Acceptor, prepare_listener};
pub(crate) use self::poller::{Events, Poller, Readiness};
pub(crate) use self::socket::Socket;
use super::Signal;

/// Whether the kernel spreads connections over the listeners that share a port. Other systems than Linux give all of
/// them to one listener.
pub(crate) fn balances_listeners() -> bool {
    is_linux()
}

/// The soft limit of this process for file descriptors.
pub(crate) fn open_files_limit() -> u64 {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Whether to use the features that only Linux has. Tests set `TEST_WINGBEAT_AS_BSD` to run the code for macOS and the
/// BSDs on Linux.
fn is_linux() -> bool {
    let acts_as_bsd = cfg!(feature = "testing") && std::env::var_os("TEST_WINGBEAT_AS_BSD").is_some();
    cfg!(target_os = "linux") && !acts_as_bsd
}

pub(super) fn signal_sources(wanted: Signal) -> io::Result<Vec<SignalSource>> {
    let kind = match wanted {
        Signal::Interrupt => SignalKind::interrupt(),
        Signal::Terminate => SignalKind::terminate(),
        Signal::Hangup => SignalKind::hangup(),
    };
    Ok(vec![signal(kind)?])
}
