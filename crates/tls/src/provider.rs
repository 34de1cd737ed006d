//! Chooses the library that does the cryptography.

use std::sync::{Arc, LazyLock};

use rustls::Error;
use rustls::crypto::CryptoProvider;
use rustls::server::ProducesTickets;

const NO_PROVIDER: &str = "TLS needs a crypto provider: enable Wingbeat's `aws-lc-rs` or `ring` feature, or install a \
                           default rustls CryptoProvider";

/// The functions of the library that the Cargo features select.
struct Library {
    provider: fn() -> CryptoProvider,
    ticketer: fn() -> Result<Arc<dyn ProducesTickets>, Error>,
}

#[cfg(feature = "aws-lc-rs")]
const LIBRARY: Option<Library> = Some(Library {
    provider: rustls::crypto::aws_lc_rs::default_provider,
    ticketer: rustls::crypto::aws_lc_rs::Ticketer::new,
});
#[cfg(all(feature = "ring", not(feature = "aws-lc-rs")))]
#[allow(deprecated, reason = "rustls deprecates ring, but the application has chosen it")]
const LIBRARY: Option<Library> =
    Some(Library { provider: rustls::crypto::ring::default_provider, ticketer: rustls::crypto::ring::Ticketer::new });
#[cfg(not(any(feature = "aws-lc-rs", feature = "ring")))]
const LIBRARY: Option<Library> = None;

pub(crate) static BUILT_IN: LazyLock<Option<Arc<CryptoProvider>>> =
    LazyLock::new(|| LIBRARY.map(|library| Arc::new((library.provider)())));

/// A client sends a key for its first classical group. Servers expect X25519, and P-384 is several times slower.
#[cfg(any(feature = "outgoing", test))]
pub(crate) fn with_p384_last(provider: &CryptoProvider) -> CryptoProvider {
    let mut provider = provider.clone();
    provider.kx_groups.sort_by_key(|group| group.name() == rustls::NamedGroup::secp384r1);
    provider
}

/// Returns the provider that the application has installed, or else the built-in one: aws-lc-rs or ring, by the Cargo
/// features and in this order. Installs nothing.
///
/// # Errors
/// There is neither.
pub fn provider() -> Result<&'static Arc<CryptoProvider>, Error> {
    CryptoProvider::get_default().or_else(|| BUILT_IN.as_ref()).ok_or_else(|| Error::General(NO_PROVIDER.to_owned()))
}

/// Creates the keys that encrypt session tickets. An installed provider cannot do that, so this returns `None` without
/// a built-in one.
///
/// # Errors
/// The operating system provides no randomness.
pub fn ticketer() -> Result<Option<Arc<dyn ProducesTickets>>, Error> {
    LIBRARY.map(|library| (library.ticketer)()).transpose()
}
