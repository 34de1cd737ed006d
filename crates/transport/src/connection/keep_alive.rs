//! The server's own Pings: whether a silent peer is still there, and its round-trip time (RFC 6455 §5.5.2).
//!
//! Any input sets the connection's deadline to now + interval + timeout, so a message takes no more work than with a
//! plain idle timeout. The time of the last input is not stored: `Connection::heard` computes it from the deadline.
//! When the deadline is over, the connection ends only if a Ping was due, its timeout is over, and the peer has neither
//! sent anything nor read any queued data.

use std::time::{Duration, Instant};

use crate::clock;
use crate::connection::deadlines::{Tick, ticks};
use crate::options::keep_alive::KeepAlive;

/// The payload of the server's Pings begins with this; a number follows.
const PING_PREFIX: [u8; 2] = *b"ka";
/// The shortest interval between Pings. The last input and the next Ping must fall into different ticks, because their
/// order shows whether the peer has answered.
const MIN_INTERVAL: Tick = 2;
const PAYLOAD_BYTES: usize = PING_PREFIX.len() + 4;

/// What to do about a silent peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SilenceVerdict {
    /// Check again at this tick.
    Until(Tick),
    /// The last Ping was not answered within `timeout`.
    TooLong { timeout: Tick },
}

/// The state of the server's Pings on one connection.
#[derive(Debug)]
pub(crate) struct KeepAliveState {
    interval: Tick,
    timeout: Tick,
    pub(crate) ping_at: Tick,
    /// When a Ping was last due. It was not sent if the socket was full.
    last_ping_at: Option<Tick>,
    /// The number of the last Ping and when it was sent, until its Pong arrives.
    unanswered: Option<(u32, Instant)>,
    pings: u32,
    pub(crate) rtt: Option<Duration>,
    when_busy: bool,
}

impl KeepAliveState {
    pub(crate) fn new(keep_alive: KeepAlive, now: Tick) -> Self {
        let interval = ticks(keep_alive.interval).max(MIN_INTERVAL);
        Self {
            interval,
            timeout: ticks(keep_alive.timeout),
            ping_at: now.saturating_add(interval),
            last_ping_at: None,
            unanswered: None,
            pings: 0,
            rtt: None,
            when_busy: keep_alive.when_busy,
        }
    }

    /// Ticks of silence after which the connection ends.
    pub(crate) fn max_silence(&self) -> Tick {
        self.interval.saturating_add(self.timeout)
    }

    /// When the timeout of the last Ping is over; `None` if the peer has sent something since.
    fn ping_timeout_at(&self, heard: Tick) -> Option<Tick> {
        self.last_ping_at.filter(|at| *at > heard).map(|at| at.saturating_add(self.timeout))
    }

    /// Decides what to do about a peer that has sent nothing since `heard`.
    pub(crate) fn judge(&mut self, heard: Tick, now: Tick) -> SilenceVerdict {
        match self.ping_timeout_at(heard) {
            Some(at) if at <= now => SilenceVerdict::TooLong { timeout: self.timeout },
            Some(at) => SilenceVerdict::Until(at),
            // The worker was too busy to send a Ping in time. Make the Ping due now, and give the peer the full
            // timeout.
            None => {
                self.ping_at = now;
                SilenceVerdict::Until(now.saturating_add(self.timeout))
            }
        }
    }

    /// Whether to send a Ping now. `heard` is when the peer last sent something. Also sets when to check again.
    pub(crate) fn is_due(&mut self, heard: Tick, now: Tick) -> bool {
        if self.ping_at > now {
            return false;
        }
        // The last Ping is not answered yet, so send no other before its timeout is over.
        if let Some(at) = self.ping_timeout_at(heard) {
            self.ping_at = at.max(now).saturating_add(1);
            return false;
        }
        let silent_at = heard.saturating_add(self.interval);
        if !self.when_busy && silent_at > now {
            self.ping_at = silent_at;
            return false;
        }
        self.ping_at = now.saturating_add(self.interval);
        self.last_ping_at = Some(now);
        true
    }

    pub(crate) fn next_payload(&mut self) -> [u8; PAYLOAD_BYTES] {
        self.pings = self.pings.wrapping_add(1);
        self.unanswered = Some((self.pings, clock::now()));
        payload(self.pings)
    }

    /// Whether the Pong with this payload answers the last keep-alive Ping, and not a Ping of the application. If so,
    /// records the round-trip time.
    pub(crate) fn take_pong(&mut self, bytes: &[u8]) -> bool {
        let Some((ping, sent)) = self.unanswered else { return false };
        if bytes != payload(ping) {
            return false;
        }
        self.rtt = Some(clock::now().saturating_duration_since(sent));
        self.unanswered = None;
        true
    }
}

fn payload(ping: u32) -> [u8; PAYLOAD_BYTES] {
    let [first, second] = PING_PREFIX;
    let [a, b, c, d] = ping.to_be_bytes();
    [first, second, a, b, c, d]
}
