//! How long a connection to a broker may be silent. All adapters take their times from here.
//!
//! A NAT that forgets a connection, or a server that freezes, closes nothing. The node must notice the silence, connect
//! again and renew its lease while the last renewal still serves:
//!
//! ```text
//! last renewal   next one, no answer             gives up            renews
//!      |----------------|--------- timeout ----------|-- connects again --|
//!      |<------------------------- LEASE_SERVES ------------------------->|
//! ```
//!
//! Giving up a healthy connection loses broadcasts, so the timeout is as long as the lease allows. Connecting takes
//! longer if the broker is far away, so the timeout must then be shorter. Only the connection for leases gets the
//! shorter timeout, because the other connections may be busy with a large message. If any connection is given up, the
//! whole session ends.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_channels::hooks::{LEASE_DURATION, LEASE_RENEWAL_INTERVAL, LEASE_SERVES, note_broker_delay};

/// The time between two checks that an idle connection still answers.
pub const CHECK_INTERVAL: Duration = LEASE_RENEWAL_INTERVAL;

/// How long a connection may be silent while the node waits for an answer. It is also the timeout for opening a
/// connection.
pub const TIMEOUT: Duration = BUDGET.saturating_sub(NEAR_RECONNECT);

/// The shortest timeout. It equals the lease's margin for delays: the time between the moment at which a node stops
/// serving its rooms, and the expiry of the lease.
pub const MIN_TIMEOUT: Duration = LEASE_DURATION.saturating_sub(LEASE_SERVES);

/// The time that a node has to detect a silent connection and to connect again, without losing its lease.
const BUDGET: Duration = LEASE_SERVES.saturating_sub(LEASE_RENEWAL_INTERVAL).saturating_sub(DELAYS);

/// The time that is reserved for three delays: before a check of the connection, before the next attempt to connect,
/// and before the next attempt to renew the lease.
const DELAYS: Duration = Duration::from_secs(1);

/// The time that is reserved for reconnecting to a broker with a short round trip.
const NEAR_RECONNECT: Duration = Duration::from_secs(1);

/// The number of round trips that it takes to connect with TLS and a password, and then to renew the lease.
const RECONNECT_ROUND_TRIPS: u32 = 16;

/// Estimates the round trip to the broker as the time of the fastest answer in the last seconds. Slower answers also
/// include time in a queue.
#[derive(Debug, Default)]
pub struct RoundTrip(Mutex<[Option<FastestAnswer>; 3]>);

/// The fastest answer of the broker within one [`CHECK_INTERVAL`].
#[derive(Clone, Copy, Debug)]
struct FastestAnswer {
    began_at: Instant,
    fastest: Duration,
}

impl RoundTrip {
    /// Records the delay of the answer to a request that was sent at `sent_at`. Also reports the delay to the metrics.
    pub fn handle_answer(&self, sent_at: Instant) {
        note_broker_delay(sent_at.elapsed());
        let mut periods = self.0.lock();
        let now = Instant::now();
        match &mut periods[0] {
            Some(period) if now < period.began_at + CHECK_INTERVAL => {
                period.fastest = period.fastest.min(now - sent_at);
            }
            _ => {
                periods.rotate_right(1);
                periods[0] = Some(FastestAnswer { began_at: now, fastest: now - sent_at });
            }
        }
    }

    /// The estimated round trip. It is zero before the first answer.
    #[must_use]
    pub fn estimate(&self) -> Duration {
        self.0.lock().iter().flatten().map(|period| period.fastest).min().unwrap_or_default()
    }

    /// How long the connection of the leases may be silent.
    #[must_use]
    pub fn lease_timeout(&self) -> Duration {
        BUDGET.saturating_sub(RECONNECT_ROUND_TRIPS * self.estimate()).clamp(MIN_TIMEOUT, TIMEOUT)
    }
}

/// The error text for a connection that is given up after `timeout` without an answer.
#[must_use]
pub fn no_answer(timeout: Duration) -> String {
    format!("no answer within {} s", timeout.as_secs_f32().round())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the timeout in milliseconds after these answers, which are a second apart.
    async fn timeout_after(answers: &[u64]) -> u128 {
        let round_trip = RoundTrip::default();
        for millis in answers {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let sent_at = Instant::now();
            tokio::time::advance(Duration::from_millis(*millis)).await;
            round_trip.handle_answer(sent_at);
        }
        round_trip.lease_timeout().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_long_round_trip_shortens_the_timeout() {
        for (answers, expected) in [
            (&[][..], 5_000),
            (&[60], 5_000),
            (&[200], 2_800),
            (&[300], 2_000),
            (&[1, 4_000, 4_000], 5_000),
            (&[1, 200, 200, 200], 2_800),
            (&[300, 300, 1], 5_000),
        ] {
            assert_eq!(timeout_after(answers).await, expected, "{answers:?}");
        }
    }
}
