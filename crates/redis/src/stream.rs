//! Opens the stream of bytes to a server: TCP, TLS or a Unix socket.

use std::io;
use std::net::SocketAddr;

use futures_util::future::select_ok;
use redis::ConnectionAddr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::address::ServerAddress;
use crate::system::connect_unix;

/// A stream of any of these kinds.
pub(crate) trait ServerStream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> ServerStream for S {}

pub(crate) async fn open(address: &ServerAddress) -> io::Result<Box<dyn ServerStream>> {
    match (address.addr(), &address.tls) {
        (ConnectionAddr::Tcp(host, port), _) => Ok(Box::new(connect_any(host, *port, TcpStream::connect).await?)),
        (ConnectionAddr::TcpTls { host, port, .. }, Some(tls)) => {
            Ok(Box::new(secure(host, *port, &tls.config.clone().into()).await?))
        }
        (ConnectionAddr::Unix(path), _) => connect_unix(path).await,
        (other, _) => Err(io::Error::other(format!("expected an address for TCP, TLS or a Unix socket, got {other}"))),
    }
}

pub(crate) async fn secure(host: &str, port: u16, connector: &TlsConnector) -> io::Result<TlsStream<TcpStream>> {
    let name = &ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let connect = |address| async move { connector.connect(name.clone(), TcpStream::connect(address).await?).await };
    connect_any(host, port, connect).await.map_err(|error| io::Error::new(error.kind(), wingbeat_tls::explain(&error)))
}

/// Tries all addresses of the host at once, as the Redis library does, so that a silent one delays nothing.
async fn connect_any<S, F>(host: &str, port: u16, connect: impl Fn(SocketAddr) -> F) -> io::Result<S>
where
    F: Future<Output = io::Result<S>>,
{
    let attempts = Vec::from_iter(lookup_host((host, port)).await?.map(|address| Box::pin(connect(address))));
    if attempts.is_empty() {
        return Err(io::Error::other("the host has no address"));
    }
    select_ok(attempts).await.map(|(stream, _)| stream)
}
