//! Publishes batches of broadcasts on the primary, in order, with several batches under way. If each batch waited for
//! the answer to the previous one, a distant Redis would delay it by a further round trip, and would get only one batch
//! in each round trip.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use redis::{ErrorKind, Pipeline, RedisError, RedisResult};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use wingbeat_channels::pubsub::BoxFuture;
use wingbeat_engine::Session;

use crate::line::PrimaryConnection;

/// The most bytes without an answer. A larger batch goes alone.
const WINDOW_BYTES: usize = 4 << 20;

/// The most batches without an answer. They fit into the queue of the Redis library, which holds 50 requests.
const MAX_BATCHES: usize = 32;

/// A batch that gets no answer holds the next one back for this part of a round trip, or for [`MIN_GAP`]. Broadcasts
/// gather meanwhile, so a busy node sends few large batches, and spreads them over the round trip.
const GAPS_PER_ROUND_TRIP: u32 = 16;
const MIN_GAP: Duration = Duration::from_millis(2);

/// The handle of the task that publishes. The first error of a batch ends the session.
#[derive(Clone, Debug)]
pub(crate) struct Publisher {
    connection: PrimaryConnection,
    batches: mpsc::UnboundedSender<PublishBatch>,
    window: Arc<Semaphore>,
}

struct PublishBatch {
    commands: Pipeline,
    answer: oneshot::Sender<RedisResult<()>>,
    space: OwnedSemaphorePermit,
}

impl Publisher {
    pub(crate) fn start(connection: PrimaryConnection, session: Session) -> Self {
        let (batches, queue) = mpsc::unbounded_channel();
        tokio::spawn(run(connection.clone(), session, queue));
        Self { connection, batches, window: Arc::new(Semaphore::new(WINDOW_BYTES)) }
    }

    /// Sends `commands`, whose payloads have this many `bytes`. Waits for the answer only if it comes soon.
    pub(crate) async fn send(&self, commands: Pipeline, bytes: usize) -> RedisResult<()> {
        let answer = self.enqueue(commands, bytes).await?;
        let gap = MIN_GAP.max(self.connection.round_trip() / GAPS_PER_ROUND_TRIP);
        match timeout(gap, answer).await {
            Ok(answer) => answer.map_err(|_| ended())?,
            Err(_) => Ok(()),
        }
    }

    /// Sends `probe` behind all earlier batches, and waits for its answer.
    pub(crate) async fn confirm(&self, probe: Pipeline) -> RedisResult<()> {
        self.enqueue(probe, 0).await?.await.map_err(|_| ended())?
    }

    async fn enqueue(&self, commands: Pipeline, bytes: usize) -> RedisResult<oneshot::Receiver<RedisResult<()>>> {
        let counted_bytes = bytes.clamp(WINDOW_BYTES / MAX_BATCHES, WINDOW_BYTES);
        let space = self.window.clone().acquire_many_owned(counted_bytes as u32).await.map_err(|_| ended())?;
        let (answer, answered) = oneshot::channel();
        self.batches.send(PublishBatch { commands, answer, space }).map_err(|_| ended())?;
        Ok(answered)
    }
}

impl PublishBatch {
    async fn publish(self, mut connection: PrimaryConnection) -> RedisResult<()> {
        let result = self.commands.exec_async(&mut connection).await;
        drop(self.space);
        // The sender may have stopped waiting.
        let _ = self.answer.send(result.clone());
        result
    }
}

/// Publishes the batches of `queue` until one fails. The later batches then fail, too, so that no confirmation covers a
/// batch that Redis has refused.
async fn run(connection: PrimaryConnection, session: Session, mut queue: mpsc::UnboundedReceiver<PublishBatch>) {
    let mut under_way = Vec::<BoxFuture<'static, RedisResult<()>>>::new();
    let error = poll_fn(|context| {
        while let Poll::Ready(Some(batch)) = queue.poll_recv(context) {
            under_way.push(Box::pin(batch.publish(connection.clone())));
        }
        // The library sends a request when its future is polled. So each pass polls the oldest batch first, which
        // `FuturesOrdered` does not promise.
        let mut index = 0;
        while let Some(batch) = under_way.get_mut(index) {
            match batch.as_mut().poll(context) {
                Poll::Ready(Ok(())) => {
                    drop(under_way.remove(index));
                }
                Poll::Ready(Err(error)) => return Poll::Ready(error),
                Poll::Pending => index += 1,
            }
        }
        Poll::Pending
    });
    session.end(error.await);
}

fn ended() -> RedisError {
    (ErrorKind::Client, "an earlier broadcast has failed").into()
}
