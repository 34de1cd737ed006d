//! The timers of a connection. The time of each follows from the state, so no timer has to be cancelled.
//!
//! The worker checks a connection at [`Life::next_timer`] or earlier, and then handles all timers that are due. Input
//! postpones [`Timer::Silence`], but not a check that is planned already. So the worker checks even a busy connection
//! once in each period of that timer.

use std::time::Duration;

use wingbeat_base::link::LinkWatch;

use super::drain::SparedClose;
use super::held_end::HeldEnd;
use super::keep_alive::KeepAliveState;
use super::liveness::Silence;
use super::rate_limit::RateMeter;
use super::{EndAction, Life, LifeMut, PeerProgress, Phase, Queues};
use crate::connection::deadlines::{NEVER, PackedTick, Tick, after, ticks};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// The opening handshake has taken too long.
    Handshake,
    /// The peer may send again.
    RatePause,
    /// The keep-alive option may want a Ping.
    KeepAlivePing,
    /// The arriving message has taken too long.
    Message,
    /// A loop has taken too long to reach the end of its input.
    HeldEnd,
    /// A peer whose input waits may need a sign of life.
    BusyPing,
    /// The link may be lost.
    Link,
    /// The queued output has made no progress for too long.
    Stall,
    /// The peer has been quiet for a while.
    Silence,
    /// The application has closed, and its time for the peer's last messages is over.
    LateInput,
    /// A close timeout is over.
    Close,
}

/// The state of the timers that few connections need at a time.
#[derive(Debug, Default)]
pub(super) struct TimerState {
    pub(super) keep_alive: Option<KeepAliveState>,
    pub(super) meter: Option<RateMeter>,
    /// When the message that is arriving must be complete.
    pub(super) message_by: Option<PackedTick>,
    pub(super) held_end: Option<Box<HeldEnd>>,
    pub(super) spared: Option<Box<SparedClose>>,
    /// When a peer whose input waits gets its next Ping.
    pub(super) busy_ping_at: Option<PackedTick>,
    /// The findings of the last `check_liveness`.
    pub(super) silence: Option<Silence>,
    /// How much the peer had acknowledged at the last check by a fixed timeout, if more was waiting.
    pub(super) acknowledged: Option<u64>,
    /// Watches output that the peer has not acknowledged, although its window is open.
    pub(super) link: Option<LinkWatch>,
    /// When the messages of a connection that the application has closed stop being delivered.
    pub(super) input_until: Option<PackedTick>,
    /// When the server drops a closing connection, even if the peer still reads.
    pub(super) delivered_by: Option<PackedTick>,
}

impl Life {
    /// The timers of the current phase, in the order in which the worker handles them.
    pub(crate) fn timers(&self) -> &'static [Timer] {
        use Timer::*;
        match self.phase {
            Phase::Opening { .. } => &[Handshake],
            Phase::Open { .. } => &[RatePause, KeepAlivePing, Message, HeldEnd, BusyPing, Link, Stall, Silence],
            Phase::Closing(_) => &[LateInput, Link, Close],
            Phase::Lingering(_) => &[Link, Close],
        }
    }

    /// When the worker must check the connection next, apart from [`stalls_at`](Self::stalls_at).
    pub(crate) fn next_timer(&self) -> Tick {
        // The usual connection has only one timer.
        if self.is_open() && self.timers.is_none() {
            return self.time_of(Timer::Silence).unwrap_or(NEVER);
        }
        self.timers().iter().filter_map(|timer| self.time_of(*timer)).min().unwrap_or(NEVER)
    }

    pub(crate) fn is_due(&self, timer: Timer, queues: &Queues, now: Tick) -> bool {
        match timer {
            Timer::BusyPing => self.watches_waiting_input(queues),
            Timer::Link => self.doubts_link(queues, now),
            Timer::Stall => self.stalls_at(queues.stalled) <= now,
            _ => self.has_expired(timer, now),
        }
    }

    /// Whether a timer is due that more input could have prevented. The worker then reads once more first.
    pub(crate) fn is_timing_out(&self, now: Tick) -> bool {
        let timers = [Timer::Handshake, Timer::Message, Timer::Silence, Timer::Close];
        timers.into_iter().any(|timer| self.has_expired(timer, now))
    }

    pub(super) fn has_expired(&self, timer: Timer, now: Tick) -> bool {
        self.time_of(timer).is_some_and(|at| at <= now)
    }

    /// `None` if the timer does not run, or depends on the [`Queues`].
    fn time_of(&self, timer: Timer) -> Option<Tick> {
        let timers = self.timers.as_deref();
        match (&self.phase, timer) {
            (Phase::Opening { until, .. }, Timer::Handshake) => Some(until.get()),
            (Phase::Open { .. }, Timer::RatePause) => timers?.meter.as_ref()?.paused_until.map(PackedTick::get),
            (Phase::Open { .. }, Timer::KeepAlivePing) => Some(timers?.keep_alive.as_ref()?.ping_at.get()),
            (Phase::Open { .. }, Timer::Message) => timers?.message_by.map(PackedTick::get),
            (Phase::Open { .. }, Timer::HeldEnd) => self.hold()?.until(),
            (Phase::Open { quiet_since }, Timer::Silence) => self.silence_ends_at(quiet_since.get()),
            (Phase::Closing(_), Timer::LateInput) if self.is_paused() => timers?.input_until.map(PackedTick::get),
            (Phase::Closing(ending) | Phase::Lingering(ending), Timer::Close) => Some(ending.check_at.get()),
            (_, Timer::Link) => timers?.link?.next_check().map(ticks),
            _ => None,
        }
    }

    #[inline]
    pub(crate) fn has_timer_state(&self) -> bool {
        self.timers.is_some()
    }

    pub(super) fn timers_mut(&mut self) -> &mut TimerState {
        self.timers.get_or_insert_default()
    }

    /// Frees the [`TimerState`] if it is empty.
    pub(super) fn trim_timers(&mut self) {
        if let Some(TimerState {
            keep_alive: None,
            meter: None,
            message_by: None,
            held_end: None,
            spared: None,
            busy_ping_at: None,
            silence: None,
            acknowledged: None,
            link: None,
            input_until: None,
            delivered_by: None,
        }) = self.timers.as_deref()
        {
            self.timers = None;
        }
    }
}

impl LifeMut<'_> {
    pub(crate) fn handle_timer(&mut self, timer: Timer, queues: &Queues, peer: &PeerProgress) -> Option<EndAction> {
        // The worker tries a write to find out the peer's progress. If that has failed, the phase has changed.
        if !self.life.timers().contains(&timer) {
            return None;
        }
        match timer {
            // If the peer has begun a request, the worker sends 408 or 503 and lingers instead.
            Timer::Handshake => return Some(EndAction::Lose),
            Timer::RatePause => self.end_rate_pause(),
            Timer::KeepAlivePing => self.ping_to_keep_alive(queues),
            Timer::Message => self.handle_overdue_message(queues),
            Timer::HeldEnd => self.handle_overdue_hold(queues),
            Timer::BusyPing => self.ping_while_busy(queues),
            Timer::Link => return self.check_link(queues, peer),
            Timer::Stall => self.handle_stall(peer),
            Timer::Silence => return self.handle_silence(queues, peer),
            Timer::LateInput => self.skip_late_input(),
            Timer::Close => return self.handle_overdue_close(queues, peer),
        }
        None
    }

    /// The first tick at which `time` has certainly passed.
    pub(super) fn after(&self, time: Duration) -> Tick {
        after(self.now, time)
    }
}
