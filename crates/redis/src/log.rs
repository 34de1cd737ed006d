//! The shared log: a Redis stream whose ids are the offsets. The script `append.lua` appends to it. A read
//! waits in Redis until there is an entry, and delays all later commands on its connection: so it has a connection of
//! its own.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use redis::aio::MultiplexedConnection;
use redis::{Cmd, RedisResult, Value};
use sha1::{Digest as _, Sha1};
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, LogBounds, LogEntry, LogLimits, SharedLog};
use wingbeat_engine::silence::TIMEOUT;
use wingbeat_engine::{Calls, Fault};

use crate::line::PrimaryConnection;
use crate::server::BrokerEngine;

const APPEND: &str = include_str!("append.lua");

/// The name under which Redis remembers the script.
static APPEND_HASH: LazyLock<String> =
    LazyLock::new(|| Sha1::digest(APPEND).iter().map(|byte| format!("{byte:02x}")).collect());

/// How long `append.lua` recognises an entry that is appended again as a duplicate.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(2 * 60);

/// How long an append may take to reach the script `append.lua`. The script refuses an append that arrives later, for
/// example after Redis was frozen, because it may no longer recognise the append as a duplicate. This time, plus the 45
/// s for which a node retries an append, is within `DUPLICATE_WINDOW`.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// The number of entries that a read asks for without knowing their size.
const BATCH: u32 = 64;

/// The most entries and bytes in the read of a node that is behind.
const MAX_BATCH: u32 = 16_384;
const MAX_BATCH_BYTES: u64 = 4 << 20;

/// If a read takes less than this, the next read asks for twice as many entries. After an error it asks for one entry,
/// because on a slow link many large entries never arrive in time.
const FAST_READ: Duration = Duration::from_millis(500);

/// The timeout of a blocking read. Redis then returns no entries.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// An entry as Redis returns it: its id, and the field with its value.
type StreamEntry = (String, (Value, Vec<u8>));

/// An item of the index, a second stream that describes each entry of the log: the entry's id, the time at which it was
/// appended, and the number of bytes before it. If Redis has lost the log and begun another, the same ids have other
/// items.
type IndexItem = (String, Vec<String>);

/// What `XREAD` returns: the entries of each stream.
type XreadAnswer = Option<Vec<(Value, Vec<StreamEntry>)>>;

/// One node's access to the shared log.
#[derive(Debug)]
pub(crate) struct BrokerLog {
    calls: Calls<BrokerEngine>,
    limits: Mutex<LogLimits>,
    /// Whether each append must send the script's text, because the Redis user may run `EVAL`, but not `EVALSHA`.
    needs_script: Arc<AtomicBool>,
    /// The newest item that the index (a second stream that describes the log's entries) had at the last read. The next
    /// read looks for this item, to notice if Redis has lost the log.
    newest: Arc<Mutex<Option<IndexItem>>>,
    /// The number of entries that the next read asks for.
    batch: Arc<AtomicU32>,
    /// When the last append was answered, and the time of Redis in this answer, in milliseconds.
    clock: Mutex<Option<(Instant, u64)>>,
}

impl BrokerLog {
    pub(crate) fn new(calls: Calls<BrokerEngine>, limits: LogLimits) -> Self {
        let (needs_script, newest, clock) = Default::default();
        Self { calls, limits: limits.into(), needs_script, newest, batch: Arc::new(BATCH.into()), clock }
    }

    fn key(&self, part: &str) -> String {
        self.calls.engine().names.log(part)
    }

