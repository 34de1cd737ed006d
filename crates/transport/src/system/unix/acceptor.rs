//! Listening sockets: TCP, and Unix sockets with their files.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mio::event::Source;
use rustix::event::{PollFd, PollFlags, Timespec};
use socket2::{Domain, SockAddr, Socket as RawSocket, Type};

use super::Socket;
use crate::system::BACKLOG;

/// Sets the options of a TCP listener before it is bound.
pub(crate) fn prepare_listener(socket: &RawSocket, address: SocketAddr, is_shared: bool) -> io::Result<()> {
    if address.is_ipv6() && !super::is_linux() {
        // Make `[::]` accept IPv4, too, as on Linux. OpenBSD refuses the option, so ignore errors.
        let _ = socket.set_only_v6(false);
    }
    socket.set_tcp_nodelay(true)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(is_shared)
}

/// A listening socket.
#[derive(Debug)]
pub(crate) enum Acceptor {
    Tcp(mio::net::TcpListener),
    Unix(mio::net::UnixListener, #[expect(dead_code, reason = "the last one removes the file")] Arc<SocketFile>),
}

impl Acceptor {
    pub(crate) fn tcp(listener: TcpListener) -> Self {
        Self::Tcp(mio::net::TcpListener::from_std(listener))
    }

    /// Binds a Unix socket, and returns `count` acceptors that share it. With `is_shared`, it takes `path` over from a
    /// process that listens there, without a moment in which connections fail.
    pub(crate) fn unix(path: &Path, mode: Option<u32>, count: usize, is_shared: bool) -> io::Result<Vec<Self>> {
        let first_path = match remove_stale(path) {
            Err(error) if is_shared && error.kind() == ErrorKind::AddrInUse => {
                let beside = with_suffix(path, ".new");
                remove_stale(&beside)?;
                beside
            }
            Err(error) => return Err(error),
            Ok(()) => path.to_owned(),
        };
        let socket = RawSocket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.bind(&SockAddr::unix(&first_path)?)?;
        let mut file = SocketFile::at(first_path)?;
        if let Some(mode) = mode {
            std::fs::set_permissions(&file.path, std::fs::Permissions::from_mode(mode))?;
        }
        // Clients can connect only from here on, after the permissions are set.
        socket.listen(BACKLOG)?;
        if file.path != path {
            file.take_over(path)?;
        }
        let listener = UnixListener::from(socket);
        let file = Arc::new(file);
        let acceptor = |_| {
            let listener = mio::net::UnixListener::from_std(listener.try_clone()?);
            Ok(Self::Unix(listener, file.clone()))
        };
        (0..count).map(acceptor).collect()
    }

    /// Accepts the next connection. Also returns the peer's address, except on a Unix socket.
    pub(crate) fn accept(&self) -> io::Result<(Socket, Option<SocketAddr>)> {
        match self {
            Self::Tcp(listener) => listener.accept().map(|(stream, peer)| {
                // Linux copies the option from the listener.
                if !super::is_linux() {
                    let _ = stream.set_nodelay(true);
                }
                (Socket::tcp(stream.into()), Some(peer))
            }),
            Self::Unix(listener, _) => listener.accept().map(|(stream, _)| (Socket::unix(stream), None)),
        }
    }

    /// Whether it is certain that no connection waits. The next one then causes a readiness event.
    pub(crate) fn is_empty(&self) -> bool {
        let mut listener = [PollFd::from_borrowed_fd(self.descriptor(), PollFlags::IN)];
        rustix::event::poll(&mut listener, Some(&Timespec::default())) == Ok(0)
    }

    /// The number that the next file descriptor of this process would get.
    pub(crate) fn next_descriptor(&self) -> io::Result<Option<u64>> {
        Ok(rustix::io::fcntl_dupfd_cloexec(self.descriptor(), 0)?.as_raw_fd().try_into().ok())
    }

    fn descriptor(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(listener) => listener.as_fd(),
            Self::Unix(listener, _) => listener.as_fd(),
        }
    }

    /// The socket, in the form that mio registers.
    pub(crate) fn source(&mut self) -> &mut dyn Source {
        match self {
            Self::Tcp(listener) => listener,
            Self::Unix(listener, _) => listener,
        }
    }
}

/// The file of a Unix socket. Dropping this removes the file, unless another file has replaced it.
#[derive(Debug)]
pub(crate) struct SocketFile {
    path: PathBuf,
    identity: FileIdentity,
    /// A hard link to the socket that had the path before. When this file is dropped, the old socket gets the path back
    /// if its process still listens. So a new server that fails does not cut off the old server.
    previous: Option<Box<Self>>,
}

impl SocketFile {
    fn at(path: PathBuf) -> io::Result<Self> {
        Ok(Self { identity: identity(&path)?, path, previous: None })
    }

