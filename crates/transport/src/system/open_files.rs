//! The limit of the process for open files, which also limits its connections.

use std::io;

/// Raises the limit of this process for open files (`ulimit -n`) as far as the system allows, and returns the new
/// limit. Call it at the start of `main`: each connection takes a file descriptor, and the usual limit is 1,024 on
/// Linux and 256 on macOS. On Windows, which has no such limit, this does nothing.
///
/// A server with its own listeners reserves an eighth of the limit, at most 128 descriptors, for its broker, files and
/// short HTTP requests. A connection that gets a reserved descriptor has 1 s to make one request. The application's
/// routes and the HTTP API answer that request as usual, but other mounts answer 503 with `Retry-After`.
///
/// # Errors
/// The operating system refuses. The old limit stays.
pub fn raise_open_files_limit() -> io::Result<u64> {
    rlimit::increase_nofile_limit(u64::MAX)
}
