//! Why a server could not start.

use std::io;
use std::net::SocketAddr;

use crate::mount::network::NetworkError;
use crate::options::origin::OriginError;

/// The maximum number of addresses that a server listens on. Their indices are stored as `u8`.
pub(crate) const MAX_LISTENERS: usize = 64;

/// The error returned when a server can't start.
///
/// An endpoint with channels returns `wingbeat::Error` instead, which can contain this error.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The address is in use, does not belong to this machine, or is not permitted.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address to listen on.
        address: SocketAddr,
        /// The operating system error.
        source: io::Error,
    },
    /// The path of a Unix socket is in use, or not permitted.
    #[error("cannot listen on {}: {source}", path.display())]
    ListenUnix {
        /// The path to listen on.
        path: std::path::PathBuf,
        /// The operating system error.
        source: io::Error,
    },
    /// There are more than 64 addresses to listen on.
    #[error("{0} listeners are too many, at most {max} are taken", max = MAX_LISTENERS)]
    Listeners(usize),
    /// The thread, the runtime or the `mio` poll of a worker could not be created.
    #[error("cannot start a worker: {0}")]
    Worker(#[source] io::Error),
    /// A mount's path does not begin with `/`, has an empty variable, or is mounted twice.
    #[error("path {path:?} cannot be mounted: {why}")]
    Path {
        /// The path as given.
        path: String,
        /// What is wrong with the path.
        why: &'static str,
    },
    /// The handler for Ctrl-C or SIGTERM could not be installed.
    #[error("cannot catch signals: {0}")]
    Signals(#[source] io::Error),
}

wingbeat_base::debug_as_sentence!(Error, OriginError, NetworkError);

#[cfg(test)]
mod tests {
    use super::*;

    /// `fn main() -> Result<(), Error>` prints `Error: ` and then the error's `Debug` text.
    #[test]
    fn errors_read_as_a_sentence_when_main_returns_them() {
        let listen = Error::Listen {
            address: SocketAddr::from(([127, 0, 0, 1], 80)),
            source: io::Error::new(io::ErrorKind::PermissionDenied, "not permitted"),
        };
        assert_eq!(format!("{listen:?}"), "cannot listen on 127.0.0.1:80: not permitted");
        let path = Error::Path { path: "chat".to_owned(), why: "it does not begin with '/'" };
        assert_eq!(format!("{path:?}"), "path \"chat\" cannot be mounted: it does not begin with '/'");
        let tls =
            crate::listen::TlsConfig::from_pem_files("/nowhere/chain.pem", "/nowhere/key.pem").expect_err("no file");
        let cause = std::fs::read("/nowhere/chain.pem").expect_err("no file");
        assert_eq!(format!("{tls:?}"), format!("cannot read /nowhere/chain.pem: {cause}"));
        let network = "10.0.0.0/33".parse::<crate::listen::Network>().expect_err("33 bits");
        assert!(format!("{network:?}").contains("is not a network"), "{network:?}");
        let origin = "example.com".parse::<crate::options::OriginPattern>().expect_err("no scheme");
        assert!(format!("{origin:?}").contains("is not an origin"), "{origin:?}");
    }

    #[test]
    fn a_sentence_names_each_cause_once() {
        #[derive(Debug, thiserror::Error)]
        #[error("the server could not start")]
        struct Outer(#[source] Error);

        let error = Outer(Error::Worker(io::Error::other("no thread is left")));
        let sentence = wingbeat_base::Sentence(&error).to_string();
        assert_eq!(sentence, "the server could not start: cannot start a worker: no thread is left");
    }
}
