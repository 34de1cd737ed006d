//! The limits on one client and on all clients together.

use std::time::Duration;

use wingbeat_base::bucket::{Refill, nanos};

/// A client's unused allowance of events accumulates for at most this long, so that its events can arrive together
/// after a network stall. A connection that stalls for longer is closed anyway, because its heartbeats are missing.
const MAX_STALL: Duration = Duration::from_secs(60);

/// How often, at most, a full table of rate-limit buckets is searched for buckets that it can drop.
pub(crate) const SWEEP_EVERY: Duration = Duration::from_millis(100);

/// Limits on Supabase clients. The defaults are suitable for a public server.
///
/// Where Supabase has the same limit, it has the same name. Supabase applies some limits per project, but Wingbeat
/// applies them per client, so that one client can't use up everyone's allowance.
///
/// A client can use its whole allowance for a second or window in one burst. The allowance then refills at a steady
/// rate.
///
/// For broadcasts and presence events, a client also keeps any unused allowance from the last 60 s. This way, messages
/// that arrive together after a network stall don't close the channel. The average rate since the client connected
/// still stays within the limit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// The value of [`with_max_concurrent_users`](Self::with_max_concurrent_users).
    pub max_concurrent_users: usize,
    pub(crate) max_channels_per_client: usize,
    pub(crate) max_joins_per_second: u32,
    pub(crate) max_events_per_second: u32,
    pub(crate) max_client_presence_events_per_window: u32,
    pub(crate) client_presence_window: Duration,
    pub(crate) max_payload_bytes: usize,
    pub(crate) max_message_bytes: usize,
    pub(crate) max_presence_bytes: usize,
    pub(crate) max_presence_key_bytes: usize,
    pub(crate) max_http_messages_per_second: u32,
    pub(crate) max_http_messages_per_client_per_second: u32,
    pub(crate) max_http_messages_per_request: usize,
    pub(crate) max_body_bytes: usize,
    pub(crate) body_timeout: Duration,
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

    /// Sets how many clients may be connected at the same time. Default: 10,000. Further clients get status 429 and
    /// `Too many connected users`.
    #[must_use]
    pub fn with_max_concurrent_users(self, max_concurrent_users: usize) -> Self {
        Self { max_concurrent_users, ..self }
    }

    /// Sets how many channels one client may join at the same time. Default: 100. The server rejects further joins with
    /// `too many channels joined`.
    #[must_use]
    pub fn with_max_channels_per_client(self, max_channels_per_client: usize) -> Self {
        Self { max_channels_per_client, ..self }
    }

    /// Sets how many joins one client may send per second. Default: 100. The server rejects further joins with
    /// `ClientJoinRateLimitReached`.
    ///
    /// The same limit applies to new tokens, but a client may always renew the tokens of [all its
    /// channels](Self::with_max_channels_per_client) in one second. If it sends more, the channel ends with `Too many
    /// access tokens per second`.
    #[must_use]
    pub fn with_max_joins_per_second(self, max_joins_per_second: u32) -> Self {
        Self { max_joins_per_second, ..self }
    }

    /// Sets how many broadcasts and presence events one client may send per second. Default: 100. If it sends more, the
    /// channel ends with `Too many messages per second`.
    #[must_use]
    pub fn with_max_events_per_second(self, max_events_per_second: u32) -> Self {
        Self { max_events_per_second, ..self }
    }

    /// Sets how many presence events one client may send in one channel within `window`. Default: 30 in 30 s. If it
    /// sends more, the channel ends with `Client presence rate limit exceeded`.
    ///
    /// Leaving and rejoining does not reset the count. These events also count toward the [limit per
    /// second](Self::with_max_events_per_second).
    #[must_use]
    pub fn with_client_presence(self, max_events: u32, window: Duration) -> Self {
        Self { max_client_presence_events_per_window: max_events, client_presence_window: window, ..self }
    }

    /// Sets the largest payload of a broadcast, in bytes. Default: 256 KiB. The server rejects a larger broadcast with
    /// `payload_size_exceeded`.
    #[must_use]
    pub fn with_max_payload_bytes(self, max_payload_bytes: usize) -> Self {
        Self { max_payload_bytes, ..self }
    }

    /// Sets the largest WebSocket message, in bytes. Default: 5,000,000, as on Supabase. A larger message closes the
    /// connection with code 1009.
    ///
    /// The limit is always at least 64 KiB above the [largest payload](Self::with_max_payload_bytes). A broadcast that
    /// exceeds only the payload limit gets an error instead.
    #[must_use]
    pub fn with_max_message_bytes(self, max_message_bytes: usize) -> Self {
        Self { max_message_bytes, ..self }
    }

    /// Sets the largest data that a client may track and the longest presence key, both in bytes.
    ///
    /// The default for the data is 16 KiB, because every member receives the data of all others. Larger data ends the
    /// channel with `Track message size exceeded`. The default for the key is 255. The server rejects a join with a
    /// longer key.
    #[must_use]
    pub fn with_max_presence_bytes(self, max_presence_bytes: usize, max_presence_key_bytes: usize) -> Self {
        Self { max_presence_bytes, max_presence_key_bytes, ..self }
    }

    /// Sets how many messages all clients together may send over HTTP per second, and how many one request may have.
    /// Defaults: 1,000 and 100. The server returns 429 above the first limit, and 422 above the second.
    #[must_use]
    pub fn with_http_messages(self, per_second: u32, per_request: usize) -> Self {
        Self { max_http_messages_per_second: per_second, max_http_messages_per_request: per_request, ..self }
    }

    /// Sets how many messages one client may send over HTTP per second, including rejected ones. Default: 500. Above
    /// the limit, the server returns 429. It identifies a client by the `sub` of its token, or else by its address.
    #[must_use]
    pub fn with_max_http_messages_per_client_per_second(self, per_second: u32) -> Self {
        Self { max_http_messages_per_client_per_second: per_second, ..self }
    }

    /// Sets the largest body of an HTTP request in bytes, and how long a client may take to send it. Defaults: 1 MiB
    /// and 10 s. The server returns 413 for a larger body, and 408 after the timeout.
    #[must_use]
    pub fn with_body(self, max_body_bytes: usize, body_timeout: Duration) -> Self {
        Self { max_body_bytes, body_timeout, ..self }
    }

    pub(crate) fn joins(&self) -> Refill {
        per_second(self.max_joins_per_second)
    }

    pub(crate) fn events(&self) -> Refill {
        refill(self.max_events_per_second, Duration::from_secs(1), MAX_STALL)
    }

    pub(crate) fn presence(&self) -> Refill {
        refill(self.max_client_presence_events_per_window, self.client_presence_window, MAX_STALL)
    }

    pub(crate) fn http(&self) -> Refill {
        per_second(self.max_http_messages_per_second)
    }

    pub(crate) fn http_of_client(&self) -> Refill {
        per_second(self.max_http_messages_per_client_per_second)
    }

    /// The rate at which one client may send new tokens. A client renews the tokens of all its channels at once, so the
    /// rate is at least `max_channels_per_client` a second.
    pub(crate) fn renewals(&self) -> Refill {
        let channels = u32::try_from(self.max_channels_per_client).unwrap_or(u32::MAX);
        per_second(self.max_joins_per_second.max(channels))
    }
}

