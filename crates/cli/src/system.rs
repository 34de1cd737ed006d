//! Settings of the operating system for this process.

/// Makes sleeps of this thread end on time. By default, Linux may delay a sleep by 50 us to save power.
pub(crate) fn sleep_precisely() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1));
}
