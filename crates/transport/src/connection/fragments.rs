//! Sends a message in fragments, as they become available. The size of the message is not limited; its memory is
//! limited by the output queue.
//!
//! Only control frames may be sent between the fragments (RFC 6455 §5.4). Messages that other senders pass to the
//! connection wait for the end of the message, with the same limits as the output queue. Messages of the connection's
//! own handler are refused, because the handler can check whether a message is unfinished. Fragments are not
//! compressed: most large data is compressed already, and each such message would need a context of 400 KiB.

use std::collections::VecDeque;

use bytes::Bytes;
use wingbeat_websocket::{self as websocket, Message};

use crate::connection::sending::SenderKind;
use crate::connection::{Connection, ConnectionMut, SpaceNotifier};
use crate::output::PAUSE_OUTPUT_BYTES;
use crate::output::answers::HEADER_BYTES;
use crate::output::policy::{DropPolicy, DroppedMessages};
use crate::send_error::SendError;

/// The sender of a message in fragments: [`HANDLER`] for the connection's handler, else the number of a
/// [`MessageStream`](crate::MessageStream).
pub(crate) type FragmentSenderId = u64;
pub(crate) const HANDLER: FragmentSenderId = 0;

/// A message with fragments still to be sent, and the frames that wait for its end. This value must exist exactly while
/// the connection's `is_streaming` is set, because most code checks only that flag.
#[derive(Debug, Default)]
pub(crate) struct UnfinishedMessage {
    by: FragmentSenderId,
    held: VecDeque<(Bytes, SenderKind<'static>)>,
    held_bytes: usize,
    waiting: Vec<SpaceNotifier>,
}

impl ConnectionMut<'_> {
    /// Sends the next fragment of a message.
    pub(crate) fn send_fragment(
        &mut self,
        by: FragmentSenderId,
        fragment: Message<'_>,
        is_final: bool,
    ) -> Result<(), SendError> {
        let bytes = fragment.as_bytes();
        self.make_space_for_fragment(by, bytes.len() + HEADER_BYTES)?;
        let start = self.turn.cork.len();
        let connection = &mut *self.connection;
        let sent = connection.protocol.send_fragment(fragment.kind(), bytes, is_final, &mut self.turn.cork);
        sent.map_err(|error| match error {
            websocket::SendError::Closed => SendError::Closed,
            _ => SendError::MessageNotFinished,
        })?;
        if !connection.is_streaming {
            connection.is_streaming = true;
            connection.rare_mut().unfinished = Some(UnfinishedMessage { by, ..UnfinishedMessage::default() });
            self.update_credit();
        }
        // The message counts as one queued message, with its last fragment.
        self.take_corked(start, u32::from(is_final));
        if is_final {
            self.finish_message();
        }
        Ok(())
    }

    /// Checks whether a fragment may be sent now. A fragment is never refused for its size alone.
    fn make_space_for_fragment(&mut self, by: FragmentSenderId, bytes: usize) -> Result<(), SendError> {
        self.check_open()?;
        if self.fragment_sender().is_some_and(|sender| sender != by) {
            return Err(SendError::MessageNotFinished);
        }
        // A fragment of any size fits if little output is queued.
        self.make_space_in_message(|connection| {
            let waiting = connection.output.len();
            let most = connection.options.max_output_bytes;
            waiting <= PAUSE_OUTPUT_BYTES.min(most) || waiting + bytes <= most
        })
    }

    /// Makes space in the output for a fragment, or for a control frame between two fragments, by writing. If `fits` is
    /// still false then, fails with `NoRoom`, and `handle_drained` is called later.
    pub(crate) fn make_space_in_message(&mut self, fits: impl Fn(&Connection) -> bool) -> Result<(), SendError> {
        if !fits(self.connection) && !self.connection.output.is_blocked {
            self.write();
        }
        self.check_open()?;
        if !fits(self.connection) {
            self.connection.congested = true;
            return Err(SendError::NoRoom);
        }
        Ok(())
    }

    /// The sender of the unfinished message.
    pub(crate) fn fragment_sender(&self) -> Option<FragmentSenderId> {
        let unfinished = self.connection.rare.as_ref().and_then(|rare| rare.unfinished.as_ref());
        debug_assert_eq!(unfinished.is_some(), self.connection.is_streaming);
        Some(unfinished?.by)
    }

    /// Call this after the last fragment of a message. Sends the other messages, which had to wait because they must
    /// not come between the fragments.
    fn finish_message(&mut self) {
        let connection = &mut *self.connection;
        connection.is_streaming = false;
        let Some(message) = connection.rare.as_mut().and_then(|rare| rare.unfinished.take()) else { return };
        connection.wait(message.waiting);
        for (frame, sender) in message.held {
            let _ = self.send_frame(&frame, sender, &mut None);
        }
        self.update_credit();
        if self.connection.has_space() {
            self.connection.settle_waiting(Ok(()));
        }
    }

    /// Abandons the message that is being sent in fragments, and discards the other messages that wait for its end.
    /// After this, the connection sends nothing but a Close.
    pub(crate) fn abort_message(&mut self) {
        if std::mem::take(&mut self.connection.is_streaming)
            && let Some(rare) = &mut self.connection.rare
        {
            rare.unfinished = None;
        }
    }

    /// Keeps a frame until the message that is being sent in fragments has ended.
    #[cold]
    pub(crate) fn hold_back(&mut self, frame: &Bytes, sender: SenderKind<'_>) -> Result<(), SendError> {
        self.check_open()?;
        // `SenderKind::Group` borrows its limits from the running broadcast, so it cannot be stored with the frame. The
        // limits of the connection apply to the frame instead.
        let sender = match sender {
            SenderKind::Handler => SenderKind::Handler,
            SenderKind::Waiting => SenderKind::Waiting,
            SenderKind::Group(_) | SenderKind::Other => SenderKind::Other,
        };
        let limits = self.connection.options.output_limits();
        let Some(message) = &mut self.connection.rare_mut().unfinished else { return Err(SendError::Closed) };
        let bytes = message.held_bytes + frame.len();
        let is_within_limits = bytes <= limits.max_bytes && message.held.len() < limits.max_messages;
        if message.held.is_empty() || is_within_limits {
            message.held_bytes = bytes;
            message.held.push_back((frame.clone(), sender));
            return Ok(());
        }
        if let DropPolicy::Drop { group, .. } = sender.policy(self.connection) {
            self.count_dropped(DroppedMessages { group, messages: 1 });
            return Err(SendError::Dropped);
        }
        self.close_as_too_slow();
        Err(SendError::Full)
    }

    /// Notifies `written` once the output has space for another message, or at once if `sent` is an error. While a
    /// message is being sent in fragments, the notification also waits for its last fragment.
    pub(crate) fn tell_when_written(&mut self, written: SpaceNotifier, sent: Result<(), SendError>) {
        if sent.is_ok() && self.connection.is_streaming {
            if let Some(message) = &mut self.connection.rare_mut().unfinished {
                message.waiting.push(written);
            }
        } else {
            self.tell_when_space(written, sent);
        }
    }

    /// Notifies `written` once there is space, or at once if `sent` is an error.
    pub(crate) fn tell_when_space(&mut self, written: SpaceNotifier, sent: Result<(), SendError>) {
        if sent.is_ok() && !self.connection.has_space() {
            self.connection.wait([written]);
        } else {
            let _ = written.send(sent);
        }
    }
}
