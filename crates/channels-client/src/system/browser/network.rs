//! The way to the server. The browser chooses it, with its own proxies, certificates and headers.

/// The options of a socket that concern its connections.
pub(crate) struct Network {
    pub(super) max_output_bytes: usize,
}
