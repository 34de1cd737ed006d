//! The shared log, in the table of `schema/log.sql`. It also carries the messages that applications broadcast in SQL.
//! These wait in the table `outbox`, and a node moves some of them to the log before it reads the log.
//!
//! `BrokerLog` lives as long as the node, and implements `SharedLog` with calls of SQL functions. `LogSession` lives as
//! long as one connection to the database; the calls get it as `open.log`. A read has two steps:
//!
//! 1. `wait_for_entry` waits until the log has a new entry. Meanwhile it calls `move_outbox` whenever that is due, to
//!    *move* messages to the log, or to *report* how far this node has read. The module `mover` decides when.
//! 2. The SQL function `read_log` returns the entries.
//!
//! `has_batches` says whether the database has the functions of `schema/batches.sql`. Without them, a node appends one
//! entry in each call, and does not trim the log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Row;
use wingbeat_base::random_u64;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, LogBounds, LogEntry, LogLimits, NewEntry, SharedLog};
use wingbeat_engine::hooks::ReadSize;
use wingbeat_engine::{Calls, Fault};

use crate::connection::{Argument, SqlConnection, SqlRows};
use crate::mover::{MAX_MOVES_PER_READ, MoveSchedule, ReportSchedule};
use crate::server::BrokerEngine;

/// How long a read waits for an entry.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The SQL function `read_log` counts at least this many bytes for each entry.
const MIN_ENTRY_BYTES: usize = 256;

/// The values of the log's column `kind`: an entry that a node has appended, or messages that were moved from the
/// outbox.
const OF_NODE: i32 = 0;
const OF_OUTBOX: i32 = 1;

/// One node's access to the shared log.
pub(crate) struct BrokerLog {
    calls: Calls<BrokerEngine>,
    /// While this is `None`, the node drops no entries, and moves messages only when it reports how far it has read.
    limits: watch::Sender<Option<LogLimits>>,
    /// Decides how many bytes the next read asks for.
    read_size: Arc<ReadSize>,
    /// The last entry that was read.
    last_read: Mutex<Option<EntryStamp>>,
    /// Decides when the node reports how far it has read.
    reporter: Arc<Mutex<ReportSchedule>>,
}

/// Identifies an entry: in a log that has replaced this one, the same offset has another time.
#[derive(Clone, Copy)]
struct EntryStamp {
    offset: u64,
    added_at: SystemTime,
}

/// A row that `read_log` has returned.
struct LogRow {
    entry: LogEntry,
    added_at: SystemTime,
}

