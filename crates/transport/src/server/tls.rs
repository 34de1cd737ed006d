//! The certificate and key of a TLS listener. They can be replaced at run time.

mod validity;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::pki_types::pem::{Error as PemError, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ProducesTickets;
use validity::Validity;
use wingbeat_base::pem;

/// A listener's TLS certificate and private key.
///
/// All clones share them, so calling [`reload`](Self::reload) on one clone updates the others.
///
/// The server supports TLS 1.2 and 1.3 through rustls. An idle TLS connection uses 4 KB, and the server buffers at
/// most 80 KiB of input and 33 KiB of output for it.
///
/// # Crypto provider
///
/// The server uses the [crypto provider](rustls::crypto::CryptoProvider::install_default) that is installed when the
/// certificate is loaded. If there is none, it uses the one selected by the `aws-lc-rs` or `ring` feature.
///
/// # Session resumption
///
/// Clients resume sessions with tickets, which use no memory on the server. An installed provider can't encrypt
/// tickets, so the server uses the provider of its Cargo feature for them. Without either feature, the server keeps a
/// small session cache instead. To change this, use [`from_rustls`](Self::from_rustls).
///
/// # Key exchange
///
/// The server chooses X25519MLKEM768 if both sides support it. Otherwise, it takes the client's first choice among
/// X25519, P-256 and P-384. Browsers and most other clients send a key for that choice in their first message, so the
/// handshake needs no extra round trip.
#[derive(Clone)]
pub struct TlsConfig {
    inner: Arc<SharedTls>,
}

struct SharedTls {
    files: Option<PemFiles>,
    current: RwLock<LoadedTls>,
}

/// The files that a reload reads again. Session tickets stay valid after a reload.
struct PemFiles {
    certificates: PathBuf,
    key: PathBuf,
    tickets: Option<Arc<dyn ProducesTickets>>,
}

struct LoadedTls {
    /// The configuration without HTTP/2, and the one with it.
    configs: [Arc<ServerConfig>; 2],
    /// The dates of the server's own certificate. `None` if the application has supplied its own rustls configuration.
    validity: Option<Validity>,
    /// The number of certificates in the chain. 0 if the application has supplied its own rustls configuration.
    chain_length: usize,
}

impl TlsConfig {
    /// Loads a certificate chain and its private key from PEM files.
    ///
    /// The chain must start with the server's own certificate. The key can be PKCS #8, PKCS #1 or SEC1, and must not be
    /// encrypted. To read the files again later, call [`reload`](Self::reload).
    ///
    /// Both paths can point to the same file. A file can be UTF-8 or UTF-16, and its line endings can be CRLF, missing,
    /// or written as a literal `\n`. Errors never include a file's contents.
    ///
    /// # Errors
    /// Returns an error if a file can't be read or doesn't contain the expected PEM data, or if the key doesn't match
    /// the certificate.
    pub fn from_pem_files(certificates: impl AsRef<Path>, key: impl AsRef<Path>) -> Result<Self, TlsError> {
        let files =
            PemFiles { certificates: certificates.as_ref().into(), key: key.as_ref().into(), tickets: tickets()? };
        let current = files.load()?;
        Ok(Self::new(Some(files), current))
    }

    /// Loads a certificate chain and its private key from PEM text.
    ///
    /// # Errors
    /// Returns the same errors as [`from_pem_files`](Self::from_pem_files).
    pub fn from_pem(certificates: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let chain = Pem { place: "the certificates", text: certificates };
        LoadedTls::from_pem(chain, Pem { place: "the key", text: key }, tickets()?)
            .map(|current| Self::new(None, current))
    }

    /// Uses your own rustls configuration, for example to verify client certificates or to choose a certificate by host
    /// name.
    ///
    /// If the configuration sets ALPN protocols, the server leaves them unchanged. Otherwise, it offers `http/1.1`,
    /// plus `h2` if the listener accepts HTTP/2.
    ///
    /// The key exchange follows the rules of rustls, which prefers P-384 to X25519. Most clients without X25519MLKEM768
    /// then need a second round trip, unless you remove P-384 from the provider's `kx_groups`.
    #[must_use]
    pub fn from_rustls(config: ServerConfig) -> Self {
        Self::new(None, LoadedTls::new(config))
    }

