//! The thread that writes the state file, and reads what other servers have written to it.

mod handover;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use wingbeat_base::{error_throttled, random_u64, wall_time, warn_throttled};

use super::database::{Changes, Database, DatabaseError};
use super::server_lock::ServerLock;
use super::system::FileWatch;
use super::{Exchange, NotStored, POLL_INTERVAL, StateFile, StoredUser, Unwritten};
use crate::access::{Access, LateRemoval, Revocation, RevocationKey};
use crate::history::{RevocationSource, now};
use crate::presence::PresenceKey;
use crate::pubsub::PubSub;
use crate::pubsub::recent_calls::RecentCalls;

/// How long the keeper waits before it repeats a read or a write that has failed. A new revocation does not wait.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The shortest time between two writes that have only users. A write takes about 25 KB of the disk's endurance, however
/// little it changes, and one visit changes a user five times.
const USERS_PAUSE: Duration = Duration::from_secs(1);

/// How many revocations the keeper adds under one lock, for which logins wait.
const REVOCATIONS_PER_LOCK: usize = 256;

/// Does the IO of a [`StateFile`]; see the [module](self).
struct StateKeeper {
    path: PathBuf,
    exchange: Arc<Exchange>,
    pubsub: Weak<PubSub>,
    access: Arc<Access>,
    /// The cutoff of revocations that this server has last written.
    cutoff: Option<Revocation>,
    /// Whether the server reports who is online.
    is_reporting: bool,
    /// Whether the server has stopped serving. From then on it holds no lock, and leaves checkpoints alone.
    has_left: bool,
    /// Identifies this run of the server.
    server: i64,
    /// `None` until the file exists, and after an error.
    database: Option<Database>,
    lock: Option<ServerLock>,
    users: HashMap<PresenceKey, StoredUser>,
    /// The other servers with users, as last read from the file.
    other_servers: Vec<i64>,
    /// The servers whose users this one has taken over without being able to write that. The file still lists them.
    predecessors: Vec<i64>,
    /// Set while the file lacks changes. The next write then stores the whole state.
    failed_write: Option<FailedWrite>,
    /// The keeper does not read before this time.
    read_at: Instant,
    /// When the pause after the last write of users ends.
    users_at: Instant,
    /// Set while the file may have a checkpoint: when the keeper next tries to delete it.
    discard_at: Option<Instant>,
    /// The text of the last error, so that retries do not fill the log.
    logged_error: Option<String>,
}

#[derive(Clone, Copy)]
struct FailedWrite {
    cause: NotStored,
    retry_at: Instant,
}

impl StateFile {
    /// Loads the file if it exists, and starts the keeper. The error is the text for the operator.
    pub(crate) fn open(
        path: &Path,
        pubsub: &Arc<PubSub>,
        calls: &Mutex<RecentCalls>,
        is_reporting: bool,
    ) -> Result<Self, String> {
        let explain = |error: DatabaseError| format!("{}: {error}", path.display());
        let mut keeper = StateKeeper {
            path: std::path::absolute(path).map_err(|error| explain(error.into()))?,
            exchange: Arc::new(Exchange { watch: FileWatch::new(), ..Exchange::default() }),
            pubsub: Arc::downgrade(pubsub),
            access: pubsub.access().clone(),
            cutoff: None,
            is_reporting,
            has_left: false,
            server: random_u64().cast_signed(),
            database: None,
            lock: None,
            users: HashMap::new(),
            other_servers: Vec::new(),
            predecessors: Vec::new(),
            failed_write: None,
            read_at: Instant::now(),
            users_at: Instant::now(),
            discard_at: None,
            logged_error: None,
        };
        keeper.load(pubsub, calls).map_err(explain)?;
        if keeper.database.is_some() {
            tracing::info!(path = %keeper.path.display(), "loaded the state file");
        }
        let exchange = keeper.exchange.clone();
        let thread = std::thread::Builder::new().name("wingbeat-state".into()).spawn(|| keeper.run());
        thread.map_err(|error| explain(error.into()))?;
        Ok(Self(exchange))
    }

