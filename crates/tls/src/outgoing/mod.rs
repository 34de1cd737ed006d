//! The trust rules for outgoing connections.
//!
//! The user chooses a [`Policy`] for each destination. Loading the policy's file produces a [`Trust`], from which
//! [`ClientTls`] builds the rustls configuration. [`explain`] describes why a handshake failed.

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
