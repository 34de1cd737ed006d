//! A temporary folder.

use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// A folder that is empty at first. Dropping it removes it with its files.
pub struct Folder(PathBuf);

impl Folder {
    /// Creates a folder among the system's temporary files. `name` becomes a part of its name.
    pub fn new(name: &str) -> Self {
        Self::within(&std::env::temp_dir(), name)
    }

    /// Creates a folder in `parent`.
    pub fn within(parent: &Path, name: &str) -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);

        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("wingbeat-{name}-{}-{number}", std::process::id()));
        // Removes the folder that a killed test with the same process id may have left.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).expect("a folder");
        Self(path)
    }

    /// The path of a file as text, for a command line.
    pub fn arg(&self, name: &str) -> String {
        self.join(name).to_str().expect("text").to_owned()
    }

    /// Writes a file, and creates the folders above it. Returns its path.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.join(name);
        fs::create_dir_all(path.parent().expect("it is in this folder")).expect("a folder");
        fs::write(&path, content).expect("a file");
        path
    }
}

impl Deref for Folder {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
