//! Only Linux tells the keeper when the state file changes. On other systems, the keeper polls the file.

#[cfg(target_os = "linux")]
mod inotify;

#[cfg(target_os = "linux")]
pub(super) use self::inotify::FileWatch;

/// This system has no watch.
#[cfg(not(target_os = "linux"))]
#[derive(Debug)]
pub(super) enum FileWatch {}

#[cfg(not(target_os = "linux"))]
impl FileWatch {
    pub(super) fn new() -> Option<Self> {
        None
    }

    pub(super) fn follow(&self, _path: &std::path::Path) -> bool {
        match *self {}
    }

    pub(super) fn wait(&self) {
        match *self {}
    }

    pub(super) fn interrupt(&self) {
        match *self {}
    }
}
