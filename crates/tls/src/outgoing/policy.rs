//! The choice that a user makes for one destination.

use std::fmt;
use std::path::PathBuf;

use wingbeat_base::pem;

use super::config::Trust;
use super::pem_file::PemFile;

/// Which certificates one destination may show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Those from the authorities of the system.
    #[default]
    System,
    /// Those in this PEM file, and those from the authorities in it.
    Private(PathBuf),
    /// All certificates.
    Unverified,
}

impl Policy {
    /// Reads the policy's file as it is now.
    ///
    /// # Errors
    /// The file cannot be read, or has no certificate, or a damaged one.
    pub fn load(&self) -> Result<Trust, String> {
        match self {
            Self::System => Ok(Trust::System),
            Self::Private(path) => Trust::private(PemFile::read(path)?.certificates()?)
                .map_err(|error| format!("{}: expected certificates, found a damaged one ({error})", path.display())),
            Self::Unverified => Ok(Trust::Any),
        }
    }
}

/// Describes the policy for the list of rules that a server prints.
impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::System => f.write_str("TLS, verified by the system's authorities"),
            Self::Private(path) => {
                write!(f, "TLS, verified by the authorities in {}", pem::file_name(&path.to_string_lossy()))
            }
            Self::Unverified => f.write_str("TLS, NOT verified"),
        }
    }
}