/// The rate limit that allows `count` events in the time `within`, at once or spread out. Beyond that, unused allowance
/// accumulates for the time `saved`.
fn refill(count: u32, within: Duration, saved: Duration) -> Refill {
    match nanos(within).checked_div(count.into()) {
        Some(interval) => Refill { interval, capacity: nanos(within), saved: nanos(saved) },
        None => Refill::new(1, 0),
    }
}

fn per_second(count: u32) -> Refill {
    refill(count, Duration::from_secs(1), Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use wingbeat_base::bucket::SharedBucket;

    use super::*;

    #[test]
    fn a_bucket_gives_a_burst_and_then_its_rate() {
        let (bucket, rate) = (SharedBucket::default(), per_second(4));
        let at = |millis| nanos(Duration::from_millis(millis));
        let taken: Vec<bool> = (0..6).map(|_| bucket.take(rate, 1, at(5))).collect();
        assert_eq!(taken, [true, true, true, true, false, false]);
        assert!(!bucket.take(rate, 1, at(254)));
        assert!(bucket.take(rate, 1, at(255)));
        assert!(!bucket.take(rate, 2, at(505)), "all or nothing");
        assert!(bucket.take(rate, 1, at(505)));
        assert!(bucket.take(rate, 4, at(9_000)), "no more than a burst is saved");
        assert!(!bucket.take(rate, 1, at(9_000)));
        assert!(!SharedBucket::default().take(per_second(0), 1, at(0)), "none is none");
    }

    #[test]
    fn a_client_saves_events_and_presence_events_for_a_minute_at_most() {
        for (rate, most) in [(Limits::new().events(), 6_100), (Limits::new().presence(), 90)] {
            let (bucket, later) = (SharedBucket::new(0), nanos(Duration::from_hours(1)));
            assert_eq!((0..).take_while(|_| bucket.take(rate, 1, later)).count(), most);
        }
    }
}
