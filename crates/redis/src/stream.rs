//! Opens the stream of bytes to a server: TCP, TLS or a Unix socket.

use std::net::SocketAddr;
use std::path::Path;
use std::{fmt, io};

use redis::ConnectionAddr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use wingbeat_base::link::outgoing::connect_to_broker;
use wingbeat_base::lookup;

use crate::address::{ServerAddress, ServerTls};
use crate::failure::DialStep;
use crate::first_answer::FirstAnswer;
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

    /// Opens the stream, and records in `step` how far it has come.
    pub(crate) async fn open(&self, step: &mut DialStep) -> io::Result<Box<dyn ServerStream>> {
        let answer = FirstAnswer::default();
        let stream: Box<dyn ServerStream> = match *self {
            Self::Tcp { peer, tls: None, .. } => Box::new(answer.observe(connect_to_broker(peer).await?)),
            Self::Tcp { host, peer, tls: Some(tls) } => {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                let stream = connect_to_broker(peer).await?;
                let connector = TlsConnector::from(tls.config().map_err(io::Error::other)?);
                *step = DialStep::Handshake;
                Box::new(answer.observe(connector.connect(name, stream).await?))
            }
            Self::Unix(path) => Box::new(answer.observe(connect_unix(path).await?)),
        };
        *step = DialStep::Login(answer);
        Ok(stream)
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