    /// Copies the revocations of the file, if it exists, into the shared log of a node that now has a broker. The node
    /// writes only those that the log lacks, so the file can stay.
    pub(crate) fn bring_along(path: &Path, pubsub: &PubSub) -> Result<(), String> {
        // The checkpoint will lack the messages of this node.
        if let Ok(Some(mut database)) = Database::open(path) {
            let _ = database.discard_checkpoint();
        }
        let Some(histories) = pubsub.histories() else { return Ok(()) };
        if !pubsub.access().has_revocations() || !path.exists() {
            return Ok(());
        }
        let explain = |error: DatabaseError| format!("{}: {error}", path.display());
        let Some(mut database) = Database::open(path).map_err(explain)? else { return Ok(()) };
        let revocations = database.read_revocations().map_err(explain)?;
        for (key, revocation) in &revocations {
            histories.feed().add_revocation(key, *revocation, RevocationSource::StateFile, now());
        }
        tracing::info!(path = %path.display(), count = revocations.len(), "took over the revocations of the state file");
        Ok(())
    }
}

impl StateKeeper {
    /// Fails if the file is damaged, or may have revocations that the server cannot read. A disk that is only full or
    /// read-only does not keep the server from starting, and neither does a file that it needs only for histories.
    fn load(&mut self, pubsub: &PubSub, calls: &Mutex<RecentCalls>) -> Result<(), DatabaseError> {
        let traces = ServerLock::servers(&self.path).unwrap_or_default();
        let result = match self.read_revocations() {
            Ok(has_changed) => {
                self.load_checkpoint(pubsub, calls, &traces);
                self.read_users(has_changed)
            }
            Err(error) if !self.access.has_revocations() && !self.is_reporting => {
                self.handle_failed_read(&error);
                return Ok(());
            }
            Err(error) if error.lacks_log_index() => {
                self.enforce(&Database::read_without_log_index(&self.path)?);
                self.claim_file();
                Err(error)
            }
            Err(error) if self.path.exists() || error.consequence() == NotStored::Failed => return Err(error),
            // The directory is closed to this user, as another user's home directory is.
            Err(error) => Err(error),
        };
        match result {
            Ok(()) => {}
            Err(error @ DatabaseError::Damaged(_)) => return Err(error),
            Err(error) => self.handle_failed_read(&error),
        }
        Ok(())
    }

    fn run(mut self) {
        loop {
            let mut work = self.wait_for_work();
            let is_watched = self.exchange.watch.as_ref().is_some_and(|watch| watch.follow(&self.path));
            self.check_file();
            let result = self.store(&mut work);
            if work.has_left {
                self.leave();
            }
            if let Some(checkpoint) = &work.checkpoint {
                self.save_checkpoint(checkpoint);
            }
            for waiter in work.waiters {
                let _ = waiter.send(result);
            }
            if work.is_closed {
                return;
            }
            let has_read = self.read_at <= Instant::now() && self.read();
            self.discard_checkpoint();
            if is_watched
                && has_read
                && self.is_idle()
                && let Some(watch) = &self.exchange.watch
            {
                watch.wait();
            }
        }
    }

    /// Reads the changes of other servers. Returns whether that has succeeded.
    fn read(&mut self) -> bool {
        let result = self.read_revocations().and_then(|has_changed| self.read_users(has_changed));
        result.inspect_err(|error| self.handle_failed_read(error)).is_ok()
    }

    /// Whether only a change to the file or a caller can bring new work.
    fn is_idle(&self) -> bool {
        let has_retry = self.failed_write.is_some() || self.discard_at.is_some();
        // A commit to a write-ahead log leaves the file unchanged, and so does the crash of a server with users.
        let may_have_log = match &self.database {
            Some(database) => database.has_log().unwrap_or(true),
            None => self.path.metadata().is_ok_and(|metadata| metadata.len() > 0),
        };
        !has_retry && !may_have_log && self.other_servers.is_empty() && self.exchange.unwritten.lock().is_empty()
    }

    fn wait_for_work(&self) -> Unwritten {
        let mut unwritten = self.exchange.unwritten.lock();
        if !unwritten.must_not_wait() && (unwritten.waiters.is_empty() || self.is_pausing()) {
            self.exchange.has_work.wait_for(&mut unwritten, POLL_INTERVAL);
        }
        if !unwritten.must_not_wait() && self.is_pausing() {
            return Unwritten::default();
        }
        std::mem::take(&mut unwritten)
    }

