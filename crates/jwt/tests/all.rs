//! The tests of this crate, as one program.

mod keys;
mod provider;
mod sockets;
mod support;
mod tokens;
