//! Decides whether a peer that sends nothing is still there, and sends all Pings of the server.
//!
//! A peer that reads queued output is alive, even if it sends nothing: it can answer a Ping or a Close only after it
//! has read everything before it.
//!
//! Each connection has one `SilenceRule`. When the peer has been silent for the rule's time, a *check* calls
//! `handle_silence`. The peer's *system* is its operating system, whose TCP acknowledgements show how much output has
//! arrived.
//!
//! A check judges the peer in one of two ways. Both compare its progress with that at the last check, and record it for
//! the next one. `close_wait.rs` uses them, too.
//!
//! | Method           | Used with                              | Question                                          |
//! |------------------|----------------------------------------|---------------------------------------------------|
//! | `check_liveness` | `SilenceRule::Pings`, an orderly close | Has the peer sent or read anything recently?      |
//! | `check_reading`  | all other timeouts                     | Has it taken waiting output since the last check? |

use std::time::Duration;

use wingbeat_websocket::CloseCode;

use super::keep_alive::KeepAliveState;
use super::{Action, EndAction, Life, LifeMut, PeerProgress, Phase, Queues, StalledOutput};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, PackedTick, Tick, duration, ticks};
use crate::options::Pings;
use crate::system::SentBytes;

/// The longest silence before a Ping, whatever the idle timeout is. Many proxies close a quiet connection after 60 s.
const MAX_PING_INTERVAL: Duration = Duration::from_secs(30);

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
/// With a short idle timeout, such a peer gets only this many times that timeout.
const READER_FACTOR: Tick = 5;

/// How long queued output may make no progress, whatever the peer sends. TCP and proxies show a slow reader's progress
/// only in large steps.
const MAX_STALL: Duration = Duration::from_secs(600);

/// What the server does about a silent peer of an open connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SilenceRule {
    /// The peer gets Pings, and counts as dead after this time, which may be `NEVER`.
    Pings(PackedTick),
    /// The peer gets no Ping, and a Close after this time, unless it is reading. The time may be `NEVER`. Channels use
    /// this rule, because their clients send heartbeats.
    Idle(PackedTick),
    /// The peer gets Pings as the option `keep_alive` says. It must answer each in time, unless it is reading.
    KeepAlive,
}

fn idle_ticks(timeout: Option<Duration>) -> PackedTick {
    PackedTick::new(timeout.map_or(NEVER, ticks))
}

/// The silence before each Ping. It divides `timeout` into at least two equal parts, so the peer has time to answer,
/// and the last check comes when `timeout` is over.
fn ping_interval(timeout: Tick) -> Tick {
    // `ticks` adds one tick to each time, which must not be divided.
    let timeout = timeout.saturating_sub(1);
    let parts = timeout.div_ceil(ticks(MAX_PING_INTERVAL) - 1).max(2);
    timeout.div_ceil(parts) + 1
}

/// The result of `check_liveness`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    Alive,
    Dead,
}

/// The result of `check_reading`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadActivity {
    /// The peer is taking output, or may still be reading what it has taken.
    Reading,
    NotReading,
}

/// What the last check has found out about a peer that sends nothing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    /// The latest time at which the peer may have shown that it is alive.
    alive_at: PackedTick,
    sent: SentBytes,
    /// The peer has been behind with reading since its last input.
    was_behind: bool,
}

impl Silence {
    fn has_read_since(self, sent: SentBytes) -> bool {
        let had_waiting_output = self.sent.unacknowledged > 0;
        let min_bytes = if had_waiting_output { 1 } else { MIN_READ_BYTES };
        let read_bytes = sent.acknowledged().wrapping_sub(self.sent.acknowledged()).cast_signed();
        read_bytes >= min_bytes
    }
}

impl Life {
    /// Starts the silence timer again. Call this after each read from an open connection.
    #[inline]
    pub(crate) fn restart_silence(&mut self, now: Tick) {
        if let Phase::Open { quiet_since } = &mut self.phase {
            *quiet_since = PackedTick::new(now);
        }
    }

