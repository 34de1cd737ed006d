//! Settings of the operating system for this process.

/// Raises the limit for open files as far as the system allows, because each connection takes one. The default is
/// 1,024 on Linux and 256 on macOS.
pub(crate) fn allow_many_connections() {
    // If this fails, the default stays, and a connection beyond it fails with its own error.
    let _ = rlimit::increase_nofile_limit(u64::MAX);
}

/// Makes sleeps of this thread end on time. By default, Linux may delay a sleep by 50 us to save power.
pub(crate) fn sleep_precisely() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1));
}
