//! Connects to a Unix socket, or fails on an operating system that has none.

use std::io;
use std::path::Path;

use crate::stream::ServerStream;

#[cfg(unix)]
pub(crate) async fn connect_unix(path: &Path) -> io::Result<Box<dyn ServerStream>> {
    Ok(Box::new(tokio::net::UnixStream::connect(path).await?))
}

#[cfg(not(unix))]
pub(crate) fn connect_unix(_: &Path) -> std::future::Ready<io::Result<Box<dyn ServerStream>>> {
    std::future::ready(Err(io::Error::new(io::ErrorKind::Unsupported, "this system has no Unix sockets")))
}
