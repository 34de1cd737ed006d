//! The files with which a node logs in to NATS: credentials, certificate authorities, and a client certificate.

use async_nats::ConnectOptions;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::BrokerTls;
use wingbeat_tls::{Policy, has_unreadable_roots};

/// The paths that the application has set.
#[derive(Clone, Default)]
pub(crate) struct LoginFiles {
    #[cfg(feature = "credentials")]
    pub(crate) credentials: Option<std::path::PathBuf>,
    pub(crate) tls: BrokerTls,
}

impl LoginFiles {
    /// Reads the files as they are now, and adds them to `options`.
    pub(crate) fn apply(&self, mut options: ConnectOptions) -> Result<ConnectOptions, Fault> {
        #[cfg(feature = "credentials")]
        if let Some(path) = &self.credentials {
            // The NATS client expects a line end after the last line.
            let credentials = wingbeat_base::pem::text(wingbeat_tls::PemFile::read(path)?.as_bytes()) + "\n";
            let unreadable = |error| format!("cannot read the credentials file {}: {error}", path.display());
            options = options.credentials(&credentials).map_err(unreadable)?;
        }
        // A configuration would make the NATS client require TLS. Without one, it trusts the system's authorities.
        if !self.tls.is_set() {
            return Ok(options);
        }
        let config = self.tls.config()?;
        // Beside a configuration, the NATS client loads the system's authorities, and fails if one cannot be read. On
        // such a system it gets the paths instead, and accepts only strict PEM and the certificates of the web.
        if let Policy::Private(path) = &self.tls.policy
            && has_unreadable_roots()
        {
            if let Some(files) = &self.tls.client_certificate {
                let [chain, key] = files.paths();
                options = options.add_client_certificate(chain.into(), key.into());
            }
            return Ok(options.add_root_certificates(path.clone()));
        }
        Ok(options.tls_client_config(config))
    }
}
