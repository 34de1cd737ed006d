//! How long the server waits for the end of a connection that is closing. It checks after each close timeout whether
//! there is a reason to go on, until the delivery timeout is over.

use std::time::Duration;

use wingbeat_websocket::CloseCode;

use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, ticks};
use crate::connection::timers::EndAction;
use crate::connection::{ConnectionMut, ConnectionPhase, Recipient};

impl ConnectionMut<'_> {
    /// Handles the end of the close timeout: the peer has not answered the server's Close, or has not closed the TCP
    /// connection after it.
    #[cold]
    pub(super) fn handle_overdue_close(&mut self) -> Option<EndAction> {
        // After a failed write, a handler that has paused until `handle_drained` would never resume.
        if self.lost && self.paused && self.recipient == Recipient::Callbacks && std::mem::take(&mut self.congested) {
            self.set_paused(false);
            return None;
        }
        let has_input = self.left_over || self.is_kept_waiting() || self.protocol.is_receiving();
        if self.waits_for_application() || self.may_still_read() {
            if self.prolong_closing() {
                return None;
            }
            self.note_end_limit(EndLimit::DeliveryTimeout);
        } else if has_input {
            self.note_dropped_input();
        } else if self.is_patient() && !self.output.is_empty() && self.end_limit.is_none() {
            self.note_end_limit(EndLimit::IdleTimeout);
        }
        let limit = if self.is_patient() { EndLimit::IdleTimeout } else { EndLimit::CloseTimeout };
        self.connection.end_limit.get_or_insert(limit);
        // If the server has not sent its FIN yet, send it instead of dropping the socket. Dropping the socket while the
        // peer still sends causes a reset, and the peer then loses what it has not read.
        Some(if self.connection.phase == ConnectionPhase::Closing { EndAction::Finish } else { EndAction::Lose })
    }

    /// Whether the server waits for the peer as long as that is alive: after an orderly close, unless the application
    /// has set a close timeout or the server shuts down.
    fn is_patient(&self) -> bool {
        matches!(self.closing, Some((Cause::Peer, _) | (Cause::Local, CloseCode::NORMAL)))
            && self.options.has_default_close_timeout()
            && !self.lost
            && !self.turn.is_shutting_down
    }

    /// Whether the rest of the input waits for the application, after an end that is not meant to stop the peer.
    fn waits_for_application(&self) -> bool {
        matches!(self.closing, Some((Cause::Shutdown | Cause::Io(_), _))) && self.is_kept_waiting()
    }

    /// Whether the peer may still be reading the output before the server's Close.
    fn may_still_read(&mut self) -> bool {
        let timeout = self.connection.options.close_timeout;
        if !self.is_patient() {
            return self.is_peer_reading(ticks(timeout));
        }
        let is_delivered = self.connection.is_shut && self.connection.stream.sent().unacknowledged == 0;
        !is_delivered && !self.is_peer_dead(timeout)
    }

    /// Call this after a read from a connection that is not open. During a shutdown, which has its own deadline, the
    /// peer's Close may come after a long upload.
    #[cold]
    pub(super) fn note_late_input(&mut self) {
        let is_shutdown = matches!(self.closing, Some((Cause::Shutdown, _)));
        if self.phase == ConnectionPhase::Closing && is_shutdown && !self.options.is_for_channels {
            self.prolong_closing();
        }
    }

    /// Whether the application has closed the connection so long ago that it gets no more messages. The server still
    /// reads, to find the peer's Close.
    #[inline]
    pub(crate) fn drops_input(&self) -> bool {
        let until = self.connection.rare.as_ref().and_then(|rare| rare.input_until);
        until.is_some_and(|until| until <= self.turn.deadlines.now)
    }

    /// Tells the log and the application, once, that the close timeout has cost the rest of the input.
    pub(crate) fn note_dropped_input(&mut self) {
        if self.connection.end_limit.is_none() && self.connection.recipient != Recipient::FinishedLoop {
            self.note_end_limit(EndLimit::CloseTimeout);
            self.tell_loop();
        }
    }

    /// Starts the close timeout again. Returns `false` if the delivery timeout is over.
    pub(crate) fn prolong_closing(&mut self) -> bool {
        let (connection, deadlines) = (&mut *self.connection, &self.turn.deadlines);
        let (close_timeout, most) = (connection.options.close_timeout, connection.options.delivery_timeout);
        let most = most.map_or(NEVER, |most: Duration| deadlines.after(most));
        let by = *connection.rare_mut().delivered_by.get_or_insert(most);
        let deadline = deadlines.after(close_timeout).min(by);
        self.set_deadline(deadline);
        by > self.turn.deadlines.now
    }
}
