//! TLS for clients: trusted authorities and client certificates. Certificates are verified unless the application turns
//! that off with `danger_accept_any_certificate`, which logs a warning for each connection.

use std::fmt;
use std::io;
use std::sync::{Arc, OnceLock};

use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use wingbeat_tls::{ClientTls, Identity, Trust};

use super::stream::Io;
use super::tls_failure::add_hint;

wingbeat_base::debug_as_sentence!(TlsOptionsError);

/// TLS options: which server certificates to trust, and which client certificate to present.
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
///
/// By default, a client trusts the operating system's certificate authorities and presents no certificate. It uses
/// rustls, and supports TLS 1.2 and 1.3.
///
/// The client uses the [crypto provider](rustls::crypto::CryptoProvider::install_default) that the process has installed
/// before its first connection, or else the one that the `aws-lc-rs` or `ring` feature selects.
///
/// Connections that use clones of the same `TlsOptions` share a cache for resuming TLS sessions. All connections with
/// the default settings share one, too.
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
    BuiltIn(Trust),
    /// A rustls configuration of the application.
    Custom(Arc<ClientConfig>),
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
    /// The certificate does not match its key, or rustls rejects it.
    #[error(transparent)]
    Config(#[from] rustls::Error),
}

impl TlsOptions {
    /// Trusts the authorities of the operating system. This is the default.
    #[must_use]
    pub const fn system() -> Self {
        Self { trust: TrustedAuthorities::BuiltIn(Trust::Platform), identity: None, server_name: None, config: None }
    }

    /// Trusts only the certificates in `pem` and the certificates that they have issued.
    ///
    /// The text can be UTF-8 or UTF-16. Its line endings can be CRLF, missing, or written as `\n`.
    ///
    /// # Errors
    /// Returns an error if `pem` contains no certificate, or an invalid one.
    pub fn with_authorities_pem(self, pem: &[u8]) -> Result<Self, TlsOptionsError> {
        let trust = Trust::private(certificates(pem)?)?;
        Ok(Self { trust: TrustedAuthorities::BuiltIn(trust), config: Some(Arc::default()), ..self })
    }

    /// Sets the client certificate to present to servers that request one.
    ///
    /// `certificate` is the certificate chain, starting with the client's own certificate, and `key` is the unencrypted
    /// private key. You can pass the same text for both, in any format that
    /// [`with_authorities_pem`](Self::with_authorities_pem) accepts.
    ///
    /// # Errors
    /// Returns an error if either argument is not valid PEM. Whether they match is only checked when connecting.
    pub fn with_certificate_pem(self, certificate: &[u8], key: &[u8]) -> Result<Self, TlsOptionsError> {
        let key = wingbeat_tls::private_key(key).map_err(TlsOptionsError::Key)?;
        let identity = Identity { key, certificates: certificates(certificate)? };
        Ok(Self { identity: Some(Arc::new(identity)), config: Some(Arc::default()), ..self })
    }

    /// Sends this server name (SNI) and expects it in the certificate, instead of the host in the URL.
    ///
    /// # Errors
    /// Returns an error if `name` is neither a host name nor an IP address.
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
        Self { trust: TrustedAuthorities::BuiltIn(Trust::Any), config: Some(Arc::default()), ..self }
    }

    /// Uses your own rustls configuration, except for its ALPN protocols, which this crate sets.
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
        if matches!(self.trust, TrustedAuthorities::BuiltIn(Trust::Any)) {
            tracing::warn!(host, "the server's certificate is not verified, as the settings ask");
        }
        TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(add_hint)
    }

    fn config(&self) -> io::Result<ClientConfig> {
        static DEFAULT: OnceLock<ClientConfig> = OnceLock::new();
        let trust = match &self.trust {
            TrustedAuthorities::Custom(config) => return Ok((**config).clone()),
            TrustedAuthorities::BuiltIn(trust) => trust.clone(),
        };
        let cell = self.config.as_deref().unwrap_or(&DEFAULT);
        if let Some(config) = cell.get() {
            return Ok(config.clone());
        }
        // An error is not stored, so the next connection tries again.
        let mut config = ClientTls::new(trust).config().map_err(io::Error::other)?;
        if let Some(identity) = &self.identity {
            identity.add_to(&mut config).map_err(|error| io::Error::other(TlsOptionsError::Config(error)))?;
        }
        Ok(cell.get_or_init(|| config).clone())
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
            TrustedAuthorities::BuiltIn(Trust::Platform | Trust::System) => "the system's",
            TrustedAuthorities::BuiltIn(Trust::Private(_)) => "private",
            TrustedAuthorities::BuiltIn(Trust::Any) => "anybody",
            TrustedAuthorities::Custom(_) => "as configured",
        };
        let mut options = f.debug_struct("TlsOptions");
        options.field("authorities", &roots).field("server_name", &self.server_name);
        options.field("has_certificate", &self.identity.is_some()).finish()
    }
}

fn certificates(input: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsOptionsError> {
    wingbeat_tls::certificates(input).map_err(TlsOptionsError::Certificates)
}
