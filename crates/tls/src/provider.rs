//! Chooses the library that does the cryptography.

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;
#[cfg(feature = "aws-lc-rs")]
use rustls::crypto::aws_lc_rs as built_in;
#[cfg(not(feature = "aws-lc-rs"))]
use rustls::crypto::ring as built_in;
use rustls::server::ProducesTickets;
use rustls::{Error, NamedGroup};

pub(crate) static BUILT_IN: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    #[allow(deprecated, reason = "rustls deprecates ring, which a build without `aws-lc-rs` has chosen")]
    Arc::new(with_p384_last(built_in::default_provider()))
});

/// A client sends a key for its first classical group. Servers expect X25519, and P-384 is several times slower.
pub(crate) fn with_p384_last(mut provider: CryptoProvider) -> CryptoProvider {
    provider.kx_groups.sort_by_key(|group| group.name() == NamedGroup::secp384r1);
    provider
}

/// Returns the provider that the application has installed, or else the built-in one: aws-lc-rs with the feature of
/// that name, and ring without it. Installs nothing.
#[must_use]
pub fn provider() -> &'static Arc<CryptoProvider> {
    CryptoProvider::get_default().unwrap_or_else(|| &BUILT_IN)
}

/// Creates the keys that encrypt session tickets. An installed provider cannot do that, so the built-in one does.
///
/// # Errors
/// The operating system provides no randomness.
pub fn ticketer() -> Result<Arc<dyn ProducesTickets>, Error> {
    built_in::Ticketer::new()
}
