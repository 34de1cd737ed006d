//! The rules for all TLS connections that Wingbeat opens. Only Wingbeat's crates use this one, and its API may change
//! in any release.
//!
//! A user chooses a [`Policy`] for each destination. Reading the policy's file gives a [`Trust`], from which
//! [`ClientTls`] builds the configuration for rustls. [`explain`] says why a handshake has failed.

mod config;
mod failure;
mod pem_file;
mod policy;
mod system;
mod verifier;

pub use config::{ClientTls, Identity, Trust};
pub use failure::{cause, explain};
pub use pem_file::{PemFile, certificates, private_key};
pub use policy::Policy;
pub use system::has_unreadable_roots;
