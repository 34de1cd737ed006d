//! Reads the files in which a HAR keeps its messages. A HAR can come from anyone, so it may only name files in its own
//! folder.

use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};

use wingbeat::inspector::hooks::MAX_FILE_BYTES;

use crate::files;

/// The files that belong to one HAR.
pub(super) struct AttachedFiles {
    /// The folder of the HAR, with links resolved. `None` if the HAR is no file on disk, such as a pipe.
    folder: Option<PathBuf>,
    /// How much may still be read. The limit is for all files together, because a HAR can name one file many times.
    remaining_bytes: usize,
}

impl AttachedFiles {
    /// For the HAR at `path`, whose own size is `har_bytes`.
    pub(super) fn new(path: &Path, har_bytes: usize) -> Self {
        let har = path.canonicalize().ok().filter(|har| har.is_file());
        let folder = har.as_deref().and_then(Path::parent).map(Path::to_owned);
        Self { folder, remaining_bytes: MAX_FILE_BYTES.saturating_sub(har_bytes) }
    }

    /// The content of the file that the HAR calls `name`.
    pub(super) fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        let file = File::open(self.path(name)?)?;
        if file.metadata()?.len() > self.remaining_bytes as u64 {
            return Err(io::Error::other(format!(
                "expected at most {MAX_FILE_BYTES} bytes in the HAR and its files together, found more"
            )));
        }
        let bytes = files::read(file, self.remaining_bytes)?;
        self.remaining_bytes -= bytes.len();
        Ok(bytes)
    }

    fn path(&self, name: &str) -> io::Result<PathBuf> {
        let Some(folder) = &self.folder else {
            return Err(io::Error::other("the HAR is not a file on disk; save both in one folder, and give its path"));
        };
        let unexpected =
            |found: &str| io::Error::other(format!("expected a file in {}, found {found}", folder.display()));
        if !Path::new(name).components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
            return Err(unexpected("a path that is absolute or has `..`"));
        }
        let path = folder.join(name).canonicalize().map_err(|error| unexpected(&format!("none: {error}")))?;
        if !path.starts_with(folder) {
            return Err(unexpected("a link that leaves this folder"));
        }
        // Opening a named pipe would wait for a writer.
        if !path.is_file() {
            return Err(unexpected("a folder or a special file"));
        }
        Ok(path)
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_testkit::Folder;

    use super::*;

    #[test]
    fn the_limit_is_for_the_har_and_all_its_files() {
        let folder = Folder::new("attached");
        folder.write("a.jsonl", "12345");
        let mut attached = AttachedFiles::new(&folder.write("a.har", ""), MAX_FILE_BYTES - 10);
        assert_eq!(attached.read("a.jsonl").unwrap(), b"12345");
        assert_eq!(attached.read("a.jsonl").unwrap(), b"12345");
        let error = attached.read("a.jsonl").unwrap_err().to_string();
        assert!(error.contains("at most 536870912 bytes"), "{error}");
    }
}
