//! Opens the stream of bytes to a server: TCP, TLS or a Unix socket.

use std::net::SocketAddr;
use std::path::Path;
use std::{fmt, io};

use redis::ConnectionAddr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use wingbeat_base::lookup;

use crate::address::{ServerAddress, ServerTls};
use crate::system::connect_unix;

/// A stream of any of these kinds.
pub(crate) trait ServerStream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> ServerStream for S {}

/// One way to a server: an IP address of its host, or its Unix socket.
pub(crate) enum Route<'a> {
    Tcp { host: &'a str, peer: SocketAddr, tls: Option<&'a ServerTls> },
    Unix(&'a Path),
}

impl<'a> Route<'a> {
    /// Looks up all ways to `address`.
    pub(crate) async fn all(address: &'a ServerAddress) -> io::Result<Vec<Self>> {
        match (address.addr(), address.tls.as_deref()) {
            (ConnectionAddr::Tcp(host, port), tls @ None)
            | (ConnectionAddr::TcpTls { host, port, .. }, tls @ Some(_)) => {
                let peers = lookup::FOR_BROKERS.lookup(host, *port).await?;
                Ok(peers.into_iter().map(|peer| Self::Tcp { host, peer, tls }).collect())
            }
            (ConnectionAddr::Unix(path), _) => Ok(vec![Self::Unix(path)]),
            (other, _) => {
                Err(io::Error::other(format!("expected an address for TCP, TLS or a Unix socket, got {other}")))
            }
        }
    }

    pub(crate) async fn open(&self) -> io::Result<Box<dyn ServerStream>> {
        match *self {
            Self::Tcp { peer, tls: None, .. } => Ok(Box::new(TcpStream::connect(peer).await?)),
            Self::Tcp { host, peer, tls: Some(tls) } => {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                match TlsConnector::from(tls.config.clone()).connect(name, TcpStream::connect(peer).await?).await {
                    Ok(stream) => Ok(Box::new(stream)),
                    Err(error) => Err(io::Error::new(error.kind(), wingbeat_tls::explain(&error))),
                }
            }
            Self::Unix(path) => connect_unix(path).await,
        }
    }
}

impl fmt::Display for Route<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp { peer, .. } => peer.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}
