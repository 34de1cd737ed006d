//! The network options in a browser. There are none, because the browser chooses the proxies, certificates and headers.

/// The options of a socket that concern its connections. A browser has none.
pub(crate) struct NetworkOptions;
