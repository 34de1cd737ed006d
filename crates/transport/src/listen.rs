//! Options for listening: TCP ports, Unix sockets, TLS and trusted proxies.
//!
//! Describe each address as a [`Listener`], and pass it to [`Config::with_listener`](crate::Config::with_listener).

pub use crate::mount::forwarded::ForwardedFields;
pub use crate::mount::network::{Network, NetworkError};
pub use crate::server::listener::Listener;
pub use crate::server::running::ListenAddress;
#[cfg(feature = "tls")]
pub use crate::server::tls::{TlsConfig, TlsError};
pub use crate::system::raise_open_files_limit;
