//! The trait for the byte streams on which WebSockets and HTTP connections run.

use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional byte stream, such as a TCP socket, a TLS stream or a tunnel. Implemented for every type with these
/// bounds.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}
