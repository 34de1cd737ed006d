//! Verifies the JSON Web Tokens (RFC 7519) of identity providers, with a secret, a PEM key or a JWKS address.
//!
//! ```
//! use wingbeat_channels::Refusal;
//! use wingbeat_jwt::Verifier;
//!
//! #[derive(serde::Deserialize)]
//! struct Claims {
//!     sub: String,
//! }
//!
//! async fn user(verifier: &Verifier, token: Option<&str>) -> Result<String, Refusal> {
//!     Ok(verifier.verify::<Claims>(token).await?.claims.sub)
//! }
//! ```
//!
//! Create one [`Verifier`] at the start, and keep it in the state of the endpoint. The guide `docs/guide/login.md` has
//! a whole server.
//!
//! # Inside
//!
//! `token` reads the header and checks the signature, with keys from `pem` or from a `provider`. Then `expected` checks
//! the claims. The crate `jsonwebtoken` reads keys and names algorithms, and `ring` does the cryptography.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod error;
mod expected;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod hooks;
mod jwks;
mod key;
mod kind;
mod other_service;
mod parts;
mod pem;
#[cfg(feature = "jwks")]
mod provider;
mod published;
mod signature;
mod times;
mod token;
mod verifier;

pub use error::{SetupError, VerifyError};
#[cfg(feature = "jwks")]
pub use provider::Jwks;
pub use verifier::{Verified, Verifier};
#[cfg(feature = "jwks")]
#[doc(no_inline)]
pub use wingbeat_client::{DialOptions, TlsOptions};
