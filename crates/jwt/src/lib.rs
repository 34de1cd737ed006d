//! Verifies JSON Web Tokens (RFC 7519) issued by identity providers, using a secret, a PEM key or a JWKS URL.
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
//! Create one [`Verifier`] on startup and store it in the endpoint's state. For a complete server, see
//! `docs/guide/login.md` in the repository. To issue tokens yourself, use [`sign`].
//!
//! # Internals
//!
//! `token` parses the header and verifies the signature with keys from `pem` or a `provider`, and `expected` then
//! validates the claims. The `jsonwebtoken` crate parses keys and defines the algorithm names, while `ring` does the
//! cryptography.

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
mod object;
mod other_service;
mod parts;
mod pem;
#[cfg(feature = "jwks")]
mod provider;
mod published;
mod sign;
mod signature;
mod times;
mod token;
mod validity;
mod verifier;

pub use error::{SetupError, VerifyError};
#[cfg(feature = "jwks")]
pub use provider::Jwks;
pub use sign::sign;
pub use verifier::{Verified, Verifier};
#[cfg(feature = "jwks")]
#[doc(no_inline)]
pub use wingbeat_client::{DialOptions, TlsOptions};
