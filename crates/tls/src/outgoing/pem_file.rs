//! Reads certificates and keys, in all forms of PEM that a server reads. No error shows a part of a file.

use std::fs::File;
use std::path::Path;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use wingbeat_base::pem;
use wingbeat_base::setting::files;

/// The content of a file with certificates, a key or credentials.
pub struct PemFile {
    name: String,
    bytes: Vec<u8>,
}

impl PemFile {
    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(path: &Path) -> Result<Self, String> {
        let name = pem::file_name(&path.to_string_lossy()).to_owned();
        let bytes = File::open(path).and_then(|file| files::read(file, files::MAX_TEXT_BYTES));
        let bytes = bytes.map_err(|error| format!("cannot read {name}: {error}"))?;
        Ok(Self { name, bytes })
    }

    /// Returns the file as it is.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the certificates.
    ///
    /// # Errors
    /// The file has no certificate, or a damaged one.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        certificates(&self.bytes).map_err(|found| self.fault("certificates", &found))
    }

    /// Returns the private key.
    ///
    /// # Errors
    /// The file has no key, or an encrypted or damaged one.
    pub fn private_key(&self) -> Result<PrivateKeyDer<'static>, String> {
        private_key(&self.bytes).map_err(|found| self.fault("a private key", &found))
    }

    fn fault(&self, expected: &str, found: &str) -> String {
        format!("{}: expected {expected} in PEM, found {found}", self.name)
    }
}

/// Prints only the name of the file.
impl std::fmt::Debug for PemFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("PemFile").field(&self.name).finish()
    }
}

/// Returns the certificates in a PEM text.
///
/// # Errors
/// The error says what the text has instead.
pub fn certificates(input: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let strict = pem::certificates(input).map_err(|found| found.to_string())?;
    CertificateDer::pem_slice_iter(strict.as_bytes()).collect::<Result<_, _>>().map_err(|error| error.to_string())
}

/// Returns the private key in a PEM text.
///
/// # Errors
/// The error says what the text has instead.
pub fn private_key(input: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let strict = pem::private_key(input).map_err(|found| found.to_string())?;
    PrivateKeyDer::from_pem_slice(strict.as_bytes()).map_err(|_| "a damaged key".to_owned())
}
