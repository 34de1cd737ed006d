//! Answers a caller on another node.
//!
//! A member's next call waits for the answer to its running call. So each answer is also reported to
//! `running_calls.rs`: when it has to wait for a save, when the room has made it, and when the wire returns its
//! receipt.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use wingbeat_channels::{Outcome, Payload};

use super::fair_queue::{Receipt, SendLane};
use super::held_calls::AnswerProgress;
use super::message::{self, WireMessage};
use super::owner::Owner;
use super::wire::SessionId;

/// A caller on another node, which waits for the answer to its request.
pub(crate) struct GuestCaller {
    pub(super) owner: Arc<Owner>,
    pub(super) session: SessionId,
    pub(super) lane: SendLane,
    /// The id of the request. A join or a fetch has the id of its member.
    pub(super) id: u64,
}

impl GuestCaller {
    /// Sends `outcome`. `sent_bytes` is the size of the broadcasts and pushes that the call has made. Returns `false`
    /// if the answer will certainly not arrive.
    pub(crate) fn answer(&self, outcome: Outcome, sent_bytes: usize) -> bool {
        let ends_channel = matches!(outcome, Outcome::Stop(..));
        let (answer, body) = WireMessage::answer(self.id, outcome, sent_bytes);
        let receipt = if ends_channel {
            self.report(AnswerProgress::Last);
            None
        } else {
            let (_, reply) = message::body(body.as_ref());
            self.report(AnswerProgress::Made(sent_bytes.saturating_add(reply.len())));
            Some(Receipt(self.id))
        };
        self.owner.wire.send_with_receipt(self.session, self.lane, &answer, body.as_ref(), receipt)
    }

    /// Lets the member's next call run while the answer waits for a save, unless messages of the room still wait for
    /// the link. `bytes` is the size of the reply, and of the broadcasts and pushes that the call has made.
    pub(crate) fn defer(&self, bytes: usize) {
        if !self.owner.wire.has_queued(self.session, self.lane) {
            self.report(AnswerProgress::Deferred(bytes));
        }
    }

    /// Answers that the request has not run.
    pub(crate) fn miss(self) {
        self.report(AnswerProgress::Last);
        self.owner.wire.send(self.session, self.lane, &WireMessage::Miss { id: self.id }, None);
    }

    /// Lets the guest have a snapshot that has waited for a save. If the guest has not asked for it yet, its fetch is
    /// answered when it arrives.
    pub(crate) fn release_snapshot(self) {
        if self.owner.snapshots.release(self.id) {
            self.send_snapshot();
        }
    }

    pub(crate) fn forget_snapshot(&self) {
        self.owner.snapshots.forget(self.id);
    }

    /// Answers a guest that fetches its snapshot.
    pub(super) fn send_snapshot(mut self) {
        self.lane = self.lane.for_snapshots();
        let Some(snapshot) = self.owner.snapshots.take(self.id) else { return self.miss() };
        let sent_bytes = 0;
        if !self.answer(Outcome::ok(Payload::Binary(snapshot)), sent_bytes) {
            self.miss();
        }
    }

    fn report(&self, progress: AnswerProgress) {
        self.owner.reporter.send(AnswerReport::Progress { session: self.session, request: self.id, progress });
    }
}

/// A message to the task that holds the calls of guests.
pub(crate) enum AnswerReport {
    /// News of the answer to one request of a guest.
    Progress { session: SessionId, request: u64, progress: AnswerProgress },
    /// The task drops this sender, which shows that it has handled all earlier reports.
    Barrier(oneshot::Sender<()>),
}

/// Reports answers to the task that holds the calls of guests. Each answer causes at most three reports. They share one
/// queue, so `Sent` never overtakes `Made`.
#[derive(Clone)]
pub(super) struct AnswerReporter(pub(super) mpsc::UnboundedSender<AnswerReport>);

impl AnswerReporter {
    /// Reports that the answer with this receipt has left this node.
    pub(super) fn handle_receipt(&self, session: SessionId, Receipt(request): Receipt) {
        self.send(AnswerReport::Progress { session, request, progress: AnswerProgress::Sent });
    }

    /// Waits until all reports so far are handled.
    pub(super) async fn flush(&self) {
        let (sender, passed) = oneshot::channel();
        self.send(AnswerReport::Barrier(sender));
        let _ = passed.await;
    }

    fn send(&self, report: AnswerReport) {
        // An error only means that the workers have ended.
        let _ = self.0.send(report);
    }
}
