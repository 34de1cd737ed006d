//! Asks a TCP socket how many bytes its peer has not acknowledged. Neither std nor rustix has a safe call for this.
#![allow(unsafe_code, reason = "one system call, which writes one integer")]

use std::os::fd::{AsRawFd, BorrowedFd};

#[cfg(any(target_os = "linux", target_os = "android", target_os = "freebsd", target_os = "netbsd"))]
pub(super) fn len(socket: BorrowedFd<'_>) -> Option<u32> {
    #[cfg(any(target_os = "freebsd", target_os = "netbsd"))]
    use libc::FIONWRITE as REQUEST;
    #[cfg(any(target_os = "linux", target_os = "android"))]
    use libc::TIOCOUTQ as REQUEST;

    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is open, and the request writes one `int` to the pointer.
    let result = unsafe { libc::ioctl(socket.as_raw_fd(), REQUEST, &raw mut bytes) };
    if result == 0 { u32::try_from(bytes).ok() } else { None }
}

#[cfg(target_vendor = "apple")]
pub(super) fn len(socket: BorrowedFd<'_>) -> Option<u32> {
    let mut bytes: libc::c_int = 0;
    let mut size = size_of::<libc::c_int>() as libc::socklen_t;
    // SAFETY: the descriptor is open, and the call writes at most `size` bytes to the pointer.
    let result = unsafe {
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_NWRITE, (&raw mut bytes).cast(), &raw mut size)
    };
    if result == 0 { u32::try_from(bytes).ok() } else { None }
}

#[cfg(not(any(
    target_os = "linux",
    target_os = "android",
    target_os = "freebsd",
    target_os = "netbsd",
    target_vendor = "apple"
)))]
pub(super) fn len(_: impl AsRawFd) -> Option<u32> {
    None
}