    /// Forgets the earlier checks of a silent peer. Call this after input was decoded.
    pub(crate) fn end_silence(&mut self) {
        let is_open = self.is_open();
        let Some(timers) = &mut self.timers else { return };
        timers.silence = None;
        // Input does not excuse a peer that should read up to a Close.
        if is_open {
            timers.acknowledged = None;
        }
        self.trim_timers();
    }

    /// Records a sign of life other than input that was read.
    pub(crate) fn note_alive(&mut self, now: Tick) {
        if let Some(timers) = &mut self.timers
            && let Some(silence) = &mut timers.silence
        {
            silence.alive_at = PackedTick::new(now);
        }
    }

    /// How long the peer may be silent.
    pub(crate) fn max_silence(&self) -> Tick {
        match self.silence_rule {
            SilenceRule::Pings(timeout) | SilenceRule::Idle(timeout) => timeout.get(),
            SilenceRule::KeepAlive => self.keep_alive().map_or(NEVER, KeepAliveState::max_silence),
        }
    }

    /// When an open connection ends unless its output makes progress. A longer idle timeout also applies to the output,
    /// but not to a burst.
    pub(crate) fn stalls_at(&self, stalled: Option<StalledOutput>) -> Tick {
        match stalled {
            Some(StalledOutput { since, is_burst }) if self.is_open() => {
                let time = if is_burst { ticks(MAX_STALL) } else { ticks(MAX_STALL).max(self.max_silence()) };
                since.saturating_add(time)
            }
            _ => NEVER,
        }
    }

    /// Whether a rule needs [`PeerProgress::delivery`], which costs several system calls.
    pub(crate) fn needs_delivery(&self, sent: SentBytes) -> bool {
        sent.unacknowledged > 0 || self.timers.as_ref().is_some_and(|timers| timers.acknowledged.is_some())
    }

    pub(super) fn silence_ends_at(&self, quiet_since: Tick) -> Option<Tick> {
        match self.silence_rule {
            SilenceRule::Pings(timeout) => Some(quiet_since.saturating_add(ping_interval(timeout.get()))),
            SilenceRule::Idle(timeout) if timeout.get() == NEVER => None,
            SilenceRule::Idle(timeout) => Some(quiet_since.saturating_add(timeout.get())),
            SilenceRule::KeepAlive => self.keep_alive()?.gives_up_at(quiet_since),
        }
    }

    /// Whether a check must call [`LifeMut::ping_while_busy`].
    pub(super) fn watches_waiting_input(&self, queues: &Queues) -> bool {
        let was_waiting = self.timers.as_ref().is_some_and(|timers| timers.busy_ping_at.is_some());
        matches!(self.silence_rule, SilenceRule::Pings(_)) && (queues.has_unread_input || was_waiting)
    }
}

