//! Limits how many messages and bytes a peer may send, with token buckets. Only connections whose options have a rate
//! limit use this module.

use wingbeat_base::bucket::{Bucket, Refill};
use wingbeat_websocket::CloseCode;

use super::{Action, EndAction, Life, LifeMut, PauseReason};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, PackedTick, TICKS_PER_SECOND, Tick};
use crate::options::rate_limit::{Allowance, RateLimit, RateLimitAction};

/// A token bucket that is refilled once per tick. It counts time in units of one tick divided by `per_second`, so that
/// a token takes a whole number of units at any rate.
#[derive(Clone, Copy, Debug)]
struct TickBucket {
    bucket: Bucket,
    allowance: Allowance,
}

impl TickBucket {
    fn new(allowance: Allowance) -> Self {
        let allowance = Allowance { per_second: allowance.per_second.max(1), burst: allowance.burst.max(1) };
        Self { bucket: Bucket::default(), allowance }
    }

    /// Removes `count` tokens, even if the bucket has fewer, because input is counted after it was received. The peer
    /// then has to wait longer.
    fn take(&mut self, count: usize, now: Tick) {
        self.bucket.charge(self.refill(), count, now.saturating_mul(self.units_per_tick()));
    }

    /// The number of ticks until the bucket holds at least one token.
    fn ticks_to_one(&self, now: Tick) -> Tick {
        let wait = self.bucket.wait(self.refill(), 1, now.saturating_mul(self.units_per_tick()));
        wait.div_ceil(self.units_per_tick()).min(NEVER)
    }

    fn refill(&self) -> Refill {
        Refill::new(TICKS_PER_SECOND, self.allowance.burst)
    }

    fn units_per_tick(&self) -> u64 {
        self.allowance.per_second.into()
    }
}

/// The rate limit of one connection.
#[derive(Debug)]
pub(super) struct RateMeter {
    messages: TickBucket,
    bytes: TickBucket,
    action: RateLimitAction,
    /// The end of the pause for the rate limit; `None` if there is no such pause.
    pub(super) paused_until: Option<PackedTick>,
    /// The buckets count from this tick. At the highest rates, the time since the worker's start would overflow them.
    started_at: PackedTick,
}

impl RateMeter {
    fn new(limit: RateLimit, now: Tick) -> Self {
        Self {
            messages: TickBucket::new(limit.messages),
            bytes: TickBucket::new(limit.bytes),
            action: limit.action,
            paused_until: None,
            started_at: PackedTick::new(now),
        }
    }

    /// Ticks until the next message may be received; 0 if it may be received now.
    fn ticks_to_wait(&self, now: Tick) -> Tick {
        let age = now - self.started_at.get();
        self.messages.ticks_to_one(age).max(self.bytes.ticks_to_one(age))
    }
}

impl Life {
    #[inline]
    pub(crate) fn is_metered(&self) -> bool {
        self.meter().is_some()
    }

    /// Whether the next message would exceed the rate limit.
    pub(crate) fn exceeds_rate(&self, now: Tick) -> bool {
        self.limits_rate(now) && !self.is_paused() && self.meter().is_some_and(|meter| meter.ticks_to_wait(now) > 0)
    }

    pub(crate) fn count_input(&mut self, messages: usize, bytes: usize, now: Tick) {
        if let Some(meter) = self.meter_mut() {
            let age = now - meter.started_at.get();
            meter.messages.take(messages, age);
            meter.bytes.take(bytes, age);
        }
    }

    /// Whether the rate limit applies now. After the server's Close, it does not, so that the peer's last messages
    /// arrive. It applies again once the server drops that input anyway.
    fn limits_rate(&self, now: Tick) -> bool {
        self.is_open() || self.drops_input(now)
    }

    #[inline]
    fn meter(&self) -> Option<&RateMeter> {
        self.timers.as_ref()?.meter.as_ref()
    }

    fn meter_mut(&mut self) -> Option<&mut RateMeter> {
        self.timers.as_mut()?.meter.as_mut()
    }
}

impl LifeMut<'_> {
    /// Call this if the next message [exceeds the rate](Life::exceeds_rate). The server stops reading for a while, or
    /// ends the connection.
    pub(crate) fn handle_excess(&mut self) -> Option<EndAction> {
        let is_open = self.life.is_open();
        let meter = self.life.meter_mut()?;
        if is_open && meter.action == RateLimitAction::Pause {
            meter.paused_until = Some(PackedTick::new(self.now + meter.ticks_to_wait(self.now)));
            self.life.pause(PauseReason::Rate);
            self.actions.push(Action::ReportLimit(EndLimit::Rate));
            return None;
        }
        self.note_end_limit(EndLimit::Rate);
        self.close(Cause::Protocol, CloseCode::POLICY, "too many messages");
        Some(EndAction::Finish)
    }

    pub(super) fn start_rate_limit(&mut self) {
        if let Some(limit) = self.options.rate_limit {
            self.life.timers_mut().meter = Some(RateMeter::new(limit, self.now));
        }
    }

    pub(super) fn end_rate_pause(&mut self) {
        if let Some(meter) = self.life.meter_mut() {
            meter.paused_until = None;
        }
        self.life.pauses.remove(PauseReason::Rate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ws_l10_buckets_fill_by_the_tick_and_no_higher_than_their_burst() {
        let mut bucket = TickBucket::new(Allowance { per_second: 10, burst: 3 });
        for left in (0..3).rev() {
            assert_eq!(bucket.ticks_to_one(0), 0, "{left} left after this");
            bucket.take(1, 0);
        }
        assert_eq!([0, 4, 5].map(|now| bucket.ticks_to_one(now)), [5, 1, 0], "a tenth of a second");
        let late = NEVER;
        bucket.take(3, late);
        assert_eq!(bucket.ticks_to_one(late), 5, "no more than the burst was saved up");
        bucket.take(10, late);
        assert_eq!(bucket.ticks_to_one(late), 55, "what was too much is paid for");
        bucket.take(usize::MAX, late);
        bucket.take(usize::MAX, late);
        assert_eq!(bucket.ticks_to_one(late), NEVER);
    }

    #[test]
    fn ws_l10_nothing_is_at_least_one() {
        let mut bucket = TickBucket::new(Allowance { per_second: 0, burst: 0 });
        assert_eq!(bucket.ticks_to_one(0), 0);
        bucket.take(1, 0);
        assert_eq!(bucket.ticks_to_one(0), TICKS_PER_SECOND);
    }
}
