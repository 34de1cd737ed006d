//! The shared log: a Redis stream whose ids are the offsets. The script `append.lua` appends to it.
//!
//! A second stream, the *index*, has one small item for each entry of the log. Each read remembers the item at the end
//! of the index, and the next read looks for that item again. That shows whether Redis has lost the log meanwhile.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use redis::{Cmd, InfoDict, Pipeline, RedisResult, Value};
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

/// The most entries that a read asks for if it only guesses their size from earlier entries. The limit bounds the
/// answer if the new entries are much larger.
const MAX_GUESSED_ENTRIES: usize = 64;

/// The milliseconds that stand for "no limit" in a command: the largest signed number of 64 bits.
const UNLIMITED_MILLIS: u64 = u64::MAX / 2;

/// The id that comes before all entries of a stream.
const START_ID: &str = "0-0";

/// What each entry adds to the size of a read, in bytes. It limits the number of small entries.
const ENTRY_OVERHEAD: usize = 256;

/// The only field of an entry, as Redis returns it: its name and its value.
type RawField = (Value, Vec<u8>);

/// An entry as Redis returns it: its id and its field.
type RawEntry = (String, RawField);

/// A stream in the answer to `XREAD`: its key and its entries.
type RawStream = (Value, Vec<RawEntry>);

/// An `IndexItem` as Redis returns it: its id and its fields.
type RawIndexItem = (String, Vec<String>);

/// The answers to the three commands of `read_commands`, in the order of the fields of `ReadAnswer`.
type RawReadAnswer = (Option<Vec<RawStream>>, Vec<RawIndexItem>, Vec<RawIndexItem>);

/// An item of the index. If Redis has lost the log and begun another, the same ids have other fields.
#[derive(Clone, Debug, PartialEq)]
struct IndexItem {
    /// The id of the entry that the item describes.
    id: String,
    /// The time at which the entry was appended, and the number of bytes before it.
    fields: Vec<String>,
}

/// The answer of Redis to one read.
struct ReadAnswer {
    /// The new entries. Empty if none has arrived before the timeout.
    streams: Vec<RawStream>,
    /// The item at the end of the index.
    current_end: Option<IndexItem>,
    /// The item that now has the id at which the index ended in the previous read.
    at_previous_end: Option<IndexItem>,
}

impl ReadAnswer {
    fn new((streams, mut current_end, mut at_previous_end): RawReadAnswer) -> Self {
        let item = |(id, fields)| IndexItem { id, fields };
        Self {
            streams: streams.unwrap_or_default(),
            current_end: current_end.pop().map(item),
            at_previous_end: at_previous_end.pop().map(item),
        }
    }
}

/// One node's access to the shared log.
#[derive(Debug)]
pub(crate) struct BrokerLog {
    calls: Calls<BrokerEngine>,
    limits: Mutex<LogLimits>,
    appender: LogAppender,
    /// The item at the end of the index, as the latest read has found it.
    index_end: Mutex<Option<IndexItem>>,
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
            index_end: Mutex::default(),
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
        // Only a successful read stores a size again. So after an error, the next read does not guess.
        let largest_bytes = self.largest_bytes.lock().take();
        // A read from the start needs no check that Redis still has the log of the previous read.
        let previous_end = if after > 0 { self.index_end.lock().clone() } else { None };
        let is_caught_up = after >= offset(id_or_start(previous_end.as_ref()))?;

        let count = match largest_bytes {
            // This read will probably wait for entries that have yet to be appended, so Redis cannot tell their size.
            // Guess it from the earlier entries, which also saves a round trip.
            Some(largest_bytes) if is_caught_up => (max_bytes / largest_bytes).clamp(1, MAX_GUESSED_ENTRIES),
            _ => {
                let count = self.count_that_fits(&connection.log, after, max_bytes).await;
                count.map_err(|error| connection.handle_error(error))?
            }
        };

