//! Operating system settings for this process, and the process's use of memory and file descriptors, which only Linux
//! reports.

/// The length at which a terminal without a line editor cuts a line, in bytes. Only Linux delivers such a cut line.
pub(crate) const TERMINAL_LINE_BYTES: Option<usize> = if cfg!(target_os = "linux") { Some(4095) } else { None };

/// Sets the options of a listener before it is bound. With `is_shared`, other processes may listen on its port, too.
#[cfg(unix)]
pub(crate) fn prepare_listener(socket: &tokio::net::TcpSocket, is_shared: bool) -> std::io::Result<()> {
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(is_shared)
}

/// Does nothing, because Windows cannot share ports. The server reports that when it binds its main listeners.
#[cfg(not(unix))]
pub(crate) fn prepare_listener(_: &tokio::net::TcpSocket, _: bool) -> std::io::Result<()> {
    Ok(())
}

/// Makes sleeps of this thread end on time. By default, Linux may delay a sleep by 50 us to save power.
pub(crate) fn sleep_precisely() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1));
}

pub(crate) fn resident_bytes() -> Option<u64> {
    number_after("VmRSS:", "/proc/self/status").map(|kib| kib << 10)
}

pub(crate) fn open_descriptors() -> Option<u64> {
    // Skip one entry: reading the directory takes a file descriptor itself.
    Some(std::fs::read_dir("/proc/self/fd").ok()?.skip(1).count() as u64)
}

pub(crate) fn max_descriptors() -> Option<u64> {
    number_after("Max open files", "/proc/self/limits")
}

fn number_after(label: &str, path: &str) -> Option<u64> {
    let text = std::fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}
