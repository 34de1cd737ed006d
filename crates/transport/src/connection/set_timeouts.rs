//! Handles a silent peer if the application has set an idle timeout or keep-alive Pings.
//!
//! A peer that reads queued data is alive, even if it sends nothing: it can answer a Ping or a Close only after it has
//! read everything before it.

use crate::connection::deadlines::{TICK, Tick};
use crate::connection::keep_alive::SilenceVerdict;
use crate::connection::timers::EndAction;
use crate::connection::{Connection, ConnectionMut};

impl Connection {
    /// The tick in which the peer last sent something, computed from the deadline. Valid only on a connection with
    /// keep-alive Pings.
    fn heard(&self) -> Tick {
        self.deadline.saturating_sub(self.idle_ticks)
    }
}

impl ConnectionMut<'_> {
    /// Handles a peer that has sent nothing for the idle timeout: closes the connection, unless the peer is known to be
    /// alive.
    pub(super) fn handle_idleness(&mut self) {
        let idle_ticks = self.connection.idle_ticks;
        // Restart the idle timeout if the peer's input waits because reading is paused, or if the peer still reads
        // queued data.
        if self.connection.is_kept_waiting() || self.is_peer_reading(idle_ticks) {
            return self.set_deadline(self.turn.deadlines.now.saturating_add(idle_ticks));
        }
        self.close_as_idle(if self.connection.options.is_for_channels { "" } else { "idle timeout" });
    }

    /// Handles a peer that has sent nothing for the keep-alive interval plus its timeout.
    #[cold]
    pub(super) fn handle_silence(&mut self) -> Option<EndAction> {
        let now = self.turn.deadlines.now;
        let (heard, idle_ticks) = (self.connection.heard(), self.connection.idle_ticks);
        let keep_alive = self.connection.keep_alive_mut()?;
        let timeout = match keep_alive.judge(heard, now) {
            SilenceVerdict::TooLong { timeout } => timeout,
            SilenceVerdict::Until(at) => {
                self.ping_if_due();
                self.set_deadline(at);
                return None;
            }
        };
        if self.connection.is_kept_waiting() || self.is_peer_reading(timeout) {
            self.set_deadline(now.saturating_add(idle_ticks));
            return None;
        }
        Some(self.give_up_on_pings())
    }

    /// Sends a Ping if one is due, unless the socket is full. In that case, the peer shows that it is alive by reading
    /// the queued data.
    pub(super) fn ping_if_due(&mut self) {
        let (heard, now) = (self.connection.heard(), self.turn.deadlines.now);
        let is_blocked = self.connection.output.is_blocked;
        let Some(keep_alive) = self.connection.keep_alive_mut() else { return };
        if keep_alive.is_due(heard, now) && !is_blocked {
            let payload = keep_alive.next_payload();
            self.send_own_ping(&payload);
        }
    }

    /// Whether the peer has read some of the queued data since the last call. The first call returns `true`, unless the
    /// peer's system has acknowledged nothing for `within`.
    #[cold]
    pub(super) fn is_peer_reading(&mut self, within: Tick) -> bool {
        if self.probe_progress() || self.connection.stream.transfer().is_some() {
            return true;
        }
        let connection = &mut *self.connection;
        let Some(delivery) = connection.stream.delivery().filter(|_| !connection.lost) else { return false };
        if delivery.silence > TICK * within {
            return false;
        }
        if delivery.waiting == 0 {
            // The peer has acknowledged all output. If the last part arrived since the previous call, the peer may
            // still be reading it from its own buffer, so it counts as reading once more.
            return connection.rare.as_mut().is_some_and(|rare| rare.acknowledged.take().is_some());
        }
        connection.rare_mut().acknowledged.replace(delivery.acknowledged) != Some(delivery.acknowledged)
    }
}
