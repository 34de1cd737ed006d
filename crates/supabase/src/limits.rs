//! The limits on one client and on all clients together, and the token buckets that enforce the rates.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// For how long a client saves the events that it does not send. A connection that stalls for longer is closed anyway,
/// because its heartbeats are missing.
const MAX_STALL: Duration = Duration::from_secs(60);

/// The limits on clients. The defaults suit a public server.
///
/// Names are Supabase's where the limit exists there. Supabase counts some of them per project; here they count per
/// client, so that one client cannot use up the limit of all.
///
/// A limit per second or window allows that many at once, and then refills evenly. For broadcasts and presence events,
/// a client also saves what it has not used in the last 60 s. So the messages that arrive together after a stall of the
/// network do not end a channel, and the average since the client connected still stays within the limit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// How many clients may be connected at once. Default: 10,000. Beyond it the server answers 429,
    /// `Too many connected users`.
    pub max_concurrent_users: usize,
    /// How many channels one client may join at once. Default: 100. Beyond it the join is refused with
    /// `too many channels joined`.
    pub max_channels_per_client: usize,
    /// How many joins one client may send per second. Default: 100. Beyond it the join is refused with
    /// `ClientJoinRateLimitReached`. The same limit applies to new tokens, but at least `max_channels_per_client` of
    /// them are allowed. Beyond it the channel ends with `Too many access tokens per second`.
    pub max_joins_per_second: u32,
    /// How many broadcasts and presence events one client may send per second. Default: 100. Beyond it the channel ends
    /// with `Too many messages per second`.
    pub max_events_per_second: u32,
    /// How many presence events one client may send in one channel within
    /// [`client_presence_window`](Self::client_presence_window). Leaving and joining again does not reset the count.
    /// They also count for `max_events_per_second`. Default: 30. Beyond it the channel ends with
    /// `Client presence rate limit exceeded`.
    pub max_client_presence_events_per_window: u32,
    /// The time for `max_client_presence_events_per_window`. Default: 30 s.
    pub client_presence_window: Duration,
    /// The largest payload of a broadcast, in bytes. Default: 256 KiB. Beyond it the broadcast is refused with
    /// `payload_size_exceeded`.
    pub max_payload_bytes: usize,
    /// The largest WebSocket message, in bytes; at least 64 KiB more than `max_payload_bytes`. Default: 5,000,000, as
    /// on Supabase. Beyond it the server closes the connection with 1009. A broadcast that exceeds only
    /// `max_payload_bytes` is refused with an error instead.
    pub max_message_bytes: usize,
    /// The largest data that a client may track, in bytes. Default: 16 KiB, because every member receives the data of
    /// all. Beyond it the channel ends with `Track message size exceeded`.
    pub max_presence_bytes: usize,
    /// The longest presence key, in bytes. Default: 255. Beyond it the join is refused.
    pub max_presence_key_bytes: usize,
    /// How many messages all clients together may send through HTTP per second. Default: 1,000. Beyond it the server
    /// answers 429.
    pub max_http_messages_per_second: u32,
    /// How many messages one client may send through HTTP per second, including refused ones. The server identifies the
    /// client by the `sub` of its token, or else by its address. Default: 500. Beyond it the server answers 429.
    pub max_http_messages_per_client_per_second: u32,
    /// How many messages one HTTP request may have. Default: 100. Beyond it the server answers 422.
    pub max_http_messages_per_request: usize,
    /// The largest body of an HTTP request, in bytes. Default: 1 MiB. Beyond it the server answers 413.
    pub max_body_bytes: usize,
    /// How long a client may take to send the body of an HTTP request. Default: 10 s. Beyond it the server answers 408.
    pub body_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_concurrent_users: 10_000,
            max_channels_per_client: 100,
            max_joins_per_second: 100,
            max_events_per_second: 100,
            max_client_presence_events_per_window: 30,
            client_presence_window: Duration::from_secs(30),
            max_payload_bytes: 256 << 10,
            max_message_bytes: 5_000_000,
            max_presence_bytes: 16 << 10,
            max_presence_key_bytes: 255,
            max_http_messages_per_second: 1_000,
            max_http_messages_per_client_per_second: 500,
            max_http_messages_per_request: 100,
            max_body_bytes: 1 << 20,
            body_timeout: Duration::from_secs(10),
        }
    }
}

impl Limits {
    /// Returns the default limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets how many clients may be connected at once.
    #[must_use]
    pub fn with_max_concurrent_users(self, max_concurrent_users: usize) -> Self {
        Self { max_concurrent_users, ..self }
    }

    /// Sets how many channels one client may join at once.
    #[must_use]
    pub fn with_max_channels_per_client(self, max_channels_per_client: usize) -> Self {
        Self { max_channels_per_client, ..self }
    }

    /// Sets how many joins one client may send per second.
    #[must_use]
    pub fn with_max_joins_per_second(self, max_joins_per_second: u32) -> Self {
        Self { max_joins_per_second, ..self }
    }

    /// Sets how many broadcasts and presence events one client may send per second.
    #[must_use]
    pub fn with_max_events_per_second(self, max_events_per_second: u32) -> Self {
        Self { max_events_per_second, ..self }
    }

    /// Sets how many presence events one client may send in one channel within `window`.
    #[must_use]
    pub fn with_client_presence(self, max_events: u32, window: Duration) -> Self {
        Self { max_client_presence_events_per_window: max_events, client_presence_window: window, ..self }
    }

