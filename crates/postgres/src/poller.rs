//! Polls the server with one statement for everything new: packets, entries of the shared log, and messages in the
//! outbox.
//!
//! All data travels in rows. A notification from another node only ends the wait for the next poll early, so nothing is
//! lost without notifications.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use wingbeat_base::warn_throttled;
use wingbeat_engine::{Fault, Session};

use crate::connection::SqlConnection;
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
    None,
    All,
    /// The poll has brought only some of the packets. More are waiting on the server.
    Part,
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
        loop {
            let polled_at = Instant::now();
            match self.poll().await? {
                PollOutcome::Part => continue,
                PollOutcome::All => wait = shortest_wait,
                PollOutcome::None => {}
            }
            let gap = MAX_GAP.min(GAP_PER_NODE * self.log.nodes().saturating_sub(2));
            let was_woken = timeout(wait.max(gap), self.listener.wait(polled_at + gap)).await.is_ok();
            wait = if was_woken { shortest_wait } else { INTERVAL.min(2 * wait) };
        }
    }

    async fn poll(&mut self) -> Result<PollOutcome, Fault> {
        let (after, asked_at) = (self.cursor.lock().after, Instant::now());
        let arguments = vec![self.node.clone().into(), after.into(), String::new().into()];
        let answer = self.connection.call("poll", arguments).await?;
        let clock = answer.get("clock")?;
        *self.connection.run.clock.lock() = (asked_at, clock);
        let has_entries = self.log.handle_poll(answer.get("last_entry")?, answer.get("has_messages")?);

        if let packets @ 1_i64.. = answer.get("missed")? {
            warn_throttled!(packets, "this node has missed broadcasts: PostgreSQL keeps them for 15 s, up to 256 MiB");
        }
        let (bodies, read_up_to): (Vec<&[u8]>, i64) = (answer.get("bodies")?, answer.get("read_up_to")?);
        self.cursor.lock().handle_poll(read_up_to, clock);
        bodies.iter().for_each(|body| self.session.deliver(body));
        Ok(match bodies[..] {
            _ if read_up_to < answer.get("last_packet")? => PollOutcome::Part,
            [] if !has_entries => PollOutcome::None,
            _ => PollOutcome::All,
        })
    }
}
