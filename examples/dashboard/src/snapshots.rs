//! After a change, all pages ask for a snapshot at once. They share one query, so more pages cost the database no more.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use wingbeat::Payload;

use crate::BoxError;
use crate::database::Database;

/// The time from the end of one query to the start of the next.
const PAUSE: Duration = Duration::from_millis(500);

type Request = oneshot::Sender<Result<Payload, Arc<dyn Error + Send + Sync>>>;

/// The queue of requests. It needs no limit of its own, because a channel waits for each answer.
pub(crate) struct Snapshots(mpsc::UnboundedSender<Request>);

impl Snapshots {
    pub(crate) fn start(database: Database) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(serve(database, receiver));
        Self(sender)
    }

    /// Returns the result of the next query. One that is already running may lack the change that made the page ask.
    pub(crate) async fn next(&self) -> Result<Payload, BoxError> {
        let (request, answer) = oneshot::channel();
        self.0.send(request)?;
        Ok(answer.await??)
    }
}

async fn serve(database: Database, mut queue: mpsc::UnboundedReceiver<Request>) {
    let mut requests = Vec::new();
    while queue.recv_many(&mut requests, usize::MAX).await > 0 {
        let snapshot = database.snapshot().await.map_err(Arc::from);
        for request in requests.drain(..) {
            _ = request.send(snapshot.clone()); // The page may have left.
        }
        tokio::time::sleep(PAUSE).await;
    }
}
