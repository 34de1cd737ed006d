//! Keeps the revocations and the online users of a server without a broker in a file, so that they survive a restart.
//!
//! ```text
//! API, online driver ─► StateFile ─► StateKeeper (a thread) ◄─► Database ◄─► the other server of a deploy
//! ```
//!
//! Callers only add their changes to a list. The keeper writes all that has gathered there in one transaction, so no
//! worker waits for the disk, and concurrent calls share a flush. Several servers can use one file. Each keeper reads
//! the revocations and the users of the others, and takes over the users of a server that has ended. It sleeps until
//! the system reports a change to the file, and polls only where it cannot rely on such a report.
//!
//! The last server that stops also leaves a [`FinalCheckpoint`] of its histories. It is true only until a server runs
//! again, so the next server deletes it before it uses it, and a running server deletes any that it finds.

#![cfg_attr(not(feature = "state-file"), allow(dead_code, reason = "only the feature creates a `StateFile`"))]

mod checkpoint;
#[cfg(feature = "state-file")]
mod database;
#[cfg(feature = "state-file")]
mod keeper;
#[cfg(feature = "state-file")]
mod server_lock;
#[cfg(feature = "state-file")]
mod system;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

pub(crate) use self::checkpoint::FinalCheckpoint;
use crate::access::{Revocation, RevocationKey};
use crate::presence::PresenceKey;

/// How soon the keeper reads the changes of other servers: the time between two polls, or from a reported change to the
/// read. Reading at once would often find a file that is half restored from a backup.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The handle to the keeper's thread, which ends when this is dropped; see the [module](self).
#[derive(Debug)]
pub(crate) struct StateFile(Arc<Exchange>);

/// What the keeper and its callers share. Nobody holds a lock during IO.
#[derive(Debug, Default)]
struct Exchange {
    unwritten: Mutex<Unwritten>,
    has_work: Condvar,
    /// An idle keeper waits here instead of for `has_work`.
    #[cfg(feature = "state-file")]
    watch: Option<system::FileWatch>,
    others: Mutex<OtherUsers>,
}

/// The work that the keeper has not taken yet.
#[derive(Debug, Default)]
struct Unwritten {
    revocations: BTreeMap<RevocationKey, Revocation>,
    /// `None` removes the user.
    users: HashMap<PresenceKey, Option<StoredUser>>,
    /// Each gets the result of the next write.
    waiters: Vec<oneshot::Sender<Result<(), NotStored>>>,
    /// Whether a waiter must not wait for the pause between two writes of users.
    is_urgent: bool,
    /// Whether this server has stopped serving, so that another one must take over its users.
    has_left: bool,
    checkpoint: Option<FinalCheckpoint>,
    is_closed: bool,
}

/// A user who is reported online, or whose reports are not all delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredUser {
    /// Whether the user has a socket on the server.
    pub(crate) is_connected: bool,
    /// The reports that wait, as a JSON list.
    pub(crate) reports: String,
}

/// News about the users of other servers.
#[derive(Debug, Default)]
pub(crate) struct OtherUsers {
    /// The users of servers that have ended. This server must continue their reports.
    pub(crate) adopted: Vec<(PresenceKey, StoredUser)>,
    /// The users with a socket on another running server; `None` if they have not changed.
    pub(crate) connected: Option<HashSet<PresenceKey>>,
}

/// Why a change is only in memory. The keeper logs the details, and keeps trying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotStored {
    /// The server may not write there, so a retry is unlikely to help.
    NotWritable,
    /// The file system has no working locks, so a retry does not help.
    NoLocks,
    /// The disk is full, has failed, or is too slow.
    Failed,
}

impl StateFile {
    pub(crate) fn store_revocations(&self, revocations: &[(RevocationKey, Revocation)]) {
        let mut unwritten = self.0.unwritten.lock();
        for (key, revocation) in revocations {
            let stored = unwritten.revocations.entry(key.clone()).or_default();
            *stored = (*revocation).max(*stored);
        }
        drop(unwritten);
        self.0.end_sleep();
    }

    /// `None` removes a user.
    pub(crate) fn store_users(&self, users: Vec<(PresenceKey, Option<StoredUser>)>) {
        if !users.is_empty() {
            self.0.unwritten.lock().users.extend(users);
            self.0.end_sleep();
        }
    }

    /// Waits for up to `patience` until the disk has all earlier changes. They are written even if nobody waits.
    /// The keeper pauses between two writes of users, so this can take a second.
    pub(crate) async fn flush(&self, patience: Duration) -> Result<(), NotStored> {
        wait_for(self.request_write(|_| {}), patience).await
    }

    /// As [`flush`](Self::flush), but without the pause.
    pub(crate) async fn flush_now(&self, patience: Duration) -> Result<(), NotStored> {
        wait_for(self.request_write(|unwritten| unwritten.is_urgent = true), patience).await
    }

    /// The last step of a server: [leaves](Self::leave), and waits until the keeper has tried to save `checkpoint`.
    pub(crate) async fn finish(&self, checkpoint: Option<FinalCheckpoint>) {
        let written = self.request_write(|unwritten| {
            unwritten.has_left = true;
            unwritten.checkpoint = checkpoint;
        });
        // The keeper logs errors.
        let _ = written.await;
    }

    fn request_write(&self, change: impl FnOnce(&mut Unwritten)) -> oneshot::Receiver<Result<(), NotStored>> {
        let (waiter, result) = oneshot::channel();
        let mut unwritten = self.0.unwritten.lock();
        change(&mut unwritten);
        unwritten.waiters.retain(|waiter| !waiter.is_closed());
        unwritten.waiters.push(waiter);
        drop(unwritten);
        self.0.notify();
        result
    }

    pub(crate) fn take_other_users(&self) -> OtherUsers {
        std::mem::take(&mut self.0.others.lock())
    }

    /// Hands this server's users over to the next server, after the next write.
    pub(crate) fn leave(&self) {
        self.0.unwritten.lock().has_left = true;
        self.0.end_sleep();
    }
}

async fn wait_for(result: oneshot::Receiver<Result<(), NotStored>>, patience: Duration) -> Result<(), NotStored> {
    match tokio::time::timeout(patience, result).await {
        Ok(Ok(result)) => result,
        _ => Err(NotStored::Failed),
    }
}

impl Exchange {
    /// Makes the keeper look at its work now.
    fn notify(&self) {
        self.has_work.notify_one();
        self.end_sleep();
    }

    /// Makes the keeper look at its work within [`POLL_INTERVAL`].
    fn end_sleep(&self) {
        #[cfg(feature = "state-file")]
        if let Some(watch) = &self.watch {
            watch.interrupt();
        }
    }
}

impl Unwritten {
    fn is_empty(&self) -> bool {
        !self.must_not_wait() && self.users.is_empty() && self.waiters.is_empty()
    }

    /// Whether there is more than the changes of users.
    fn must_not_wait(&self) -> bool {
        self.is_urgent || self.has_left || self.is_closed || !self.revocations.is_empty()
    }
}

impl Drop for StateFile {
    fn drop(&mut self) {
        self.0.unwritten.lock().is_closed = true;
        self.0.notify();
    }
}
