//! Only Linux reports the state of a TCP connection.

#[cfg(target_os = "linux")]
mod sock_diag;

#[cfg(target_os = "linux")]
pub use self::sock_diag::delivery;

/// Returns `None`, because this system does not report how much output a peer has acknowledged.
#[cfg(not(target_os = "linux"))]
pub fn delivery(_local: core::net::SocketAddr, _peer: core::net::SocketAddr) -> Option<super::DeliveryProgress> {
    None
}
