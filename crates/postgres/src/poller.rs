//! Polls the server with one statement for everything new: packets, entries of the shared log, and messages in the
//! outbox.
//!
//! A packet is a batch of broadcasts from another node. The outbox is the table into which applications write messages.
//!
//! All data travels in rows. A notification from another node only ends the wait for the next poll early, so nothing is
//! lost without notifications.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_postgres::Row;
use wingbeat_base::warn_throttled;
use wingbeat_engine::{Fault, Session};

use crate::connection::{SqlConnection, SqlRows};
use crate::listener::NotificationListener;
use crate::log::LogSession;
use crate::packets::PacketCursor;

/// The longest wait between two polls. Transactions of applications send no notification, so their messages wait for
/// half of this time on average.
const INTERVAL: Duration = Duration::from_millis(50);

/// For a node that gets no notifications: the wait after a poll that has brought a packet or an entry. The wait doubles
/// with each poll that brings nothing.
const BUSY_INTERVAL: Duration = Duration::from_millis(2);

/// Each broadcast makes all nodes poll. To limit that load, the minimum pause between two polls of a node grows by this
/// much for each node after the second, up to [`MAX_GAP`].
const GAP_PER_NODE: Duration = Duration::from_micros(2500);
const MAX_GAP: Duration = Duration::from_millis(20);

/// About how many bytes of packets one call of the SQL function `poll` returns at most.
const CALL_BYTES: usize = 512 << 10;

/// A node that is behind makes up to this many calls in one statement, because a distant node could otherwise read only
/// [`CALL_BYTES`] in a round trip.
const MAX_CALLS: usize = 8;

/// If a poll takes less than this and packets are left, the next one asks for twice as many bytes. On a slow link, a
/// larger answer might not arrive in time.
const FAST_POLL: Duration = Duration::from_secs(1);

/// The task that polls the server for packets, new entries of the shared log, and messages in the outbox.
pub(crate) struct DatabasePoller {
    pub(crate) connection: SqlConnection,
    pub(crate) session: Session,
    pub(crate) listener: Arc<NotificationListener>,
    pub(crate) node: Vec<u8>,
    pub(crate) cursor: Arc<Mutex<PacketCursor>>,
    pub(crate) log: Arc<LogSession>,
}

/// How much a poll has brought from other nodes.
enum PollOutcome {
    /// The poll has found neither packets nor new entries.
    Nothing,
    /// The poll has found something new, and no packets are left on the server.
    All,
    /// The poll has brought only some of the packets. More are waiting on the server, and the next poll should make
    /// this many calls.
    Part { calls: usize },
}

impl DatabasePoller {
    /// Waits until `listening` has set up the notifications. Then polls the database until a poll fails, and ends the
    /// session with that error.
    pub(crate) async fn run(mut self, listening: impl Future<Output = Result<(), Fault>>) {
        let Err(error) = self.keep_polling(listening).await;
        self.session.end(error);
    }

    async fn keep_polling(&mut self, listening: impl Future<Output = Result<(), Fault>>) -> Result<Infallible, Fault> {
        listening.await?;
        let shortest_wait = if self.listener.is_listening() { INTERVAL } else { BUSY_INTERVAL };
        let mut wait = INTERVAL;
        let mut calls = 1;
        loop {
            let polled_at = Instant::now();
            match self.poll(calls).await? {
                PollOutcome::Part { calls: next } => {
                    calls = next;
                    continue;
                }
                PollOutcome::All => wait = shortest_wait,
                PollOutcome::Nothing => {}
            }
            calls = 1;
            // `gap` is the least time between two polls, even if a notification arrives. `wait` is the time until the
            // next poll if none arrives.
            let gap = MAX_GAP.min(GAP_PER_NODE * self.log.nodes().saturating_sub(2));
            let was_woken = timeout(wait.max(gap), self.listener.wait(polled_at + gap)).await.is_ok();
            wait = if was_woken { shortest_wait } else { INTERVAL.min(2 * wait) };
        }
    }

    async fn poll(&mut self, calls: usize) -> Result<PollOutcome, Fault> {
        let asked_at = Instant::now();
        let rows = self.fetch_rows(calls).await?;
        let growth = if asked_at.elapsed() < FAST_POLL { 2 } else { 1 };
        let last = rows.last().ok_or("expected a row from poll, got none")?;
        let clock = last.try_get("clock")?;
        *self.connection.run.clock.lock() = (asked_at, clock);
        let has_entries = self.log.handle_poll(last.try_get("last_entry")?, last.try_get("has_messages")?);

        let mut bodies = Vec::new();
        for row in &rows {
            if let packets @ 1_i64.. = row.try_get("missed")? {
                warn_throttled!(
                    packets,
                    "this node has missed broadcasts: PostgreSQL keeps them for 15 s, up to 256 MiB"
                );
            }
            bodies.extend(row.try_get::<_, Vec<&[u8]>>("bodies")?);
        }
        let read_up_to: i64 = last.try_get("read_up_to")?;
        self.cursor.lock().handle_poll(read_up_to, clock);
        for body in &bodies {
            self.session.deliver(body);
        }
        if read_up_to < last.try_get("last_packet")? {
            let bytes: usize = bodies.iter().map(|body| body.len()).sum();
            return Ok(PollOutcome::Part { calls: (growth * bytes / CALL_BYTES).clamp(1, MAX_CALLS) });
        }
        Ok(if bodies.is_empty() && !has_entries { PollOutcome::Nothing } else { PollOutcome::All })
    }

    /// Calls `poll` up to `calls` times in one statement, each time from where the previous call has ended. Returns a
    /// row for each call, in order.
    async fn fetch_rows(&self, calls: usize) -> Result<Vec<Row>, Fault> {
        let after = self.cursor.lock().after;
        let arguments = vec![self.node.clone().into(), after.into(), String::new().into()];
        if calls == 1 {
            return Ok(self.connection.call("poll", arguments).await?.0);
        }
        let schema = &self.connection.run.schema;
        let statement = format!(
            "WITH RECURSIVE polls AS (
                SELECT 1 AS place, * FROM {schema}.poll($1, $2, $3, $4, $5)
                UNION ALL
                SELECT polls.place + 1, later.* FROM polls, {schema}.poll($1, $2, $3, polls.read_up_to, $5) later
                WHERE polls.place < {calls} AND polls.read_up_to < polls.last_packet
            ) SELECT * FROM polls"
        );
        let SqlRows(mut rows) = self.connection.query(statement, arguments).await?;
        // `ORDER BY` would make the server copy all packets once more.
        rows.sort_by_key(|row| row.get::<_, i32>("place"));
        Ok(rows)
    }
}
