//! The shared log, in the table of `schema/log.sql`. It also carries the messages of applications: before a node reads
//! the log, it moves some of them there from the outbox. So a large transaction enters the log no faster than a node
//! can deliver it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Row;
use wingbeat_base::random_u64;
use wingbeat_channels::hooks::log_entry;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, LogBounds, LogEntry, LogLimits, SharedLog};
use wingbeat_engine::{Calls, Fault};

use crate::connection::{Argument, Connection};
use crate::server::Database;

/// How long a read waits for an entry.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The least time between two moves that empty the outbox. Each move wakes the other nodes, so without it they would
/// take turns to move a busy application's messages one by one.
const MOVE_INTERVAL: Duration = Duration::from_millis(50);

/// The most pieces in one read. The function `read_entries` returns one: up to 1,000 entries, or about 256 KiB.
const MAX_PIECES: u64 = 16;

/// If a read takes less than this and entries are left, the next one asks for twice as many pieces. After an error it
/// asks for one, because on a slow link many never arrive in time.
const FAST_READ: Duration = Duration::from_secs(1);

/// The values of the column `kind`.
const OF_NODE: i32 = 0;
const OF_OUTBOX: i32 = 1;

/// One node's access to the log.
pub(crate) struct PostgresLog {
    calls: Calls<Database>,
    limits: Mutex<LogLimits>,
    /// The number of pieces that the next read asks for.
    pieces: AtomicU64,
    /// The offset and the time of the last entry that was read.
    newest: Mutex<Option<(u64, SystemTime)>>,
}

/// The connection for the log, and what the node has learned since it connected.
#[derive(Debug)]
pub(crate) struct LogSession {
    connection: Connection,
    news: watch::Sender<News>,
    outbox: Mutex<OutboxCursor>,
    /// The id of the next entry from the outbox. Its mark comes from this id, and nodes remember consecutive marks in
    /// little memory.
    move_id: AtomicU64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct News {
    last_entry: i64,
    /// The number of polls that have found new messages in the outbox.
    finds: u64,
}

/// Where `move_messages` in `schema/outbox.sql` goes on.
#[derive(Clone, Debug)]
struct OutboxCursor {
    snapshot: String,
    next_id: Option<i64>,
    /// [`News::finds`] before the last move.
    finds: u64,
    moved_at: Instant,
}

impl PostgresLog {
    pub(crate) fn new(calls: Calls<Database>, limits: LogLimits) -> Self {
        Self { calls, limits: limits.into(), pieces: 1.into(), newest: Mutex::default() }
    }
}

impl SharedLog for PostgresLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_new(id, entry).await.map(drop) })
    }

    fn append_new(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<bool, AdapterError>> {
        let (limits, arguments) = (*self.limits.lock(), vec![id.into(), entry.to_vec().into()]);
        Box::pin(self.calls.call(async move |open| {
            let row = open.log.write("append_entry", limits, arguments).await?;
            Ok(row.try_get::<_, Option<i64>>("last_entry")?.is_some())
        }))
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        Box::pin(self.calls.call(async |open| {
            let row = open.log.connection.call("log_bounds", Vec::new()).await?;
            Ok(LogBounds { first: offset(&row, "first_entry")?, last: offset(&row, "last_entry")? })
        }))
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        Box::pin(async move {
            let (limits, known) = (*self.limits.lock(), self.newest.lock().filter(|(offset, _)| *offset == after));
            let pieces = self.pieces.swap(1, Ordering::Relaxed);
            let read = self.calls.call(async move |open| {
                open.log.wait_for_entry(after, limits).await?;
                let (last, begun) = (open.log.news.borrow().last_entry.cast_unsigned(), Instant::now());
                let entries = open.log.read_pieces(after, known.map(|(_, time)| time), pieces).await?;
                let is_behind = entries.last().is_some_and(|(entry, _)| entry.offset < last);
                let factor = if begun.elapsed() < FAST_READ { 2 } else { 1 };
                Ok((entries, if is_behind { MAX_PIECES.min(factor * pieces) } else { 1 }))
            });
            // After an error, the caller compares the log by itself.
            let (entries, pieces) = read.await.inspect_err(|_| *self.newest.lock() = None)?;
            self.pieces.store(pieces, Ordering::Relaxed);
            *self.newest.lock() = entries.last().map(|(entry, time)| (entry.offset, *time)).or(known);
            Ok(entries.into_iter().map(|(entry, _)| entry).collect())
        })
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        *self.limits.lock() = limits.unwrap_or(LogLimits::new(Duration::MAX, usize::MAX));
    }
}

impl LogSession {
    /// The first move searches the whole outbox: messages may have come while no node was connected.
    pub(crate) fn new(connection: Connection, snapshot: String) -> Self {
        let outbox = OutboxCursor { snapshot, next_id: Some(0), finds: 0, moved_at: Instant::now() };
        Self { connection, news: watch::Sender::default(), outbox: Mutex::new(outbox), move_id: random_u64().into() }
    }