    /// Whether the changes of users must wait. Another server needs them at once, to see who has moved to this one.
    fn is_pausing(&self) -> bool {
        self.is_reporting && self.other_servers.is_empty() && Instant::now() < self.users_at
    }

    /// Makes the next write store the whole state if the file may have lost a part of it.
    fn check_file(&mut self) {
        if let Some(database) = &mut self.database
            && database.was_replaced().unwrap_or(true)
        {
            warn_throttled!(
                path = %self.path.display(),
                "the state file was deleted or changed by another program, so the server stores its state again"
            );
            self.database = None;
            self.failed_write = Some(FailedWrite { cause: NotStored::Failed, retry_at: Instant::now() });
        }
    }

    /// Writes the changes, if any. Returns whether the file has the whole state afterward.
    fn store(&mut self, work: &mut Unwritten) -> Result<(), NotStored> {
        let mut changed_users = Vec::new();
        for (id, user) in work.users.drain() {
            let former = match &user {
                Some(user) => self.users.insert(id.clone(), user.clone()),
                None => self.users.remove(&id),
            };
            // A user who was adopted is in the file, but not yet in `users`.
            if former != user || (user.is_none() && self.lock.is_some()) {
                changed_users.push(id);
            }
        }
        match self.failed_write {
            None if work.revocations.is_empty() && changed_users.is_empty() => return Ok(()),
            Some(failed) if work.revocations.is_empty() && !work.has_left && Instant::now() < failed.retry_at => {
                return Err(failed.cause);
            }
            _ => {}
        }

        if !work.revocations.is_empty() {
            // The log must mention each call whose revocations are not stored.
            self.logged_error = None;
        }
        let revocations = std::mem::take(&mut work.revocations).into_iter().collect();
        if let Err(error) = self.write(revocations, &changed_users) {
            self.handle_failed_write(&error);
            return Err(error.consequence());
        }
        if !changed_users.is_empty() {
            self.users_at = Instant::now() + USERS_PAUSE;
        }
        if self.failed_write.take().is_some() {
            self.logged_error = None;
            tracing::info!(path = %self.path.display(), "the state file is up to date again");
        }
        Ok(())
    }

    fn write(
        &mut self,
        mut revocations: Vec<(RevocationKey, Revocation)>,
        changed_users: &[PresenceKey],
    ) -> Result<(), DatabaseError> {
        let is_missing = !self.path.exists();
        let mut database = self.take_database()?;
        let writes_all = is_missing || self.failed_write.is_some();
        let mut cutoff = None;
        let mut summaries = Vec::new();
        if let Some(known) = self.access.revocations() {
            cutoff = known.cutoff(wall_time());
            if writes_all || cutoff != self.cutoff {
                summaries = known.summaries();
            }
            if writes_all {
                revocations.extend(known.to_list());
            }
        }
        if !self.users.is_empty() {
            self.hold_lock()?;
        }
        let users = if writes_all {
            self.users.iter().map(|(id, user)| (id, Some(user))).collect()
        } else {
            changed_users.iter().map(|id| (id, self.users.get(id))).collect()
        };
        database.write(&Changes {
            revocations,
            summaries,
            cutoff,
            server: self.server,
            users,
            has_all_users: writes_all,
        })?;
        self.cutoff = cutoff;
        for server in &self.predecessors {
            database.forget(*server)?;
        }
        self.predecessors.clear();
        self.database = Some(database);
        if is_missing {
            tracing::info!(path = %self.path.display(), "created the state file");
        }
        Ok(())
    }

    /// The open file, which this creates if necessary. The caller puts it back unless it fails.
    fn take_database(&mut self) -> Result<Database, DatabaseError> {
        match self.database.take() {
            Some(database) if self.path.exists() => Ok(database),
            _ => Database::create(&self.path),
        }
    }

    /// Enforces the revocations that other servers have stored, and shows them that this server is running. Returns
    /// whether the file has changed.
    fn read_revocations(&mut self) -> Result<bool, DatabaseError> {
        let mut database = match self.database.take() {
            Some(database) => database,
            None => match Database::open(&self.path)? {
                Some(database) => database,
                None => return Ok(false),
            },
        };
        let has_changed = database.has_changed()?;
        if has_changed {
            self.claim_file();
        }
        if has_changed && self.access.has_revocations() {
            self.enforce(&database.read_revocations()?);
        }
        self.database = Some(database);
        Ok(has_changed)
    }