    fn new(files: Option<PemFiles>, current: LoadedTls) -> Self {
        Self { inner: Arc::new(SharedTls { files, current: RwLock::new(current) }) }
    }

    /// Reloads the certificate and key files for new connections.
    ///
    /// Returns `false` if this configuration wasn't loaded from files. Logs a warning if the new chain is shorter than
    /// the old one.
    ///
    /// # Errors
    /// Returns the same errors as [`from_pem_files`](Self::from_pem_files). Also returns an error if the old
    /// certificate is still valid but the new one has expired or isn't valid yet. After an error, the old certificate
    /// and key stay in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let Some(files) = &self.inner.files else { return Ok(false) };
        let new = files.load()?;
        let now = SystemTime::now();
        if let Some(fault) = new.fault(now)
            && self.inner.current.read().fault(now).is_none()
        {
            return Err(TlsError::OutOfDate { path: files.certificates.clone(), fault });
        }
        // An authority may shorten its chain, so this is no error.
        let old_length = self.inner.current.read().chain_length;
        if new.chain_length < old_length {
            tracing::warn!(
                file = name(&files.certificates),
                "the TLS certificate chain has shrunk from {old_length} certificates to {}; if an intermediate \
                 certificate is missing, clients refuse the server: use the file with the full chain",
                new.chain_length
            );
        }
        self.set(new);
        Ok(true)
    }

    /// Replaces the whole configuration, for new connections.
    pub fn replace(&self, config: ServerConfig) {
        self.set(LoadedTls::new(config));
    }

    fn set(&self, current: LoadedTls) {
        *self.inner.current.write() = current;
        self.report();
    }

    /// Reports the certificate's expiry date to the log and the metrics. A server calls this when it starts.
    pub(crate) fn report(&self) {
        let validity = self.inner.current.read().validity;
        let file = self.inner.files.as_ref().map(|files| name(&files.certificates));
        #[cfg(feature = "metrics")]
        crate::observer::metrics::set_certificate_end(
            file.clone().unwrap_or_default(),
            validity.map(|validity| validity.not_after.unix_duration()),
        );
        let Some(validity) = validity else { return };
        match validity.fault(SystemTime::now()) {
            Some(fault) => tracing::warn!(file, "the TLS certificate {fault}, so clients refuse it"),
            None => tracing::info!(file, "the TLS certificate is valid until {}", validity.not_after),
        }
    }

    /// Returns the rustls configuration for a new connection, in case you accept TLS connections yourself.
    ///
    /// `offers_http2` adds `h2` to the ALPN protocols.
    ///
    /// Keep its certificate resolver, which also selects the key exchange. For a resolver of your own, build a new
    /// configuration and pass it to [`from_rustls`](Self::from_rustls).
    #[must_use]
    pub fn server_config(&self, offers_http2: bool) -> Arc<ServerConfig> {
        let current = self.inner.current.read();
        current.configs[usize::from(offers_http2)].clone()
    }
}

fn tickets() -> Result<Option<Arc<dyn ProducesTickets>>, TlsError> {
    wingbeat_tls::ticketer().map_err(TlsError::Unusable)
}

impl PemFiles {
    fn load(&self) -> Result<LoadedTls, TlsError> {
        let read = |path: &PathBuf| std::fs::read(path).map_err(|source| TlsError::File { path: path.clone(), source });
        let certificates = read(&self.certificates)?;
        let key = read(&self.key)?;
        let chain = Pem { place: &name(&self.certificates), text: &certificates };
        LoadedTls::from_pem(chain, Pem { place: &name(&self.key), text: &key }, self.tickets.clone())
    }
}

