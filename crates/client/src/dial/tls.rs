//! TLS for clients: trusted authorities and client certificates. Certificates are verified unless the application turns
//! that off with `danger_accept_any_certificate`, which logs a warning for each connection.

use std::fmt;
use std::io;
use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use wingbeat_base::pem;

use super::stream::Io;
use super::tls_failure::add_hint;

wingbeat_base::debug_as_sentence!(TlsOptionsError);

/// TLS settings: which server certificates to trust, and which client certificate to send. By default a client trusts
/// the authorities of the operating system and has no certificate. Supports TLS 1.2 and 1.3, with rustls and ring.
///
/// Connections that use clones of the same `TlsOptions` share a cache for resuming TLS sessions. All connections with
/// the default settings share one, too.
///
/// ```no_run
/// use wingbeat_client::{ConnectOptions, TlsOptions};
///
/// # fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let tls = TlsOptions::default().with_authorities_pem(&std::fs::read("ca.pem")?)?;
/// let options = ConnectOptions::default().with_tls(tls);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct TlsOptions {
    trust: TrustedAuthorities,
    identity: Option<Arc<Identity>>,
    server_name: Option<ServerName<'static>>,
    /// The cached rustls configuration for `trust` and `identity`, with its TLS sessions. Options with other settings
    /// must not share it, because a resumed session checks neither the server's nor the client's certificate. `None`
    /// after a `const` constructor, which cannot allocate: `system` uses a static configuration, and `from_rustls` has
    /// its own.
    config: Option<Arc<OnceLock<ClientConfig>>>,
}

#[derive(Clone)]
enum TrustedAuthorities {
    System,
    Private(Arc<RootCertStore>),
    /// Accepts every certificate.
    AcceptAny,
    /// A rustls configuration of the application.
    Custom(Arc<ClientConfig>),
}

struct Identity {
    certificates: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

/// The TLS settings are invalid. Nothing was sent.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum TlsOptionsError {
    /// The PEM text contains no certificate, or an invalid one.
    #[error("expected certificates in PEM, found {0}")]
    Certificates(String),
    /// The PEM text contains no private key, or an invalid one.
    #[error("expected a private key in PEM, found {0}")]
    Key(String),
    /// The server name is neither a host name nor an IP address.
    #[error("{0:?} is neither a host name nor an address")]
    ServerName(String),
    /// The certificate does not match its key, or rustls refuses it.
    #[error(transparent)]
    Config(#[from] rustls::Error),
}

impl TlsOptions {
    /// Trusts the authorities of the operating system. This is the default.
    #[must_use]
    pub const fn system() -> Self {
        Self { trust: TrustedAuthorities::System, identity: None, server_name: None, config: None }
    }

    /// Trusts only the authorities in `pem`. It may be UTF-8 or UTF-16, and its line ends may be CRLF, missing, or
    /// written as `\n`.
    ///
    /// # Errors
    /// `pem` contains no certificate, or an invalid one.
    pub fn with_authorities_pem(self, pem: &[u8]) -> Result<Self, TlsOptionsError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(pem)? {
            roots.add(certificate)?;
        }
        Ok(Self { trust: TrustedAuthorities::Private(Arc::new(roots)), config: Some(Arc::default()), ..self })
    }

    /// Sets the client certificate for servers that ask for one: the certificate chain, starting with the client's own
    /// certificate, and the private key, which must not be encrypted. Both may be the same text, in the forms of
    /// [`with_authorities_pem`](Self::with_authorities_pem).
    ///
    /// # Errors
    /// One of the two is not valid PEM. Whether they match is only checked when connecting.
    pub fn with_certificate_pem(self, certificate: &[u8], key: &[u8]) -> Result<Self, TlsOptionsError> {
        let identity = Identity { key: private_key(key)?, certificates: certificates(certificate)? };
        Ok(Self { identity: Some(Arc::new(identity)), config: Some(Arc::default()), ..self })
    }

    /// Sends this server name (SNI) and expects it in the certificate, instead of the host in the URL.
    ///
    /// # Errors
    /// `name` is neither a host name nor an IP address.
    pub fn with_server_name(self, name: &str) -> Result<Self, TlsOptionsError> {
        let name = ServerName::try_from(name.to_owned()).map_err(|_| TlsOptionsError::ServerName(name.to_owned()))?;
        Ok(Self { server_name: Some(name), ..self })
    }

    /// Removes the name that `with_server_name` has set, so that the TLS handshake uses the name of the host that it
    /// connects to.
    pub(super) fn without_server_name(self) -> Self {
        Self { server_name: None, ..self }
    }

