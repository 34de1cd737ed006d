//! The default rule for a dead peer: for the whole timeout it has sent nothing and read nothing, although it had a Ping
//! or a Close to answer. A connection keeps state for this only from the first Ping until the next input.

use std::time::Duration;

use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{Tick, ticks};
use crate::connection::timers::EndAction;
use crate::connection::{Connection, ConnectionMut};
use crate::options::DEFAULT_IDLE_TIMEOUT;
use crate::system::SentBytes;

/// After how much silence the server sends a Ping.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(DEFAULT_IDLE_TIMEOUT.as_secs() / 2);

/// The time between Pings to a peer whose input waits for the application. That peer gets no Pongs, and needs another
/// sign of life. But a Ping resets the connection of a peer that has sent everything and left, and so destroys the
/// input that is still on its way. So the time is as long as Wingbeat's clients allow.
const BUSY_PING_INTERVAL: Duration = Duration::from_secs(210);

/// The payload of these Pings. Handlers do not get the Pongs.
pub(crate) const PING_PAYLOAD: &[u8] = b"still there?";

/// Output that never had to wait counts as read only from this many bytes between two checks, because the system of a
/// frozen program accepts it, too. At this rate, the buffer of such a system is full within minutes.
const MIN_READ_BYTES: i32 = 16 << 10;

/// The timeout for a peer that has been behind with reading. TCP shows its progress only in steps of 100 KB or more,
/// and not at all for the output in its own buffers. Wingbeat's clients give a server the same time.
const READER_TIMEOUT: Duration = Duration::from_secs(300);

/// What the last check has found out about a peer that sends nothing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Silence {
    /// The latest time at which the peer may have shown that it is alive.
    alive_at: Tick,
    sent: SentBytes,
    timeout: Tick,
}

impl Silence {
    fn has_read_since(self, sent: SentBytes) -> bool {
        let least = if self.sent.unacknowledged > 0 { 1 } else { MIN_READ_BYTES };
        sent.acknowledged().wrapping_sub(self.sent.acknowledged()).cast_signed() >= least
    }
}

impl Connection {
    /// How long the peer may be silent.
    pub(crate) fn max_silence(&self) -> Tick {
        if self.has_default_timeout { ticks(DEFAULT_IDLE_TIMEOUT) } else { self.idle_ticks }
    }

    /// Call this after input.
    pub(crate) fn end_silence(&mut self) {
        if self.rare.as_mut().and_then(|rare| rare.silence.take()).is_some() {
            self.trim_rare();
        }
    }
}

impl ConnectionMut<'_> {
    /// Records a sign of life other than input that was read.
    pub(crate) fn note_alive(&mut self) {
        if let Some(silence) = self.connection.rare.as_mut().and_then(|rare| rare.silence.as_mut()) {
            silence.alive_at = self.turn.deadlines.now;
        }
    }

    /// Handles an open connection without input for [`PING_INTERVAL`].
    pub(super) fn ping_or_give_up(&mut self) -> Option<EndAction> {
        if self.is_peer_dead(PING_INTERVAL) {
            return Some(self.give_up_on_pings());
        }
        if !self.connection.is_kept_waiting() {
            self.send_own_ping(PING_PAYLOAD);
        }
        self.set_idle_ticks(self.connection.idle_ticks);
        None
    }

    /// Call this at least once in each [`PING_INTERVAL`].
    pub(super) fn ping_while_busy(&mut self) {
        let next = self.turn.deadlines.after(BUSY_PING_INTERVAL);
        if !self.connection.readable && !self.connection.left_over {
            self.connection.rare.iter_mut().for_each(|rare| rare.busy_ping_at = None);
        } else if *self.connection.rare_mut().busy_ping_at.get_or_insert(next) <= self.turn.deadlines.now {
            self.connection.rare_mut().busy_ping_at = Some(next);
            self.send_own_ping(PING_PAYLOAD);
        }
    }

    /// Checks the peer. If this is the first check since its last input, that input came `silent_for` ago.
    pub(super) fn is_peer_dead(&mut self, silent_for: Duration) -> bool {
        self.probe_progress();
        let now = self.turn.deadlines.now;
        let connection = &mut *self.connection;
        let sent = connection.stream.sent();
        // An application that waits for space in the output waits for the peer, which is no excuse for that peer.
        let is_excused = connection.is_kept_waiting() && connection.has_space();
        let alive_at = match connection.rare_mut().silence {
            _ if is_excused => now,
            Some(silence) if silence.has_read_since(sent) => now,
            Some(silence) => silence.alive_at,
            // Only the next check shows whether this output moves.
            None if sent.unacknowledged > 0 => now,
            None => now.saturating_sub(ticks(silent_for)),
        };
        let is_behind = connection.output.is_blocked || sent.unacknowledged.cast_signed() >= MIN_READ_BYTES;
        let timeout = match connection.rare_mut().silence {
            _ if is_behind => ticks(READER_TIMEOUT),
            Some(silence) => silence.timeout,
            None => ticks(DEFAULT_IDLE_TIMEOUT),
        };
        connection.rare_mut().silence = Some(Silence { alive_at, sent, timeout });
        now.saturating_sub(alive_at) >= timeout
    }

    pub(super) fn send_own_ping(&mut self, payload: &[u8]) {
        self.write_corked(0, |connection, cork| _ = connection.protocol.send_ping(payload, cork));
    }

    /// A peer that ignores Pings will not answer a Close either, so the connection ends without that answer.
    pub(super) fn give_up_on_pings(&mut self) -> EndAction {
        tracing::debug!(connection = ?self.id(), "the peer does not answer pings");
        self.close_as_idle("no answer to a ping");
        EndAction::Finish
    }

    /// Peers often vanish, so the log has no warning for this limit.
    pub(super) fn close_as_idle(&mut self, reason: &str) {
        self.connection.end_limit.get_or_insert(EndLimit::IdleTimeout);
        self.close(Cause::Idle, self.connection.options.idle_close, reason);
    }
}
