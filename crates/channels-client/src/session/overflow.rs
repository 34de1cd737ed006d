//! Handles a push that fails because the output is full. The server's channel must not get later pushes without the
//! failed push. So the channel refuses new pushes until all earlier pushes have a result, and then joins again. Until
//! then the channel stays joined, because the replies to the earlier pushes are on their way.

use super::{ChannelId, ConnectionState, ProtocolSession, Purpose, SessionAction};
use crate::error::{ChannelError, PushError};
use crate::state::ChannelState;
use crate::system::Instant;

impl<A> ProtocolSession<A> {
    /// Call this when a push of `channel` has failed because the inbox or the output was full. The channel then refuses
    /// pushes until its earlier pushes have a result.
    pub(crate) fn handle_overflow(&mut self, channel: ChannelId, now: Instant) {
        if let Some(record) = self.channels.get_mut(&channel) {
            record.has_overflowed = true;
            self.end_overflow(channel, now);
        }
    }

    /// Fails a push that did not fit into the output. Also fails the later pushes of its channel whose
    /// `SessionAction::Send` is still queued.
    pub(super) fn refuse_from(&mut self, message_ref: u64, channel: ChannelId, now: Instant) {
        let mut refused = vec![message_ref];
        self.actions.retain(|action| match action {
            SessionAction::Send(later)
                if self.messages.get(&later.message_ref).is_some_and(|pending| pending.is_push_of(channel)) =>
            {
                refused.push(later.message_ref);
                false
            }
            _ => true,
        });
        for message_ref in refused {
            self.settle(message_ref, Err(PushError::BufferFull), now);
        }
        self.handle_overflow(channel, now);
    }

    /// Lets a channel accept pushes again after a push has failed with `BufferFull`, once all earlier pushes have a
    /// result. A joined channel then joins again.
    pub(super) fn end_overflow(&mut self, channel: ChannelId, now: Instant) {
        let has_overflowed = self.channels.get(&channel).is_some_and(|record| record.has_overflowed);
        if !has_overflowed || self.has_pushes(channel) {
            return;
        }
        let Some(record) = self.channels.get_mut(&channel) else { return };
        record.has_overflowed = false;
        // Only a joined channel needs a new join. In any other state, the next push follows a new join anyway.
        if record.state == ChannelState::Joined && self.connection == ConnectionState::Open {
            record.replaced_ref = record.join_ref;
            self.actions.push_back(SessionAction::Errored(channel, ChannelError::BufferFull));
            self.begin_join(channel, now);
        }
    }

    /// Sends a leave for the channel's previous join, if the channel was joining again after a `BufferFull`. Call this
    /// when the new join has failed or is given up. The new join has then not replaced the previous one, which may
    /// still run on the server, for example if a rate limit refused the new join.
    pub(super) fn leave_replaced(&mut self, channel: ChannelId) {
        if let Some(join_ref) = self.channels.get_mut(&channel).and_then(|record| record.replaced_ref.take())
            && self.is_open()
        {
            let message_ref = self.next_ref();
            self.send_leave(channel, Some(join_ref), message_ref);
        }
    }

    /// Whether `message_ref` is the ref of a push. When the output is full, only pushes are refused.
    pub(crate) fn is_push(&self, message_ref: u64) -> bool {
        self.messages.get(&message_ref).is_some_and(|pending| matches!(pending.purpose, Purpose::Push(_)))
    }
}