/// The connection for the log, and what the node has learned since it connected.
#[derive(Debug)]
pub(crate) struct LogSession {
    connection: SqlConnection,
    /// Wakes a waiting read when the log has grown, or when the outbox has messages.
    news: watch::Sender<LogActivity>,
    /// Decides when the node moves messages from the outbox.
    mover: Mutex<MoveSchedule>,
    /// The id of the next entry of the shared log that this node makes from messages in the outbox. The ids are
    /// consecutive to save memory: nodes derive from each id a number with which they check a client's position, and
    /// they store consecutive numbers compactly.
    move_id: AtomicU64,
    /// The number of running nodes. It is 1 until the count that `move_outbox` returns can be trusted.
    nodes: AtomicU64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LogActivity {
    /// The offset of the log's last entry, as far as this node knows.
    last_entry: i64,
    /// The number of polls that have found messages in the outbox.
    finds: u64,
}

impl BrokerLog {
    pub(crate) fn new(calls: Calls<BrokerEngine>, limits: LogLimits) -> Self {
        let last_read = Mutex::default();
        let reporter = Arc::new(ReportSchedule::new().into());
        Self { calls, limits: watch::Sender::new(Some(limits)), read_size: Arc::default(), last_read, reporter }
    }
}

impl SharedLog for BrokerLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_many(vec![NewEntry::new(id, entry)]).await.map(drop) })
    }

    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        let limits = *self.limits.borrow();
        Box::pin(self.calls.call(async move |open| {
            if !open.log.connection.run.has_batches
                && let Some(first) = entries.first()
            {
                let arguments = vec![first.id.into(), first.entry.to_vec().into()];
                let answer = open.log.write("append_entry", limits, arguments).await?;
                return Ok(vec![answer.get::<Option<i64>>("last_entry")?.is_some()]);
            }
            let ids = Vec::from_iter(entries.iter().map(|new| new.id.cast_signed()));
            let bodies = Vec::from_iter(entries.iter().map(|new| new.entry.to_vec()));
            let answer = open.log.write("append_entries", limits, vec![ids.into(), bodies.into()]).await?;
            // `added` lists the entries that were no duplicates, by their place in `entries`. SQL counts from 1.
            let added: Vec<i32> = answer.get("added")?;
            Ok((1..).take(entries.len()).map(|place| added.contains(&place)).collect())
        }))
    }

    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(self.calls.call(async move |open| {
            let connection = &open.log.connection;
            let mut has_more = connection.run.has_batches;
            while has_more {
                has_more = connection.commit("trim_log", vec![first.into()]).await?.get("has_more")?;
            }
            Ok(())
        }))
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        Box::pin(self.calls.call(async |open| {
            let answer = open.log.connection.call("log_bounds", Vec::new()).await?;
            let offset = |column| answer.get(column).map(i64::cast_unsigned);
            Ok(LogBounds { first: offset("first_entry")?, last: offset("last_entry")? })
        }))
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        Box::pin(async move {
            let limits = self.limits.subscribe();
            // If this read continues the last one, pass the time of the last entry, so that `read_log` can check that
            // the log still has that entry.
            let continued = self.last_read.lock().filter(|stamp| stamp.offset == after);
            let read_size = self.read_size.clone();
            let reporter = self.reporter.clone();
            let read = self.calls.call(async move |open| {
                open.log.wait_for_entry(after, limits, &reporter).await?;
                let log_end = open.log.news.borrow().last_entry.cast_unsigned();

                let bytes = read_size.begin() as u64;
                let sent_at = Instant::now();
                let arguments = vec![after.into(), continued.map(|stamp| stamp.added_at).into(), bytes.into()];
                let SqlRows(rows) = open.log.connection.call("read_log", arguments).await?;
                let rows = rows.iter().map(decode).collect::<Result<Vec<_>, _>>()?;

                // The amount that was read decides the time of the next report, and the size of the next read.
                let is_behind = rows.last().is_some_and(|row| row.entry.offset < log_end);
                let sizes = rows.iter().map(|row| row.entry.entry.len());
                reporter.lock().handle_read(sizes.clone().sum(), is_behind);
                read_size.handle_answer(sizes.map(|bytes| bytes.max(MIN_ENTRY_BYTES)).sum(), sent_at);
                Ok(rows)
            });

            let result = read.await;
            *self.last_read.lock() = match result.as_deref() {
                Ok([.., row]) => Some(EntryStamp { offset: row.entry.offset, added_at: row.added_at }),
                Ok([]) => continued,
                // After an error, the code that calls `read` checks itself that the log still has the last entry.
                Err(_) => None,
            };
            Ok(result?.into_iter().map(|row| row.entry).collect())
        })
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        // A waiting read wakes only if the node starts or stops having limits.
        self.limits.send_if_modified(|current| {
            let had_limits = current.is_some();
            *current = limits;
            had_limits != limits.is_some()
        });
    }
}

impl LogSession {
    pub(crate) fn new(connection: SqlConnection) -> Self {
        let news = watch::Sender::default();
        let mover = MoveSchedule::new(Instant::now()).into();
        Self { connection, news, mover, move_id: random_u64().into(), nodes: 1.into() }
    }

    /// The number of nodes that have recently told the database how far they have read the shared log. It is 1 in the
    /// first seconds after connecting.
    pub(crate) fn nodes(&self) -> u32 {
        self.nodes.load(Ordering::Relaxed).try_into().unwrap_or(u32::MAX)
    }

    /// Records the result of a poll: the log's last entry, and whether the outbox has messages to move. Returns whether
    /// another node has added an entry.
    pub(crate) fn handle_poll(&self, last_entry: i64, has_messages: bool) -> bool {
        let has_grown = last_entry > self.news.borrow().last_entry;
        self.news.send_if_modified(|news| {
            let before = *news;
            news.last_entry = last_entry;
            if has_messages {
                news.finds += 1;
            }
            *news != before
        });
        has_grown
    }

    /// Moves messages from the outbox until the log has an entry after `after`, at most for [`READ_TIMEOUT`].
    async fn wait_for_entry(
        &self,
        after: u64,
        mut limits: watch::Receiver<Option<LogLimits>>,
        reporter: &Mutex<ReportSchedule>,
    ) -> Result<(), Fault> {
        let mut news = self.news.subscribe();
        let end = Instant::now() + READ_TIMEOUT;
        loop {
            let current = *limits.borrow_and_update();
            if self.next_move(after, current, reporter) <= Instant::now() {
                for _ in 0..MAX_MOVES_PER_READ {
                    self.move_outbox(after, current, reporter).await?;
                    if current.is_none() || !self.mover.lock().is_hurrying() {
                        break;
                    }
                }
            }
            if news.borrow_and_update().last_entry > after.cast_signed() || Instant::now() >= end {
                return Ok(());
            }
            tokio::select! {
                _ = timeout_at(self.next_move(after, current, reporter).min(end), news.changed()) => {}
                Ok(()) = limits.changed() => {}
            }
        }
    }

