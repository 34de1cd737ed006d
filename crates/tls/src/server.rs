//! Builds the rustls configuration of a server.
//!
//! Among the classical key exchanges, rustls chooses P-384 whenever the client lists it. Nearly every client does, but
//! sends a key only for X25519. That costs a second hello, and several times the CPU time. A server without P-384 would
//! reject the clients that have nothing else. So this server offers P-384 only to clients that prefer it.
//!
//! rustls has no setting for this. It shows the hello to the certificate resolver, and then, in the same call, asks
//! each group whether it is usable. A thread-local value carries the client's preference from one to the other.

#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::sync::{Arc, OnceLock};

use rustls::crypto::{ActiveKeyExchange, CryptoProvider, SupportedKxGroup};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{Error, NamedGroup, ProtocolVersion, ServerConfig};

use crate::provider::{BUILT_IN, provider};

thread_local! {
    /// Whether the hello that this thread is answering lists a faster group before P-384.
    static PREFERS_FASTER_GROUP: Cell<bool> = const { Cell::new(false) };
}

/// Builds the configuration for a certificate chain and its key, with TLS 1.2 and 1.3.
///
/// # Errors
/// The key does not match the certificate, there is no provider, or it does not support the key or any version.
pub fn server_config(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<ServerConfig, Error> {
    config_with(provider()?, chain, key)
}

fn config_with(
    provider: &Arc<CryptoProvider>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, Error> {
    let provider = with_optional_p384(provider);
    let certificate = Arc::new(CertifiedKey::from_der(chain, key, &provider)?);
    let groups = provider.kx_groups.iter().map(|group| group.name());
    let faster_groups = groups.filter(|name| matches!(name, NamedGroup::X25519 | NamedGroup::secp256r1)).collect();
    let builder = ServerConfig::builder_with_provider(Arc::new(provider)).with_safe_default_protocol_versions()?;
    Ok(builder.with_no_client_auth().with_cert_resolver(Arc::new(HelloReader { certificate, faster_groups })))
}

fn with_optional_p384(provider: &Arc<CryptoProvider>) -> CryptoProvider {
    // rustls needs a group that lives forever. A process has at most two providers: ours and the installed one.
    static OF_BUILT_IN: OnceLock<OptionalP384> = OnceLock::new();
    static OF_INSTALLED: OnceLock<OptionalP384> = OnceLock::new();
    let is_built_in = BUILT_IN.as_ref().is_some_and(|built_in| Arc::ptr_eq(built_in, provider));
    let optional = if is_built_in { &OF_BUILT_IN } else { &OF_INSTALLED };

    let mut provider = CryptoProvider::clone(provider);
    if let Some(group) = provider.kx_groups.iter_mut().find(|group| group.name() == NamedGroup::secp384r1) {
        *group = optional.get_or_init(|| OptionalP384(*group));
    }
    provider
}

/// Gives every client the same certificate, and notes which group the client prefers.
#[derive(Debug)]
struct HelloReader {
    certificate: Arc<CertifiedKey>,
    /// The provider's classical groups that are faster than P-384.
    faster_groups: Vec<NamedGroup>,
}

impl ResolvesServerCert for HelloReader {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let listed = hello.named_groups().unwrap_or_default();
        let preferred = listed.iter().take_while(|&&name| name != NamedGroup::secp384r1);
        // A hybrid key contains one for X25519, which clients send by itself, too.
        let mut classical =
            preferred.map(|&name| if name == NamedGroup::X25519MLKEM768 { NamedGroup::X25519 } else { name });
        PREFERS_FASTER_GROUP.set(classical.any(|name| self.faster_groups.contains(&name) && listed.contains(&name)));
        Some(self.certificate.clone())
    }
}

/// A provider's P-384, which is unusable for a client that prefers a faster group.
#[derive(Debug)]
struct OptionalP384(&'static dyn SupportedKxGroup);

impl SupportedKxGroup for OptionalP384 {
    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        !PREFERS_FASTER_GROUP.get() && self.0.usable_for_version(version)
    }

    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        self.0.start()
    }

    fn name(&self) -> NamedGroup {
        self.0.name()
    }

    fn fips(&self) -> bool {
        self.0.fips()
    }
}