        let sent_at = Instant::now();
        let commands = self.read_commands(after, count, id_or_start(previous_end.as_ref()));
        let answer = connection.log.read(&commands).await.map_err(|error| connection.handle_error(error))?;
        let ReadAnswer { streams, current_end, at_previous_end } = ReadAnswer::new(answer);

        let current_end_offset = offset(id_or_start(current_end.as_ref()))?;
        *self.index_end.lock() = current_end;
        check_not_lost(previous_end.as_ref(), at_previous_end.as_ref(), current_end_offset)?;

        let entries = decode_entries(streams)?;
        self.record_sizes(&entries, sent_at, largest_bytes);
        Ok(entries)
    }

    /// Builds the commands that read up to `count` entries after the offset `after`, and two items of the index.
    fn read_commands(&self, after: u64, count: usize, previous_end_id: &str) -> Pipeline {
        let mut commands = redis::pipe();
        commands.add_command(sized_command("XREAD", 0));
        commands.arg("BLOCK").arg(millis(BLOCK_TIMEOUT)).arg("COUNT").arg(count);
        commands.arg("STREAMS").arg(self.key("entries")).arg(format!("{after}-0"));

        // These two items are for `check_not_lost`. Redis reads them right after `XREAD` has returned.
        let index = self.key("index");
        commands.add_command(last_item(&index, "-", "+"));
        commands.add_command(last_item(&index, previous_end_id, previous_end_id));
        commands
    }

    /// Records the sizes of the entries of a successful read, which decide how much the next read asks for. A read
    /// without entries keeps `earlier_largest_bytes`.
    fn record_sizes(&self, entries: &[LogEntry], sent_at: Instant, earlier_largest_bytes: Option<usize>) {
        let sizes = entries.iter().map(|read| read.entry.len() + ENTRY_OVERHEAD);
        self.read_size.handle_answer(sizes.clone().sum(), sent_at);
        *self.largest_bytes.lock() = if entries.is_empty() { earlier_largest_bytes } else { sizes.max() };
    }
}

impl SharedLog for BrokerLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_many(vec![NewEntry::new(id, entry)]).await.map(drop) })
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

/// Checks that Redis still has the log whose index ended with `previous_end`. Nothing else would show a loss: an
/// emptied log starts at offset 1 again, and the connection stays open.
fn check_not_lost(
    previous_end: Option<&IndexItem>,
    at_previous_end: Option<&IndexItem>,
    current_end_offset: u64,
) -> Result<(), Fault> {
    let previous_id = id_or_start(previous_end);
    let has_shrunk = current_end_offset < offset(previous_id)?;
    // A missing item alone is no loss: if the index has later items, it has only expired.
    let is_replaced = at_previous_end.is_some() && at_previous_end != previous_end;
    if has_shrunk || is_replaced {
        return Err(format!("expected entry {previous_id} in the shared log, but Redis has lost it").into());
    }
    Ok(())
}

fn decode_entries(streams: Vec<RawStream>) -> Result<Vec<LogEntry>, Fault> {
    let raw_entries = streams.into_iter().flat_map(|(_key, entries)| entries);
    raw_entries.map(decode_entry).collect()
}

fn decode_entry((id, field): RawEntry) -> Result<LogEntry, Fault> {
    let (_name, value) = field;
    Ok(LogEntry { offset: offset(&id)?, entry: value.into() })
}

fn id_or_start(item: Option<&IndexItem>) -> &str {
    item.map_or(START_ID, |item| &item.id)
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
    u64::try_from(duration.as_millis()).unwrap_or(UNLIMITED_MILLIS)
}

/// Parses the offset `N` of an id `N-0`.
fn offset(id: &str) -> Result<u64, Fault> {
    let number = id.strip_suffix("-0").and_then(|number| number.parse().ok());
    number.ok_or_else(|| format!("expected an id such as 7-0 in the shared log, got {id:?}").into())
}