    /// Runs `append.lua`. Returns whether the id is new, or `None` if the script has refused the entry because its
    /// deadline has passed. Until the node knows the clock of Redis, the deadline is 0, so the script refuses every
    /// entry.
    async fn try_append(&self, id: u64, entry: Bytes) -> Result<Option<bool>, AdapterError> {
        let deadline = self.clock.lock().map_or(0, |(since, time)| time + millis(since.elapsed() + MAX_DELAY));
        let keys = [&format!("id:{id:x}"), "state", "entries", "index"].map(|part| self.key(part));
        let (limits, needs_script) = (*self.limits.lock(), self.needs_script.clone());
        let command = move |name, script: &str| {
            let mut command = redis::cmd(name);
            command.arg(script).arg(keys.len()).arg(&keys[..]).arg(&entry[..]);
            command.arg(millis(limits.max_age)).arg(limits.max_bytes).arg(millis(DUPLICATE_WINDOW)).arg(deadline);
            command
        };
        let call = self.calls.call(move |mut connection| async move {
            let answer = run_script(&mut connection.lines.commands, command, &needs_script).await;
            answer.map_err(|error| connection.handle_error(error))
        });
        let (time, is_new): (u64, bool) = call.await?;
        *self.clock.lock() = Some((Instant::now(), time));
        Ok((time <= deadline).then_some(is_new))
    }
}

impl SharedLog for BrokerLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_new(id, entry).await.map(drop) })
    }

    fn append_new(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<bool, AdapterError>> {
        Box::pin(async move {
            if self.clock.lock().is_none() {
                // This call only fetches the time of Redis. Without that time the deadline is 0, so the script refuses
                // the empty entry, but its answer has the time.
                self.try_append(id, Bytes::new()).await?;
            }
            let is_new = self.try_append(id, entry).await?;
            is_new.ok_or_else(|| AdapterError::Engine("the clock of Redis has jumped ahead".into()))
        })
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        let mut commands = redis::pipe();
        commands.atomic().cmd("HGET").arg(self.key("state")).arg("offset");
        commands.cmd("XRANGE").arg(self.key("entries")).arg("-").arg("+").arg("COUNT").arg(1);
        Box::pin(self.calls.call(move |mut connection| async move {
            let (last, oldest): (Option<u64>, Vec<StreamEntry>) =
                commands.query_async(&mut connection.lines.commands).await?;
            let last = last.unwrap_or(0);
            let first = match oldest.first() {
                Some((id, _)) => offset(id)?,
                None => last + 1,
            };
            Ok(LogBounds { first, last })
        }))
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        let (newest, next_batch) = (self.newest.clone(), self.batch.clone());
        let batch = next_batch.swap(1, Ordering::Relaxed);
        // A read from the start needs no check that Redis still has the log of the previous read.
        let known = newest.lock().clone().filter(|_| after > 0);
        let (entries, index) = (self.key("entries"), self.key("index"));
        Box::pin(self.calls.call(move |connection| async move {
            let (mut reader, begun) = (connection.take_reader().await?, Instant::now());
            reader.set_response_timeout(BLOCK_TIMEOUT + TIMEOUT);
            let waiting = known.as_ref().map_or(Ok(0), |(id, _)| offset(id))?.saturating_sub(after);
            let count = count_that_fits(&mut reader, &index, after, waiting.min(batch.into())).await;
            let count = count.map_err(|error| connection.handle_error(error))?.unwrap_or(batch.min(BATCH).into());
            let mut commands = redis::pipe();
            commands.cmd("XREAD").arg("BLOCK").arg(millis(BLOCK_TIMEOUT)).arg("COUNT").arg(count);
            commands.arg("STREAMS").arg(entries).arg(format!("{after}-0"));
            // These two commands check that the log is still the one of the previous read, and Redis runs them right
            // after `XREAD`. Nothing else would show a loss: an emptied log starts at offset 1 again, and the
            // connection stays open.
            commands.cmd("XREVRANGE").arg(&index).arg("+").arg("-").arg("COUNT").arg(1);
            commands.add_command(first_item(&index, known.as_ref().map_or("-", |(id, _)| id)));
            let (streams, mut last, found): (XreadAnswer, Vec<IndexItem>, Vec<IndexItem>) =
                commands.query_async(&mut reader).await.map_err(|error| connection.handle_error(error))?;
            // Only a completed read keeps its connection. A cancelled read drops it, because the response may still
            // arrive there.
            connection.keep_reader(reader);
            let factor = if begun.elapsed() < FAST_READ { 2 } else { 1 };
            next_batch.store(MAX_BATCH.min(factor * batch), Ordering::Relaxed);
            *newest.lock() = last.pop();
            // `known` is the newest item of the log's index at the previous read. Redis has lost the log if the index
            // now has no item from that id on, or a different item with that id. An item with a later id only means
            // that `known` has expired.
            if let Some(known) =
                known.filter(|known| found.first().is_none_or(|found| found.0 == known.0 && found != known))
            {
                return Err(format!("expected entry {} in the shared log, but Redis has lost it", known.0).into());
            }
            let entries = streams.into_iter().flatten().flat_map(|(_, entries)| entries);
            entries.map(|(id, (_, entry))| Ok(LogEntry { offset: offset(&id)?, entry: entry.into() })).collect()
        }))
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        *self.limits.lock() = limits.unwrap_or(LogLimits::new(Duration::MAX, usize::MAX));
    }
}

