//! The state file as an SQLite database. Only this folder knows its format.
//!
//! It uses a rollback journal: unlike a write-ahead log, that needs no shared memory, and lets a server read the file
//! on a read-only disk. But if a backup program such as Litestream has switched the file to that log, it stays so.

mod checkpoint;

use std::borrow::Cow;
use std::hash::Hasher as _;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rusqlite::{Connection, ErrorCode, OpenFlags, Params, Row, Transaction, TransactionBehavior, ffi, params};

use super::checkpoint::UnusableCheckpoint;
use super::{NotStored, StoredUser};
use crate::access::{Revocation, RevocationKey, Scope};
use crate::presence::PresenceKey;

const APPLICATION_ID: i64 = 0x5742_7374;
const VERSION: i64 = 1;

/// The tables that a server cannot do without.
const TABLES: [&str; 6] = ["sqlite_schema", "sqlite_sequence", "revocations", "summaries", "servers", "users"];

/// How long to wait for the transaction of another server.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

type Result<T> = std::result::Result<T, DatabaseError>;

/// An open state file.
#[derive(Debug)]
pub(super) struct Database {
    connection: Connection,
    path: PathBuf,
    /// The file as it was after the last write or check.
    stamp: FileStamp,
    /// SQLite's `data_version` at the last call of `has_changed`.
    seen_version: Option<i64>,
    /// The number of the last revocation that was read.
    last_number: i64,
    /// Whether [`check_directory`] has succeeded.
    can_write: bool,
}

/// Tells the writes of another server from other changes to the file.
#[derive(Debug)]
struct FileStamp {
    /// `None` if the path leads to no file.
    modified: Option<SystemTime>,
    /// Also `None` if the file system does not store this time.
    created: Option<SystemTime>,
    /// With a write-ahead log, the file changes whenever any program moves the log's content into it.
    has_log: bool,
    /// SQLite's `data_version`, which changes when another connection writes to the open file.
    version: i64,
    /// The highest number that a revocation has ever had.
    highest_number: i64,
}

