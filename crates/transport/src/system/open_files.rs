//! The limit of the process for open files, which also limits its connections.

use std::io;

/// Raises the process's limit on open files (`ulimit -n`) as far as the system allows, and returns the new limit.
///
/// Call this at the start of `main`. Each connection uses a file descriptor, and the usual limit is only 1,024 on Linux
/// and 256 on macOS. Windows has no such limit, so this function does nothing there.
///
/// A server with its own listeners reserves an eighth of the limit, up to 128 descriptors, for its broker, files and
/// short HTTP requests. A connection that gets a reserved descriptor has 1 s to make one request. Your routes and the
/// HTTP API handle that request as usual, but other mounts return 503 with `Retry-After`.
///
/// # Errors
/// Returns an error if the operating system rejects the change. The old limit then stays in effect.
pub fn raise_open_files_limit() -> io::Result<u64> {
    rlimit::increase_nofile_limit(u64::MAX)
}