/// A certificate chain or a private key in PEM format.
struct Pem<'a> {
    /// The name of the text in error messages: a file path or a description.
    place: &'a str,
    text: &'a [u8],
}

impl LoadedTls {
    fn from_pem(chain: Pem<'_>, key: Pem<'_>, tickets: Option<Arc<dyn ProducesTickets>>) -> Result<Self, TlsError> {
        let chain = parse_chain(chain.place, chain.text)?;
        let key = parse_key(key.place, key.text)?;
        let validity = chain.first().and_then(|own| Validity::of(own));
        let chain_length = chain.len();
        let mut config = wingbeat_tls::server_config(chain, key).map_err(TlsError::Unusable)?;
        if let Some(tickets) = tickets {
            config.ticketer = tickets;
        }
        Ok(Self { validity, chain_length, ..Self::new(config) })
    }

    fn fault(&self, now: SystemTime) -> Option<String> {
        self.validity?.fault(now)
    }

    fn new(config: ServerConfig) -> Self {
        if !config.alpn_protocols.is_empty() {
            let config = Arc::new(config);
            return Self { configs: [config.clone(), config], validity: None, chain_length: 0 };
        }
        let mut without = config;
        let mut with = without.clone();
        without.alpn_protocols = vec![b"http/1.1".to_vec()];
        with.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Self { configs: [Arc::new(without), Arc::new(with)], validity: None, chain_length: 0 }
    }
}

/// Does not show the key.
impl fmt::Debug for TlsConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("TlsConfig");
        if let Some(PemFiles { certificates, key, .. }) = &self.inner.files {
            debug.field("certificates", certificates).field("key", key);
        }
        debug.finish_non_exhaustive()
    }
}

/// The error returned when a certificate or key can't be used.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", name(path))]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A file or text is not valid PEM, or contains no private key.
    #[error("{place}: {}", explain(source))]
    Pem {
        /// The file's path, or a description of the PEM text.
        place: String,
        /// What is wrong with the file or text.
        source: PemError,
    },
    /// The file or text for the certificate chain contains no certificate.
    #[error("{place}: there is no certificate in it")]
    NoCertificate {
        /// The file's path, or a description of the PEM text.
        place: String,
    },
    /// The key does not match the certificate, one of them is of an unsupported kind, or there is no crypto provider.
    #[error("the certificate cannot be used: {}", why_unusable(.0))]
    Unusable(#[source] rustls::Error),
    /// A reload found a certificate that has expired or isn't valid yet.
    #[error("{}: expected a certificate that is valid now, found one that {fault}", name(path))]
    #[non_exhaustive]
    OutOfDate {
        /// The path of the file.
        path: PathBuf,
        /// Why the certificate is not valid: `expired at` or `is not valid before`, followed by that date from the
        /// certificate.
        fault: String,
    },
}

wingbeat_base::debug_as_sentence!(TlsError);

fn explain(error: &PemError) -> String {
    match error {
        PemError::NoItemsFound => "there is no private key in it".to_owned(),
        PemError::Io(error) => error.to_string(),
        error => format!("this is no PEM: {error}"),
    }
}

fn why_unusable(error: &rustls::Error) -> String {
    let text = error.to_string();
    // rustls has no variant for this error of webpki.
    if text.contains("UnsupportedCertVersion") {
        return "expected X.509 version 3, found an older one; create it with a subjectAltName".to_owned();
    }
    if *error == rustls::InconsistentKeys::KeyMismatch.into() {
        return format!("the key does not belong to the first certificate ({text})");
    }
    text
}

fn name(path: &Path) -> String {
    pem::file_name(&path.to_string_lossy()).to_owned()
}

fn parse_chain(place: &str, input: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let place = place.to_owned();
    let chain = match pem::certificates(input) {
        Ok(strict) => CertificateDer::pem_slice_iter(strict.as_bytes()).collect(),
        Err(pem::PemError::Missing) => return Err(TlsError::NoCertificate { place }),
        Err(found) => Err(unexpected("certificates", found)),
    };
    chain.map_err(|source| TlsError::Pem { place, source })
}

