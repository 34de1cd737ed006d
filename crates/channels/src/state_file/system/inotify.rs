//! Waits for changes to a file, which need not exist yet.

use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::fs::statfs;

/// The file systems that report every change, by their numbers in statfs(2): ext4, XFS, Btrfs, F2FS, ZFS, tmpfs and
/// OverlayFS. A network share or a sandbox's file system doesn't report what is written through another mount.
const LOCAL_FILE_SYSTEMS: [u32; 7] =
    [0xEF53, 0x5846_5342, 0x9123_683E, 0xF2F5_2010, 0x2FC1_2FC1, 0x0102_1994, 0x794C_7630];

/// The events after which a path leads somewhere else.
const GONE: WatchFlags = WatchFlags::MOVE_SELF.union(WatchFlags::DELETE_SELF);
/// The events of a file. Deleting or replacing an open file reports only `ATTRIB`, for its number of links.
const CHANGED: WatchFlags = WatchFlags::MODIFY.union(WatchFlags::ATTRIB);
/// The events of a directory that lacks the next part of the path.
const CREATED: WatchFlags = WatchFlags::CREATE.union(WatchFlags::MOVED_TO);

/// Lets a thread sleep until a file may have changed, or until another thread interrupts it.
#[derive(Debug)]
pub(in crate::state_file) struct FileWatch {
    changes: OwnedFd,
    interruptions: OwnedFd,
}

impl FileWatch {
    /// Returns `None` if the system has no more watches for this user.
    pub(in crate::state_file) fn new() -> Option<Self> {
        Some(Self {
            changes: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?,
            interruptions: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK).ok()?,
        })
    }

    /// Watches whatever the absolute `path` leads to now, so call this before each look at the file. Returns `false` if
    /// [`wait`](Self::wait) could miss the next change.
    pub(in crate::state_file) fn follow(&self, path: &Path) -> bool {
        self.add_watches(path).unwrap_or(false)
    }

    fn add_watches(&self, path: &Path) -> io::Result<bool> {
        // A watch is on an inode, so each directory on the way needs one too.
        let mut existing = path;
        let mut missing = None;
        for part in Vec::from_iter(path.ancestors()).into_iter().rev() {
            match inotify::add_watch(&self.changes, part, GONE | WatchFlags::DONT_FOLLOW).map_err(io::Error::from) {
                Ok(_) => existing = part,
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    missing = Some(part);
                    break;
                }
                Err(error) => return Err(error),
            }
            // A link's target has a path of its own, whose changes nothing here would report.
            if part.is_symlink() {
                return Ok(false);
            }
        }
        let events = if missing.is_some() { CREATED } else { CHANGED };
        inotify::add_watch(&self.changes, existing, events | GONE)?;
        // The missing part may have been created before its directory had the watch.
        let has_appeared = missing.is_some_and(|part| part.symlink_metadata().is_ok());
        Ok(!has_appeared && LOCAL_FILE_SYSTEMS.contains(&(statfs(existing)?.f_type as u32)))
    }

    /// Returns once there has been a change or an interruption since the last call. It can also return without either.
    pub(in crate::state_file) fn wait(&self) {
        let _ = poll(&mut [&self.changes, &self.interruptions].map(|source| PollFd::new(source, PollFlags::IN)), None);
        self.take_events();
    }

    pub(in crate::state_file) fn interrupt(&self) {
        // This fails only if the counter is full, which interrupts the wait too.
        let _ = rustix::io::write(&self.interruptions, &1_u64.to_ne_bytes());
    }

    /// Discards the queued events. Returns whether there were any.
    fn take_events(&self) -> bool {
        let mut has_events = false;
        for source in [&self.changes, &self.interruptions] {
            while rustix::io::read(source, &mut [0; 4096]).is_ok() {
                has_events = true;
            }
        }
        has_events
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::os::unix::fs::symlink;

    use super::*;

    /// The tests use tmpfs, because the usual directory may be on a file system that the watch doesn't trust.
    fn folder() -> tempfile::TempDir {
        tempfile::tempdir_in("/dev/shm").unwrap()
    }

    #[test]
    fn each_change_to_the_file_or_its_path_is_reported() {
        let folder = folder();
        let at = |name: &str| folder.path().join(name);
        let path = at("first/state/file");
        let watch = FileWatch::new().unwrap();
        let expect = |name: &str, is_reported: bool, change: &dyn Fn() -> io::Result<()>| {
            assert!(watch.follow(&path), "{name}");
            // A server keeps the file open.
            let _open = File::open(&path);
            watch.take_events();
            change().unwrap();
            assert_eq!(watch.take_events(), is_reported, "{name}");
        };
        expect("create the parent", true, &|| fs::create_dir(at("first")));
        expect("create the directory", true, &|| fs::create_dir(at("first/state")));
        expect("create the file", true, &|| fs::write(&path, ""));
        expect("write", true, &|| fs::write(&path, "a"));
        expect("read", false, &|| fs::read(&path).map(drop));
        expect("write another file", false, &|| fs::write(at("first/state/backup"), "b"));
        expect("replace", true, &|| fs::rename(at("first/state/backup"), &path));
        expect("delete", true, &|| fs::remove_file(&path));
        expect("move the directory", true, &|| fs::rename(at("first/state"), at("first/moved")));
        expect("move the parent", true, &|| fs::rename(at("first"), at("second")));
    }

    #[test]
    fn a_path_with_a_link_is_not_trusted() {
        let folder = folder();
        let at = |name: &str| folder.path().join(name);
        fs::create_dir(at("directory")).unwrap();
        fs::write(at("directory/file"), "").unwrap();
        for (link, target) in [("to directory", "directory"), ("to file", "directory/file"), ("dangling", "none")] {
            symlink(target, at(link)).unwrap();
        }
        for path in ["to directory/file", "to directory/none", "to file", "dangling", "dangling/file"] {
            assert!(!FileWatch::new().unwrap().follow(&at(path)), "{path}");
        }
    }

    #[test]
    fn other_file_systems_are_not_trusted() {
        assert!(!FileWatch::new().unwrap().follow(Path::new("/proc/version")));
    }

    #[test]
    fn an_interruption_ends_one_wait_even_if_it_comes_first() {
        let watch = FileWatch::new().unwrap();
        watch.interrupt();
        watch.wait();
        assert!(!watch.take_events());
    }
}
