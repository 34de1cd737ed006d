//! The last step of every drain and shutdown of a node with an adapter or a state file.

use std::sync::Arc;

use super::EndpointHandle;
use crate::state_file::FinalCheckpoint;

impl EndpointHandle {
    /// Returns the task that tells the other nodes that this node and its presences are gone, and flushes the adapter.
    /// The server runs it after the workers have ended, when no callback or room can broadcast any more. Until then the
    /// task holds only a weak reference to the endpoint, so it does not keep the adapter running.
    pub(crate) fn leave_cluster(&self) -> impl Future<Output = ()> + Send + use<> {
        let endpoint = Arc::downgrade(&self.services);
        async move {
            let Some(endpoint) = endpoint.upgrade() else { return };
            let mut flush = StepGuard::new("the broker has not answered: any unconfirmed broadcasts may be lost");
            let log = endpoint.pubsub.begin_ending();
            endpoint.presence.end_replication().await;
            if let Some(cluster) = endpoint.pubsub.cluster() {
                cluster.say_goodbye();
            }
            endpoint.pubsub.flush().await;
            flush.finish();
            if let Some(log) = log {
                log.finish().await;
            }
        }
    }

    /// Returns the task that saves the histories and the idempotency keys in the state file. The server runs it after
    /// the workers have ended, so the checkpoint has all that they have confirmed.
    pub(crate) fn leave_state_file(&self) -> impl Future<Output = ()> + Send + use<> {
        let endpoint = Arc::downgrade(&self.services);
        async move {
            let Some(endpoint) = endpoint.upgrade() else { return };
            let Some(state_file) = endpoint.state_file.get() else { return };
            let mut save = StepGuard::new("the state file is not written: the next server tells clients of a gap");
            state_file.finish(FinalCheckpoint::take(&endpoint.pubsub, &endpoint.recent_calls)).await;
            save.finish();
        }
    }
}

/// Logs a warning if it is dropped before its step is done, which happens when the shutdown runs out of time.
struct StepGuard {
    /// What it means that the step is not done. `None` once it is.
    consequence: Option<&'static str>,
}

impl StepGuard {
    fn new(consequence: &'static str) -> Self {
        Self { consequence: Some(consequence) }
    }

    fn finish(&mut self) {
        self.consequence = None;
    }
}

impl Drop for StepGuard {
    fn drop(&mut self) {
        if let Some(consequence) = self.consequence {
            tracing::warn!("the time for the shutdown is over, and {consequence}");
        }
    }
}
