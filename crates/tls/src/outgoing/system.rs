//! The authorities of the operating system. On Linux, its list and its verifier have the same authorities.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;

/// Whether one of the system's files with authorities cannot be read.
#[must_use]
pub fn has_unreadable_roots() -> bool {
    !rustls_native_certs::load_native_certs().errors.is_empty()
}

/// Reads the system's list, which `SSL_CERT_FILE` and `SSL_CERT_DIR` replace.
pub(crate) fn roots() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// The certificates are loaded once: some systems store them in hundreds of files. After a failure, such as too many
/// open files, the next call loads them again. The verifier keeps the `provider` with which it was loaded.
pub(crate) fn verifier(provider: &Arc<CryptoProvider>) -> Result<Arc<dyn ServerCertVerifier>, rustls::Error> {
    static VERIFIER: OnceLock<Arc<dyn ServerCertVerifier>> = OnceLock::new();
    if let Some(verifier) = VERIFIER.get() {
        return Ok(verifier.clone());
    }
    let verifier = rustls_platform_verifier::Verifier::new(provider.clone())?;
    Ok(VERIFIER.get_or_init(|| Arc::new(verifier)).clone())
}
