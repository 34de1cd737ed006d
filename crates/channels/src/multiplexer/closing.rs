//! Closes a client's connection, and ends all its channels. `ending.rs` ends a single channel.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use wingbeat_phoenix::Topic;
use wingbeat_transport::{self as transport, Cause, Closed};
use wingbeat_websocket::CloseCode;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::SlotStage;
use crate::access::renewal::RECONNECT_REASON;
use crate::access::{RemovalCause, SessionId};
use crate::channel::QueuedWork;
use crate::delivery::{MemberId, SOCKET};
use crate::reason::Reason;
use crate::socket::{Client, Transport, story};
use crate::worker::Deliveries;

/// What happens to the events and infos that wait in mailboxes when the connection ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum QueuedWorkPolicy {
    /// Each channel handles its waiting events and infos before it terminates, as in Phoenix.
    Handle,
    /// The waiting events and infos are dropped, because the client was logged out or has broken a rule.
    Drop,
}

impl OpenSocket<'_> {
    /// Ends a socket whose credentials have expired. Every Phoenix client reconnects after this close code.
    #[cold]
    pub(super) fn expire(&mut self, cx: &mut transport::Context<'_>) {
        self.client.logged_out.store(true, Ordering::Relaxed);
        self.log_end(|client| story::closing(client, story::EXPIRED, CloseCode::GOING_AWAY));
        cx.close(CloseCode::GOING_AWAY, Reason::Expired.error());
        self.end_now(&Reason::Expired, cx);
    }

    /// Closes the connection so that the client reconnects with its new credentials. The old ones are still valid, so
    /// the channels handle the pushes that are already on their way, and end as after any other close.
    #[cold]
    pub(super) fn close_for_renewal(&mut self, cx: &mut transport::Context<'_>) {
        self.log_end(|client| story::closing(client, story::CHANGED, CloseCode::GOING_AWAY));
        self.rare().has_logged_end = true;
        cx.close(CloseCode::GOING_AWAY, RECONNECT_REASON);
    }

    /// Closes the connection because the node may have missed a broadcast for this client, or the client's logout.
    #[cold]
    pub(super) fn handle_fallen_behind(&mut self, cx: &mut transport::Context<'_>) {
        self.disconnect(CloseCode::TRY_AGAIN_LATER, "node fell behind", cx);
    }

    pub(super) fn handle_logout(&mut self, cause: RemovalCause, cx: &mut transport::Context<'_>) {
        self.disconnect_for(story::logout_reason(cause), CloseCode::GOING_AWAY, "", cx);
    }

    /// Closes the connection. The client and the log get the same `reason`.
    pub(super) fn disconnect(&mut self, code: CloseCode, reason: &str, cx: &mut transport::Context<'_>) {
        self.disconnect_for(reason, code, reason, cx);
    }

    /// Closes the connection. The log gets `cause`, and the client gets `reason`.
    pub(super) fn disconnect_for(
        &mut self,
        cause: &str,
        code: CloseCode,
        reason: &str,
        cx: &mut transport::Context<'_>,
    ) {
        self.log_end(|client| story::closing(client, cause, code));
        cx.close(code, reason);
        self.end_now(&Reason::Closed, cx);
    }

    /// Ends the channels of a closing connection at once, and ignores further messages. This does not wait for the
    /// client, which may need a long time to read the Close frame.
    pub(super) fn end_now(&mut self, reason: &Reason, cx: &mut transport::Context<'_>) {
        self.count_dropped(cx);
        self.end(reason, QueuedWorkPolicy::Drop, cx);
    }

    /// Calls `log` unless the log has an earlier reason for the connection's end. The first reason is the real one.
    pub(super) fn log_end(&self, log: impl FnOnce(&Client)) {
        if !self.rare.as_ref().is_some_and(|rare| rare.has_logged_end) {
            log(self.client);
        }
    }

    /// Ends every channel after the connection has closed.
    pub(super) fn end_with(&mut self, closed: &Closed, cx: &mut transport::Context<'_>) {
        self.log_end(|client| story::closed(client, closed));
        let is_closed_by_server = matches!(closed.cause, Cause::Local | Cause::Shutdown);
        let is_draining = is_closed_by_server && closed.sent.unwrap_or(closed.code) == CloseCode::SERVICE_RESTART;
        let is_inactive = closed.cause == Cause::Idle && self.client.transport == Transport::LongPoll;
        let reason = if is_draining {
            Reason::Draining
        } else if is_inactive {
            Reason::Inactive
        } else {
            Reason::Closed
        };

        // A client has not misbehaved if the server merely lacked the memory for its newest message. Its earlier
        // messages are still handled.
        let has_lacked_memory = closed.sent == Some(CloseCode::TRY_AGAIN_LATER) && !cx.charge_input().is_ended();
        let has_misbehaved =
            matches!(closed.cause, Cause::Protocol | Cause::Encoding | Cause::TooBig) && !has_lacked_memory;
        let queued = if has_misbehaved || self.client.is_logged_out() {
            QueuedWorkPolicy::Drop
        } else {
            QueuedWorkPolicy::Handle
        };
        self.end(&reason, queued, cx);
    }

    /// Ends every channel, because the connection is closed or about to be.
    pub(super) fn end(&mut self, reason: &Reason, queued: QueuedWorkPolicy, cx: &mut transport::Context<'_>) {
        self.has_ended = true;
        let deliveries = Deliveries::of(cx.turn());
        let connection = self.client.connection.id();
        deliveries.forget_dismissals(connection);
        let id = self.client.id.as_deref().map(Topic::from);
        if let Some(member_index) = self.member_index.take()
            && let Some(id) = id
        {
            deliveries.remove_member(&id, MemberId { connection, instance: SOCKET }, member_index);
            deliveries.set_session(connection, SessionId::NONE);
        }

        // The permits keep the ended connection counted in the limits on connections while its queued pushes run.
        // All channels with queued pushes share them, and the first of these channels creates them.
        let mut permits = None;
        for slot in self.slots.drain() {
            match slot.stage {
                SlotStage::Idle(join, actor) => {
                    self.leave_topic(&slot.topic, &join, cx);
                    self.terminate(&slot.topic, join.instance, actor, reason);
                }
                SlotStage::Busy(mut busy) => {
                    if let Some(join) = busy.activity.member() {
                        self.leave_topic(&slot.topic, join, cx);
                    }
                    self.end_presences_if_dismissed(&slot.topic, busy.instance, reason);
                    if queued == QueuedWorkPolicy::Drop {
                        busy.mailbox = Mailbox::default();
                    }
                    let mut work = self.charge_for_task(busy.memory_bytes() - busy.handed_over_bytes(), cx);
                    work.queued = busy.take_work();
                    let is_push = |work: &QueuedWork| matches!(work, QueuedWork::Event(_) | QueuedWork::Forwarded(_));
                    if work.queued.iter().any(is_push) {
                        work.permits = Some(permits.get_or_insert_with(|| self.keep_permits(cx)).clone());
                    }
                    let right = self.access_right(&slot.topic, busy.instance);
                    busy.task.cancel_after(work, right, reason.clone());
                }
                SlotStage::Vacant => {}
            }
        }
        self.end_backpressure();
    }

    /// Keeps this connection counted for the server, its address and its socket id, as long as the result exists.
    fn keep_permits(&mut self, cx: &transport::Context<'_>) -> Arc<dyn Send + Sync> {
        let of_id = self.rare.as_mut().and_then(|rare| rare.counted.take());
        Arc::new((cx.count_as_connection(), of_id))
    }
}