/// The changes of one transaction.
pub(super) struct Changes<'a> {
    pub(super) revocations: Vec<(RevocationKey, Revocation)>,
    /// The summaries, if they may have changed.
    pub(super) summaries: Vec<(RevocationKey, Revocation)>,
    /// The summaries cover the revocations up to this time, so the file drops them.
    pub(super) cutoff: Option<Revocation>,
    pub(super) server: i64,
    /// `None` removes a user.
    pub(super) users: Vec<(&'a PresenceKey, Option<&'a StoredUser>)>,
    /// Whether `users` has all users of the server.
    pub(super) has_all_users: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum DatabaseError {
    #[error(
        "the file is damaged ({0}). Restore it from a backup. Or delete it, and replace the key of your tokens, \
         because revoked tokens would work again"
    )]
    Damaged(String),
    #[error("expected the format {VERSION}, found {0}. Run the later release that has written the file")]
    Newer(i64),
    #[error("{0}. Check that the server's system user may read and write the file and its directory")]
    CannotOpen(rusqlite::Error),
    #[error(
        "the file system has no working locks, as on some network shares. Move the file to a local disk, or mount an \
         SMB share with nobrl"
    )]
    NoLocks,
    #[error(transparent)]
    Checkpoint(#[from] UnusableCheckpoint),
    #[error(transparent)]
    Sqlite(rusqlite::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Database {
    /// Returns `None` if there is no such file, or if it is empty.
    pub(super) fn open(path: &Path) -> Result<Option<Self>> {
        match path.metadata() {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(None),
            Ok(metadata) if metadata.is_dir() => return Err(io::Error::from(ErrorKind::IsADirectory).into()),
            Ok(metadata) if metadata.len() == 0 => return Ok(None),
            metadata => metadata?,
        };
        let opened = connect(path, BUSY_TIMEOUT).and_then(|connection| Self::from_connection(connection, path));
        if let Err(DatabaseError::Sqlite(error)) = &opened
            && is_about_locks(error)
            && let Err(DatabaseError::NoLocks) = check_directory(path)
        {
            return Err(DatabaseError::NoLocks);
        }
        opened
    }

    /// Reads all revocations of a file that [lacks an index](DatabaseError::lacks_log_index). SQLite needs none while
    /// it locks out all other programs.
    pub(super) fn read_without_log_index(path: &Path) -> Result<Vec<(RevocationKey, Revocation)>> {
        let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        connection.execute_batch("PRAGMA locking_mode = EXCLUSIVE")?;
        Self::from_connection(connection, path)?.map_or(Ok(Vec::new()), |mut database| database.read_revocations())
    }

    fn from_connection(mut connection: Connection, path: &Path) -> Result<Option<Self>> {
        let pragma = |name| connection.pragma_query_value(None, name, |row| row.get::<_, i64>(0));
        // Litestream adds its own tables to an empty file. Look for tables first, as another server may be creating them.
        if !connection.prepare("SELECT 1 FROM sqlite_schema WHERE name NOT GLOB '_litestream_*'")?.exists([])?
            && pragma("user_version")? == 0
        {
            return Ok(None);
        }
        if pragma("application_id")? != APPLICATION_ID {
            return Err(DatabaseError::Damaged("it belongs to another program".into()));
        }
        match pragma("user_version")? {
            VERSION => {}
            version if version > VERSION => return Err(DatabaseError::Newer(version)),
            _ => return Err(DatabaseError::Damaged("it names no format".into())),
        }
        check_structure(&connection)?;
        if !has_log(&connection)? {
            connection.pragma_update(None, "journal_mode", "TRUNCATE")?;
        }
        let stamp = FileStamp::read(&mut connection, path)?;
        Ok(Some(Self { connection, path: path.into(), stamp, seen_version: None, last_number: 0, can_write: false }))
    }

    /// Opens the file, and creates it first if necessary. It gets its name only when it is complete, so a crash cannot
    /// leave a file that looks damaged. Only its owner may read it. An empty file is filled in place, because it may be
    /// a mount point.
    pub(super) fn create(path: &Path) -> Result<Self> {
        if let Some(database) = Self::open(path)? {
            return Ok(database);
        }
        let directory = path.parent().unwrap_or(path);
        // `AlreadyExists` means that the name belongs to a file, which the next step reports more clearly.
        if let Err(error) = std::fs::create_dir_all(directory)
            && error.kind() != ErrorKind::AlreadyExists
        {
            return Err(error.into());
        }
        check_directory(path)?;
        if path.exists() {
            let filled = connect(path, BUSY_TIMEOUT)?.execute_batch(include_str!("schema.sql"));
            // Another server may have been faster.
            if let Some(database) = Self::open(path)? {
                return Ok(database);
            }
            filled?;
        }
        // SQLite would apply the write-ahead log of a deleted file to the new one.
        for suffix in ["-wal", "-shm"] {
            let mut name = path.as_os_str().to_owned();
            name.push(suffix);
            let _ = std::fs::remove_file(name);
        }
        let new = tempfile::NamedTempFile::new_in(directory)?.into_temp_path();
        let connection = connect(&new, Duration::ZERO)?;
        connection.pragma_update(None, "journal_mode", "MEMORY")?;
        connection.execute_batch(include_str!("schema.sql"))?;
        drop(connection);
        // Another server may have been faster. SQLite syncs the directory when it creates the first journal.
        if let Err(failure) = new.persist_noclobber(path)
            && failure.error.kind() != ErrorKind::AlreadyExists
        {
            return Err(failure.error.into());
        }
        Self::open(path)?.ok_or_else(|| io::Error::from(ErrorKind::NotFound).into())
    }

    /// Whether the file was deleted, replaced or overwritten with a backup, so that it may lack what was stored.
    pub(super) fn was_replaced(&mut self) -> Result<bool> {
        if modified(&self.path) == self.stamp.modified {
            return Ok(false);
        }
        let stamp = FileStamp::read(&mut self.connection, &self.path)?;
        let is_unexplained =
            if stamp.has_log { stamp.created != self.stamp.created } else { stamp.version == self.stamp.version };
        let is_other_file = stamp.modified.is_none() || is_unexplained;
        let is_older = stamp.highest_number < self.stamp.highest_number;
        self.stamp = stamp;
        Ok(is_other_file || is_older)
    }

    /// Whether commits go to a write-ahead log.
    pub(super) fn has_log(&self) -> Result<bool> {
        has_log(&self.connection)
    }

    /// Whether another server has written since the last call. The first call returns `true`.
    pub(super) fn has_changed(&mut self) -> Result<bool> {
        let version = self.connection.pragma_query_value(None, "data_version", |row| row.get(0))?;
        Ok(self.seen_version.replace(version) != Some(version))
    }

    /// The revocations that were stored since the last call, and all summaries.
    pub(super) fn read_revocations(&mut self) -> Result<Vec<(RevocationKey, Revocation)>> {
        let transaction = self.connection.transaction()?;
        let sql = "SELECT user, topic, at_ms, checksum FROM revocations WHERE number > ?";
        let mut revocations = select(&transaction, sql, [self.last_number], read_revocation)?;
        revocations.extend(select(&transaction, "SELECT * FROM summaries", [], read_revocation)?);
        self.last_number =
            transaction.query_row("SELECT coalesce(max(number), 0) FROM revocations", [], |row| row.get(0))?;
        Ok(revocations)
    }

    /// The servers with users, except `own`.
    pub(super) fn other_servers(&self, own: i64) -> Result<Vec<i64>> {
        select(&self.connection, "SELECT server FROM servers WHERE server != ?", [own], |row| Ok(row.get(0)?))
    }

    pub(super) fn users_of(&self, server: i64) -> Result<Vec<(PresenceKey, StoredUser)>> {
        users_of(&self.connection, server)
    }

    /// Gives the users of the server `ended` to `own`, and returns them. Only one server gets them.
    pub(super) fn adopt(&mut self, ended: i64, own: i64) -> Result<Vec<(PresenceKey, StoredUser)>> {
        let transaction = self.begin_write()?;
        let users = users_of(&transaction, ended)?;
        transaction.execute("INSERT OR IGNORE INTO servers VALUES (?)", [own])?;
        transaction.execute("UPDATE OR IGNORE users SET server = ? WHERE server = ?", [own, ended])?;
        delete_server(&transaction, ended)?;
        transaction.commit()?;
        self.stamp = FileStamp::read(&mut self.connection, &self.path)?;
        Ok(users)
    }

    /// Deletes the users of a server that has ended.
    pub(super) fn forget(&mut self, ended: i64) -> Result<()> {
        let transaction = self.begin_write()?;
        delete_server(&transaction, ended)?;
        transaction.commit()?;
        self.stamp = FileStamp::read(&mut self.connection, &self.path)?;
        Ok(())
    }

    /// Returns when the disk has the changes.
    pub(super) fn write(&mut self, changes: &Changes<'_>) -> Result<()> {
        let transaction = self.begin_write()?;
        write_revocations(&transaction, &changes.revocations)?;
        write_summaries(&transaction, &changes.summaries)?;
        if let Some(cutoff) = changes.cutoff {
            transaction.execute("DELETE FROM revocations WHERE at_ms <= ?", [cutoff.at_ms.cast_signed()])?;
        }
        write_users(&transaction, changes)?;
        transaction.commit()?;
        self.stamp = FileStamp::read(&mut self.connection, &self.path)?;
        Ok(())
    }

    fn begin_write(&mut self) -> Result<Transaction<'_>> {
        if !self.can_write {
            check_directory(&self.path)?;
            self.can_write = true;
        }
        Ok(self.connection.transaction_with_behavior(TransactionBehavior::Immediate)?)
    }
}

impl FileStamp {
    fn read(connection: &mut Connection, path: &Path) -> Result<Self> {
        // After the first statement, no server can write until the transaction ends.
        let transaction = connection.transaction()?;
        let sql = "SELECT coalesce(max(seq), 0) FROM sqlite_sequence";
        let highest_number = transaction.query_row(sql, [], |row| row.get(0))?;
        let version = transaction.pragma_query_value(None, "data_version", |row| row.get(0))?;
        let created = path.metadata().and_then(|metadata| metadata.created()).ok();
        Ok(Self { modified: modified(path), created, has_log: has_log(&transaction)?, version, highest_number })
    }
}

impl DatabaseError {
    /// Whether the file has a write-ahead log, and SQLite cannot create the index for it, as on a full disk.
    pub(super) fn lacks_log_index(&self) -> bool {
        let Self::Sqlite(error) = self else { return false };
        let code = error.sqlite_error().map(|error| error.extended_code.get());
        matches!(code, Some(ffi::SQLITE_IOERR_SHMOPEN | ffi::SQLITE_IOERR_SHMSIZE | ffi::SQLITE_IOERR_SHMMAP))
    }

    pub(super) fn consequence(&self) -> NotStored {
        let is_forbidden = match self {
            Self::Io(error) => matches!(
                error.kind(),
                ErrorKind::PermissionDenied
                    | ErrorKind::ReadOnlyFilesystem
                    | ErrorKind::NotADirectory
                    | ErrorKind::NotFound
            ),
            Self::Sqlite(error) => {
                matches!(error.sqlite_error_code(), Some(ErrorCode::ReadOnly | ErrorCode::PermissionDenied))
            }
            Self::NoLocks => return NotStored::NoLocks,
            Self::Damaged(_) | Self::Newer(_) | Self::CannotOpen(_) | Self::Checkpoint(_) => false,
        };
        if is_forbidden { NotStored::NotWritable } else { NotStored::Failed }
    }
}

impl From<rusqlite::Error> for DatabaseError {
    fn from(error: rusqlite::Error) -> Self {
        // The statements are fixed, so an error without a cause in the system means that the content is wrong.
        match error.sqlite_error_code() {
            None | Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase | ErrorCode::Unknown) => {
                Self::Damaged(error.to_string())
            }
            Some(ErrorCode::CannotOpen) => Self::CannotOpen(error),
            Some(_) => Self::Sqlite(error),
        }
    }
}

