//! The files with which a node logs in to NATS: credentials, certificate authorities, and a client certificate.
//!
//! The NATS client reads certificates and keys itself at each handshake, but it understands only strict PEM. If a file
//! has another form, this module reads the files, and passes a TLS configuration to the client. It does not do so for
//! strict files, because with such a configuration the client also loads the system's certificates, and fails if one of
//! them cannot be read.

use std::path::PathBuf;
use std::sync::Arc;

use async_nats::ConnectOptions;
use async_nats::rustls::crypto::ring;
use async_nats::rustls::pki_types::pem::PemObject;
use async_nats::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use async_nats::rustls::{ClientConfig, RootCertStore};
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::PemFile;

/// The paths that the application has set.
#[derive(Clone, Default)]
pub(crate) struct LoginFiles {
    #[cfg(feature = "credentials")]
    pub(crate) credentials: Option<PathBuf>,
    pub(crate) root_certificates: Option<PathBuf>,
    pub(crate) client_certificate: Option<(PathBuf, PathBuf)>,
}

impl LoginFiles {
    /// Reads the files as they are now, and adds them to `options`.
    pub(crate) fn apply(&self, mut options: ConnectOptions) -> Result<ConnectOptions, Fault> {
        let mut is_strict = true;
        let mut read = |path: &PathBuf, find: fn(&PemFile) -> Result<String, Fault>| {
            let file = PemFile::read(path)?;
            let found = find(&file)?;
            is_strict &= is_read_alike(file.as_bytes(), &found);
            Ok::<_, Fault>(found)
        };
        let roots = self.root_certificates.as_ref().map(|path| read(path, PemFile::certificates)).transpose()?;
        let identity = match &self.client_certificate {
            Some((chain, key)) => Some((read(chain, PemFile::certificates)?, read(key, PemFile::private_key)?)),
            None => None,
        };
        #[cfg(feature = "credentials")]
        if let Some(path) = &self.credentials {
            // The NATS client expects a line end after the last line.
            let credentials = wingbeat_base::pem::text(PemFile::read(path)?.as_bytes()) + "\n";
            let unreadable = |error| format!("cannot read the credentials file {}: {error}", path.display());
            options = options.credentials(&credentials).map_err(unreadable)?;
        }
        if !is_strict {
            return Ok(options.tls_client_config(tls_config(roots.as_deref(), identity.as_ref())?));
        }
        if let Some(path) = self.root_certificates.clone() {
            options = options.add_root_certificates(path);
        }
        if let Some((chain, key)) = self.client_certificate.clone() {
            options = options.add_client_certificate(chain, key);
        }
        Ok(options)
    }
}

/// Whether the NATS client would find the same key or certificates in `file` as in `strict`, which is the file
/// converted to strict PEM.
fn is_read_alike(file: &[u8], strict: &str) -> bool {
    let chain = |pem| CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>().ok();
    match PrivateKeyDer::from_pem_slice(strict.as_bytes()) {
        Ok(key) => PrivateKeyDer::from_pem_slice(file).is_ok_and(|found| found == key),
        Err(_) => chain(file) == chain(strict.as_bytes()),
    }
}

/// Builds the configuration from certificates and a key in strict PEM.
fn tls_config(authorities: Option<&str>, identity: Option<&(String, String)>) -> Result<ClientConfig, Fault> {
    let parse = |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let mut roots = RootCertStore::empty();
    match authorities {
        Some(pem) => parse(pem)?.into_iter().try_for_each(|root| roots.add(root))?,
        None => _ = roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots);
    Ok(match identity {
        Some((chain, key)) => {
            builder.with_client_auth_cert(parse(chain)?, PrivateKeyDer::from_pem_slice(key.as_bytes())?)?
        }
        None => builder.with_no_client_auth(),
    })
}
