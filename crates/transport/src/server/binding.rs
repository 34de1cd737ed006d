//! Binds the listening sockets. If the kernel distributes connections, each worker has its own socket on a TCP port,
//! and all workers share one Unix socket.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, SockRef, Socket as RawSocket, Type};

use crate::config::Config;
use crate::error::Error;
use crate::server::listener::BindTarget;
use crate::system::{Acceptor, BACKLOG, prepare_listener};

/// Makes `count` acceptors for one TCP address or Unix socket path. Also returns the TCP address, with the port that
/// the system chose if it was 0, or `None` for a Unix socket. Accepted TCP connections inherit the size of the send
/// buffer.
pub(crate) fn bind(
    place: &BindTarget,
    count: usize,
    config: &Config,
) -> Result<(Vec<Acceptor>, Option<SocketAddr>), Error> {
    match place {
        BindTarget::Tcp(address) => {
            bind_tcp(with_ipv4_fallback(*address), count, config).map(|(acceptors, local)| (acceptors, Some(local)))
        }
        BindTarget::Unix { path, mode } => Acceptor::unix(path, *mode, count, config.shared_port)
            .map(|acceptors| (acceptors, None))
            .map_err(|source| Error::ListenUnix { path: path.clone(), source }),
    }
}

/// `[::]` stands for all addresses of the machine. Replaces it with `0.0.0.0` if the system has no IPv6.
#[must_use]
pub fn with_ipv4_fallback(address: SocketAddr) -> SocketAddr {
    if address.ip() == Ipv6Addr::UNSPECIFIED && RawSocket::new(Domain::IPV6, Type::STREAM, None).is_err() {
        return (Ipv4Addr::UNSPECIFIED, address.port()).into();
    }
    address
}

fn bind_tcp(address: SocketAddr, count: usize, config: &Config) -> Result<(Vec<Acceptor>, SocketAddr), Error> {
    let fail = |source| Error::Listen { address, source };
    // The workers' sockets share one port through SO_REUSEPORT. That option would also let them bind a port that
    // another process of the same user listens on. So unless `shared_port` allows this, first bind a socket without the
    // option, to check that the port is free.
    let first = bind_one(address, config.shared_port).map_err(fail)?;
    let local = first.local_addr().map_err(fail)?;
    let listeners = listen(first, count).map_err(fail)?;
    if let Some(bytes) = config.send_buffer_bytes {
        for listener in &listeners {
            SockRef::from(listener).set_send_buffer_size(bytes).map_err(fail)?;
        }
    }
    Ok((listeners.into_iter().map(Acceptor::tcp).collect(), local))
}

/// Makes `count` listeners on the port of `first`.
fn listen(first: TcpListener, count: usize) -> io::Result<Vec<TcpListener>> {
    let listen = |socket: TcpListener| SockRef::from(&socket).listen(BACKLOG).map(|()| socket);
    if count == 1 {
        return Ok(vec![listen(first)?]);
    }
    // `first` stays bound meanwhile, so that the system gives its port to no other socket. Linux lets the listeners
    // bind the port because `first` does not listen.
    let local = first.local_addr()?;
    (0..count).map(|_| listen(bind_one(local, true)?)).collect()
}

/// A socket that is bound, but does not listen yet.
fn bind_one(address: SocketAddr, is_shared: bool) -> io::Result<TcpListener> {
    let socket = RawSocket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    prepare_listener(&socket, address, is_shared)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_shared_among_workers_but_not_taken_from_others() {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let alone = Config::default();
        let shared = Config::default().with_shared_port(true);
        let workers = if crate::system::balances_listeners() { 3 } else { 1 };
        let (listeners, local) = bind_tcp(any, workers, &alone).expect("a loopback port");
        assert_eq!(listeners.len(), workers);
        for count in [1, 3] {
            let error = bind_tcp(local, count, &alone).expect_err("the port is taken").to_string();
            assert!(error.starts_with(&format!("cannot listen on {local}: Address")), "{error}");
        }
        for count in [1, 3] {
            let (_first, local) = bind_tcp(any, count, &shared).expect("a loopback port");
            let (second, same) = bind_tcp(local, 2, &shared).expect("all of them share it");
            assert_eq!((second.len(), same), (2, local));
            bind_tcp(local, 1, &alone).expect_err("who does not say so does not share");
        }
    }

    /// A child process has a copy of each socket until it calls `exec`. So the workers must be able to bind their port
    /// even while the socket that first reserved it is still open.
    #[test]
    #[cfg(target_os = "linux")]
    fn workers_listen_without_a_release_of_the_port() {
        let first = bind_one(SocketAddr::from(([127, 0, 0, 1], 0)), false).expect("a loopback port");
        let copy = first.try_clone().expect("a descriptor");
        let _listeners = listen(first, 3).expect("the port is ours");
        std::net::TcpStream::connect(copy.local_addr().expect("bound")).expect("they listen");
    }
}
