//! What depends on the operating system: holding a local port for a test, so that no other test and no outgoing
//! connection gets it, running a server as another user, and seeing whether it has stopped.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use tokio::net::TcpSocket;

/// A port of 127.0.0.1 that stays reserved until the last clone is dropped. It refuses connections, except while a
/// server listens on it. That server needs `SO_REUSEADDR`, which NATS, Redis and Rust's listeners set.
///
/// Only Linux lets a server share a port with a bound TCP socket. Other systems get the port back at once.
#[derive(Clone, Debug)]
pub struct HeldPort {
    address: SocketAddr,
    /// The TCP socket that reserves the port. It is bound, and never listens.
    _socket: Option<Arc<TcpSocket>>,
}

impl HeldPort {
    /// Takes a free port.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn take() -> Self {
        let socket = TcpSocket::new_v4().expect("a TCP socket");
        socket.set_reuseaddr(true).expect("every system has SO_REUSEADDR");
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("this machine has a free port");
        let address = socket.local_addr().expect("it is bound");
        Self { address, _socket: cfg!(target_os = "linux").then(|| Arc::new(socket)) }
    }

    /// 127.0.0.1 with this port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Returns a command that runs in `folder`. If root has made the folder, the user `nobody` gets it and runs the command,
/// because PostgreSQL and PgBouncer refuse to run as root.
pub(super) fn unprivileged_command(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder);
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt as _, chown};
        use std::os::unix::process::CommandExt as _;

        const NOBODY: u32 = 65534;
        if matches!(folder.metadata().expect("the folder exists").uid(), 0 | NOBODY) {
            chown(folder, Some(NOBODY), Some(NOBODY)).expect("root can give a folder away");
            command.uid(NOBODY).gid(NOBODY);
        }
    }
    command
}

/// Whether a thread of the process has neither stopped nor ended. Only Linux reports this; elsewhere the result is
/// `false`.
pub(super) fn has_running_thread(process: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let mut states = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
    states.any(|stat| stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'S', 'D'])))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::ErrorKind;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_held_port_refuses_connections_and_is_not_free() {
        let port = HeldPort::take();
        assert_eq!(TcpStream::connect(port.address()).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        assert_eq!(TcpSocket::new_v4().unwrap().bind(port.address()).unwrap_err().kind(), ErrorKind::AddrInUse);
    }

    #[test]
    fn a_server_can_listen_on_a_held_port() {
        let port = HeldPort::take();
        let listener = TcpListener::bind(port.address()).unwrap();
        let client = TcpStream::connect(port.address()).unwrap();
        assert_eq!(listener.accept().unwrap().1, client.local_addr().unwrap());
    }
}
