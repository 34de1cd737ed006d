//! The task that reads the shared log, and passes its messages to this node's tasks and workers.

use tokio::time::sleep_until;
use wingbeat_base::{LogThrottle, random_u64};

use super::{Destination, SharedLogDriver, WARN_EVERY};
use crate::cluster::LogEntry;
use crate::cluster::adapter::AdapterError;
use crate::cluster::outage::SharedLogCall;
use crate::history::{Loss, ReadAnswer, ReadStep, now};

impl SharedLogDriver {
    /// Reads the log into the feed, until the adapter is closed.
    pub(super) async fn read(&self, destination: &impl Destination) {
        let behind_warnings = LogThrottle::new(WARN_EVERY);
        loop {
            let step = self.node.lock().poll_read(self, now(), random_u64);
            self.report_losses(destination, &behind_warnings);
            let result = match step {
                ReadStep::Wait(until) => {
                    sleep_until(until.into()).await;
                    continue;
                }
                ReadStep::Fill | ReadStep::ReportLoss { .. } => {
                    self.filled.notify_one();
                    continue;
                }
                ReadStep::Bounds => self.log.bounds().await.map(ReadAnswer::Bounds),
                ReadStep::Entries { after } => self.read_entries(after).await.map(ReadAnswer::Entries),
            };
            let answer = match result {
                Ok(answer) => answer,
                Err(AdapterError::Closed) => return,
                Err(error) => {
                    self.note_failure(SharedLogCall::Read, &error);
                    ReadAnswer::Failed
                }
            };
            self.pass_on_answer(&answer, destination);
        }
    }

    /// Reads from the log, unless the last check of a shutdown finds that this read may wait for a log that is gone.
    async fn read_entries(&self, after: u64) -> Result<Vec<LogEntry>, AdapterError> {
        tokio::select! {
            biased;
            entries = self.log.read(after) => entries.inspect(|_| self.note_success(SharedLogCall::Read)),
            () = self.interrupted.notified() => Err(AdapterError::Engine("the log may have been replaced".into())),
        }
    }

    /// Passes the broker's answer to the node, and its new messages and revocations to `destination`.
    fn pass_on_answer(&self, answer: &ReadAnswer, destination: &impl Destination) {
        let mut node = self.node.lock();
        let outcome = node.handle_read(answer, self, now(), |broadcast| destination.deliver_to_tasks(broadcast));
        let readiness = node.readiness();
        drop(node);

        // The workers are woken after this, so a removed member gets no message from behind its revocation.
        for removal in outcome.removals {
            destination.remove(removal);
        }
        destination.wake_workers();
        self.publish(readiness);
        if outcome.is_upkeep_due {
            self.upkeep_due.notify_one();
        }
        self.filled.notify_one();
    }

    /// Counts and logs the losses that the node has noticed.
    fn report_losses(&self, destination: &impl Destination, behind_warnings: &LogThrottle) {
        let losses = self.node.lock().take_losses();
        for loss in losses {
            self.telemetry.shared_tally().shared_log_losses.increment();
            let is_behind = matches!(loss, Loss::Behind);
            // Throttle the warning about falling behind, because a node that stays too slow falls behind with each
            // read.
            if !is_behind || behind_warnings.admit().is_some() {
                tracing::warn!("{loss}");
            }
            if is_behind {
                destination.handle_fallen_behind();
            }
        }
    }
}