    /// Returns whether another node has added an entry.
    pub(crate) fn handle_poll(&self, last_entry: i64, has_messages: bool) -> bool {
        let has_grown = last_entry > self.news.borrow().last_entry;
        self.news.send_if_modified(|news| {
            let next = News { last_entry, finds: news.finds + u64::from(has_messages) };
            std::mem::replace(news, next) != next
        });
        has_grown
    }

    /// Moves messages from the outbox until the log has an entry after `after`, at most for [`READ_TIMEOUT`].
    async fn wait_for_entry(&self, after: u64, limits: LogLimits) -> Result<(), Fault> {
        let (mut news, end) = (self.news.subscribe(), Instant::now() + READ_TIMEOUT);
        loop {
            if self.next_move().is_some_and(|due| due <= Instant::now()) {
                self.move_messages(limits).await?;
            }
            if news.borrow_and_update().last_entry > after.cast_signed() || Instant::now() >= end {
                return Ok(());
            }
            let _ = timeout_at(self.next_move().map_or(end, |due| due.min(end)), news.changed()).await;
        }
    }

    /// Reads the entries after `after`, whose time is `after_at`, in one round trip.
    async fn read_pieces(
        &self,
        after: u64,
        after_at: Option<SystemTime>,
        pieces: u64,
    ) -> Result<Vec<(LogEntry, SystemTime)>, Fault> {
        let rows = if pieces == 1 {
            self.connection.call_for_rows("read_entries", vec![after.into(), after_at.into()]).await?
        } else {
            // The recursion finds where each piece begins. A node may call the function, but not read its table.
            let read_entries = format!("{}.read_entries", self.connection.run().schema);
            let statement = format!(
                "WITH RECURSIVE pieces (piece, known, known_at) AS (
                   SELECT 1, $3, $4
                   UNION ALL
                   SELECT piece + 1, (SELECT max(number) FROM {read_entries}($1, $2, known, NULL)), NULL
                   FROM pieces WHERE piece < $5 AND known IS NOT NULL
                 )
                 SELECT entries.* FROM pieces, {read_entries}($1, $2, known, known_at) entries"
            );
            self.connection.query(statement, vec![after.into(), after_at.into(), pieces.into()]).await?
        };
        let mut entries = rows.iter().map(decode).collect::<Result<Vec<_>, _>>()?;
        entries.sort_by_key(|(entry, _)| entry.offset);
        Ok(entries)
    }

    /// When the next move is due. `None` if the outbox is empty, as far as the node knows.
    fn next_move(&self) -> Option<Instant> {
        let outbox = self.outbox.lock();
        match outbox.next_id {
            Some(_) => Some(outbox.moved_at),
            None => (outbox.finds != self.news.borrow().finds).then(|| outbox.moved_at + MOVE_INTERVAL),
        }
    }

    async fn move_messages(&self, limits: LogLimits) -> Result<(), Fault> {
        let (OutboxCursor { snapshot, next_id, .. }, finds) = (self.outbox.lock().clone(), self.news.borrow().finds);
        let id = self.move_id.fetch_add(1, Ordering::Relaxed);
        let row = self.write("move_messages", limits, vec![id.into(), snapshot.into(), next_id.into()]).await?;
        if row.try_get::<_, Option<i64>>("last_entry")?.is_none() {
            self.move_id.store(id, Ordering::Relaxed);
        }
        let (snapshot, next_id) = (row.try_get("snapshot")?, row.try_get("next_id")?);
        *self.outbox.lock() = OutboxCursor { snapshot, next_id, finds, moved_at: Instant::now() };
        Ok(())
    }

    /// Calls a function that may add an entry. All nodes then read this entry without waiting for a poll.
    async fn write(&self, function: &str, limits: LogLimits, mut arguments: Vec<Argument>) -> Result<Row, Fault> {
        arguments.splice(..0, [limits.max_age.into(), i64::try_from(limits.max_bytes).unwrap_or(i64::MAX).into()]);
        let row = self.connection.call(function, arguments).await?;
        if let Some(added) = row.try_get("last_entry")? {
            self.news.send_modify(|news| news.last_entry = news.last_entry.max(added));
            // If this fails, the others find the entry with their next poll.
            let _ = self.connection.call("wake_nodes", Vec::new()).await;
        }
        Ok(row)
    }
}

/// Returns the entry of a row, and its time.
fn decode(row: &Row) -> Result<(LogEntry, SystemTime), Fault> {
    let (added_at, body): (_, &[u8]) = (row.try_get("added_at")?, row.try_get("body")?);
    let entry = match row.try_get("kind")? {
        OF_NODE => Bytes::copy_from_slice(body),
        kind => {
            // A kind of a later version becomes one malformed message, so clients are told of a gap.
            let body = if kind == OF_OUTBOX { body } else { &[0; 3] };
            let fields = Vec::from_iter(body.split(|byte| *byte == 0));
            log_entry(row.try_get::<_, i64>("id")?.cast_unsigned(), added_at, fields.as_chunks().0)
        }
    };
    Ok((LogEntry { offset: offset(row, "number")?, entry }, added_at))
}

fn offset(row: &Row, column: &str) -> Result<u64, Fault> {
    Ok(row.try_get::<_, i64>(column)?.try_into()?)
}
