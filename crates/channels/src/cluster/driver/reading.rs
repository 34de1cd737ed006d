//! The task that reads the shared log, and passes its messages to this node's tasks and workers.

use std::sync::atomic::Ordering;
use std::time::Instant;

use tokio::time::sleep_until;
use wingbeat_base::{LogThrottle, random_u64};

use super::{Destination, SharedLogDriver, WARN_EVERY};
use crate::cluster::LogEntry;
use crate::cluster::adapter::AdapterError;
use crate::cluster::outage::SharedLogCall;
use crate::history::{Loss, Outbox, ReadStep, SharedLogReader, now};
use crate::worker::Removal;

impl SharedLogDriver {
    /// Reads the log into the feed, until the adapter is closed.
    pub(super) async fn read(&self, destination: &impl Destination) {
        let Some(mut reader) = self.with_outbox(|outbox, now| SharedLogReader::new(outbox, now)) else { return };
        let feed = &*self.feed;
        let behind_warnings = LogThrottle::new(WARN_EVERY);
        loop {
            let step = reader.poll_step(feed, Instant::now());
            self.report_losses(&mut reader, destination, &behind_warnings);
            let result = match step {
                ReadStep::Wait(until) => {
                    sleep_until(until.into()).await;
                    continue;
                }
                ReadStep::Fill => {
                    self.request_filling_entry();
                    continue;
                }
                ReadStep::ReportLoss { id } => {
                    self.with_outbox(|outbox, _| outbox.request_loss_report(id));
                    self.filled.notify_one();
                    continue;
                }
                ReadStep::Bounds => {
                    self.log.bounds().await.map(|bounds| reader.handle_bounds(bounds, feed, Instant::now()))
                }
                ReadStep::Entries { after } => self.read_unless_interrupted(after).await.map(|entries| {
                    self.deliver_entries(&entries, &mut reader, destination);
                }),
            };
            match result {
                Ok(()) => destination.wake_workers(),
                Err(AdapterError::Closed) => return,
                Err(error) => {
                    self.note_failure(SharedLogCall::Read, &error);
                    reader.handle_failure(Instant::now());
                }
            }
            self.note_progress(&reader);
        }
    }

    /// Counts and logs the losses that the reader has noticed.
    fn report_losses(
        &self,
        reader: &mut SharedLogReader,
        destination: &impl Destination,
        behind_warnings: &LogThrottle,
    ) {
        for loss in reader.take_losses() {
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

    /// Has the task that appends add an entry to the log: a control message if there is one, or else an empty entry.
    fn request_filling_entry(&self) {
        match self.feed.first_control(self.max_entry_bytes(), now(), random_u64()) {
            Some(control) => self.with_outbox(|outbox, _| outbox.push_control(control)),
            None => self.with_outbox(Outbox::request_entry),
        };
        self.filled.notify_one();
    }

    /// Passes entries that were read to the feed and to this node's tasks, and carries out the revocations in them.
    fn deliver_entries(&self, entries: &[LogEntry], reader: &mut SharedLogReader, destination: &impl Destination) {
        let feed = &*self.feed;
        self.note_success(SharedLogCall::Read);
        reader.handle_entries(entries, feed, now(), |broadcast| destination.deliver_to_tasks(broadcast));
        // The workers are woken after this, so a removed member gets no message from behind its revocation.
        for key in feed.take_removals() {
            destination.remove(Removal { id: key.user, topic: key.topic });
        }
        let bytes = entries.iter().map(|read| read.entry.len()).sum();
        if self.upkeep.lock().handle_read(bytes, feed, Instant::now()) {
            self.upkeep_due.notify_one();
        }
    }

    /// Tells the other tasks how far the reader has come.
    fn note_progress(&self, reader: &SharedLogReader) {
        self.has_read.store(reader.is_live(), Ordering::Relaxed);
        if self.is_in_step.swap(reader.is_in_step(), Ordering::Relaxed) != reader.is_in_step() {
            self.upkeep_due.notify_one();
        }
        if self.may_settle() && !self.feed.is_settled() {
            // Check in this task, too, whether the wait for checkpoints is over. The task that appends may be waiting
            // for a broker that refuses its entries.
            self.feed.handle_time(Instant::now());
        }
        self.note_liveness();
        self.filled.notify_one();
    }
}
