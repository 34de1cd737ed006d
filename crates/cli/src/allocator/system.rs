//! The settings of the operating system for the memory of this process.

/// Disables Linux's transparent huge pages. With them, each thread would take 4 MiB for its first few allocations.
pub(super) fn avoid_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
