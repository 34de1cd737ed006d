//! The streams that a peer may use: TCP, Unix sockets, TLS over both, and a PROXY header before them.

#![allow(dead_code, reason = "each file of tests uses a part of it")]

use std::io::{self, Read, Write};
use std::net::SocketAddr;
#[cfg(unix)]
use std::os::unix::net::UnixStream;
use std::path::Path;

use wingbeat_testkit::{Identity, Peer, upgrade};
use wingbeat_transport::listen::TlsConfig;

/// A stream of any kind.
pub(crate) trait Wire: Read + Write + Send {}
impl<W: Read + Write + Send> Wire for W {}

/// A peer on any kind of stream.
pub(crate) type AnyPeer = Peer<Box<dyn Wire>>;

/// The settings of a listener that shows this certificate.
pub(crate) fn tls_config(identity: &Identity) -> TlsConfig {
    TlsConfig::from_pem(identity.certificate.as_bytes(), identity.key.as_bytes()).expect("a pair")
}

#[cfg(not(unix))]
pub(crate) fn unix(_: &Path) -> std::net::TcpStream {
    panic!("this system has no Unix sockets")
}

#[cfg(unix)]
pub(crate) fn unix(path: &Path) -> UnixStream {
    use wingbeat_testkit::PATIENCE;

    let stream = UnixStream::connect(path).expect("someone listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    stream.set_write_timeout(Some(PATIENCE)).expect("a timeout");
    stream
}

/// Opens a WebSocket at `path` over `stream`, with the additional header lines `more`.
pub(crate) fn open(stream: impl Wire + 'static, path: &str, more: &str) -> AnyPeer {
    let mut peer: AnyPeer = Peer::over(Box::new(stream));
    peer.write(upgrade(path, SocketAddr::from(([127, 0, 0, 1], 80)), more).as_bytes());
    let response = peer.response();
    assert_eq!(response.status, 101, "{response:?}");
    peer
}

/// Reads once from `stream`, to see whether it has bytes, has ended, or fails.
pub(crate) fn read_end(stream: &mut impl Read) -> io::Result<usize> {
    stream.read(&mut [0; 1])
}
