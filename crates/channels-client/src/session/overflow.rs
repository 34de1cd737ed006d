//! Handles a push for which the output has no space. The server's channel must not get later pushes without that one.
//! So the channel refuses them until all earlier pushes have ended, and then joins again. Until then it stays joined,
//! because the replies to the earlier pushes are on their way.

use super::{Action, ChannelId, ConnectionState, Purpose, Session};
use crate::error::{ChannelError, PushError};
use crate::state::ChannelState;
use crate::system::Instant;

impl<A> Session<A> {
    /// Call this when a push of `channel` was refused before it reached the session.
    pub(crate) fn handle_overflow(&mut self, channel: ChannelId, now: Instant) {
        if let Some(record) = self.channels.get_mut(&channel) {
            record.has_overflowed = true;
            self.end_overflow(channel, now);
        }
    }

    /// Refuses a push that the driver could not send, and the later pushes of its channel that wait among the actions.
    pub(super) fn refuse_from(&mut self, message_ref: u64, channel: ChannelId, now: Instant) {
        let mut refused = vec![message_ref];
        self.actions.retain(|action| match action {
            Action::Send(later) if self.messages.get(&later.message_ref).is_some_and(|it| it.is_push_of(channel)) => {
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

    /// Accepts pushes again if none is left from before the refused one.
    pub(super) fn end_overflow(&mut self, channel: ChannelId, now: Instant) {
        let is_over = self.channels.get(&channel).is_some_and(|it| it.has_overflowed) && !self.has_pushes(channel);
        let Some(record) = self.channels.get_mut(&channel).filter(|_| is_over) else { return };
        record.has_overflowed = false;
        // In any other state, the next push is the first one of a new channel on the server.
        if record.state == ChannelState::Joined && self.connection == ConnectionState::Open {
            record.replaced_ref = record.join_ref;
            self.actions.push_back(Action::Errored(channel, ChannelError::BufferFull));
            self.begin_join(channel, now);
        }
    }

    /// Call this when the new join has failed or is given up. It may not have reached the server's old channel, for
    /// example because of a rate limit.
    pub(super) fn leave_replaced(&mut self, channel: ChannelId) {
        if let Some(join_ref) = self.channels.get_mut(&channel).and_then(|record| record.replaced_ref.take())
            && self.is_open()
        {
            let message_ref = self.next_ref();
            self.send_leave(channel, Some(join_ref), message_ref);
        }
    }

    /// Whether `message_ref` is a push. Only pushes count against the limit of the output.
    pub(crate) fn is_push(&self, message_ref: u64) -> bool {
        self.messages.get(&message_ref).is_some_and(|pending| matches!(pending.purpose, Purpose::Push(_)))
    }
}
