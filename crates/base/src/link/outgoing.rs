//! Opens outgoing TCP connections, and sets all their options.
//!
//! Every connection turns off Nagle's algorithm. Its owner already collects output into large writes, and the kernel
//! would hold each small write back until the peer has acknowledged the previous one: for up to a round trip.
//!
//! Two libraries open their own sockets, and turn the algorithm off, too. `tokio-postgres` gets [`BROKER_KEEPALIVE`].
//! `async-nats` has no option for keepalive, and sends pings instead. `conformance/server/links/brokers.py` checks all
//! three brokers.

use core::net::SocketAddr;
use core::time::Duration;
use std::io;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use super::system;

/// How long a connection to a broker may be idle before the kernel sends a probe. Firewalls and NAT gateways forget an
/// idle connection after a few minutes, and tell neither side, so its next command would time out.
pub const BROKER_KEEPALIVE: Duration = Duration::from_secs(30);

/// Connects a node to its broker.
///
/// # Errors
/// The connection fails.
pub async fn connect_to_broker(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = connect(address).await?;
    let _ = SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(BROKER_KEEPALIVE));
    Ok(stream)
}

/// Connects a WebSocket or HTTP client to its server or proxy. The connection has no keepalive: the application chooses
/// the client's pings and timeouts, and further probes would wake the radio of a phone.
///
/// # Errors
/// The connection fails.
pub async fn connect_to_server(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = connect(address).await?;
    system::limit_unsent(&stream);
    Ok(stream)
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    // Some systems refuse options once the peer has reset the connection. The first read then has the better error.
    let _ = stream.set_nodelay(true);
    Ok(stream)
}
