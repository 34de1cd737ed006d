//! Limits how many messages and bytes a peer may send, with token buckets. Only connections whose options have a rate
//! limit use this module. The application can pause reading, too. If it does so during a pause for the rate limit, the
//! meter records that, so that the end of one pause does not end the other.

use wingbeat_base::bucket::{Bucket, Refill};

use crate::connection::deadlines::{TICKS_PER_SECOND, Tick};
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
        self.bucket.charge(self.refill(), count, u64::from(now) * self.units_per_tick());
    }

    /// The number of ticks until the bucket holds at least one token.
    fn ticks_to_one(&self, now: Tick) -> Tick {
        let wait = self.bucket.wait(self.refill(), 1, u64::from(now) * self.units_per_tick());
        Tick::try_from(wait.div_ceil(self.units_per_tick())).unwrap_or(Tick::MAX)
    }

    fn refill(&self) -> Refill {
        Refill::new(TICKS_PER_SECOND, self.allowance.burst)
    }

    fn units_per_tick(&self) -> u64 {
        self.allowance.per_second.into()
    }
}

/// Whether the peer is within its rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RateVerdict {
    Within,
    /// The server stops reading from the peer for a while.
    Paused,
    /// The server has to close the connection.
    Exceeded,
}

/// The rate limit of one connection.
#[derive(Debug)]
pub(crate) struct RateMeter {
    messages: TickBucket,
    bytes: TickBucket,
    action: RateLimitAction,
    /// The tick in which the limit was last checked for a message. Input counts as received in that tick.
    judged: Tick,
    /// The end of the pause for the rate limit; `None` if there is no such pause.
    pub(crate) paused_until: Option<Tick>,
    /// Whether the application has paused reading during the pause for the rate limit. Not used at other times.
    is_paused_by_app: bool,
}

impl RateMeter {
    pub(crate) fn new(limit: RateLimit, now: Tick) -> Self {
        Self {
            messages: TickBucket::new(limit.messages),
            bytes: TickBucket::new(limit.bytes),
            action: limit.action,
            judged: now,
            paused_until: None,
            is_paused_by_app: false,
        }
    }

    /// Decides whether the next message may be received, and what happens if not.
    pub(crate) fn judge(&mut self, now: Tick) -> RateVerdict {
        let ticks = self.ticks_to_wait(now);
        match self.action {
            _ if ticks == 0 => RateVerdict::Within,
            RateLimitAction::Close => RateVerdict::Exceeded,
            RateLimitAction::Pause => {
                (self.paused_until, self.is_paused_by_app) = (Some(now.saturating_add(ticks)), false);
                RateVerdict::Paused
            }
        }
    }

    /// Ends the pause for the rate limit if its time is over. Then returns whether the application has paused reading,
    /// too. Returns `None` if there is no pause or it is not over.
    pub(crate) fn end_pause(&mut self, now: Tick) -> Option<bool> {
        self.paused_until.take_if(|until| *until <= now).map(|_| self.is_paused_by_app)
    }

    /// During a pause for the rate limit, records whether the application has paused reading. Returns false if there is
    /// no pause for the rate limit: nothing is recorded then, and the caller must pause or resume itself.
    pub(crate) fn record_pause(&mut self, is_paused: bool) -> bool {
        let has_rate_pause = self.paused_until.is_some();
        if has_rate_pause {
            self.is_paused_by_app = is_paused;
        }
        has_rate_pause
    }

    /// Ticks until the next message may be received; 0 if it may be received now.
    fn ticks_to_wait(&mut self, now: Tick) -> Tick {
        self.judged = now;
        self.messages.ticks_to_one(now).max(self.bytes.ticks_to_one(now))
    }

    pub(crate) fn take(&mut self, messages: usize, bytes: usize) {
        self.messages.take(messages, self.judged);
        self.bytes.take(bytes, self.judged);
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
        let late = Tick::MAX;
        bucket.take(3, late);
        assert_eq!(bucket.ticks_to_one(late), 5, "no more than the burst was saved up");
        bucket.take(10, late);
        assert_eq!(bucket.ticks_to_one(late), 55, "what was too much is paid for");
        bucket.take(usize::MAX, late);
        bucket.take(usize::MAX, late);
        assert_eq!(bucket.ticks_to_one(late), Tick::MAX);
    }

    #[test]
    fn ws_l10_nothing_is_at_least_one() {
        let mut bucket = TickBucket::new(Allowance { per_second: 0, burst: 0 });
        assert_eq!(bucket.ticks_to_one(0), 0);
        bucket.take(1, 0);
        assert_eq!(bucket.ticks_to_one(0), TICKS_PER_SECOND as Tick);
    }
}