    /// Makes sure that no checkpoint is saved or kept while this server runs.
    fn claim_file(&mut self) {
        if !self.has_left {
            // A server that cannot write must still read the revocations.
            let _ = self.hold_lock();
            self.discard_at.get_or_insert_with(Instant::now);
        }
    }

    fn read_users(&mut self, has_changed: bool) -> Result<(), DatabaseError> {
        if self.is_reporting
            && let Some(mut database) = self.database.take()
        {
            self.follow_other_servers(&mut database, has_changed)?;
            self.database = Some(database);
        }
        Ok(())
    }

    /// Adds revocations from the file to those of this server, and removes the clients that they cover.
    fn enforce(&self, revocations: &[(RevocationKey, Revocation)]) {
        let Some(pubsub) = self.pubsub.upgrade() else { return };
        for part in revocations.chunks(REVOCATIONS_PER_LOCK) {
            let Some(mut known) = self.access.revocations() else { return };
            let now = wall_time();
            for (key, revocation) in part {
                known.add(key, *revocation, LateRemoval::IfAccepted, now);
            }
            let removals = known.take_removals();
            drop(known);
            for removal in removals {
                // After an error, either the worker has ended, or the server closes all sockets with an id.
                let _ = pubsub.remove_revoked(&removal);
            }
        }
    }

    /// Takes over the users of servers that have ended, and finds those who are connected to a running one.
    fn follow_other_servers(&mut self, database: &mut Database, mut has_changed: bool) -> Result<(), DatabaseError> {
        if has_changed {
            self.other_servers = database.other_servers(self.server)?;
            self.other_servers.retain(|server| !self.predecessors.contains(server));
        }
        for server in self.other_servers.clone() {
            if ServerLock::has_ended(&self.path, server)? {
                let adopted = self.adopt(database, server)?;
                self.exchange.others.lock().adopted.extend(adopted);
                self.other_servers.retain(|other| *other != server);
                has_changed = true;
            }
        }
        if has_changed {
            let mut connected = HashSet::new();
            for server in &self.other_servers {
                let users = database.users_of(*server)?.into_iter();
                connected.extend(users.filter(|(_, user)| user.is_connected).map(|(id, _)| id));
            }
            self.exchange.others.lock().connected = Some(connected);
        }
        Ok(())
    }

    /// Takes over the users of a server that has ended. Their reports must continue even if the disk is full.
    fn adopt(&mut self, database: &mut Database, ended: i64) -> Result<Vec<(PresenceKey, StoredUser)>, DatabaseError> {
        let error = match self.hold_lock().and_then(|()| database.adopt(ended, self.server)) {
            Ok(users) => return Ok(users),
            Err(error) => error,
        };
        let users = database.users_of(ended)?;
        self.handle_failed_write(&error);
        self.predecessors.push(ended);
        Ok(users)
    }

    fn hold_lock(&mut self) -> Result<(), DatabaseError> {
        if !self.has_left && !self.lock.as_ref().is_some_and(ServerLock::exists) {
            // Drop the former lock first, because that removes the file.
            self.lock = None;
            self.lock = Some(ServerLock::create(&self.path, self.server)?);
        }
        Ok(())
    }

    fn handle_failed_write(&mut self, error: &DatabaseError) {
        self.failed_write = Some(FailedWrite { cause: error.consequence(), retry_at: Instant::now() + RETRY_AFTER });
        self.log_error(error);
    }

    fn handle_failed_read(&mut self, error: &DatabaseError) {
        self.read_at = Instant::now() + RETRY_AFTER;
        // The other servers may end unnoticed, and their users must not stay online for that.
        self.exchange.others.lock().connected = Some(HashSet::new());
        self.log_error(error);
    }

    fn log_error(&mut self, error: &DatabaseError) {
        let text = Some(error.to_string());
        if self.logged_error == text {
            return;
        }
        self.logged_error = text;
        // The other errors say what to do.
        let advice = match error {
            DatabaseError::Io(_) | DatabaseError::Sqlite(_) => ". Give the server a writable directory with free space",
            _ => "",
        };
        error_throttled!(
            path = %self.path.display(),
            %error,
            "cannot use the state file: revocations and online users are not stored, so a restart would forget them{advice}"
        );
    }
}