fn parse_key(place: &str, input: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let key = match pem::private_key(input) {
        Ok(strict) => PrivateKeyDer::from_pem_slice(strict.as_bytes()),
        Err(pem::PemError::Missing) => Err(PemError::NoItemsFound),
        Err(found) => Err(unexpected("a private key", found)),
    };
    key.map_err(|source| TlsError::Pem { place: place.to_owned(), source })
}

fn unexpected(expected: &str, found: pem::PemError) -> PemError {
    PemError::Io(io::Error::new(io::ErrorKind::InvalidData, format!("expected {expected} in PEM, found {found}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pem() -> (String, String) {
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
        (own.cert.pem(), own.signing_key.serialize_pem())
    }

    fn error(certificates: &str, key: &str) -> String {
        TlsConfig::from_pem(certificates.as_bytes(), key.as_bytes()).expect_err("unusable").to_string()
    }

    #[test]
    fn what_is_wrong_is_said() {
        let ((certificate, key), (_, other_key)) = (pem(), pem());
        TlsConfig::from_pem(certificate.as_bytes(), key.as_bytes()).expect("a pair");
        assert_eq!(error("", &key), "the certificates: there is no certificate in it");
        assert_eq!(error(&key, &key), "the certificates: there is no certificate in it");
        assert_eq!(error(&certificate, ""), "the key: there is no private key in it");
        assert_eq!(error(&certificate, &certificate), "the key: there is no private key in it");
        assert!(error(&certificate[..99], &key).contains("expected certificates in PEM, found a BEGIN line"));
        let encrypted = error(&certificate, &key.replace("PRIVATE", "ENCRYPTED PRIVATE"));
        assert!(encrypted.starts_with("the key: expected a private key in PEM, found an encrypted key"), "{encrypted}");
        assert!(error(&certificate, &other_key).starts_with("the certificate cannot be used: "));
    }

    #[test]
    fn key_and_certificate_may_share_one_line_of_an_environment_variable() {
        let (certificate, key) = pem();
        let both = format!("\u{FEFF}{:?}", key + &certificate);
        TlsConfig::from_pem(both.as_bytes(), both.as_bytes()).expect("a pair");
    }

    #[test]
    fn a_certificate_that_is_out_of_date_replaces_only_another_such() {
        let folder = wingbeat_testkit::Folder::new("dates");
        let install = |from, until| wingbeat_testkit::Identity::valid(from..until).save(&folder);
        let [chain, key] = install(2001, 2002);
        let config = TlsConfig::from_pem_files(chain, key).expect("a server starts with an expired one");
        for (from, until, refusal, in_use) in [
            (2001, 2003, None, 2003),
            (2001, 2200, None, 2200),
            (2001, 2004, Some("found one that expired at 2004-01-01T00:00:00Z"), 2200),
            (2300, 2400, Some("found one that is not valid before 2300-01-01T00:00:00Z"), 2200),
            (2001, 2100, None, 2100),
        ] {
            install(from, until);
            let error = config.reload().err().map(|error| error.to_string());
            assert_eq!(error.as_deref().and_then(|error| error.split(", ").last()), refusal);
            assert_eq!(config.inner.current.read().validity.expect("dates").not_after.year(), in_use);
        }
    }

    #[test]
    fn http2_is_offered_where_it_is_spoken() {
        let (certificate, key) = pem();
        let config = TlsConfig::from_pem(certificate.as_bytes(), key.as_bytes()).expect("a pair");
        assert_eq!(config.server_config(false).alpn_protocols, [b"http/1.1".to_vec()]);
        assert_eq!(config.server_config(true).alpn_protocols, [b"h2".to_vec(), b"http/1.1".to_vec()]);
        assert!(!config.reload().expect("nothing to read"), "there are no files");
        assert!(!format!("{config:?}").contains("PRIVATE"), "{config:?}");
    }
}
