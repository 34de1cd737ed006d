//! Appends to the shared log, with the script `append.lua`.
//!
//! A node retries an append that got no answer, so Redis keeps a key for each entry's id, to recognise duplicates. An
//! id is private if only this node uses it, and only until the entry is confirmed. If the first attempt with such an
//! id succeeds, no duplicate can follow, and its key is deleted early.

use std::mem;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use redis::{Cmd, RedisResult};
use sha1::{Digest as _, Sha1};
use wingbeat_channels::pubsub::{AdapterError, LogLimits, NewEntry};
use wingbeat_engine::Calls;

use crate::log::{millis, sized_command};
use crate::log_connections::LogConnections;
use crate::server::BrokerEngine;

const APPEND: &str = include_str!("append.lua");

/// The name under which Redis remembers the script.
static APPEND_HASH: LazyLock<String> =
    LazyLock::new(|| Sha1::digest(APPEND).iter().map(|byte| format!("{byte:02x}")).collect());

/// How long `append.lua` recognises an entry that is appended again as a duplicate.
const DEDUPLICATION_PERIOD: Duration = Duration::from_mins(2);

/// How long an append may take to reach the script `append.lua`. The script refuses an append that arrives later, for
/// example after Redis was frozen, because it may no longer recognise the append as a duplicate. This time, plus the
/// 45 s for which a node retries an append, is within `DEDUPLICATION_PERIOD`.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// How often a node makes `append.lua` look for expired entries. A look with each append would double its cost.
const TRIM_INTERVAL: Duration = Duration::from_millis(100);

/// Appends entries, and keeps the state that a node needs from one append to the next.
#[derive(Debug, Default)]
pub(crate) struct LogAppender {
    /// Whether each append must send the script's text, because the Redis user may run `EVAL`, but not `EVALSHA`.
    needs_script: AtomicBool,
    /// When the last append was answered, and the time of Redis in this answer, in milliseconds.
    clock: Mutex<Option<(Instant, u64)>>,
    /// When an append last made the script look for expired entries.
    trimmed_at: Mutex<Option<Instant>>,
    /// The private ids that were sent and are not confirmed, with the time of their last attempt. Such an attempt may
    /// still reach Redis after a later one, so Redis must remember these ids.
    unconfirmed: Mutex<Vec<(u64, Instant)>>,
    /// The private ids whose only attempt is confirmed. The next append deletes their keys, which for small entries
    /// would take more memory than the log.
    ids_to_delete: Mutex<Vec<u64>>,
}

impl LogAppender {
    /// Implements `SharedLog::append_many`.
    pub(crate) async fn append(
        &self,
        calls: &Calls<BrokerEngine>,
        limits: LogLimits,
        entries: Vec<NewEntry>,
    ) -> Result<Vec<bool>, AdapterError> {
        if self.clock.lock().is_none() {
            // The deadline of an append is a time on the clock of Redis. This empty append only fetches that time.
            self.try_append(calls, limits, Vec::new()).await?;
        }
        let first_attempts = Vec::from_iter(entries.iter().map(|new| self.record_attempt(new)));
        let are_new = self.try_append(calls, limits, entries).await?;
        let are_new = are_new.ok_or_else(|| AdapterError::Engine("the clock of Redis has jumped ahead".into()))?;
        // The answer has one flag for each entry that it confirms. Only the keys of those entries may be deleted.
        for id in first_attempts.into_iter().take(are_new.len()).flatten() {
            self.unconfirmed.lock().retain(|(other, _)| *other != id);
            self.ids_to_delete.lock().push(id);
        }
        Ok(are_new)
    }

    /// Records an attempt to append an entry with a private id, and forgets attempts that are too old to matter.
    /// Returns the id if no earlier attempt with it was recorded. Returns `None` for an id that is not private.
    fn record_attempt(&self, entry: &NewEntry) -> Option<u64> {
        if !entry.has_private_id {
            return None;
        }
        let id = entry.id;
        let mut unconfirmed = self.unconfirmed.lock();
        let is_first = unconfirmed.iter().all(|(other, _)| *other != id);
        unconfirmed.retain(|(other, sent_at)| *other != id && sent_at.elapsed() < DEDUPLICATION_PERIOD);
        unconfirmed.push((id, Instant::now()));
        is_first.then_some(id)
    }

    /// Returns `true` at most once in a [`TRIM_INTERVAL`].
    fn take_due_trim(&self) -> bool {
        let mut trimmed_at = self.trimmed_at.lock();
        let is_due = trimmed_at.is_none_or(|at| at.elapsed() >= TRIM_INTERVAL);
        if is_due {
            *trimmed_at = Some(Instant::now());
        }
        is_due
    }

    /// Runs `append.lua`. Returns `None` if the script has refused the entries because their deadline has passed. Until
    /// the node knows the clock of Redis, the deadline is 0.
    async fn try_append(
        &self,
        calls: &Calls<BrokerEngine>,
        limits: LogLimits,
        entries: Vec<NewEntry>,
    ) -> Result<Option<Vec<bool>>, AdapterError> {
        let deadline = self.clock.lock().map_or(0, |(since, time)| time + millis(since.elapsed() + MAX_DELAY));
        let names = &calls.engine().names;
        let mut keys = Vec::from(["state", "entries", "index"].map(|part| names.log(part)));
        let ids_to_delete = mem::take(&mut *self.ids_to_delete.lock());
        // The keys of the new entries' ids come first. The script deletes the keys that follow them.
        keys.extend(entries.iter().map(|new| new.id).chain(ids_to_delete).map(|id| names.log(&format!("id:{id:x}"))));
        let must_trim = !entries.is_empty() && self.take_due_trim();
        let command = move |name, script: &str| {
            let mut command = sized_command(name, entries.iter().map(|new| new.entry.len()).sum());
            command.arg(script).arg(keys.len()).arg(&keys);
            command.arg(deadline).arg(millis(limits.max_age)).arg(limits.max_bytes).arg(millis(DEDUPLICATION_PERIOD));
            command.arg(entries.iter().take_while(|new| new.frees_space).count()).arg(must_trim);
            command.arg(limits.keep_from.unwrap_or(u64::MAX));
            for new in &entries {
                command.arg(&new.entry[..]);
            }
            command
        };
        let call = calls.call_in_place(move |connection| async move {
            let answer = run_script(&connection.log, command, &self.needs_script).await;
            // The error of a script can have other text before the code.
            answer.map_err(|error| {
                let is_full = error.code() == Some("OOM") || error.to_string().contains("OOM ");
                if is_full { AdapterError::BrokerFull(error.into()).into() } else { connection.handle_error(error) }
            })
        });
        let (time, are_new) = call.await?;
        *self.clock.lock() = Some((Instant::now(), time));
        Ok((time <= deadline).then_some(are_new))
    }
}

/// Runs the script by its hash, and sends its text only if Redis does not have it. `command` takes the name of the
/// command, and the hash or the text.
async fn run_script(
    connections: &LogConnections,
    command: impl Fn(&'static str, &str) -> Cmd,
    needs_script: &AtomicBool,
) -> RedisResult<(u64, Vec<bool>)> {
    let mut is_forbidden = needs_script.load(Ordering::Relaxed);
    if !is_forbidden {
        match connections.run(&command("EVALSHA", &APPEND_HASH)).await {
            Err(error) if error.code() == Some("NOSCRIPT") => {}
            Err(error) if error.code() == Some("NOPERM") => is_forbidden = true,
            answer => return answer,
        }
    }
    let answer = connections.run(&command("EVAL", APPEND)).await?;
    needs_script.store(is_forbidden, Ordering::Relaxed);
    Ok(answer)
}
