//! The hooks for the program `wingbeat`. Applications must not use them: they may change in any release.

use wingbeat_channels::Endpoint;

use crate::Supabase;

/// [`Supabase::mount`] without a type parameter. The channel is then compiled in this crate, and not in the program's,
/// which `cargo install` optimises less.
pub fn mount(dialect: Supabase, endpoint: Endpoint) -> Endpoint {
    dialect.mount(endpoint)
}
