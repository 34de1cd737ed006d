//! Passes the [checkpoint](crate::state_file::checkpoint) from a server that stops to the next one. A failure here
//! costs only the checkpoint: clients get a gap, as after a crash.

use std::time::Instant;

use parking_lot::Mutex;

use super::{RETRY_AFTER, StateKeeper};
use crate::history::now;
use crate::pubsub::PubSub;
use crate::pubsub::recent_calls::RecentCalls;
use crate::state_file::POLL_INTERVAL;
use crate::state_file::checkpoint::{FinalCheckpoint, FinalCheckpointReader, UnusableCheckpoint};
use crate::state_file::database::DatabaseError;
use crate::state_file::server_lock::ServerLock;

impl StateKeeper {
    /// Loads the checkpoint of the last server, if there is one. `traces` are the servers whose locks were next to the
    /// file before this one has started.
    pub(super) fn load_checkpoint(&mut self, pubsub: &PubSub, calls: &Mutex<RecentCalls>, traces: &[i64]) {
        match self.take_checkpoint(pubsub, traces) {
            Ok(None) => {}
            Ok(Some(loaded)) => {
                *calls.lock() = loaded;
                tracing::info!(path = %self.path.display(), "loaded the checkpoint of the last server");
            }
            Err(error) => tracing::warn!(
                path = %self.path.display(),
                %error,
                "cannot load the histories of the last server, so clients are told of a gap"
            ),
        }
        // The lock of this server replaces the traces.
        if self.lock.is_some() {
            let _ = self.is_any_running(traces);
        }
    }

    fn take_checkpoint(&mut self, pubsub: &PubSub, traces: &[i64]) -> Result<Option<RecentCalls>, DatabaseError> {
        let Some(database) = &mut self.database else { return Ok(None) };
        if !database.has_checkpoint()? {
            return Ok(None);
        }
        // The server that has saved the checkpoint has removed all traces. A later one may have failed to delete it.
        if !traces.is_empty() {
            return Err(UnusableCheckpoint::Outdated.into());
        }
        let mut reader = FinalCheckpointReader::new(pubsub.histories().map(|histories| &**histories.feed()), now());
        database.take_checkpoint(&mut reader)?;
        Ok(Some(reader.finish()?))
    }

    /// Deletes a checkpoint that the file may have, if that is due. It lacks the messages of this server.
    pub(super) fn discard_checkpoint(&mut self) {
        if self.discard_at.is_some_and(|at| at <= Instant::now())
            && let Some(database) = &mut self.database
        {
            self.discard_at = database.discard_checkpoint().is_err().then(|| Instant::now() + RETRY_AFTER);
        }
    }

    /// Releases the lock, so that another server takes over the users, and may save its checkpoint.
    pub(super) fn leave(&mut self) {
        self.has_left = true;
        self.is_reporting = false;
        self.lock = None;
        if self.discard_at.take().is_some()
            && self.database.as_mut().is_none_or(|database| database.discard_checkpoint().is_err())
        {
            let _ = ServerLock::leave_trace(&self.path, self.server);
        }
    }

    pub(super) fn save_checkpoint(&mut self, checkpoint: &FinalCheckpoint) {
        let saved = self.write_checkpoint(checkpoint);
        let path = self.path.display();
        match saved {
            Ok(true) => tracing::info!(%path, "saved a checkpoint for the next server"),
            Ok(false) => tracing::warn!(
                %path,
                "saving no checkpoint, because another server uses the state file, so clients are told of a gap. To keep \
                 the histories, start the next server after this one has exited"
            ),
            Err(error) => {
                tracing::warn!(%path, %error, "cannot save the histories, so the next server tells clients of a gap");
                // The file may still have an earlier checkpoint, and the attempt has removed all traces.
                if self.path.exists() {
                    let _ = ServerLock::leave_trace(&self.path, self.server);
                }
            }
        }
    }

    /// Returns `false` if another server is running.
    fn write_checkpoint(&mut self, checkpoint: &FinalCheckpoint) -> Result<bool, DatabaseError> {
        let is_new = self.database.is_none();
        let mut database = self.take_database()?;
        if is_new {
            // Other servers take their locks only when they find the file.
            std::thread::sleep(2 * POLL_INTERVAL);
        }
        let is_alone = !self.is_any_running(&ServerLock::servers(&self.path)?)?;
        if is_alone {
            database.save_checkpoint(checkpoint)?;
        }
        self.database = Some(database);
        Ok(is_alone)
    }

    /// Also removes the traces of those `servers` that have ended.
    fn is_any_running(&self, servers: &[i64]) -> Result<bool, DatabaseError> {
        let mut is_any_running = false;
        for server in servers {
            is_any_running |= !ServerLock::has_ended(&self.path, *server)?;
        }
        Ok(is_any_running)
    }
}