    /// Accepts **every** certificate: anyone between client and server can read and change all data. Each connection
    /// logs a warning. For tests only.
    #[must_use]
    pub fn danger_accept_any_certificate(self) -> Self {
        Self { trust: TrustedAuthorities::AcceptAny, config: Some(Arc::default()), ..self }
    }

    /// Uses a configuration of rustls, except its ALPN protocols, which this crate sets.
    #[must_use]
    pub const fn from_rustls(config: Arc<ClientConfig>) -> Self {
        Self { trust: TrustedAuthorities::Custom(config), identity: None, server_name: None, config: None }
    }

    /// Runs the TLS handshake on `stream` with `host`, and offers the ALPN `protocols` in order of preference.
    pub(super) async fn connect(
        &self,
        stream: Box<dyn Io>,
        host: &str,
        protocols: &[&[u8]],
    ) -> io::Result<TlsStream<Box<dyn Io>>> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
        let mut config = self.config()?;
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => ServerName::try_from(host.to_owned()).map_err(invalid)?,
        };
        if matches!(self.trust, TrustedAuthorities::AcceptAny) {
            tracing::warn!(host, "the server's certificate is not verified, as the application asks");
        }
        TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(add_hint)
    }

    fn config(&self) -> io::Result<ClientConfig> {
        static DEFAULT: OnceLock<ClientConfig> = OnceLock::new();
        let provider = || Arc::new(ring::default_provider());
        let cell = self.config.as_deref().unwrap_or(&DEFAULT);
        match &self.trust {
            TrustedAuthorities::Custom(config) => Ok((**config).clone()),
            TrustedAuthorities::System => {
                keep_success(cell, || self.new_config(system_verifier().map_err(io::Error::other)?))
            }
            TrustedAuthorities::Private(roots) => keep_success(cell, || {
                let verifier = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider()).build();
                self.new_config(verifier.map_err(|error| invalid_options(rustls::Error::General(error.to_string())))?)
            }),
            TrustedAuthorities::AcceptAny => {
                keep_success(cell, || self.new_config(Arc::new(AcceptAnyCertificate(provider()))))
            }
        }
    }

    fn new_config(&self, verifier: Arc<dyn ServerCertVerifier>) -> io::Result<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().map_err(invalid_options)?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let Some(identity) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        builder.with_client_auth_cert(identity.certificates.clone(), identity.key.clone_key()).map_err(invalid_options)
    }
}

impl Default for TlsOptions {
    fn default() -> Self {
        Self::system()
    }
}

/// Does not print the private key.
impl fmt::Debug for TlsOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let roots = match self.trust {
            TrustedAuthorities::System => "the system's",
            TrustedAuthorities::Private(_) => "private",
            TrustedAuthorities::AcceptAny => "anybody",
            TrustedAuthorities::Custom(_) => "as configured",
        };
        let mut options = f.debug_struct("TlsOptions");
        options.field("authorities", &roots).field("server_name", &self.server_name);
        options.field("has_certificate", &self.identity.is_some()).finish()
    }
}

fn invalid_options(error: rustls::Error) -> io::Error {
    io::Error::other(TlsOptionsError::Config(error))
}

fn certificates(input: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsOptionsError> {
    let strict = pem::certificates(input).map_err(|found| TlsOptionsError::Certificates(found.to_string()))?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(strict.as_bytes()).collect();
    certificates.map_err(|error| TlsOptionsError::Certificates(error.to_string()))
}

fn private_key(input: &[u8]) -> Result<PrivateKeyDer<'static>, TlsOptionsError> {
    let strict = pem::private_key(input).map_err(|found| TlsOptionsError::Key(found.to_string()))?;
    PrivateKeyDer::from_pem_slice(strict.as_bytes()).map_err(|error| TlsOptionsError::Key(error.to_string()))
}

/// The certificates are loaded once: some systems store them in hundreds of files. After a failure, such as too many
/// open files, the next attempt loads them again.
fn system_verifier() -> Result<Arc<dyn ServerCertVerifier>, rustls::Error> {
    static VERIFIER: OnceLock<Arc<dyn ServerCertVerifier>> = OnceLock::new();
    let load = || Ok(Arc::new(rustls_platform_verifier::Verifier::new(Arc::new(ring::default_provider()))?) as _);
    keep_success(&VERIFIER, load)
}

/// Returns the value in `cell`. If `cell` is empty, calls `make` and stores a successful result. An error is not
/// stored, so the next call tries again.
fn keep_success<T: Clone, E>(cell: &OnceLock<T>, make: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    match cell.get() {
        Some(value) => Ok(value.clone()),
        None => make().map(|value| cell.get_or_init(|| value).clone()),
    }
}

/// Accepts every certificate, but still checks that the server has the private key for it.
#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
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
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