fn connect(path: &Path, busy_timeout: Duration) -> Result<Connection> {
    let connection =
        Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    connection.busy_timeout(busy_timeout)?;
    // A large statement needs temporary space, and the file's directory may be the only one that is writable.
    connection.execute_batch("PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA temp_store = MEMORY")?;
    Ok(connection)
}

/// Checks that SQLite can create and lock a file next to `path`. With the state file itself, it would wait for a lock
/// that never comes, and its errors would not name the cause.
fn check_directory(path: &Path) -> Result<()> {
    let probe = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?.into_temp_path();
    let lock = |connection: Connection| Ok(connection.execute_batch("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE")?);
    match connect(&probe, Duration::ZERO).and_then(lock) {
        // Nobody else knows this file.
        Err(DatabaseError::Sqlite(error)) if is_about_locks(&error) => Err(DatabaseError::NoLocks),
        result => result,
    }
}

fn is_about_locks(error: &rusqlite::Error) -> bool {
    let code = error.sqlite_error().map(|error| error.extended_code.get());
    matches!(code, Some(ffi::SQLITE_BUSY | ffi::SQLITE_IOERR_LOCK | ffi::SQLITE_IOERR_RDLOCK))
}

/// Fails if the file is damaged, unless the damage is only in a checkpoint.
fn check_structure(connection: &Connection) -> Result<()> {
    let check = |argument: &str| -> Result<()> {
        let verdict: String = connection.query_row(&format!("PRAGMA quick_check({argument})"), [], |row| row.get(0))?;
        if verdict == "ok" { Ok(()) } else { Err(DatabaseError::Damaged(verdict.replace('\n', " "))) }
    };
    match check("1") {
        Err(DatabaseError::Damaged(_)) if checkpoint::exists(connection)? => {
            TABLES.into_iter().try_for_each(check)?;
            tracing::warn!("the histories in the state file are damaged, so clients are told of a gap");
            // A server that cannot write must still read the revocations.
            let _ = checkpoint::cut_off(connection);
            Ok(())
        }
        result => result,
    }
}

