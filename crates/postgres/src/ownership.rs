//! Sends the acquisitions and releases of rooms in batches. Each statement waits for the disk, so one statement for
//! each room would be too slow when thousands of rooms move to another node. The renewal of a lease uses the same
//! connection, and waits for at most one batch of acquisitions and one of releases.
//!
//! A node acquires a room to become its only owner. It does so under its lease, which expires unless the node renews
//! it. A granted acquisition has a generation, a number that orders the owners of the room.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;
use wingbeat_channels::pubsub::Claim;
use wingbeat_engine::Fault;

use crate::connection::SqlConnection;

/// The most acquisitions, or releases, in one statement.
const MAX_BATCH: usize = 256;

/// How long nodes acquire no rooms after a restart or a failover of PostgreSQL, which may have lost the newest
/// acquisitions. In this time, the nodes that made those acquisitions reconnect, notice the loss at their next renewal,
/// and stop their rooms.
const ACQUISITION_PAUSE: Duration = Duration::from_secs(2);

/// The two queues in which acquisitions and releases of rooms wait to be sent to PostgreSQL in a batch.
#[derive(Debug)]
pub(crate) struct OwnershipQueues {
    acquisitions: mpsc::Sender<BatchRequest<Claim>>,
    releases: mpsc::Sender<BatchRequest<()>>,
}

/// For each lease of this node, the generation of the last room that the database has granted to that lease.
#[derive(Debug, Default)]
pub(crate) struct LastGenerations(Mutex<HashMap<u64, u64>>);

struct BatchRequest<T> {
    key: Vec<u8>,
    /// For an acquisition of a room: the id of the lease. For a release: the generation of the room.
    number: u64,
    answer: oneshot::Sender<Result<T, String>>,
}

impl OwnershipQueues {
    /// Starts the tasks that send acquisitions and releases. `restarted_for` is how long ago PostgreSQL restarted, if
    /// it still had live leases then. Acquisitions wait until `ACQUISITION_PAUSE` after that restart.
    pub(crate) fn start(
        connection: SqlConnection,
        granted: Arc<LastGenerations>,
        restarted_for: Option<Duration>,
    ) -> Self {
        let (acquisitions, acquisition_queue) = mpsc::channel(MAX_BATCH);
        let (releases, release_queue) = mpsc::channel(MAX_BATCH);
        tokio::spawn(send_releases(connection.clone(), release_queue));
        tokio::spawn(async move {
            sleep(restarted_for.map_or(Duration::ZERO, |time| ACQUISITION_PAUSE.saturating_sub(time))).await;
            send_acquisitions(&connection, &granted, acquisition_queue).await;
        });
        Self { acquisitions, releases }
    }

    pub(crate) async fn acquire(&self, lease: u64, key: Vec<u8>) -> Result<Claim, Fault> {
        enqueue_and_wait(&self.acquisitions, key, lease).await
    }

    pub(crate) async fn release(&self, key: Vec<u8>, generation: u64) -> Result<(), Fault> {
        enqueue_and_wait(&self.releases, key, generation).await
    }
}

impl LastGenerations {
    pub(crate) fn last(&self, lease: u64) -> u64 {
        self.0.lock().get(&lease).copied().unwrap_or(0)
    }

    pub(crate) fn forget(&self, lease: u64) {
        self.0.lock().remove(&lease);
    }
}

async fn enqueue_and_wait<T: Send + 'static>(
    queue: &mpsc::Sender<BatchRequest<T>>,
    key: Vec<u8>,
    number: u64,
) -> Result<T, Fault> {
    let (answer, answered) = oneshot::channel();
    queue.send(BatchRequest { key, number, answer }).await?;
    Ok(answered.await??)
}

async fn send_acquisitions(
    connection: &SqlConnection,
    granted: &LastGenerations,
    mut queue: mpsc::Receiver<BatchRequest<Claim>>,
) {
    let mut waiting = Vec::new();
    while queue.recv_many(&mut waiting, MAX_BATCH).await > 0 {
        waiting.retain(|request| !request.answer.is_closed());
        // A statement acquires for one lease only, so each pass takes out all requests with the first request's lease.
        while let Some(&BatchRequest { number: lease, .. }) = waiting.first() {
            let batch = waiting.extract_if(.., |request| request.number == lease);
            let (keys, answers): (_, Vec<_>) = batch.map(|request| (request.key, request.answer)).unzip();
            let mut acquisitions = acquire_all(connection, granted, lease, keys).await.map(Vec::into_iter);
            for answer in answers {
                // The list of results is empty if the lease has ended.
                let acquisition =
                    acquisitions.as_mut().map(|acquisitions| acquisitions.next().unwrap_or(Claim::NoLease));
                let _ = answer.send(acquisition.map_err(|error| error.to_string()));
            }
        }
    }
}

/// Acquires the topics with these `keys` in one statement. Returns the result for each key, or an empty list if the
/// lease has ended.
async fn acquire_all(
    connection: &SqlConnection,
    granted: &LastGenerations,
    lease: u64,
    keys: Vec<Vec<u8>>,
) -> Result<Vec<Claim>, Fault> {
    let arguments = vec![lease.into(), granted.last(lease).into(), keys.into()];
    let mut acquisitions = Vec::new();
    let answer = connection.commit("claim_topics", arguments).await?;
    let generations = answer.get::<Option<Vec<Option<i64>>>>("generations")?.unwrap_or_default();
    let holders = answer.get::<Option<Vec<Option<Vec<u8>>>>>("holders")?.unwrap_or_default();
    for (generation, holder) in generations.into_iter().zip(holders) {
        acquisitions.push(match generation.map(i64::cast_unsigned) {
            Some(generation) => {
                granted.0.lock().insert(lease, generation);
                Claim::Granted { generation }
            }
            None => Claim::Held { node: String::from_utf8(holder.unwrap_or_default())? },
        });
    }
    Ok(acquisitions)
}

async fn send_releases(connection: SqlConnection, mut queue: mpsc::Receiver<BatchRequest<()>>) {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, MAX_BATCH).await > 0 {
        let (keys, generations, answers): (Vec<_>, Vec<_>, Vec<_>) =
            batch.drain(..).map(|request| (request.key, request.number.cast_signed(), request.answer)).collect();
        let released = connection.commit("release_topics", vec![keys.into(), generations.into()]).await;
        for answer in answers {
            let _ = answer.send(released.as_ref().map(drop).map_err(ToString::to_string));
        }
    }
}