impl LifeMut<'_> {
    /// Sets how long the peer may be silent, counted from now. Keep-alive Pings take precedence.
    pub(crate) fn set_idle_timeout(&mut self, timeout: Option<Duration>) {
        let (SilenceRule::Pings(current) | SilenceRule::Idle(current)) = &mut self.life.silence_rule else { return };
        *current = idle_ticks(timeout);
        self.life.note_alive(self.now);
        self.life.restart_silence(self.now);
    }

    /// Sets whether a client of channels gets Pings, because it cannot send its heartbeats in time.
    pub(crate) fn replace_heartbeats_by_pings(&mut self, needs_pings: bool) {
        if let SilenceRule::Pings(timeout) | SilenceRule::Idle(timeout) = self.life.silence_rule {
            self.life.silence_rule = if needs_pings { SilenceRule::Pings(timeout) } else { SilenceRule::Idle(timeout) };
        }
    }

    /// Call this when a full socket has accepted more output. The peer is alive, even if it is slow.
    pub(crate) fn handle_progress(&mut self) {
        self.life.note_alive(self.now);
        match self.life.phase {
            Phase::Opening { .. } => {}
            Phase::Open { .. } => self.life.restart_silence(self.now),
            Phase::Closing(_) | Phase::Lingering(_) => {
                self.prolong_closing();
            }
        }
    }

    pub(super) fn choose_silence_rule(&mut self) {
        let timeout = idle_ticks(self.options.idle_timeout);
        self.life.silence_rule = match self.options.pings {
            Pings::BeforeIdleTimeout => SilenceRule::Pings(timeout),
            Pings::Off => SilenceRule::Idle(timeout),
            Pings::KeepAlive(keep_alive) => {
                self.life.timers_mut().keep_alive = Some(KeepAliveState::new(keep_alive, self.now));
                SilenceRule::KeepAlive
            }
        };
    }

    /// Applies the connection's rule to a peer that has been silent for the rule's time.
    pub(super) fn handle_silence(&mut self, queues: &Queues, peer: &PeerProgress) -> Option<EndAction> {
        let is_kept_waiting = self.life.keeps_input_waiting(queues);
        match self.life.silence_rule {
            SilenceRule::Pings(timeout) => {
                match self.check_liveness(timeout.get(), ping_interval(timeout.get()), queues, peer) {
                    Liveness::Dead => return Some(self.give_up_on_pings(queues)),
                    // The server would not read the Pong. `ping_while_busy` takes care of this peer.
                    Liveness::Alive if is_kept_waiting => {}
                    Liveness::Alive => self.actions.push(Action::SendPing),
                }
            }
            // The peer only seems silent, because the server leaves its input unread.
            SilenceRule::Idle(_) if is_kept_waiting => {}
            SilenceRule::Idle(_) => {
                self.handle_idleness(peer);
                return None;
            }
            SilenceRule::KeepAlive => {
                let timeout = self.life.keep_alive()?.timeout.get();
                if !is_kept_waiting && self.check_reading(timeout, peer) == ReadActivity::NotReading {
                    return Some(self.give_up_on_pings(queues));
                }
            }
        }
        self.life.restart_silence(self.now);
        None
    }

    /// Closes the connection at its idle timeout. If the peer may be reading, restarts the silence timer instead.
    fn handle_idleness(&mut self, peer: &PeerProgress) {
        let timeout = self.life.max_silence();
        if self.check_reading(timeout, peer) == ReadActivity::NotReading {
            let reason = if self.options.is_for_channels { "" } else { "idle timeout" };
            self.close_as_idle(reason);
            return;
        }

        // A system with an open window acknowledges output at once. If output waits nevertheless, the peer was last
        // there at its last acknowledgement, and gets only the rest of its time.
        let silent_for = match peer.delivery {
            Some(delivery) if delivery.waiting > 0 && delivery.is_window_open && !peer.is_taking_output => {
                ticks(delivery.silence).min(timeout.saturating_sub(1))
            }
            _ => 0,
        };
        self.life.restart_silence(self.now.saturating_sub(silent_for));
    }

    pub(super) fn handle_stall(&mut self, peer: &PeerProgress) {
        if !peer.is_taking_output {
            self.note_end_limit(EndLimit::OutputStall);
            self.close(Cause::SlowConsumer, CloseCode::TRY_AGAIN_LATER, "nothing was read for too long");
        }
    }

    /// Sends a Ping if all checks for [`BUSY_PING_INTERVAL`] have found unread input.
    pub(super) fn ping_while_busy(&mut self, queues: &Queues) {
        let next = self.after(BUSY_PING_INTERVAL);
        let ping_at = &mut self.life.timers_mut().busy_ping_at;
        if !queues.has_unread_input {
            *ping_at = None;
            self.life.trim_timers();
            return;
        }

        // The first check that finds unread input starts the interval.
        let due_at = ping_at.get_or_insert(PackedTick::new(next)).get();
        if due_at <= self.now {
            *ping_at = Some(PackedTick::new(next));
            self.actions.push(Action::SendPing);
        }
    }

    /// Sends a Ping if one is due, unless the socket is full. In that case, the peer shows that it is alive by reading.
    pub(super) fn ping_to_keep_alive(&mut self, queues: &Queues) {
        if let Phase::Open { quiet_since } = self.life.phase
            && let Some(keep_alive) = self.life.keep_alive_mut()
            && keep_alive.is_due(quiet_since.get(), self.now)
            && !queues.is_blocked
        {
            self.actions.push(Action::SendKeepAlivePing);
        }
    }

    /// A peer is dead if it has sent nothing and read nothing for `timeout`, or for up to [`READER_TIMEOUT`] once it
    /// has been behind. The first check since its last input counts `silent_for` as over.
    pub(super) fn check_liveness(
        &mut self,
        timeout: Tick,
        silent_for: Tick,
        queues: &Queues,
        peer: &PeerProgress,
    ) -> Liveness {
        let sent = peer.sent;
        let last_check = self.life.timers_mut().silence;
        let alive_at = self.last_sign_of_life(last_check, silent_for, queues, sent);
        let is_behind = queues.is_blocked || peer.outstanding_bytes().cast_signed() >= MIN_READ_BYTES;
        let was_behind = is_behind || last_check.is_some_and(|silence| silence.was_behind);
        self.life.timers_mut().silence = Some(Silence { alive_at: PackedTick::new(alive_at), sent, was_behind });

        let reader_timeout = (timeout * READER_FACTOR).min(ticks(READER_TIMEOUT)).max(timeout);
        let timeout = if was_behind { reader_timeout } else { timeout };
        if self.now.saturating_sub(alive_at) >= timeout { Liveness::Dead } else { Liveness::Alive }
    }

    /// The latest time at which the peer may have shown that it is alive.
    #[inline]
    fn last_sign_of_life(
        &self,
        last_check: Option<Silence>,
        silent_for: Tick,
        queues: &Queues,
        sent: SentBytes,
    ) -> Tick {
        // Silence is not the peer's fault while the server leaves its input unread. The exception is a full output
        // queue: the server then waits for the peer to read.
        if self.life.keeps_input_waiting(queues) && !queues.is_full {
            return self.now;
        }
        match last_check {
            Some(silence) if silence.has_read_since(sent) => self.now,
            Some(silence) => silence.alive_at.get(),
            // Only the next check shows whether this output moves.
            None if sent.unacknowledged > 0 => self.now,
            None => self.now.saturating_sub(silent_for),
        }
    }

    /// Whether the peer has taken waiting output since the last check. The first check
    /// that finds waiting output assumes so, unless the peer's system has acknowledged nothing for `timeout`.
    pub(super) fn check_reading(&mut self, timeout: Tick, peer: &PeerProgress) -> ReadActivity {
        if peer.is_taking_output {
            return ReadActivity::Reading;
        }
        let Some(delivery) = peer.delivery else { return ReadActivity::NotReading };
        if self.life.is_output_lost() || delivery.silence > duration(timeout) {
            return ReadActivity::NotReading;
        }

        // A check records the acknowledged bytes only while more output waits.
        let has_waiting_output = delivery.waiting > 0;
        let timers = self.life.timers_mut();
        let at_last_check = timers.acknowledged;
        timers.acknowledged = has_waiting_output.then_some(delivery.acknowledged);

        match at_last_check {
            // Only the next check shows whether this output moves.
            None if has_waiting_output => ReadActivity::Reading,
            // There was nothing to read.
            None => ReadActivity::NotReading,
            // The output has not moved.
            Some(before) if has_waiting_output && before == delivery.acknowledged => ReadActivity::NotReading,
            // More output has arrived. If that was the last part, the peer may still be reading it from its own buffer.
            Some(_) => ReadActivity::Reading,
        }
    }

    /// A peer that ignores Pings will not answer a Close either, so the connection ends without that answer. The log
    /// warns if that drops input.
    fn give_up_on_pings(&mut self, queues: &Queues) -> EndAction {
        if queues.has_unread_input {
            self.note_end_limit(EndLimit::IdleTimeout);
        }
        self.close_as_idle("no answer to a ping");
        EndAction::Finish
    }

    /// Peers often vanish, so the log has no warning for this limit. The default code is 1001.
    fn close_as_idle(&mut self, reason: &str) {
        self.life.end_limit.get_or_insert(EndLimit::IdleTimeout);
        self.close(Cause::Idle, self.options.idle_close, reason);
    }
}
