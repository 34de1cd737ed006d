//! The shared log: a Redis stream whose ids are the offsets. The script `append.lua` appends to it.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use redis::{Cmd, InfoDict, RedisResult, Value};
use tokio::time::Instant;
use wingbeat_channels::pubsub::{
    AdapterError, BoxFuture, LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry, SharedLog,
};
use wingbeat_engine::hooks::ReadSize;
use wingbeat_engine::{Calls, Fault};

use crate::appender::LogAppender;
use crate::log_connections::{BLOCK_TIMEOUT, LogConnections};
use crate::server::{BrokerConnection, BrokerEngine};

const BOUNDS: &str = include_str!("bounds.lua");
const COUNT: &str = include_str!("count.lua");
const TRIM: &str = include_str!("trim.lua");

/// The most entries that a read asks for without knowing their size.
const MAX_UNKNOWN: usize = 64;

/// What each entry adds to the size of a read, in bytes. It limits the number of small entries.
const ENTRY_OVERHEAD: usize = 256;

/// An entry as Redis returns it: its id, and the field with its value.
type StreamEntry = (String, (Value, Vec<u8>));

/// An item of the index, a second stream that describes each entry of the log: the entry's id, the time at which it was
/// appended, and the number of bytes before it. If Redis has lost the log and begun another, the same ids have other
/// items.
type IndexItem = (String, Vec<String>);

/// The answer to `XREAD`: the entries of each stream.
type XreadAnswer = Option<Vec<(Value, Vec<StreamEntry>)>>;

/// One node's access to the shared log.
#[derive(Debug)]
pub(crate) struct BrokerLog {
    calls: Calls<BrokerEngine>,
    limits: Mutex<LogLimits>,
    appender: LogAppender,
    /// The newest item that the index (a second stream that describes the log's entries) had at the last read. The next
    /// read looks for this item, to notice if Redis has lost the log.
    newest: Mutex<Option<IndexItem>>,
    read_size: ReadSize,
    /// The size of the largest entry of the last read that had any. `None` before the first read and after an error,
    /// because on a slow link many large entries never arrive in time.
    largest_bytes: Mutex<Option<usize>>,
}

impl BrokerLog {
    pub(crate) fn new(calls: Calls<BrokerEngine>, limits: LogLimits) -> Self {
        Self {
            calls,
            limits: limits.into(),
            appender: LogAppender::default(),
            newest: Mutex::default(),
            read_size: ReadSize::default(),
            largest_bytes: Mutex::default(),
        }
    }

    fn key(&self, part: &str) -> String {
        self.calls.engine().names.log(part)
    }

    /// How many entries after the offset `after` fit into `max_bytes`.
    async fn count_that_fits(&self, connections: &LogConnections, after: u64, max_bytes: usize) -> RedisResult<usize> {
        let mut commands = redis::pipe();
        commands.cmd("EVAL").arg(COUNT).arg(2).arg(self.key("state")).arg(self.key("index"));
        commands.arg(format!("{}-0", after + 1)).arg(max_bytes).arg(ENTRY_OVERHEAD);
        connections.read(&commands).await.map(|(count,)| count)
    }

    /// Implements `SharedLog::read`.
    async fn read_entries(&self, connection: &BrokerConnection, after: u64) -> Result<Vec<LogEntry>, Fault> {
        let max_bytes = self.read_size.begin();
        let largest_bytes = self.largest_bytes.lock().take();
        // A read from the start needs no check that Redis still has the log of the previous read.
        let known = if after > 0 { self.newest.lock().clone() } else { None };
        let known_id = known.as_ref().map_or("0-0", |(id, _)| id);
        let known_offset = offset(known_id)?;
        let index = self.key("index");
        // Only a node that may be behind spends a round trip on the size of the entries. At the end of the log, the
        // entries do not exist yet.
        let count = match largest_bytes {
            Some(largest_bytes) if after >= known_offset => (max_bytes / largest_bytes).clamp(1, MAX_UNKNOWN),
            _ => {
                let count = self.count_that_fits(&connection.log, after, max_bytes).await;
                count.map_err(|error| connection.handle_error(error))?
            }
        };

        let sent_at = Instant::now();
        let mut commands = redis::pipe();
        commands.add_command(sized_command("XREAD", 0));
        commands.arg("BLOCK").arg(millis(BLOCK_TIMEOUT)).arg("COUNT").arg(count);
        commands.arg("STREAMS").arg(self.key("entries")).arg(format!("{after}-0"));
        // These two commands check that the log is still the one of the previous read, and Redis runs them right after
        // `XREAD`. Nothing else would show a loss: an emptied log starts at offset 1 again, and the connection stays
        // open.
        commands.add_command(last_item(&index, "-", "+")).add_command(last_item(&index, known_id, known_id));
        let (streams, mut last, found): (XreadAnswer, Vec<IndexItem>, Vec<IndexItem>) =
            connection.log.read(&commands).await.map_err(|error| connection.handle_error(error))?;

        let last_offset = match last.first() {
            Some((id, _)) => offset(id)?,
            None => 0,
        };
        *self.newest.lock() = last.pop();
        // Redis has lost the log if the index now ends before `known`, or has a different item with that id. If the
        // index has only later items, `known` has expired.
        if last_offset < known_offset || found.first().is_some_and(|found| Some(found) != known.as_ref()) {
            return Err(format!("expected entry {known_id} in the shared log, but Redis has lost it").into());
        }

        let entries = streams.into_iter().flatten().flat_map(|(_, entries)| entries);
        let entries = entries.map(|(id, (_, entry))| Ok(LogEntry { offset: offset(&id)?, entry: entry.into() }));
        let entries = entries.collect::<Result<Vec<_>, Fault>>()?;
        let sizes = entries.iter().map(|read| read.entry.len() + ENTRY_OVERHEAD);
        self.read_size.handle_answer(sizes.clone().sum(), sent_at);
        *self.largest_bytes.lock() = sizes.max().or(largest_bytes);
        Ok(entries)
    }
}

