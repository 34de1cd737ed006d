//! Shows the other servers that this one is running. The system releases a lock however its process ends, but
//! after a crash the lock's file stays, as a trace that a server has run.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// The lock on an empty file next to the state file. Dropping it removes the file.
#[derive(Debug)]
pub(super) struct ServerLock {
    path: PathBuf,
    _file: File,
}

impl ServerLock {
    /// Creates the lock of this server, before the state file names it.
    pub(super) fn create(state_file: &Path, server: i64) -> io::Result<Self> {
        let path = lock_path(state_file, server);
        let file = File::create(&path)?;
        file.lock()?;
        Ok(Self { path, _file: file })
    }

    /// Leaves the trace of a crash for a server that holds no lock.
    pub(super) fn leave_trace(state_file: &Path, server: i64) -> io::Result<()> {
        File::create(lock_path(state_file, server)).map(drop)
    }

    /// The servers that hold a lock, or have left a trace.
    pub(super) fn servers(state_file: &Path) -> io::Result<Vec<i64>> {
        let mut servers = Vec::new();
        for entry in fs::read_dir(state_file.parent().unwrap_or(state_file))? {
            let path = entry?.path();
            if let Some(name) = path.to_string_lossy().strip_suffix(".lock")
                && let Some((_, digits)) = name.rsplit_once('-')
                && let Ok(server) = u64::from_str_radix(digits, 16)
                && path == lock_path(state_file, server.cast_signed())
            {
                servers.push(server.cast_signed());
            }
        }
        Ok(servers)
    }

    /// Whether the file is still there.
    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }

    /// Whether another server has ended. If so, removes what is left of its lock.
    pub(super) fn has_ended(state_file: &Path, server: i64) -> io::Result<bool> {
        let path = lock_path(state_file, server);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
            file => file?,
        };
        match file.try_lock_shared() {
            Ok(()) => {
                let _ = fs::remove_file(path);
                Ok(true)
            }
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Drop for ServerLock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

fn lock_path(state_file: &Path, server: i64) -> PathBuf {
    let mut path = state_file.as_os_str().to_owned();
    path.push(format!("-{server:016x}.lock"));
    path.into()
}
