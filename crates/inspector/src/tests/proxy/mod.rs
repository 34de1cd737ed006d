//! The proxy, with clients and servers of this project and with peers that the test plays.

mod faults;
mod handshakes;
mod passing;
mod remote;
mod requests;
pub(crate) mod support;
