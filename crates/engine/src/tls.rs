//! The TLS settings that NATS and Redis share. PostgreSQL has its own in the connection string.

use std::fmt;

use crate::identity_files::IdentityFiles;
use rustls::ClientConfig;
use rustls::pki_types::DnsName;
use wingbeat_tls::{ClientTls, Policy};

use crate::Fault;

/// The TLS settings of an adapter.
#[derive(Clone, Default)]
pub struct BrokerTls {
    /// Which certificates the broker may show.
    pub policy: Policy,
    /// The files with the client certificate and its key.
    pub client_certificate: Option<IdentityFiles>,
}

impl BrokerTls {
    /// Whether the application has changed a setting. The adapter then requires TLS.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.policy != Policy::System || self.client_certificate.is_some()
    }

    /// Reads the files as they are now. A server that is reached by IP address may also prove the name `listed_by`.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn config(&self, listed_by: Option<DnsName<'static>>) -> Result<ClientConfig, Fault> {
        let mut config = ClientTls { listed_by, ..ClientTls::new(self.policy.load()?) }.config()?;
        if let Some(files) = &self.client_certificate {
            files.add_to(&mut config)?;
        }
        Ok(config)
    }

    /// Logs a warning if the node accepts every certificate of `broker`.
    pub fn warn_if_unverified(&self, broker: &str) {
        if self.policy == Policy::Unverified {
            tracing::warn!(
                "the certificate of {broker} is not verified, so anyone on the network can read and change messages"
            );
        }
    }
}

/// Describes the settings for the list of rules that a server prints.
impl fmt::Display for BrokerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.client_certificate {
            Some(files) => write!(f, "{}, with the client certificate in {}", self.policy, files.name()),
            None => write!(f, "{}", self.policy),
        }
    }
}
