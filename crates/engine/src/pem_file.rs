//! Reads the files with which a node connects to a broker, in all forms of PEM that a server reads. No error shows a
//! part of a file.

use std::fs;
use std::path::Path;

use wingbeat_base::pem::{self, PemError};

use crate::Fault;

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
    pub fn read(path: &Path) -> Result<Self, Fault> {
        let name = pem::file_name(&path.to_string_lossy()).to_owned();
        let bytes = fs::read(path).map_err(|error| format!("cannot read {name}: {error}"))?;
        Ok(Self { name, bytes })
    }

    /// Returns the file as it is.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the certificates as strict PEM.
    ///
    /// # Errors
    /// The file has no certificate, or a damaged one.
    pub fn certificates(&self) -> Result<String, Fault> {
        pem::certificates(&self.bytes).map_err(|found| self.fault("certificates", found))
    }

    /// Returns the private key as strict PEM.
    ///
    /// # Errors
    /// The file has no key, or an encrypted or damaged one.
    pub fn private_key(&self) -> Result<String, Fault> {
        pem::private_key(&self.bytes).map_err(|found| self.fault("a private key", found))
    }

    fn fault(&self, expected: &str, found: PemError) -> Fault {
        format!("{}: expected {expected} in PEM, found {found}", self.name).into()
    }
}

/// Prints only the name of the file.
impl std::fmt::Debug for PemFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("PemFile").field(&self.name).finish()
    }
}
