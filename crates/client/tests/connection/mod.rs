//! Tests of `Connection`. A test named `cl_gn7_…` covers row GN7 of `conformance/protocols/rows`: `cargo xtask spec`
//! looks for this name.

mod authorities;
mod cookies;
pub(crate) mod dials;
mod early;
mod ends;
mod flushes;
mod frames;
mod life;
mod old_servers;
mod patience;
mod proxies;
// The tests for Windows also run under wine, which has no Node.
#[cfg(unix)]
mod recorded;
mod repeats;
mod requests;
mod retries;
mod served;
mod sockets;
mod states;
