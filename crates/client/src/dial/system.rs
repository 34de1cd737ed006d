//! All that differs between operating systems.

use std::io;
use std::path::Path;

use tokio::net::TcpStream;

/// Limits how much unsent data the kernel buffers, so that writes show whether a slow server still reads. Data in
/// flight is not limited, so the throughput stays the same.
#[cfg(any(target_os = "android", target_os = "linux"))]
pub(super) fn limit_unsent(stream: &TcpStream) {
    const MAX_UNSENT_BYTES: u32 = 128 << 10;
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
}

#[cfg(not(any(target_os = "android", target_os = "linux")))]
pub(super) fn limit_unsent(_: &TcpStream) {}

#[cfg(unix)]
pub(super) async fn unix(path: &Path) -> io::Result<tokio::net::UnixStream> {
    tokio::net::UnixStream::connect(path).await
}

#[cfg(not(unix))]
pub(super) async fn unix(_: &Path) -> io::Result<TcpStream> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "Unix sockets are not supported on this system; use a TCP address"))
}
