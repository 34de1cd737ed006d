//! How long the server waits for the end of a connection that is closing.

use std::time::Duration;

use crate::connection::deadlines::{NEVER, ticks};
use crate::connection::timers::EndAction;
use crate::connection::{ConnectionMut, ConnectionPhase};

impl ConnectionMut<'_> {
    /// Handles the end of the close timeout: the peer has not answered the server's Close, or has not closed the TCP
    /// connection after it. A peer that still reads earlier data gets more time, because it may not have seen the Close
    /// yet.
    #[cold]
    pub(super) fn handle_overdue_close(&mut self) -> Option<EndAction> {
        let within = ticks(self.connection.options.close_timeout);
        if self.is_peer_reading(within) && self.prolong_closing() {
            return None;
        }
        // If the server has not sent its FIN yet, send it instead of dropping the socket. Dropping the socket while the
        // peer still sends causes a reset, and the peer then loses what it has not read.
        Some(if self.connection.phase == ConnectionPhase::Closing { EndAction::Finish } else { EndAction::Lose })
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
