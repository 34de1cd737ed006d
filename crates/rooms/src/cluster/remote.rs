//! The calls of a member to a room on another node.
//!
//! `RoomChannel` and `AuthorizedChannel` send their calls *in line*: the owner runs each only after the one before, and
//! not at all if that one was skipped (`held_calls`). So these channels can send a push *ahead*, while earlier
//! ones still wait for their answers. A push that cannot be sent ahead waits in the channel's mailbox.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::oneshot;
use wingbeat_channels::hooks::{ForwardedOutcome, Recipient};
use wingbeat_channels::{Outcome, Payload, Topic};
use wingbeat_phoenix::PayloadError;
use wingbeat_transport::hooks::timeout;

use super::RoomCluster;
use super::fair_queue::SendLane;
use super::guest::OwnerAnswer;
use super::held_calls::{DELIVERED_STEP_BYTES, MAX_AHEAD_BYTES, call_bytes};
use super::message::WireMessage;
use super::wire::SessionId;
use crate::call::serialize;
use crate::instance::RoomKind;
use crate::membership::{as_task, settle};
use crate::node::NodeRooms;
use crate::refused::warn_of_dropped_request;
use crate::request::RoomAnswer;
use crate::room::Room;

/// A member of a room on another node.
pub(crate) struct RemoteMember {
    pub(crate) node: Arc<NodeRooms>,
    pub(crate) session: SessionId,
    pub(crate) topic: Topic,
    pub(crate) kind: Arc<RoomKind>,
    pub(crate) id: u64,
    pub(crate) recipient: Recipient,
    pub(crate) line: CallLine,
}

/// The state of a member's calls that are sent in line. Only the channel's worker uses it.
#[derive(Default)]
pub(crate) struct CallLine {
    /// The size of the calls whose outcome the channel does not have yet.
    sent_bytes: AtomicUsize,
    /// The size of the answers that the channel has got since the last report to the owner.
    delivered_bytes: AtomicUsize,
    /// Whether `withdraw` has told the owner that the member leaves.
    is_withdrawn: AtomicBool,
}

/// Whether a call may be followed by others before it has its answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallOrder {
    Alone,
    InLine,
}

impl RemoteMember {
    fn cluster(&self) -> &RoomCluster {
        self.node.cluster.get().expect("only a cluster has other nodes")
    }

    /// Sends a call to the owner now. The result gives its outcome, and the timeout begins at its first poll.
    pub(crate) fn send<R: Room>(
        self: &Arc<Self>,
        call: &R::In,
        order: CallOrder,
    ) -> Result<ForwardedOutcome, PayloadError> {
        Ok(self.send_payload(&serialize(call)?, order))
    }

    fn send_payload(self: &Arc<Self>, payload: &Payload, order: CallOrder) -> ForwardedOutcome {
        let RoomCluster { wire, guest, .. } = self.cluster();
        let id = self.node.next_id();
        let in_line = order == CallOrder::InLine;
        let topic = self.topic.as_str().into();
        let message = WireMessage::Call { id, topic, member: Some(self.id), if_loaded: false, in_line };
        let answer = if wire.is_silent(self.session) {
            let _client = self.recipient.name_in_log();
            warn_of_dropped_request(&self.topic, "the room's node does not answer");
            None
        } else {
            guest.send_call(self.session, id, SendLane::of(&self.topic), &message, payload)
        };
        let Some(answer) = answer else {
            // End the channel now, and not when it asks for this outcome, so that no later call is sent.
            let outcome = settle(Some(RoomAnswer::MISS), &self.kind, &self.recipient);
            return Box::pin(as_task(std::future::ready(outcome)));
        };
        let line_bytes = in_line.then(|| call_bytes(payload.borrow().len()));
        self.line.sent_bytes.fetch_add(line_bytes.unwrap_or(0), Ordering::Relaxed);
        Box::pin(SentCall { member: self.clone(), id, answer, line_bytes, is_settled: false }.outcome())
    }

    /// Whether a push of this size may be sent before the earlier calls have their answers.
    pub(crate) fn has_space_for(&self, bytes: usize) -> bool {
        // The owner keeps the order only among the calls in line, so the channel must be waiting for such a call.
        let sent_bytes = self.line.sent_bytes.load(Ordering::Relaxed);
        sent_bytes > 0
            && sent_bytes + call_bytes(bytes) <= MAX_AHEAD_BYTES
            && !self.line.is_withdrawn.load(Ordering::Relaxed)
            && !self.recipient.has_ended()
            && self.cluster().wire.may_send_ahead(self.session)
    }

    /// Makes the owner drop the calls that it holds. The member leaves the room, because no later call may run.
    pub(crate) fn withdraw(&self) {
        if !self.line.is_withdrawn.swap(true, Ordering::Relaxed) {
            self.tell_owner(&WireMessage::Leave { member: self.id });
        }
    }

    /// Reports to the owner that the channel has got the `answer` to a `call` in line, or has stopped waiting for it.
    fn report_delivered(&self, call: u64, answer: Option<&OwnerAnswer>) {
        let Some(answer) = answer else { return self.tell_owner(&WireMessage::GaveUp { member: self.id, call }) };
        let bytes = answer.bytes.saturating_add(self.line.delivered_bytes.swap(0, Ordering::Relaxed));
        // Add up small answers, so that not each one costs a message to the owner.
        if bytes < DELIVERED_STEP_BYTES {
            self.line.delivered_bytes.store(bytes, Ordering::Relaxed);
        } else {
            self.tell_owner(&WireMessage::Delivered { member: self.id, bytes });
        }
    }

    fn tell_owner(&self, message: &WireMessage<'_>) {
        self.cluster().wire.send(self.session, SendLane::of(&self.topic), message, None);
    }

    pub(crate) fn leave(&self) {
        self.cluster().guest.leave(self.session, &self.topic, self.id);
    }
}

/// A call that waits for the owner's answer.
struct SentCall {
    member: Arc<RemoteMember>,
    id: u64,
    answer: oneshot::Receiver<OwnerAnswer>,
    /// For a call in line: its part of `CallLine::sent_bytes`.
    line_bytes: Option<usize>,
    /// Whether the call has its outcome.
    is_settled: bool,
}

impl SentCall {
    async fn outcome(mut self) -> Outcome {
        let answer = as_task(self.wait()).await;
        self.is_settled = true;
        if self.line_bytes.is_some() {
            self.member.report_delivered(self.id, answer.as_ref());
        }
        settle(answer.map(|received| received.answer), &self.member.kind, &self.member.recipient)
    }

    async fn wait(&mut self) -> Option<OwnerAnswer> {
        let member = &self.member;
        // This is a call in line, and its answer has not arrived yet.
        if self.line_bytes.is_some() && self.answer.is_empty() {
            // Give up at once if the owner's node is silent. Otherwise each call that was sent ahead would wait for its
            // own timeout, one after the other.
            let is_silent = member.cluster().wire.is_silent(member.session);
            if is_silent {
                member.recipient.fail();
            }
            if member.recipient.has_ended() {
                member.withdraw();
            }
            if is_silent {
                return None;
            }
        }
        timeout(member.kind.options.timeout, &mut self.answer).await.ok()?.ok()
    }
}

impl Drop for SentCall {
    fn drop(&mut self) {
        let member = &self.member;
        member.cluster().guest.forget_request(self.id, Some((&member.topic, Some(member.id))));
        if let Some(bytes) = self.line_bytes {
            member.line.sent_bytes.fetch_sub(bytes, Ordering::Relaxed);
            if !self.is_settled {
                member.withdraw();
            }
        }
    }
}