fn has_log(connection: &Connection) -> Result<bool> {
    Ok(connection.pragma_query_value(None, "journal_mode", |row| row.get::<_, String>(0))? == "wal")
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|metadata| metadata.modified()).ok()
}

fn select<T>(
    connection: &Connection,
    sql: &str,
    params: impl Params,
    read: fn(&Row<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    connection.prepare(sql)?.query_and_then(params, read)?.collect()
}

fn write_revocations(connection: &Connection, revocations: &[(RevocationKey, Revocation)]) -> Result<()> {
    let mut insert = connection.prepare(
        "INSERT OR REPLACE INTO revocations (user, topic, at_ms, checksum) SELECT ?1, ?2, ?3, ?4
         WHERE NOT EXISTS (SELECT 1 FROM revocations WHERE user = ?1 AND topic = ?2 AND at_ms >= ?3)",
    )?;
    for (key, revocation) in revocations {
        insert.execute(revocation_row(key, *revocation))?;
    }
    Ok(())
}

/// Of two summaries with the same filter, the later one stays. So the table has one set of rows for the cutoff.
fn write_summaries(connection: &Connection, summaries: &[(RevocationKey, Revocation)]) -> Result<()> {
    for (key, revocation) in summaries {
        let row = revocation_row(key, *revocation);
        connection.execute("DELETE FROM summaries WHERE user = ? AND at_ms < ?", params![row.0, row.2])?;
        let sql =
            "INSERT INTO summaries SELECT ?1, ?2, ?3, ?4 WHERE NOT EXISTS (SELECT 1 FROM summaries WHERE user = ?1)";
        connection.execute(sql, row)?;
    }
    Ok(())
}

fn revocation_row(key: &RevocationKey, revocation: Revocation) -> (Cow<'_, str>, &str, i64, i64) {
    let (user, topic) = match &key.scope {
        Scope::Topic(topic) => (key.user.as_str().into(), topic.as_str()),
        Scope::Everywhere | Scope::Session(_) => (key.to_stored(), ""),
    };
    let at_ms = revocation.at_ms.cast_signed();
    let checksum = checksum(&user, topic.as_bytes(), at_ms);
    (user, topic, at_ms, checksum)
}

fn read_revocation(row: &Row<'_>) -> Result<(RevocationKey, Revocation)> {
    let user: String = row.get(0)?;
    let topic: String = row.get(1)?;
    let at_ms: i64 = row.get(2)?;
    verify(row, checksum(&user, topic.as_bytes(), at_ms))?;
    let key =
        if topic.is_empty() { RevocationKey::from_stored(&user) } else { RevocationKey::new(&user, Some(&topic)) };
    Ok((key, Revocation { at_ms: at_ms.cast_unsigned() }))
}

fn write_users(connection: &Connection, changes: &Changes<'_>) -> Result<()> {
    let server = changes.server;
    if changes.has_all_users {
        connection.execute("DELETE FROM users WHERE server = ?", [server])?;
    }
    if changes.users.is_empty() {
        return Ok(());
    }
    connection.execute("INSERT OR IGNORE INTO servers VALUES (?)", [server])?;
    let mut insert = connection.prepare("INSERT OR REPLACE INTO users VALUES (?, ?, ?, ?, ?)")?;
    let mut delete = connection.prepare("DELETE FROM users WHERE server = ? AND user = ?")?;
    for (id, user) in &changes.users {
        match user {
            Some(StoredUser { is_connected, reports }) => insert.execute(params![
                server,
                id,
                is_connected,
                reports,
                checksum(id, reports.as_bytes(), (*is_connected).into())
            ])?,
            None => delete.execute(params![server, id])?,
        };
    }
    Ok(())
}

fn delete_server(connection: &Connection, server: i64) -> Result<()> {
    connection.execute("DELETE FROM users WHERE server = ?", [server])?;
    connection.execute("DELETE FROM servers WHERE server = ?", [server])?;
    Ok(())
}

fn users_of(connection: &Connection, server: i64) -> Result<Vec<(PresenceKey, StoredUser)>> {
    select(connection, "SELECT user, is_connected, reports, checksum FROM users WHERE server = ?", [server], |row| {
        let id: PresenceKey = row.get(0)?;
        let user = StoredUser { is_connected: row.get(1)?, reports: row.get(2)? };
        verify(row, checksum(&id, user.reports.as_bytes(), user.is_connected.into()))?;
        Ok((id, user))
    })
}

/// SQLite notices damage to its own structures, but not to the values.
fn checksum(user: &str, content: &[u8], number: i64) -> i64 {
    let mut hasher = fnv::FnvHasher::default();
    for part in [user.as_bytes(), &[0xff], content, &number.to_be_bytes()] {
        hasher.write(part);
    }
    hasher.finish().cast_signed()
}

/// Compares `expected` with the checksum of a row, which is its fourth column.
fn verify(row: &Row<'_>, expected: i64) -> Result<()> {
    if row.get::<_, i64>(3)? == expected {
        Ok(())
    } else {
        Err(DatabaseError::Damaged("a row has a wrong checksum".into()))
    }
}

#[cfg(test)]
mod tests;