    /// Sets the largest payload of a broadcast, in bytes.
    #[must_use]
    pub fn with_max_payload_bytes(self, max_payload_bytes: usize) -> Self {
        Self { max_payload_bytes, ..self }
    }

    /// Sets the largest WebSocket message, in bytes. Beyond it the server closes the connection.
    #[must_use]
    pub fn with_max_message_bytes(self, max_message_bytes: usize) -> Self {
        Self { max_message_bytes, ..self }
    }

    /// Sets the largest data that a client may track and the longest presence key, both in bytes.
    #[must_use]
    pub fn with_max_presence_bytes(self, max_presence_bytes: usize, max_presence_key_bytes: usize) -> Self {
        Self { max_presence_bytes, max_presence_key_bytes, ..self }
    }

    /// Sets how many messages all clients together may send through HTTP per second, and how many one request may have.
    #[must_use]
    pub fn with_http_messages(self, per_second: u32, per_request: usize) -> Self {
        Self { max_http_messages_per_second: per_second, max_http_messages_per_request: per_request, ..self }
    }

    /// Sets how many messages one client may send through HTTP per second.
    #[must_use]
    pub fn with_max_http_messages_per_client_per_second(self, per_second: u32) -> Self {
        Self { max_http_messages_per_client_per_second: per_second, ..self }
    }

    /// Sets the largest body of an HTTP request in bytes, and how long a client may take to send it.
    #[must_use]
    pub fn with_body(self, max_body_bytes: usize, body_timeout: Duration) -> Self {
        Self { max_body_bytes, body_timeout, ..self }
    }

    pub(crate) fn joins(&self) -> Rate {
        Rate::per_second(self.max_joins_per_second)
    }

    pub(crate) fn events(&self) -> Rate {
        Rate { saved: MAX_STALL, ..Rate::per_second(self.max_events_per_second) }
    }

    pub(crate) fn presence(&self) -> Rate {
        Rate {
            count: self.max_client_presence_events_per_window,
            within: self.client_presence_window,
            saved: MAX_STALL,
        }
    }

    pub(crate) fn http(&self) -> Rate {
        Rate::per_second(self.max_http_messages_per_second)
    }

    pub(crate) fn http_of_client(&self) -> Rate {
        Rate::per_second(self.max_http_messages_per_client_per_second)
    }

    /// The rate of new tokens of one client. A client renews the tokens of all its channels at once, so it is at least
    /// `max_channels_per_client`.
    pub(crate) fn renewals(&self) -> Rate {
        let channels = u32::try_from(self.max_channels_per_client).unwrap_or(u32::MAX);
        Rate::per_second(self.max_joins_per_second.max(channels))
    }
}

/// A rate: `count` events, at once or spread, within a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    count: u32,
    within: Duration,
    /// For how long a full bucket goes on filling.
    saved: Duration,
}

impl Rate {
    pub(crate) fn per_second(count: u32) -> Self {
        Self { count, within: Duration::from_secs(1), saved: Duration::ZERO }
    }
}

/// The state of one rate limit, a token bucket in eight bytes: the time at which it will be full again, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Bucket(AtomicU64);

impl Bucket {
    /// Creates a full bucket that has saved nothing yet. Otherwise each new connection could begin with a flood.
    pub(crate) fn new(now: Duration) -> Self {
        Self(nanos(now).into())
    }

    /// Whether `count` more events are allowed now. Counts either all of them or none.
    pub(crate) fn take(&self, rate: Rate, count: usize, now: Duration) -> bool {
        let (now, within) = (nanos(now), nanos(rate.within));
        let each = within / u64::from(rate.count.max(1));
        let cost = each.saturating_mul(count as u64);
        let taken = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |full_at| {
            let full_at = full_at.max(now.saturating_sub(nanos(rate.saved))).saturating_add(cost);
            (rate.count > 0 && full_at.saturating_sub(now) <= within).then_some(full_at)
        });
        taken.is_ok()
    }

    /// Whether the full allowance is available.
    pub(crate) fn is_full(&self, now: Duration) -> bool {
        u128::from(self.0.load(Ordering::Relaxed)) <= now.as_nanos()
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_gives_a_burst_and_then_its_rate() {
        let (bucket, rate) = (Bucket::default(), Rate::per_second(4));
        let at = Duration::from_millis;
        let taken: Vec<bool> = (0..6).map(|_| bucket.take(rate, 1, at(5))).collect();
        assert_eq!(taken, [true, true, true, true, false, false]);
        assert!(!bucket.take(rate, 1, at(254)));
        assert!(bucket.take(rate, 1, at(255)));
        assert!(!bucket.take(rate, 2, at(505)), "all or nothing");
        assert!(bucket.take(rate, 1, at(505)));
        assert!(bucket.take(rate, 4, at(9_000)), "no more than a burst is saved");
        assert!(!bucket.take(rate, 1, at(9_000)));
        assert!(!Bucket::default().take(Rate { count: 0, ..rate }, 1, at(0)), "none is none");
    }

    #[test]
    fn a_client_saves_events_and_presence_events_for_a_minute_at_most() {
        for (rate, most) in [(Limits::new().events(), 6_100), (Limits::new().presence(), 90)] {
            let (bucket, later) = (Bucket::new(Duration::ZERO), Duration::from_secs(3_600));
            assert_eq!((0..).take_while(|_| bucket.take(rate, 1, later)).count(), most);
        }
    }
}
