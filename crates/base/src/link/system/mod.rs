//! Only Linux reports the state of a TCP connection, and limits its unsent data.

#[cfg(target_os = "linux")]
mod sock_diag;

#[cfg(target_os = "linux")]
pub use self::sock_diag::delivery;

/// Returns `None`, because this system does not report how much output a peer has acknowledged.
#[cfg(not(target_os = "linux"))]
pub fn delivery(_local: core::net::SocketAddr, _peer: core::net::SocketAddr) -> Option<super::DeliveryProgress> {
    None
}

/// Limits how much unsent data the kernel buffers, so that writes show whether a slow server still reads. Data in
/// flight is not limited, so the throughput stays the same.
#[cfg(any(target_os = "android", target_os = "linux"))]
pub(super) fn limit_unsent(stream: &tokio::net::TcpStream) {
    const MAX_UNSENT_BYTES: u32 = 128 << 10;
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
}

#[cfg(not(any(target_os = "android", target_os = "linux")))]
pub(super) fn limit_unsent(_: &tokio::net::TcpStream) {}
