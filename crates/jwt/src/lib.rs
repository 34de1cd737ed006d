//! Verifies JSON Web Tokens (RFC 7519).

// `wingbeat-supabase` shares these modules. Applications must not use them: they may change in any release.
#[doc(hidden)]
pub mod jwks;
#[doc(hidden)]
pub mod key;
#[doc(hidden)]
pub mod parts;
#[doc(hidden)]
pub mod signature;
#[doc(hidden)]
pub mod times;
