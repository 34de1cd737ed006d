//! The way to the server. The browser chooses it, with its own proxies, certificates and headers.

/// The options of a socket that concern its connections. A browser has none.
pub(crate) struct Network;