impl SharedLog for BrokerLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_new(id, entry).await.map(drop) })
    }

    fn append_new(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<bool, AdapterError>> {
        Box::pin(async move { Ok(self.append_many(vec![NewEntry::new(id, entry)]).await? == [true]) })
    }

    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        Box::pin(self.appender.append(&self.calls, *self.limits.lock(), entries))
    }

    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        let mut command = redis::cmd("EVAL");
        command.arg(TRIM).arg(2).arg(self.key("entries")).arg(self.key("index")).arg(format!("{first}-0"));
        Box::pin(self.calls.call(move |mut connection| async move {
            command.exec_async(&mut connection.lines.commands).await.map_err(|error| connection.handle_error(error))
        }))
    }

    fn capacity(&self) -> BoxFuture<'_, Result<LogCapacity, AdapterError>> {
        Box::pin(self.calls.call(|mut connection| async move {
            let mut capacity = LogCapacity::default();
            match redis::cmd("INFO").arg("memory").query_async::<InfoDict>(&mut connection.lines.commands).await {
                Ok(memory) => capacity.broker_bytes = memory.get("maxmemory").filter(|bytes| *bytes > 0),
                // The user may not run `INFO`, or the server has no such command.
                Err(error) if matches!(error.code(), Some("NOPERM" | "ERR")) => {}
                Err(error) => return Err(error.into()),
            }
            Ok(capacity)
        }))
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        let mut command = redis::cmd("EVAL");
        command.arg(BOUNDS).arg(2).arg(self.key("state")).arg(self.key("entries"));
        // A node asks at least every 10 s, which keeps the connection for appends open through a NAT.
        Box::pin(self.calls.call_in_place(move |connection| async move {
            let (last, oldest): (Option<u64>, Option<String>) = connection.log.run(&command).await?;
            let last = last.unwrap_or(0);
            let first = match oldest {
                Some(id) => offset(&id)?,
                None => last + 1,
            };
            Ok(LogBounds { first, last })
        }))
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        Box::pin(self.calls.call_in_place(move |open| async move { self.read_entries(&open, after).await }))
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        *self.limits.lock() = limits.unwrap_or(LogLimits::new(Duration::MAX, usize::MAX));
    }
}

/// Builds the command that reads from the stream `index` the last item with an id from `start` to `end`. For a recent
/// item this is cheaper than `XRANGE`, for which Redis decodes up to 100 earlier items.
fn last_item(index: &str, start: &str, end: &str) -> Cmd {
    let mut command = sized_command("XREVRANGE", 0);
    command.arg(index).arg(end).arg(start).arg("COUNT").arg(1);
    command
}

/// Begins a command with space for the usual keys and numbers, and for `entry_bytes`, so that it rarely has to grow.
pub(crate) fn sized_command(name: &str, entry_bytes: usize) -> Cmd {
    let mut command = Cmd::with_capacity(16, 512 + entry_bytes);
    command.arg(name);
    command
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 2)
}

/// Parses the offset `N` of an id `N-0`.
fn offset(id: &str) -> Result<u64, Fault> {
    let number = id.strip_suffix("-0").and_then(|number| number.parse().ok());
    number.ok_or_else(|| format!("expected an id such as 7-0 in the shared log, got {id:?}").into())
}