/// Runs the script by its hash, and sends its text only if Redis does not have it. `command` takes the name of the
/// command, and the hash or the text.
async fn run_script(
    connection: &mut PrimaryConnection,
    command: impl Fn(&'static str, &str) -> Cmd,
    needs_script: &AtomicBool,
) -> RedisResult<(u64, bool)> {
    let mut is_forbidden = needs_script.load(Ordering::Relaxed);
    if !is_forbidden {
        match command("EVALSHA", &APPEND_HASH).query_async(connection).await {
            Err(error) if error.code() == Some("NOSCRIPT") => {}
            Err(error) if error.code() == Some("NOPERM") => is_forbidden = true,
            answer => return answer,
        }
    }
    let answer = command("EVAL", APPEND).query_async(connection).await?;
    needs_script.store(is_forbidden, Ordering::Relaxed);
    Ok(answer)
}

/// How many entries after the offset `after`, up to `most`, fit into one read of `MAX_BATCH_BYTES`. `None` if that is
/// no more than [`BATCH`]. `XREAD` has no limit in bytes, but the index has the size of the log before each entry.
async fn count_that_fits(
    connection: &mut MultiplexedConnection,
    index: &str,
    after: u64,
    most: u64,
) -> RedisResult<Option<u64>> {
    let counts =
        Vec::from_iter([1, 4, 16, 64].map(|part| most / part).into_iter().filter(|count| *count > BATCH.into()));
    if counts.is_empty() {
        return Ok(None);
    }
    let mut commands = redis::pipe();
    for count in [&1].into_iter().chain(&counts) {
        commands.add_command(first_item(index, &format!("{}-0", after + count)));
    }
    let items: Vec<Vec<IndexItem>> = commands.query_async(connection).await?;
    let mut bytes_before = items.iter().map(|items| items.first()?.1.get(3)?.parse::<u64>().ok());
    let start = bytes_before.next().flatten();
    let fits =
        |end: Option<u64>| start.zip(end).is_some_and(|(start, end)| end.saturating_sub(start) <= MAX_BATCH_BYTES);
    Ok(counts.into_iter().zip(bytes_before).find(|(_, end)| fits(*end)).map(|(count, _)| count))
}

/// Builds the command that reads from the stream `index` the first item whose id is `start` or later.
fn first_item(index: &str, start: &str) -> Cmd {
    let mut command = redis::cmd("XRANGE");
    command.arg(index).arg(start).arg("+").arg("COUNT").arg(1);
    command
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 2)
}

/// Parses the offset `N` of an id `N-0`.
fn offset(id: &str) -> Result<u64, Fault> {
    let number = id.strip_suffix("-0").and_then(|number| number.parse().ok());
    number.ok_or_else(|| format!("expected an id such as 7-0 in the shared log, got {id:?}").into())
}
