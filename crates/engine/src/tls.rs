//! The TLS settings that NATS and Redis share. PostgreSQL has its own in the connection string.

use std::path::PathBuf;

use rustls::ClientConfig;
use rustls::pki_types::DnsName;
use wingbeat_tls::{ClientTls, Identity, Policy, explain};

use crate::Fault;

/// The TLS settings of an adapter.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct BrokerTls {
    /// Which certificates the broker may show.
    pub policy: Policy,
    /// The files with the client certificate and its key.
    pub client_certificate: Option<(PathBuf, PathBuf)>,
}

impl BrokerTls {
    /// Whether the application has changed a setting. The adapter then requires TLS.
    #[must_use]
    pub fn is_set(&self) -> bool {
        *self != Self::default()
    }

    /// Reads the files as they are now.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn config(&self) -> Result<ClientConfig, Fault> {
        self.config_for_listed(None)
    }

    /// As [`config`](Self::config), but a server that is reached by IP address may also prove the name `listed_by`.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn config_for_listed(&self, listed_by: Option<DnsName<'static>>) -> Result<ClientConfig, Fault> {
        let mut config = ClientTls::new(self.policy.load()?).config_for_listed(listed_by)?;
        if let Some((chain, key)) = &self.client_certificate {
            Identity::read(chain, key)?.add_to(&mut config).map_err(|error| explain(&error))?;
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