    /// Moves this file to `path`, where another socket is.
    fn take_over(&mut self, path: &Path) -> io::Result<()> {
        let link = with_suffix(path, ".old");
        if link.symlink_metadata().is_ok_and(|file| file.file_type().is_socket()) {
            std::fs::remove_file(&link)?;
        }
        // Ignore errors, because not every file system supports hard links to a socket.
        self.previous = std::fs::hard_link(path, &link).and_then(|()| Self::at(link)).ok().map(Box::new);
        std::fs::rename(&self.path, path)?;
        self.path = path.to_owned();
        Ok(())
    }

    fn is_there(&self) -> bool {
        identity(&self.path).is_ok_and(|identity| identity == self.identity)
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if self.is_there() {
            let still_listens = |previous: &Self| previous.is_there() && UnixStream::connect(&previous.path).is_ok();
            let _ = match self.previous.take().filter(|previous| still_listens(previous)) {
                Some(previous) => std::fs::rename(&previous.path, &self.path),
                None => std::fs::remove_file(&self.path),
            };
        }
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// Tells a file from another one that has later got the same path.
#[derive(Debug, PartialEq, Eq)]
struct FileIdentity {
    device: u64,
    inode: u64,
}

fn identity(path: &Path) -> io::Result<FileIdentity> {
    path.symlink_metadata().map(|file| FileIdentity { device: file.dev(), inode: file.ino() })
}

/// Removes a socket file that no process listens on. Anything else at `path` stays there and is an error.
fn remove_stale(path: &Path) -> io::Result<()> {
    let Ok(file) = path.symlink_metadata() else { return Ok(()) };
    if !file.file_type().is_socket() {
        return Err(io::Error::new(ErrorKind::AlreadyExists, "there is a file that is no socket"));
    }
    match UnixStream::connect(path) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => std::fs::remove_file(path),
        Err(error) => Err(error),
        Ok(_) => Err(io::Error::new(ErrorKind::AddrInUse, "somebody listens there")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A temporary folder, which is removed after the test.
    struct Folder(PathBuf);

    impl Folder {
        fn new(name: &str) -> Self {
            let path = std::env::temp_dir().join(format!("wingbeat-{name}-{}", std::process::id()));
            std::fs::create_dir_all(&path).expect("a folder");
            Self(path)
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn a_socket_file_lives_as_long_as_its_listeners() {
        let folder = Folder::new("lives");
        let path = folder.0.join("a.sock");
        let acceptors = Acceptor::unix(&path, Some(0o600), 3, false).expect("a socket");
        assert_eq!(path.metadata().expect("there").permissions().mode() & 0o777, 0o600);
        let error = Acceptor::unix(&path, None, 1, false).expect_err("it is taken");
        assert_eq!(error.to_string(), "somebody listens there");
        UnixStream::connect(&path).expect("it is still ours");
        drop(acceptors);
        assert!(!path.exists());
    }

    #[test]
    fn a_shared_path_belongs_to_the_newest_socket_that_listens() {
        let folder = Folder::new("takeover");
        let path = folder.0.join("a.sock");
        let start = || Acceptor::unix(&path, Some(0o600), 1, true).expect("a socket").remove(0);
        let gets_clients = |acceptor: &Acceptor| {
            let _client = UnixStream::connect(&path).expect("somebody listens");
            acceptor.accept().is_ok()
        };
        let old = start();
        drop(start());
        assert!(gets_clients(&old), "the old socket has the path again");
        let new = start();
        assert!(gets_clients(&new));
        assert_eq!(path.metadata().expect("there").permissions().mode() & 0o777, 0o600);
        drop(old);
        let newest = start();
        drop(new);
        assert!(gets_clients(&newest));
        drop(newest);
        assert_eq!(std::fs::read_dir(&folder.0).expect("a folder").count(), 0, "no file is left");
    }

    #[test]
    fn only_a_stale_socket_is_replaced() {
        let folder = Folder::new("stale");
        let path = folder.0.join("a.sock");
        drop(UnixListener::bind(&path).expect("a socket that std leaves behind"));
        assert!(path.exists());
        let acceptors = Acceptor::unix(&path, None, 1, false).expect("the stale one is replaced");
        // Another listener replaces the file.
        std::fs::remove_file(&path).expect("it is there");
        let other = UnixListener::bind(&path).expect("a socket");
        drop(acceptors);
        assert!(path.exists(), "what is not ours any more stays");
        drop(other);
        let file = folder.0.join("precious");
        std::fs::write(&file, "text").expect("a file");
        let error = Acceptor::unix(&file, None, 1, true).expect_err("a file is no socket");
        assert_eq!(error.to_string(), "there is a file that is no socket");
        assert_eq!(std::fs::read_to_string(&file).expect("still there"), "text");
    }
}