    /// When the next call of `move_outbox` is due, to move messages or to report. Without `limits`, only reports count.
    fn next_move(&self, after: u64, limits: Option<LogLimits>, reporter: &Mutex<ReportSchedule>) -> Instant {
        let for_messages = self.mover.lock().next_move(after, self.news.borrow().finds);
        let for_report = reporter.lock().due();
        match for_messages {
            Some(for_messages) if limits.is_some() => for_messages.min(for_report),
            _ => for_report,
        }
    }

    /// Calls the SQL function `move_outbox` once. If a report is due, the call also says how far this node has read
    /// the log.
    async fn move_outbox(
        &self,
        after: u64,
        limits: Option<LogLimits>,
        reporter: &Mutex<ReportSchedule>,
    ) -> Result<(), Fault> {
        let id = self.move_id.fetch_add(1, Ordering::Relaxed);
        let finds = self.news.borrow().finds;
        let report = reporter.lock().report(after, Instant::now());
        let reader = report.map(|report| report.reader);
        let read = report.and_then(|report| report.read);
        let answer = self.write("move_outbox", limits, vec![id.into(), reader.into(), read.into()]).await?;
        if reader.is_some() {
            reporter.lock().handle_reported(Instant::now());
        }
        let entry = answer.get::<Option<i64>>("last_entry")?.map(i64::cast_unsigned);
        if entry.is_none() {
            // The call has added no entry. Use the id again, so that the ids stay consecutive.
            self.move_id.store(id, Ordering::Relaxed);
        }
        let mut mover = self.mover.lock();
        let now = Instant::now();
        if mover.trusts_count(now) {
            self.nodes.store(answer.get::<i64>("nodes")?.cast_unsigned(), Ordering::Relaxed);
        }
        mover.handle_moved(entry, answer.get("has_more")?, finds, now);
        Ok(())
    }

    /// Calls an SQL function that may add an entry to the shared log. If it does, this wakes all nodes, so that they
    /// read the entry without waiting for their next poll. In a backlog of the outbox, it saves that round trip.
    async fn write(
        &self,
        function: &str,
        limits: Option<LogLimits>,
        mut arguments: Vec<Argument>,
    ) -> Result<SqlRows, Fault> {
        let mut limits = limits.unwrap_or(LogLimits::new(Duration::MAX, usize::MAX));
        // The SQL functions know no `keep_from`, and would drop entries that must stay. So they get no size limit if
        // the node can limit the size itself, with `trim`.
        if limits.keep_from.is_some() && self.connection.run.has_batches {
            limits.max_bytes = usize::MAX;
        }
        // Each of these functions takes the limits before the arguments of the caller.
        arguments.splice(..0, [limits.max_age.into(), i64::try_from(limits.max_bytes).unwrap_or(i64::MAX).into()]);
        let answer = self.connection.commit(function, arguments).await?;
        if let Some(added) = answer.get("last_entry")? {
            self.news.send_modify(|news| news.last_entry = news.last_entry.max(added));
            let is_backlog = function == "move_outbox" && answer.get("has_more")?;
            if !is_backlog {
                // If this notification fails, the other nodes find the entry with their next poll.
                let _ = self.connection.call("wake_nodes", Vec::new()).await;
            }
        }
        Ok(answer)
    }
}

fn decode(row: &Row) -> Result<LogRow, Fault> {
    let added_at: SystemTime = row.try_get("added_at")?;
    let body: &[u8] = row.try_get("body")?;
    let entry = match row.try_get("kind")? {
        OF_NODE => Bytes::copy_from_slice(body),
        kind => {
            // An unknown `kind`, from a later version of the schema, becomes one malformed message, so that clients get
            // the report of a gap.
            let body = if kind == OF_OUTBOX { body } else { &[0; 3] };
            // Each message has three fields, separated by zero bytes: its topic, its event and its JSON.
            let fields = Vec::from_iter(body.split(|byte| *byte == 0));
            LogEntry::encode_broadcasts(row.try_get::<_, i64>("id")?.cast_unsigned(), added_at, fields.as_chunks().0)
        }
    };
    let offset = row.try_get::<_, i64>("number")?.try_into()?;
    Ok(LogRow { entry: LogEntry { offset, entry }, added_at })
}
