//! Removes the records of ended leases and of free topics from the stream of the leases. It makes so few requests
//! at a time that it delays no renewal. A sweep is one scan of the whole stream.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use wingbeat_engine::Fault;

use crate::ledger::{LeaseLedger, NOBODY, OwnerRecord};
use crate::records::LeaseStream;

/// The pace of a scan of the stream: how many records of live leases it reads within the duration of one lease.
const SWEEP_RECORDS: u32 = 100;

/// The pause between two scans of the stream, as a multiple of the duration of a lease.
const SWEEP_PAUSE: u32 = 60;

/// The most released topics that can wait in the queue for the removal of their records. The records of further topics
/// stay until a sweep finds them.
const MAX_RELEASED: usize = 65_536;

/// The number of records that a node removes at once is 1 plus its round trip to NATS divided by this time, up to
/// [`MAX_REMOVALS`]. So it removes about as many records a second at any distance, and keeps up with its releases.
const ROUND_TRIP_PER_REMOVAL: Duration = Duration::from_millis(2);
const MAX_REMOVALS: usize = 128;

/// The two tasks with which a node removes unneeded records: one for the topics that the node has released, and one
/// that scans the whole stream.
#[derive(Default)]
pub(crate) struct Sweeper {
    /// The subjects of the topics that this node has released, and when.
    released: Mutex<VecDeque<(Instant, String)>>,
    removal: Mutex<Option<JoinHandle<()>>>,
    sweep: Mutex<Option<JoinHandle<()>>>,
}

impl Sweeper {
    pub(crate) fn handle_released(&self, subject: String) {
        let mut released = self.released.lock();
        if released.len() < MAX_RELEASED {
            released.push_back((Instant::now(), subject));
        }
    }

    /// Starts two tasks. One removes the records of the topics that this node has released. The other scans the records
    /// before the sequence number `end`. Neither starts if it is still running from an earlier call.
    pub(crate) fn handle_renewed(&self, ledger: &LeaseLedger, end: u64) {
        let remover = ledger.clone();
        let sweeper = ledger.clone();
        spawn_unless_running(&self.removal, async move {
            if let Err(error) = remove_released(&remover).await {
                tracing::debug!(%error, "cannot remove the record of a released topic; a sweep tries again");
            }
        });
        spawn_unless_running(&self.sweep, async move {
            if let Err(error) = sweep(&sweeper, end).await {
                tracing::warn!(%error, "cannot remove the records of ended leases; the next sweep tries again");
            }
            // The pause is part of the task, so that no renewal starts the next sweep before it is over.
            sleep(sweeper.local.duration.saturating_mul(SWEEP_PAUSE)).await;
        });
    }
}

/// Removes the records of the topics that this node released at least the duration of a lease ago. If the node was
/// draining, other nodes have usually acquired its topics by then, so those records need no removal.
async fn remove_released(LeaseLedger { records, local }: &LeaseLedger) -> Result<(), Fault> {
    let pop_due = || {
        let mut released = local.sweeper.released.lock();
        released.pop_front_if(|(released_at, _)| released_at.elapsed() >= local.duration)
    };
    loop {
        let count = 1 + records.round_trip().div_duration_f32(ROUND_TRIP_PER_REMOVAL) as usize;
        let due = Vec::from_iter(std::iter::from_fn(pop_due).take(count.min(MAX_REMOVALS)));
        if due.is_empty() {
            return Ok(());
        }
        try_join_all(due.into_iter().map(|(_, subject)| remove_if_released(records, subject))).await?;
    }
}

async fn remove_if_released(records: &LeaseStream, subject: String) -> Result<(), Fault> {
    if let Some(record) = records.read(&subject).await?
        && record.parse::<OwnerRecord>()?.lease == NOBODY
    {
        records.remove(&record).await?;
    }
    Ok(())
}

/// Removes the records of ended leases and of their topics. It pauses after each record that stays, so more rooms make
/// it take longer, but cause no more requests a second.
async fn sweep(ledger: &LeaseLedger, end: u64) -> Result<(), Fault> {
    ledger.forget_holders();
    let mut after = 0;
    while let Some(record) = ledger.records.next(after).await?.filter(|record| record.sequence < end) {
        after = record.sequence;
        // A subject ends with `topic.HASH`, `lease.LEASE` or `epoch`. The tokens are read from its end.
        let mut tokens = record.subject.rsplit('.');
        let lease = match (tokens.next(), tokens.next()) {
            (_, Some("topic")) => record.parse::<OwnerRecord>()?.lease,
            (Some(digits), Some("lease")) => u64::from_str_radix(digits, 16)?,
            _ => continue,
        };
        match ledger.holder(lease).await? {
            Some(_) => sleep(ledger.local.duration / SWEEP_RECORDS).await,
            None => ledger.records.remove(&record).await?,
        }
    }
    Ok(())
}

fn spawn_unless_running(task: &Mutex<Option<JoinHandle<()>>>, work: impl Future<Output = ()> + Send + 'static) {
    let mut task = task.lock();
    if task.as_ref().is_none_or(JoinHandle::is_finished) {
        *task = Some(tokio::spawn(work));
    }
}
