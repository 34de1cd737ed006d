//! Where a server is, and how a node logs in to it.

use std::fmt;
use std::sync::Arc;

use redis::{ConnectionAddr, ConnectionInfo};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::DnsName;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::BrokerTls;
use wingbeat_tls::Policy;

/// The address of one server, with the credentials and the TLS settings for it.
#[derive(Clone)]
pub(crate) struct ServerAddress {
    pub(crate) info: ConnectionInfo,
    pub(crate) tls: Option<Arc<ServerTls>>,
}

/// The TLS settings for one URL, and for the servers that a node learns of through it.
pub(crate) struct ServerTls {
    pub(crate) settings: BrokerTls,
    config: ClientConfig,
}

impl ServerTls {
    /// Returns the configuration for a new connection, with the client certificate as it is now.
    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let mut config = self.config.clone();
        if let Some(files) = &self.settings.client_certificate {
            files.add_to(&mut config)?;
        }
        Ok(Arc::new(config))
    }
}

impl ServerAddress {
    /// Combines a parsed URL with the settings of the adapter, and reads their files.
    pub(crate) fn new(info: ConnectionInfo, mut settings: BrokerTls) -> Result<Self, Fault> {
        let ConnectionAddr::TcpTls { host, insecure, .. } = info.addr() else {
            if settings.is_set() {
                return Err("expected rediss:// beside settings for TLS, found a URL without TLS".into());
            }
            return Ok(Self { info, tls: None });
        };
        if *insecure {
            if matches!(settings.policy, Policy::Private(_)) {
                return Err("expected either #insecure in the URL or a CA file, found both".into());
            }
            settings.policy = Policy::Unverified;
        }
        // By default, a Cluster or a Sentinel lists its servers by IP address, which hosted certificates rarely name.
        let config = settings.config(DnsName::try_from(host.clone()).ok())?;
        Ok(Self { info, tls: Some(Arc::new(ServerTls { settings, config })) })
    }

    pub(crate) fn addr(&self) -> &ConnectionAddr {
        self.info.addr()
    }

    /// Says how the node verifies this server.
    pub(crate) fn tls_policy(&self) -> String {
        self.tls.as_ref().map_or_else(|| "no TLS".to_owned(), |tls| tls.settings.to_string())
    }
}

/// Prints no credentials.
impl fmt::Debug for ServerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.addr(), f)
    }
}
