//! Builds the rustls configuration of an outgoing connection.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, DnsName, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, Error, InconsistentKeys, RootCertStore, SupportedProtocolVersion};
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::spki::SubjectPublicKeyInfoOwned;

use super::pem_file::PemFile;
use super::system;
use super::verifier::{CertificateVerifier, TrustedRoots};
use crate::provider::{provider, with_p384_last};

/// Which certificates a server may show.
#[derive(Clone)]
pub enum Trust {
    /// Those from the system's list of authorities.
    System,
    /// Those that the system's own verifier accepts. Clients need it, because phones have no list.
    Platform,
    /// These certificates, and those that they have issued.
    Private(Arc<[CertificateDer<'static>]>),
    /// All certificates. The server must still have the certificate's key.
    Any,
}

impl Trust {
    /// Trusts only these certificates, and those that they have issued.
    ///
    /// # Errors
    /// A certificate is malformed.
    pub fn private(certificates: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        for root in &certificates {
            // The store only checks that the certificate can be parsed.
            RootCertStore::empty().add(root.clone())?;
        }
        Ok(Self::Private(certificates.into()))
    }
}

/// A client certificate.
pub struct Identity {
    /// The chain, which begins with the client's own certificate.
    pub certificates: Vec<CertificateDer<'static>>,
    /// The key of the first certificate.
    pub key: PrivateKeyDer<'static>,
}

impl Identity {
    /// Reads two PEM files.
    ///
    /// # Errors
    /// A file cannot be read, or lacks its part.
    pub fn read(certificates: &Path, key: &Path) -> Result<Self, String> {
        let key = PemFile::read(key)?.private_key()?;
        Ok(Self { certificates: PemFile::read(certificates)?.certificates()?, key })
    }

    /// Makes `config` show this certificate to servers that ask for one.
    ///
    /// # Errors
    /// The key is of an unsupported kind, or does not belong to the certificate.
    pub fn add_to(&self, config: &mut ClientConfig) -> Result<(), Error> {
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(self.certified(config.crypto_provider())?));
        Ok(())
    }

    /// Pairs the certificates with their key.
    ///
    /// # Errors
    /// The key is unusable, or does not belong to the first certificate.
    pub fn certified(&self, provider: &CryptoProvider) -> Result<CertifiedKey, Error> {
        let key = provider.key_provider.load_private_key(self.key.clone_key())?;
        // `keys_match` of rustls cannot parse X.509 version 1, which short `openssl` commands make. A certificate that
        // cannot be parsed here is no error, because the server may parse it.
        if let Some(own) = self.certificates.first()
            && let Ok(own) = Certificate::from_der(own)
            && let Some(public_key) = key.public_key()
            && let Ok(public_key) = SubjectPublicKeyInfoOwned::from_der(&public_key)
            && public_key.subject_public_key != own.tbs_certificate().subject_public_key_info().subject_public_key
        {
            return Err(InconsistentKeys::KeyMismatch.into());
        }
        let certified = CertifiedKey::new(self.certificates.clone(), key);
        match certified.keys_match() {
            Err(error @ Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => Err(error),
            _ => Ok(certified),
        }
    }
}

/// The settings from which a configuration is built.
pub struct ClientTls {
    /// Which certificates the server may show.
    pub trust: Trust,
    /// Whether the certificate must name the host. Only PostgreSQL's `sslmode` turns this off.
    pub checks_name: bool,
    /// Whether a root counts only if it is valid now and may issue certificates, as in libpq. Default: no, as in rustls.
    pub checks_roots: bool,
    /// Default: TLS 1.2 and 1.3.
    pub versions: &'static [&'static SupportedProtocolVersion],
    /// A name that the server may prove instead of its IP address, because the host of that name has listed the server.
    /// [`Trust::Platform`] ignores it.
    pub listed_by: Option<DnsName<'static>>,
}

impl ClientTls {
    /// Creates the default settings.
    #[must_use]
    pub fn new(trust: Trust) -> Self {
        Self { trust, checks_name: true, checks_roots: false, versions: rustls::DEFAULT_VERSIONS, listed_by: None }
    }

    /// Builds the configuration, without a client certificate.
    ///
    /// # Errors
    /// The system's verifier cannot be loaded, there is no provider, or it has none of the versions.
    pub fn config(&self) -> Result<ClientConfig, Error> {
        let provider = Arc::new(with_p384_last(provider()?));
        let verifier = self.verifier(&provider)?;
        let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(self.versions)?;
        Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
    }

    fn verifier(&self, provider: &Arc<CryptoProvider>) -> Result<Arc<dyn ServerCertVerifier>, Error> {
        let trust = match &self.trust {
            Trust::Platform => return system::verifier(provider),
            Trust::System => Some(TrustedRoots::public()),
            Trust::Private(file) => Some(TrustedRoots::private(file.to_vec(), self.checks_roots)),
            Trust::Any => None,
        };
        Ok(Arc::new(CertificateVerifier {
            trust,
            checks_name: self.checks_name,
            listed_by: self.listed_by.clone().map(Into::into),
            checks_root_dates: self.checks_roots,
            algorithms: provider.signature_verification_algorithms,
        }))
    }
}
