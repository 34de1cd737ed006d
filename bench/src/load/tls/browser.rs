//! A TLS client that makes a server do the same work as Chromium does.

use std::io::{self, Error};
use std::net::TcpStream;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{self, cipher_suite, kx_group};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, HandshakeKind, NamedGroup, StreamOwned};

use super::opening::AcceptAny;

/// A connection of a [`Browser`].
pub type BrowserStream = StreamOwned<ClientConnection, TcpStream>;

/// The keys that a client sends in its first hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyShares {
    /// X25519MLKEM768 and X25519, like Chromium.
    Chromium,
    /// X25519, like a client without post-quantum cryptography.
    X25519,
}

/// A client with its own session tickets. It speaks TLS 1.3, and checks neither certificates nor signatures.
#[derive(Debug)]
pub struct Browser {
    config: Arc<ClientConfig>,
}

impl Browser {
    /// Creates a client without tickets.
    pub fn new(shares: KeyShares) -> io::Result<Self> {
        let mut kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
        if shares == KeyShares::Chromium {
            kx_groups.insert(0, kx_group::X25519MLKEM768);
        }
        // Chromium prefers this suite. Some servers would choose another one if the client offered it.
        let cipher_suites = vec![cipher_suite::TLS13_AES_128_GCM_SHA256];
        let provider = CryptoProvider { cipher_suites, kx_groups, ..aws_lc_rs::default_provider() };
        let builder = ClientConfig::builder_with_provider(Arc::new(provider));
        let builder = builder.with_protocol_versions(&[&rustls::version::TLS13]).map_err(Error::other)?;
        let mut config =
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAny)).with_no_client_auth();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        config.resumption = Resumption::in_memory_sessions(32);
        Ok(Self { config: Arc::new(config) })
    }

    /// Sends the first hello, with a ticket if the client has one. The first write finishes the handshake.
    pub fn greet(&self, mut socket: TcpStream) -> io::Result<BrowserStream> {
        let name = ServerName::try_from("localhost").map_err(Error::other)?;
        let mut session = ClientConnection::new(self.config.clone(), name).map_err(Error::other)?;
        session.write_tls(&mut socket)?;
        Ok(StreamOwned::new(session, socket))
    }
}

/// Checks that a finished handshake was of the `expected` kind, and returns its key exchange.
pub fn check_handshake(stream: &BrowserStream, expected: HandshakeKind) -> io::Result<NamedGroup> {
    match (stream.conn.handshake_kind(), stream.conn.negotiated_key_exchange_group()) {
        (Some(kind), Some(group)) if kind == expected => Ok(group.name()),
        (kind, _) => Err(Error::other(format!("expected a handshake of the kind {expected:?}, found {kind:?}"))),
    }
}
