//! The cryptography of all of Wingbeat's TLS connections, and the trust rules for the outgoing ones. This crate is
//! internal, and its API may change in any release.

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "outgoing")]
mod outgoing;
mod provider;
mod server;

#[cfg(feature = "outgoing")]
pub use outgoing::*;
pub use provider::{provider, ticketer};
pub use server::server_config;
