//! The files with which a node logs in to NATS: credentials, certificate authorities, and a client certificate.

use async_nats::ConnectOptions;
use async_nats::rustls::crypto::CryptoProvider;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::BrokerTls;
use wingbeat_tls::{Policy, has_unreadable_roots};

use crate::urls::Urls;

const UNREADABLE_ROOTS: &str = "the NATS client cannot read one of the system's certificate files: point SSL_CERT_FILE \
                                at a readable file, or install a default rustls CryptoProvider";

/// The paths that the application has set.
#[derive(Clone, Default)]
pub(crate) struct LoginFiles {
    #[cfg(feature = "credentials")]
    pub(crate) credentials: Option<std::path::PathBuf>,
    pub(crate) tls: BrokerTls,
}

impl LoginFiles {
    /// Reads the files as they are now, and adds them to the options of `urls`.
    pub(crate) fn apply(&self, urls: &Urls) -> Result<ConnectOptions, Fault> {
        let mut options = urls.options.clone();
        #[cfg(feature = "credentials")]
        if let Some(path) = &self.credentials {
            // The NATS client expects a line end after the last line.
            let credentials = wingbeat_base::pem::text(wingbeat_tls::PemFile::read(path)?.as_bytes()) + "\n";
            let unreadable = |error| format!("cannot read the credentials file {}: {error}", path.display());
            options = options.credentials(&credentials).map_err(unreadable)?;
        }
        // A server may require TLS even if the URL does not, so the NATS client always gets a configuration.
        let config = self.tls.config(None)?;
        if !urls.requires_tls && !self.tls.is_set() {
            options = options.tls_optional();
        }
        // Beside a configuration, the NATS client loads the system's authorities, and fails if one cannot be read. On
        // such a system it gets the paths instead, and accepts only strict PEM and the certificates of the web.
        if let Policy::Private(path) = &self.tls.policy
            && has_unreadable_roots()
        {
            // The NATS client then builds its own configuration, for which rustls would install a provider or panic.
            if CryptoProvider::get_default().is_none() {
                return Err(UNREADABLE_ROOTS.into());
            }
            if let Some(files) = &self.tls.client_certificate {
                let [chain, key] = files.paths();
                options = options.add_client_certificate(chain.into(), key.into());
            }
            return Ok(options.add_root_certificates(path.clone()));
        }
        Ok(options.tls_client_config(config))
    }
}
