//! The handshakes of TLS and WebSocket. Several connections are at each step, so the server need not wait for the
//! generator.

use std::collections::VecDeque;
use std::io::{self, Error, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme};

use super::records::TlsLink;
use crate::load::target::{Target, read_response};

/// The number of connections that wait at each of the two steps: for the server's TLS handshake, and for its HTTP
/// response.
const WAITING: usize = 16;

/// Connections that are being opened.
pub(super) struct Openings {
    target: Target,
    request: String,
    config: Arc<ClientConfig>,
    /// The connections that have sent their `ClientHello`, and wait for the server's TLS handshake.
    greeting: VecDeque<Opening>,
    /// The connections that have sent their upgrade request, and wait for the response.
    requesting: VecDeque<Opening>,
}

struct Opening {
    session: ClientConnection,
    socket: TcpStream,
    since: Instant,
}

/// An open WebSocket.
pub(super) struct Opened {
    pub(super) link: TlsLink,
    /// The time from connect to the response.
    pub(super) took: Duration,
}

impl Openings {
    pub(super) fn new(target: &Target, request: &str) -> io::Result<Self> {
        let (greeting, requesting) = (VecDeque::new(), VecDeque::new());
        Ok(Self { target: *target, request: request.into(), config: Arc::new(client_config()?), greeting, requesting })
    }

    /// Begins to open connection number `index` of this process. If enough other connections are waiting, this also
    /// finishes the oldest of them, and returns it.
    pub(super) fn begin(&mut self, index: usize) -> io::Result<Option<Opened>> {
        let mut session = self.new_session()?;
        let (since, mut socket) = (Instant::now(), self.target.connect(index)?);
        session.write_tls(&mut socket)?;
        self.greeting.push_back(Opening { session, socket, since });
        if self.greeting.len() > WAITING {
            self.send_request()?;
        }
        if self.requesting.len() > WAITING { self.take_response() } else { Ok(None) }
    }

    /// Connects `count` times, then sends all ClientHellos, and then all requests.
    pub(super) fn begin_at_once(&mut self, count: usize) -> io::Result<()> {
        let sessions = (0..count).map(|_| self.new_session()).collect::<io::Result<Vec<_>>>()?;
        for (index, session) in sessions.into_iter().enumerate() {
            self.greeting.push_back(Opening { session, socket: self.target.connect(index)?, since: Instant::now() });
        }
        for Opening { session, socket, .. } in &mut self.greeting {
            session.write_tls(socket)?;
        }
        (0..count).try_for_each(|_| self.send_request())
    }

    fn new_session(&self) -> io::Result<ClientConnection> {
        let name = ServerName::try_from("localhost").map_err(Error::other)?;
        ClientConnection::new(self.config.clone(), name).map_err(Error::other)
    }

    /// Finishes the oldest connection; `None` if all are finished.
    pub(super) fn finish(&mut self) -> io::Result<Option<Opened>> {
        self.send_request()?;
        self.take_response()
    }

    fn send_request(&mut self) -> io::Result<()> {
        let Some(mut opening) = self.greeting.pop_front() else { return Ok(()) };
        // rustls buffers the request, and sends it together with the client's last message of the TLS handshake.
        opening.session.writer().write_all(self.request.as_bytes())?;
        opening.session.complete_io(&mut opening.socket)?;
        self.requesting.push_back(opening);
        Ok(())
    }

    /// Finishes the oldest connection that has sent its request.
    pub(super) fn take_response(&mut self) -> io::Result<Option<Opened>> {
        let Some(Opening { mut session, mut socket, since }) = self.requesting.pop_front() else { return Ok(None) };
        read_response(&mut rustls::Stream::new(&mut session, &mut socket))?;
        let secrets = session.dangerous_extract_secrets().map_err(Error::other)?;
        Ok(Some(Opened { link: TlsLink::new(socket, secrets)?, took: since.elapsed() }))
    }
}

fn client_config() -> io::Result<ClientConfig> {
    let provider = CryptoProvider {
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![ring::kx_group::X25519],
        ..wingbeat_testkit::crypto_provider()
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS13]).map_err(Error::other)?;
    let mut config = builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAny)).with_no_client_auth();
    config.resumption = Resumption::disabled();
    config.enable_secret_extraction = true;
    Ok(config)
}

/// Accepts every certificate, because the server creates its own at each start. Accepts every signature, because
/// checking it takes longer than making it, and the generator would be the bottleneck.
#[derive(Debug)]
pub(super) struct AcceptAny;

impl ServerCertVerifier for AcceptAny {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![
            SignatureScheme::ECDSA_NISTP256_SHA256,
            SignatureScheme::ECDSA_NISTP384_SHA384,
            SignatureScheme::RSA_PSS_SHA256,
        ]
    }
}
